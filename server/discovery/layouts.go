package discovery

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"zebu/recipes"
)

// Place is a part of the tree in which services register.
type Place struct {
	Layout string // see [IsLayout]
	Path   string
}

func (p Place) String() string { return p.Layout + ":" + p.Path }

// Instance is an instance of a service.
type Instance struct {
	ID       string
	Address  string // IP address or host name
	Port     int    // 0 if there is none
	Weight   int
	Disabled bool
	Tags     []string          // sorted
	Meta     map[string]string // never nil

	ip     netip.Addr        // not valid if Address is a host name
	node   string            // name of the znode
	source *recipes.Instance // what the other fields come from
	// onlyTag is the tag that a query must have to get this instance as a healthy one, or "".
	onlyTag string
}

// defaultWeight is the weight of an instance that has registered without one. It is Dubbo's.
const defaultWeight = 100

// role says what a znode is in a layout.
type role struct {
	instance bool
	services bool // directories of services are below it
	// service is the name of the service whose instances are the children, or "".
	service string
	rule    bool // see [recipes.Rule]
	rules   bool // rules are below it
}

func (r role) directory() bool { return r.services || r.rules || r.service != "" }

// layout is the format in which a framework registers services. Package recipes knows what the
// znodes mean.
type layout struct {
	format recipes.RegistryLayout
	// role returns the role of a znode. elems contains the elements of its path below the place.
	role func(place string, elems []string) role
	// describe sets the ID, the tags and the metadata of an instance.
	describe func(i *Instance, r *recipes.Instance)
}

var layouts = map[string]layout{
	"curator":   {recipes.CuratorServices, curatorRole, describeCurator},
	"dubbo":     {recipes.DubboServices, dubboRole, describeDubbo},
	"serverset": {recipes.ServersetServices, serversetRole, describeServerset},
	"nerve":     {recipes.NerveServices, nerveRole, describeNerve},
}

// decode returns the instance that a znode describes.
func (l layout) decode(service, name string, data []byte) (*Instance, error) {
	r, err := recipes.ParseInstance(l.format, service, name, data)
	if err != nil {
		return nil, err
	}
	if r.Address == "" {
		return nil, errors.New("no address")
	}
	r.Payload = nil // no answer has it
	return l.newInstance(name, &r), nil
}

func (l layout) newInstance(node string, r *recipes.Instance) *Instance {
	i := &Instance{
		Address:  r.Address,
		Port:     cmp.Or(r.Port, r.SSLPort),
		Weight:   defaultWeight,
		Disabled: r.Disabled,
		Meta:     map[string]string{},
		node:     node,
		source:   r,
	}
	if r.Weight > 0 {
		i.Weight = min(r.Weight, maxWeight)
	}
	if ip, err := netip.ParseAddr(i.Address); err == nil {
		i.ip = ip.Unmap().WithZone("")
	}
	if tag := r.Params[recipes.DubboTag]; tag != "" && r.Protocol != "" {
		i.onlyTag = recipes.DubboTag + "=" + tag
	}
	l.describe(i, r)
	return i
}

// IsLayout reports whether there is a layout of this name.
func IsLayout(name string) bool { return layouts[name].role != nil }

// curatorRole is for BASE/SERVICE/ID.
func curatorRole(_ string, elems []string) role {
	switch len(elems) {
	case 0:
		return role{services: true}
	case 1:
		return role{service: elems[0]}
	}
	return role{instance: len(elems) == 2}
}

func describeCurator(i *Instance, r *recipes.Instance) {
	i.ID = r.ID
	maps.Copy(i.Meta, r.Params)
	if r.SSLPort != 0 {
		i.Meta["sslPort"] = strconv.Itoa(r.SSLPort)
	}
	i.addTags(i.Meta)
}

