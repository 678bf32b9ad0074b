package httpaccess

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
)

var (
	everywhere = netip.IPv6Unspecified()
	ip         = netip.MustParseAddr
	ownAddress = ip("192.0.2.253")
)

// defaultServer has the facts of an anonymous visitor from another machine, and of a server with
// default settings and both APIs on all addresses.
func defaultServer() Facts {
	return Facts{
		Policy:      conf.AnonymousDeny,
		SuperOnly:   true,
		Names:       []string{"zk1.example"},
		Host:        "zk1.example:8080",
		Local:       ownAddress,
		AuthLevel:   Anonymous,
		ClientPorts: []Port{{Addr: everywhere}},
		HasEtcd:     true,
		EtcdPorts:   []Port{{Addr: everywhere}},
	}
}

// changes are the differences from defaultServer that the table combines.
var changes = map[string]func(*Facts){
	"allow":              func(f *Facts) { f.Policy, f.SuperOnly = conf.AnonymousAllow, false },
	"auto":               func(f *Facts) { f.Policy = conf.AnonymousAuto },
	"by-acl":             func(f *Facts) { f.SuperOnly = false },
	"socket":             func(f *Facts) { f.AtSocket = true },
	"has-viewers":        func(f *Facts) { f.HasViewers = true },
	"no-credentials":     func(f *Facts) { f.AuthLevel = NoCredentials },
	"no-permission":      func(f *Facts) { f.AuthLevel = NoPermission },
	"named-ip":           func(f *Facts) { f.AuthLevel = NamedAddress },
	"named":              func(f *Facts) { f.AuthLevel = NamedSecret },
	"super":              func(f *Facts) { f.AuthLevel = Super },
	"viewer":             func(f *Facts) { f.IsViewer = true },
	"foreign-host":       func(f *Facts) { f.Host = "page.example:8080" },
	"any-name":           func(f *Facts) { f.Names = []string{"*"} },
	"at-localhost":       func(f *Facts) { f.Local = ip("::1") },
	"at-127.0.0.2":       func(f *Facts) { f.Local = ip("127.0.0.2") },
	"no-etcd":            func(f *Facts) { f.HasEtcd, f.EtcdPorts = false, nil },
	"at-other-interface": func(f *Facts) { f.Local = ip("192.0.2.7") },
	"https":              func(f *Facts) { f.HTTPS = true },
	"tls-only":           func(f *Facts) { f.ClientPorts = []Port{{everywhere, true, true}} },
	"tls-without-ca":     func(f *Facts) { f.ClientPorts = []Port{{everywhere, true, false}} },
	"probe-port":         func(f *Facts) { f.ClientPorts = append(f.ClientPorts, Port{Addr: localhost}) },
	"loopback-only":      func(f *Facts) { f.ClientPorts = []Port{{Addr: localhost}} },
	"other-loopback":     func(f *Facts) { f.ClientPorts = []Port{{Addr: ip("127.0.0.2")}} },
	"other-interface":    func(f *Facts) { f.ClientPorts = []Port{{Addr: ip("192.0.2.7")}} },
	"certificate":        func(f *Facts) { f.ClientCertificate = true },
	"enforce":            func(f *Facts) { f.LacksScheme = true },
	"enforce-x509":       func(f *Facts) { f.LacksScheme, f.CertificateIsScheme = true, true },
	"zebu-etcd":          func(f *Facts) { f.OnlyEtcd, f.ClientPorts = true, nil },
	"etcd-loopback":      func(f *Facts) { f.EtcdPorts = []Port{{Addr: localhost}} },
	"etcd-socket":        func(f *Facts) { f.EtcdPorts = []Port{{}} },
	"etcd-tls":           func(f *Facts) { f.EtcdPorts = []Port{{everywhere, true, false}} },
	"etcd-mtls":          func(f *Facts) { f.EtcdPorts = []Port{{everywhere, true, true}} },
	"etcd-cert":          func(f *Facts) { f.EtcdCertificate, f.HTTPS = true, true },
	"etcd-users":         func(f *Facts) { f.EtcdUsers = true },
	"etcd-root":          func(f *Facts) { f.EtcdUsers, f.EtcdRoot = true, true },
}

