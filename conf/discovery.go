package conf

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Discovery contains the settings of discovery over DNS and HTTP.
type Discovery struct {
	DNS  HostPort // discovery.dnsPort and discovery.address; not set: no DNS
	HTTP HostPort // discovery.httpPort and discovery.address; not set: no HTTP
	// From (discovery.from.N) contains the places in which services register, in the order of their
	// keys.
	From []DiscoveryPlace
	// Datacenter (discovery.datacenter) is the name of the datacenter in queries and answers.
	Datacenter string
	// TTL (dns.ttl) is how long resolvers may keep an answer, in whole seconds.
	TTL time.Duration

	address HostPort // discovery.address: only the host
}

// DiscoveryPlace is a path below which services register, and the layout of the registrations.
type DiscoveryPlace struct{ Layout, Path string }

// DiscoveryLayouts are the layouts that discovery.from.N can name.
var DiscoveryLayouts = []string{"curator", "dubbo", "serverset", "nerve"}

// fromPrefix is the prefix of the keys of [Discovery.From]. Any name can follow it.
const fromPrefix = "discovery.from."

// maxTTL is the largest value of dns.ttl.
const maxTTL = 24 * time.Hour

var discoveryKeys = []keyDef{
	{name: "discovery.dnsPort", scope: zebuKey, value: func(c *Config) value { return portValue{&c.Discovery.DNS} }},
	{name: "discovery.httpPort", scope: zebuKey, value: func(c *Config) value { return portValue{&c.Discovery.HTTP} }},
	{name: "discovery.address", scope: zebuKey, value: func(c *Config) value { return hostValue{&c.Discovery.address} }},
	{name: "discovery.datacenter", scope: zebuKey, value: func(c *Config) value { return datacenterValue{&c.Discovery.Datacenter} }},
	{name: "dns.ttl", scope: zebuKey, value: func(c *Config) value { return ttlValue{&c.Discovery.TTL} }},
}

// readDiscovery reads discovery.from.N and checks the settings of discovery.
func (l *loader) readDiscovery() {
	d := &l.c.Discovery
	d.DNS.Host, d.HTTP.Host = d.address.Host, d.address.Host
	hasBadPort := l.bad["discovery.dnsPort"] || l.bad["discovery.httpPort"]
	enabled := d.DNS.IsSet() || d.HTTP.IsSet() || hasBadPort
	hasPlace := false // there is a place, valid or not
	for _, key := range sortedKeys(l.c.props) {
		if !strings.HasPrefix(key, fromPrefix) {
			continue
		}
		hasPlace = true
		set := l.c.props[key]
		place, err := parsePlace(set.Value)
		switch {
		case err != nil:
			l.fail(set.Source, key, set.Value, err.Error())
		case !enabled:
			l.fail(set.Source, key, set.Value,
				"is set but neither discovery.dnsPort nor discovery.httpPort is")
		case !slices.Contains(d.From, place):
			d.From = append(d.From, place)
		}
	}
	for _, key := range []string{"discovery.dnsPort", "discovery.httpPort"} {
		if _, given := l.c.settings[key]; given && !hasPlace && !l.bad[key] {
			l.reject(key, "is set but no key such as discovery.from.1=curator:/services "+
				"specifies where services register")
		}
	}
	for _, key := range []string{"discovery.address", "discovery.datacenter", "dns.ttl"} {
		if _, given := l.c.settings[key]; given && !enabled && !l.bad[key] {
			l.reject(key, "is set but neither discovery.dnsPort nor discovery.httpPort is")
		}
	}
}

// parsePlace reads a layout and a path, with a colon between them.
func parsePlace(text string) (DiscoveryPlace, error) {
	layout, path, _ := strings.Cut(text, ":")
	if !slices.Contains(DiscoveryLayouts, layout) {
		layouts := strings.Join(DiscoveryLayouts, ", ")
		return DiscoveryPlace{}, errors.New("expected " + layouts + ", then a colon and a path")
	}
	elements := strings.Split(path, "/")
	isInvalid := func(e string) bool { return e == "" || e == "." || e == ".." }
	if len(elements) < 2 || elements[0] != "" || slices.ContainsFunc(elements[1:], isInvalid) {
		return DiscoveryPlace{},
			errors.New("expected the path of a znode such as /services after the colon")
	}
	return DiscoveryPlace{layout, path}, nil
}

// datacenterValue is the name of a datacenter. It is a label of DNS names.
type datacenterValue struct{ p *string }

var dnsLabel = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9-]{0,61}[a-zA-Z0-9])?$`)

func (v datacenterValue) set(text string) error {
	reserved := []string{"service", "addr", "dc", "ns", "node", "query"}
	if !dnsLabel.MatchString(text) || slices.Contains(reserved, strings.ToLower(text)) {
		words := strings.Join(reserved, ", ")
		return expected("letters, digits and hyphens, and none of the words " + words)
	}
	*v.p = text
	return nil
}

func (v datacenterValue) String() string { return *v.p }

// ttlValue is a time in whole seconds.
type ttlValue struct{ p *time.Duration }

func (v ttlValue) set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 || d > maxTTL || d%time.Second != 0 {
		return expected("whole seconds such as 5s, at most 24h")
	}
	*v.p = d
	return nil
}

func (v ttlValue) String() string { return v.p.String() }
