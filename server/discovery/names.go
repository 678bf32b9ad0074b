package discovery

import (
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
)

// domain is the zone that DNS answers for.
const domain = "consul"

// nameKind says what a DNS name stands for.
type nameKind int

const (
	unknownName nameKind = iota
	// emptyName has no records, but names below it may have some. Resolvers that ask for such names
	// first would otherwise conclude that the names below do not exist.
	emptyName
	zoneName
	serverName  // the name server, ns.consul
	serviceName // a service, perhaps with a tag
	addressName // an address in hexadecimal
)

// parseName returns the kind of a name in the zone, and the labels that belong to the service or
// the address. labels are in lower case and do not include the zone.
func parseName(labels []string, datacenter string) (nameKind, []string) {
	n := len(labels)
	switch {
	case n == 0:
		return zoneName, nil
	case n == 1 && labels[0] == "ns":
		return serverName, nil
	}
	if labels[n-1] == "dc" {
		n--
		if n > 0 && labels[n-1] != datacenter {
			return unknownName, nil
		}
	}
	if n > 0 && labels[n-1] == datacenter {
		n--
	}
	if n == 0 {
		return emptyName, nil
	}
	kind := unknownName
	switch labels[n-1] {
	case "service":
		kind = serviceName
	case "addr":
		kind = addressName
		if n > 2 {
			kind = unknownName
		}
	}
	if kind != unknownName && n == 1 {
		kind = emptyName
	}
	return kind, labels[:n-1]
}

// parseAddress returns the address that a label contains in hexadecimal.
func parseAddress(label string) (netip.Addr, bool) {
	b, err := hex.DecodeString(label)
	if err != nil {
		return netip.Addr{}, false
	}
	return netip.AddrFromSlice(b)
}

// addressLabel is the opposite of parseAddress.
func addressLabel(a netip.Addr) string { return hex.EncodeToString(a.AsSlice()) }

// lookup returns the enabled instances for the labels before "service". If there are none, kind
// says whether the name exists nevertheless.
//
// The labels are the name of a service, perhaps after a tag. Both can contain dots, so the longest
// name that exists counts. The form _NAME._TAG of RFC 2782 is unambiguous; there, _tcp and _udp
// stand for no tag.
func (c *Catalog) lookup(labels []string) (found []*Instance, kind nameKind) {
	n := len(labels)
	if last := labels[n-1]; last != "_" && last[0] == '_' {
		if n == 1 || labels[0][0] != '_' {
			return nil, emptyName
		}
		tag := last[1:]
		if tag == "tcp" || tag == "udp" {
			tag = ""
		}
		return c.withTag(strings.Join(labels[:n-1], ".")[1:], tag)
	}
	for i := range labels {
		name := strings.Join(labels[i:], ".")
		if len(c.servicesIgnoreCase(name)) > 0 {
			found, kind = c.withTag(name, strings.Join(labels[:i], "."))
			if kind != unknownName {
				return found, kind
			}
			break
		}
	}
	if c.isParent(strings.Join(labels, ".")) {
		return nil, emptyName
	}
	return nil, unknownName
}

// withTag returns the enabled instances of a service that have a tag, sorted. Case does not matter.
// The caller must not change the result.
func (c *Catalog) withTag(name, tag string) (found []*Instance, kind nameKind) {
	services := c.servicesIgnoreCase(name)
	if len(services) == 1 && tag == "" {
		found = services[0].enabled()
		if len(found) > 0 {
			kind = serviceName
		}
		return found, kind
	}
	var tags []string
	if tag != "" {
		tags = []string{tag}
	}
	endsWithTag := func(t string) bool { return strings.HasSuffix(strings.ToLower(t), "."+tag) }
	isBelow := func(i *Instance) bool {
		return !i.Disabled && slices.ContainsFunc(i.Tags, endsWithTag)
	}
	for _, s := range services {
		found = append(found, onlyEnabled(s.withTags(tags))...)
		if slices.ContainsFunc(s.all, isBelow) {
			kind = emptyName
		}
	}
	if len(found) > 0 {
		kind = serviceName
	}
	slices.SortFunc(found, (*Instance).compare)
	return found, kind
}