// needNames has the needs that [Decide] can refuse.
var needNames = map[Need]string{
	Reports:        "reports",
	Diagnostics:    "diagnostics",
	Administration: "administration",
	Orders:         "orders",
	Backup:         "backup",
	Znodes:         "znodes",
	Keys:           "keys",
	KeysOfUser:     "user",
	AllKeys:        "allkeys",
}

func TestDecide(t *testing.T) {
	const (
		ofAdmins  = "diagnostics administration orders backup "
		ofKeys    = "keys allkeys "
		ofData    = ofAdmins + "znodes " + ofKeys
		ofEtcdAPI = "backup user " + ofKeys
		asSuper   = conf.SuperDigestKey
	)
	for _, tt := range []struct{ changes, refused, text string }{
		{"", ofData, asSuper},
		{"at-localhost", ofData, "sudo"},
		{"no-credentials", ofData, asSuper},
		{"no-permission auto", ofData, asSuper},
		{"viewer", ofData, asSuper},
		{"super", "", ""},
		{"socket no-credentials foreign-host etcd-users etcd-mtls enforce", "", ""},

		{"named", ofData, conf.SuperOnlyKey + "=false"},
		{"named-ip", ofData, conf.SuperOnlyKey + "=false"},
		{"by-acl", ofData, "the ACL of / names"},
		{"by-acl named", "", ""},
		{"by-acl named-ip", "", ""},
		{"auto", ofAdmins, "super.auth"},
		{"auto at-localhost", ofAdmins, asSuper},
		{"auto named", ofAdmins, conf.SuperOnlyKey},
		{"allow", "orders", asSuper},
		{"allow named", "", ""},
		{"allow no-permission", "administration orders backup znodes " + ofKeys, asSuper},

		{"foreign-host auto", "reports " + ofData, ""},
		{"foreign-host allow", "reports " + ofData, ""},
		{"foreign-host by-acl named-ip", "reports " + ofData, conf.HostNamesKey},
		{"foreign-host by-acl named", "", ""},
		{"foreign-host super", "", ""},
		{"foreign-host zebu-etcd etcd-root", "", ""},
		{"foreign-host any-name auto", ofAdmins, ""},

		{"auto tls-only", ofAdmins + "znodes", asSuper},
		{"auto tls-only certificate", ofAdmins, ""},
		{"auto tls-only probe-port", ofAdmins + "znodes", ""},
		{"auto tls-only probe-port at-localhost", ofAdmins, ""},
		{"auto tls-without-ca", ofAdmins, ""},
		{"tls-only super", "", ""},
		{"tls-only allow", "orders", ""},

		{"auto enforce", ofAdmins + "znodes keys", ""},
		{"enforce super", "znodes keys", "enforce.auth.schemes"},
		{"enforce allow", "orders", ""},
		{"auto enforce tls-only certificate", ofAdmins + "znodes keys", ""},
		{"auto enforce-x509 tls-only certificate", ofAdmins, ""},
		{"auto enforce-x509 tls-without-ca", ofAdmins + "znodes keys", ""},
		{"auto enforce-x509 certificate", ofAdmins + "znodes", ""}, // no port with TLS in reach

		{"auto loopback-only", ofAdmins + "znodes", ""},
		{"auto loopback-only at-127.0.0.2", ofAdmins + "znodes", ""},
		{"auto loopback-only at-localhost", ofAdmins, ""},
		{"auto other-loopback at-localhost", ofAdmins + "znodes", ""},
		{"auto other-interface", ofAdmins + "znodes", ""},
		{"auto other-interface at-localhost", ofAdmins, ""},
		{"auto other-interface at-other-interface", ofAdmins, ""},
		{"loopback-only super", "", ""},

		{"etcd-loopback auto", ofAdmins + ofEtcdAPI, ""},
		{"etcd-loopback super", ofEtcdAPI, "does not listen"},
		{"etcd-loopback auto at-localhost", ofAdmins, ""},
		{"etcd-loopback allow", "orders", ""},
		{"etcd-socket auto at-localhost", ofAdmins + ofKeys, ""},
		{"etcd-socket super at-localhost", "", ""},
		{"etcd-tls super", "backup", "HTTPS"},
		{"etcd-tls super https", "", ""},
		{"etcd-mtls super https at-localhost", ofEtcdAPI, "client certificates"},
		{"etcd-mtls super etcd-cert", "", ""},
		{"no-etcd super", "user " + ofKeys, "does not listen"},

		{"etcd-users super", "backup allkeys", "role root"},
		{"etcd-users auto", ofAdmins + "allkeys", ""},
		{"etcd-root super", "", ""},
		// Anybody can become root while etcd's users are disabled, so root reads no znodes.
		{"etcd-root", ofAdmins + "znodes keys", asSuper},
		{"etcd-root by-acl", ofAdmins + "znodes keys", asSuper},
		{"etcd-root etcd-mtls", ofData + "user", ""},

		{"zebu-etcd", ofData, asSuper},
		{"zebu-etcd auto", ofAdmins, ""},
		{"zebu-etcd auto etcd-mtls", ofData + "user", ""},
		{"zebu-etcd etcd-users", ofData, "role root"},
		{"zebu-etcd etcd-users auto", ofAdmins + "znodes allkeys", "role root"},
		{"zebu-etcd etcd-root", "", ""},
		{"zebu-etcd etcd-root etcd-mtls", ofData + "user", ""},
	} {
		f := serverWith(tt.changes)
		assert.Nil(t, Decide(Nothing, &f), tt.changes)
		for need, name := range needNames {
			r := Decide(need, &f)
			if (r != nil) != slices.Contains(strings.Fields(tt.refused), name) {
				t.Errorf("%q, %s: refusal %v; want one: %t", tt.changes, name, r, r == nil)
			} else if r != nil && !strings.Contains(r.Text, tt.text) {
				t.Errorf("%q, %s: %q lacks %q", tt.changes, name, r.Text, tt.text)
			}
		}
		for _, need := range []Need{0, Clients, Clients + 1} {
			assert.NotNil(t, Decide(need, &f), "%q: need %d has no rule here", tt.changes, need)
		}
	}
}

