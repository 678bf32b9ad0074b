package discovery

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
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

	ip netip.Addr // not valid if Address is a host name
}

// defaultWeight is the weight of an instance that has registered without one. It is Dubbo's.
const defaultWeight = 100

// role says what a znode is in a layout.
type role struct {
	instance bool
	services bool // directories of services are below it
	// service is the name of the service whose instances are the children, or "".
	service string
}

func (r role) directory() bool { return r.services || r.service != "" }

// layout is the format in which a framework registers services.
type layout struct {
	// role returns the role of a znode. elems contains the elements of its path below the place.
	role   func(place string, elems []string) role
	decode func(name string, data []byte) (Instance, error)
}

var layouts = map[string]layout{
	"curator":   {curatorRole, decodeCurator},
	"dubbo":     {dubboRole, decodeDubbo},
	"serverset": {serversetRole, decodeServerset},
	"nerve":     {nerveRole, decodeNerve},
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

// decodeCurator reads the JSON of Curator's JsonInstanceSerializer. Spring Cloud and Dubbo 3 put
// their metadata into the payload.
func decodeCurator(name string, data []byte) (Instance, error) {
	var c struct {
		ID      string          `json:"id"`
		Address string          `json:"address"`
		Port    *int            `json:"port"`
		SSLPort *int            `json:"sslPort"`
		Enabled *bool           `json:"enabled"`
		Payload json.RawMessage `json:"payload"`
	}
	if err := json.Unmarshal(data, &c); err != nil {
		return Instance{}, err
	}
	i := Instance{
		ID:       cmp.Or(c.ID, name),
		Address:  c.Address,
		Disabled: c.Enabled != nil && !*c.Enabled,
		Meta:     map[string]string{},
	}
	var payload struct {
		Weight   float64        `json:"weight"`
		Metadata map[string]any `json:"metadata"`
	}
	if json.Unmarshal(c.Payload, &payload) == nil { // other payloads have neither
		i.Weight = int(min(payload.Weight, maxWeight))
		for k, v := range payload.Metadata {
			switch v.(type) {
			case string, float64, bool:
				i.Meta[k] = formatValue(v)
			}
		}
	}
	for _, port := range []*int{c.SSLPort, c.Port} { // the plain port wins
		if port != nil && *port != 0 {
			i.Port = *port
		}
	}
	if c.SSLPort != nil && *c.SSLPort != 0 {
		i.Meta["sslPort"] = strconv.Itoa(*c.SSLPort)
	}
	i.addTags(i.Meta)
	return i, i.normalize()
}

// dubboRole is for BASE/INTERFACE/providers/URL.
func dubboRole(_ string, elems []string) role {
	switch {
	case len(elems) < 2:
		return role{services: true}
	case elems[1] != "providers":
		return role{}
	case len(elems) == 2:
		return role{service: elems[0]}
	}
	return role{instance: len(elems) == 3}
}

// decodeDubbo reads the escaped URL that is the name of the znode.
func decodeDubbo(name string, _ []byte) (Instance, error) {
	text, err := url.QueryUnescape(name)
	if err != nil {
		return Instance{}, err
	}
	u, err := url.Parse(text)
	if err != nil {
		return Instance{}, err
	}
	q := u.Query()
	i := Instance{Address: u.Hostname(), Meta: map[string]string{"protocol": u.Scheme}}
	i.ID = cmp.Or(q.Get("instance.id"), u.Scheme+"://"+u.Host)
	i.Disabled = q.Get("enabled") == "false" || q.Get("disabled") == "true"
	if port := u.Port(); port != "" {
		if i.Port, err = strconv.Atoi(port); err != nil {
			return Instance{}, err
		}
	}
	if weight, err := strconv.Atoi(q.Get("weight")); err == nil {
		i.Weight = weight
	}
	tags := map[string]string{}
	for _, key := range []string{"group", "version", "application"} {
		if v := q.Get(key); v != "" {
			i.Meta[key] = v
			if key != "application" {
				tags[key] = v
			}
		}
	}
	i.addTags(tags)
	return i, i.normalize()
}

// serversetRole is for trees of any depth in which the leaves are instances. The name of a service
// is the path of its directory below the place with dots for slashes.
func serversetRole(place string, elems []string) role {
	name := strings.Join(elems, ".")
	if len(elems) == 0 {
		name = place[strings.LastIndexByte(place, '/')+1:]
	}
	return role{instance: len(elems) > 0, services: true, service: name}
}

// nerveRole is serversetRole, except that the directory "services" in which nerve puts the
// instances of each service does not add to the name.
func nerveRole(place string, elems []string) role {
	const directory = "services"
	r := serversetRole(place, elems)
	n := len(elems)
	parent, isDirectory := strings.CutSuffix(place, "/"+directory)
	if n > 1 && elems[n-1] == directory {
		r.service = strings.Join(elems[:n-1], ".")
	} else if n == 0 && isDirectory && parent != "" {
		r.service = parent[strings.LastIndexByte(parent, '/')+1:]
	}
	return r
}

// decodeServerset reads a member of a serverset, as Finagle and Aurora write it.
func decodeServerset(name string, data []byte) (Instance, error) {
	var m struct {
		Endpoint struct {
			Host string `json:"host"`
			Port int    `json:"port"`
		} `json:"serviceEndpoint"`
		Status string `json:"status"`
		Shard  *int   `json:"shard"`
	}
	if err := json.Unmarshal(data, &m); err != nil {
		return Instance{}, err
	}
	i := Instance{
		ID:      name,
		Address: m.Endpoint.Host,
		Port:    m.Endpoint.Port,
		Meta:    map[string]string{},
	}
	i.Disabled = m.Status != "" && !strings.EqualFold(m.Status, "ALIVE")
	if m.Shard != nil {
		i.Meta["shard"] = strconv.Itoa(*m.Shard)
	}
	i.addTags(i.Meta)
	return i, i.normalize()
}

// decodeNerve reads a registration of Airbnb's nerve.
func decodeNerve(name string, data []byte) (Instance, error) {
	var n struct {
		Host   string         `json:"host"`
		Port   int            `json:"port"`
		Name   string         `json:"name"`
		Weight int            `json:"weight"`
		Labels map[string]any `json:"labels"`
	}
	if err := json.Unmarshal(data, &n); err != nil {
		return Instance{}, err
	}
	i := Instance{
		ID:      name,
		Address: n.Host,
		Port:    n.Port,
		Weight:  n.Weight,
		Meta:    map[string]string{},
	}
	for k, v := range n.Labels {
		i.Meta[k] = formatValue(v)
	}
	i.addTags(i.Meta)
	if n.Name != "" {
		i.Meta["name"] = n.Name
	}
	return i, i.normalize()
}

// formatValue returns a JSON value as text. A number has no exponent.
func formatValue(v any) string {
	if f, ok := v.(float64); ok {
		return strconv.FormatFloat(f, 'f', -1, 64)
	}
	return fmt.Sprint(v)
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

// normalize parses the address and replaces an invalid weight. It returns an error if the address
// is missing or the port is invalid.
func (i *Instance) normalize() error {
	if ip, err := netip.ParseAddr(i.Address); err == nil {
		i.ip = ip.Unmap().WithZone("")
	}
	if i.Weight <= 0 {
		i.Weight = defaultWeight
	}
	i.Weight = min(i.Weight, maxWeight)
	switch {
	case i.Address == "":
		return errors.New("no address")
	case i.Port < 0 || i.Port > 1<<16-1:
		return fmt.Errorf("invalid port %d", i.Port)
	}
	return nil
}

// hasTags reports whether the instance has all tags.
func (i *Instance) hasTags(tags []string) bool {
	for _, t := range tags {
		if !slices.Contains(i.Tags, t) {
			return false
		}
	}
	return true
}

// sameEndpoint reports whether two instances have the same address and port.
func (i *Instance) sameEndpoint(o *Instance) bool {
	return i.Port == o.Port && i.Address == o.Address
}

// compare orders instances by address, port and id.
func (i *Instance) compare(o *Instance) int {
	return cmp.Or(
		strings.Compare(i.Address, o.Address),
		cmp.Compare(i.Port, o.Port),
		strings.Compare(i.ID, o.ID),
	)
}
