package kerberos

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"
)

// Profile has the settings of a krb5.conf that have an effect. The zero value is an empty file.
type Profile struct {
	DefaultRealm string        // default_realm
	Keytab       string        // default_keytab_name, as a path
	MaxSkew      time.Duration // clockskew, or zero
	NoDNS        bool          // dns_lookup_kdc or dns_fallback is off
	Warnings     []string      // about files and values that cannot be used

	udpLimit *int                // udp_preference_limit, or nil
	kdcs     map[string][]string // host:port, by realm
	domains  map[string]string   // realms, by host or domain
	// givenKDCs come from a property. They are for the default realm and for realms without others.
	givenKDCs []string
}

// ReadProfile reads a krb5.conf as Java does: with the files that it includes, and the first value
// of a name counts. It returns an error only if the file itself cannot be read.
func ReadProfile(path string) (*Profile, error) {
	var r profileReader
	if err := r.readFile(path); err != nil {
		return nil, err
	}
	p := &Profile{Warnings: r.warnings, kdcs: map[string][]string{}, domains: map[string]string{}}
	defaults := map[string]relation{}
	firstBlock := map[string]int{} // with a KDC, by realm
	for _, rel := range r.relations {
		switch {
		case rel.section == "libdefaults" && rel.block == "":
			defaults[rel.name] = cmp.Or(defaults[rel.name], rel)
		case rel.section == "domain_realm" && rel.block == "":
			p.domains[rel.name] = cmp.Or(p.domains[rel.name], rel.value)
		case rel.section == "realms" && rel.name == "kdc":
			firstBlock[rel.block] = cmp.Or(firstBlock[rel.block], rel.blockID)
			if firstBlock[rel.block] == rel.blockID {
				p.addKDCs(rel)
			}
		}
	}
	p.setDefaults(defaults)
	return p, nil
}

func (p *Profile) setDefaults(defaults map[string]relation) {
	p.DefaultRealm = defaults["default_realm"].value
	if seconds, ok := p.number(defaults["clockskew"], 1); ok {
		p.MaxSkew = time.Duration(seconds) * time.Second
	}
	if limit, ok := p.number(defaults["udp_preference_limit"], 0); ok {
		p.udpLimit = &limit
	}
	for _, name := range strings.Fields(defaults["default_keytab_name"].value) {
		p.Keytab = keytabPath(name)
		if _, err := os.Stat(p.Keytab); err == nil {
			break
		}
	}
	for _, name := range []string{"dns_fallback", "dns_lookup_kdc"} { // the last one counts
		switch strings.ToLower(defaults[name].value) {
		case "true", "yes", "on", "1":
			p.NoDNS = false
		case "false", "no", "off", "0":
			p.NoDNS = true
		}
	}
}

// number returns false if a relation is missing, or is not a number of at least the given size.
func (p *Profile) number(rel relation, least int) (int, bool) {
	digits, base := rel.value, 10
	if hex, ok := strings.CutPrefix(digits, "0x"); ok {
		digits, base = hex, 16
	}
	n, err := strconv.ParseInt(digits, base, 32)
	if err == nil && int(n) >= least {
		return int(n), true
	}
	if rel.name != "" {
		p.warn(rel, fmt.Sprintf("expected a number of at least %d", least))
	}
	return 0, false
}

func (p *Profile) warn(rel relation, text string) {
	p.Warnings = append(p.Warnings,
		fmt.Sprintf("%s: %s = %q has no effect: %s", rel.origin, rel.name, rel.value, text))
}

func (p *Profile) addKDCs(rel relation) {
	for _, kdc := range strings.Fields(strings.ReplaceAll(rel.value, ",", " ")) {
		if strings.Contains(kdc, "://") {
			p.warn(rel, "KDC proxies are not supported")
			continue
		}
		p.kdcs[rel.block] = append(p.kdcs[rel.block], kdcAddress(kdc))
	}
}

// kdcAddress returns host:port. The text may lack the port, and may begin with a protocol.
func kdcAddress(text string) string {
	const defaultPort = "88"
	text = strings.TrimPrefix(strings.TrimPrefix(text, "tcp/"), "udp/")
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.Trim(text, "[]")
	}
	return net.JoinHostPort(host, cmp.Or(port, defaultPort))
}

// Override applies Java's properties java.security.krb5.realm and java.security.krb5.kdc, either of
// which can be empty. Colons separate the KDCs. A number is the port of the host before it.
func (p *Profile) Override(realm, kdcs string) {
	p.DefaultRealm = cmp.Or(realm, p.DefaultRealm)
	var hosts []string
	inBrackets := false
	for _, part := range strings.Fields(strings.NewReplacer(",", " ", ":", " :").Replace(kdcs)) {
		_, err := strconv.ParseUint(strings.TrimPrefix(part, ":"), 10, 16)
		if isPort := err == nil; hosts != nil && (isPort || inBrackets) {
			hosts[len(hosts)-1] += part
		} else if part != ":" {
			hosts = append(hosts, strings.TrimPrefix(part, ":"))
		}
		inBrackets = (inBrackets || strings.Contains(part, "[")) && !strings.Contains(part, "]")
	}
	for _, host := range hosts {
		p.givenKDCs = append(p.givenKDCs, kdcAddress(host))
	}
}

// KDCs returns the addresses of the KDCs of a realm. Without any, DNS is asked unless NoDNS is set.
func (p *Profile) KDCs(realm string) []string {
	replaced := strings.EqualFold(realm, p.DefaultRealm) || p.kdcs[realm] == nil
	if replaced && p.givenKDCs != nil {
		return slices.Clone(p.givenKDCs)
	}
	return slices.Clone(p.kdcs[realm])
}

// clientConfig returns the settings of gokrb5 for a client in a realm.
func (p *Profile) clientConfig(own string) *config.Config {
	c := config.New()
	d := &c.LibDefaults
	d.DefaultRealm, d.DNSLookupKDC = cmp.Or(p.DefaultRealm, own), !p.NoDNS
	d.Clockskew = cmp.Or(p.MaxSkew, DefaultSkew)
	if p.udpLimit != nil {
		d.UDPPreferenceLimit = *p.udpLimit
	}
	// Ask only for the encryption types that both sides of an exchange support.
	types := []int32{18, 17, 20, 19}
	d.DefaultTktEnctypeIDs, d.DefaultTGSEnctypeIDs, d.PermittedEnctypeIDs = types, types, types
	realms := slices.AppendSeq([]string{own, d.DefaultRealm}, maps.Keys(p.kdcs))
	for name, realm := range p.domains {
		c.DomainRealm[name] = realm
		if _, ok := p.domains["."+name]; !ok {
			c.DomainRealm["."+name] = realm // for Java, a name also stands for the hosts below it
		}
		realms = append(realms, realm)
	}
	slices.Sort(realms)
	for _, realm := range slices.Compact(realms) {
		c.Realms = append(c.Realms, config.Realm{Realm: realm, KDC: p.KDCs(realm)})
	}
	return c
}