// serverWith returns the facts of defaultServer with some changes.
func serverWith(names string) Facts {
	f := defaultServer()
	for name := range strings.FieldsSeq(names) {
		changes[name](&f)
	}
	return f
}

func TestRefusalOfAZnodeNamesItsCause(t *testing.T) {
	for names, want := range map[string]string{
		"":                   conf.AnonymousKey + "=auto",
		"auto tls-only":      "need a certificate",
		"auto enforce":       "must authenticate",
		"auto loopback-only": "no client port listens at 192.0.2.253",
	} {
		f := serverWith(names)
		assert.ErrorContains(t, Decide(Znodes, &f), want, "%q", names)
	}
}

func TestRefusalNamesEtcdsRootOnlyIfItQualifies(t *testing.T) {
	for names, want := range map[string]bool{
		"etcd-users":           false,
		"zebu-etcd":            false,
		"zebu-etcd etcd-users": true,
	} {
		f := serverWith(names)
		assert.Equal(t, want, strings.Contains(Decide(Orders, &f).Text, "role root"), names)
	}
}

func TestMachineNames(t *testing.T) {
	const hosts = "127.0.0.1 localhost ads.example\n192.0.2.1 zk1.dc.example ZK1 # old.example\n" +
		"192.0.2.2 zk2\n"
	want := []string{"zk1.lan", "zk1", "zk1.dc.example", "ZK1"}
	assert.Equal(t, want, machineNames("zk1.lan", hosts))
}