// dubboRole is for BASE/INTERFACE/providers/URL, and for the directories with rules.
func dubboRole(place string, elems []string) role {
	switch {
	case len(elems) < 2:
		return role{services: true}
	case len(elems) > 3:
		return role{}
	case elems[1] == "providers" && len(elems) == 2:
		return role{service: elems[0]}
	case elems[1] == "providers":
		return role{instance: true}
	}
	dirs := recipes.RuleDirs(recipes.DubboServices, place, elems[0])
	hasRules := slices.Contains(dirs, path.Join(place, elems[0], elems[1]))
	return role{rules: hasRules && len(elems) == 2, rule: hasRules && len(elems) == 3}
}

func describeDubbo(i *Instance, r *recipes.Instance) {
	address := strings.TrimSuffix(r.HostPort(), ":0")
	i.ID = cmp.Or(r.Params["instance.id"], r.Protocol+"://"+address)
	for _, key := range []string{"group", "version", recipes.DubboTag} {
		if v := r.Params[key]; v != "" {
			i.Meta[key] = v
		}
	}
	i.addTags(i.Meta)
	i.Meta["protocol"] = r.Protocol
	if application := r.Params["application"]; application != "" {
		i.Meta["application"] = application
	}
}

// serversetRole is treeRole with Finagle's vectors of weights.
func serversetRole(place string, elems []string) role {
	r := treeRole(place, elems)
	if n := len(elems); n > 0 && strings.HasPrefix(elems[n-1], "vector_") {
		r.instance, r.rule = false, true
	}
	return r
}

// treeRole is for trees of any depth in which the leaves are instances. The name of a service is
// the path of its directory below the place with dots for slashes.
func treeRole(place string, elems []string) role {
	name := strings.Join(elems, ".")
	if len(elems) == 0 {
		name = place[strings.LastIndexByte(place, '/')+1:]
	}
	return role{instance: len(elems) > 0, services: true, service: name}
}

// nerveRole is treeRole, except that the directory "services" in which nerve puts the
// instances of each service does not add to the name.
func nerveRole(place string, elems []string) role {
	const directory = "services"
	r := treeRole(place, elems)
	n := len(elems)
	parent, isDirectory := strings.CutSuffix(place, "/"+directory)
	if n > 1 && elems[n-1] == directory {
		r.service = strings.Join(elems[:n-1], ".")
	} else if n == 0 && isDirectory && parent != "" {
		r.service = parent[strings.LastIndexByte(parent, '/')+1:]
	}
	return r
}

func describeServerset(i *Instance, r *recipes.Instance) {
	i.ID = i.node
	maps.Copy(i.Meta, r.Params)
	i.addTags(i.Meta)
}

func describeNerve(i *Instance, r *recipes.Instance) {
	describeServerset(i, r)
	if r.Name != "" {
		i.Meta["name"] = r.Name
	}
}

// addTags adds a tag for each entry of m: "key=value", or only "key" if the value is empty.
func (i *Instance) addTags(m map[string]string) {
	for k, v := range m {
		if v != "" {
			k += "=" + v
		}
		i.Tags = append(i.Tags, k)
	}
	slices.Sort(i.Tags)
}

// maxWeight is the largest weight of an SRV record.
const maxWeight = 1<<16 - 1

// hasTags reports whether the instance has all tags. Case does not matter.
func (i *Instance) hasTags(tags []string) bool {
	for _, t := range tags {
		if !containsFold(i.Tags, t) {
			return false
		}
	}
	return true
}

func containsFold(list []string, s string) bool {
	return slices.ContainsFunc(list, func(e string) bool { return strings.EqualFold(e, s) })
}

// sameEndpoint reports whether two instances have the same address and port.
func (i *Instance) sameEndpoint(o *Instance) bool {
	return i.Port == o.Port && i.Address == o.Address
}

// compare orders instances by address, port, id and znode.
func (i *Instance) compare(o *Instance) int {
	return cmp.Or(
		strings.Compare(i.Address, o.Address),
		cmp.Compare(i.Port, o.Port),
		strings.Compare(i.ID, o.ID),
		strings.Compare(i.node, o.node),
	)
}
