package guard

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
)

// openServer has the facts of an anonymous visitor from another machine, and of a server with both
// APIs on all addresses.
func openServer() Facts {
	return Facts{
		Names:       []string{"zk1.example"},
		Host:        "zk1.example:8080",
		Remote:      otherMachine,
		Local:       thisMachine,
		AuthLevel:   Anonymous,
		ClientPorts: []Port{{Addr: everywhere}},
		HasEtcd:     true,
		EtcdPorts:   []Port{{Addr: everywhere}},
	}
}

// changes are the differences from openServer that the table combines.
var changes = map[string]func(*Facts){
	"allow":           func(f *Facts) { f.Policy = conf.AnonymousAllow },
	"deny":            func(f *Facts) { f.Policy = conf.AnonymousDeny },
	"owner":           func(f *Facts) { f.Policy = conf.AnonymousOwner },
	"is-owner":        func(f *Facts) { f.IsOwner = true },
	"has-viewers":     func(f *Facts) { f.HasViewers = true },
	"no-credentials":  func(f *Facts) { f.AuthLevel = NoCredentials },
	"no-permission":   func(f *Facts) { f.AuthLevel = NoPermission },
	"named-ip":        func(f *Facts) { f.AuthLevel = NamedAddress },
	"super":           func(f *Facts) { f.AuthLevel = NamedSecret },
	"viewer":          func(f *Facts) { f.IsViewer = true },
	"foreign-host":    func(f *Facts) { f.Host = "page.example:8080" },
	"any-name":        func(f *Facts) { f.Names = []string{"*"} },
	"at-localhost":    func(f *Facts) { f.Remote, f.Local = ip("::1"), ip("::1") },
	"at-127.0.0.2":    func(f *Facts) { f.Remote, f.Local = localhost, ip("127.0.0.2") },
	"same-machine":    func(f *Facts) { f.Remote = f.Local },
	"https":           func(f *Facts) { f.HTTPS = true },
	"tls-only":        func(f *Facts) { f.ClientPorts = []Port{{everywhere, true, true}} },
	"tls-without-ca":  func(f *Facts) { f.ClientPorts = []Port{{everywhere, true, false}} },
	"probe-port":      func(f *Facts) { f.ClientPorts = append(f.ClientPorts, Port{Addr: localhost}) },
	"loopback-only":   func(f *Facts) { f.ClientPorts = []Port{{Addr: localhost}} },
	"other-loopback":  func(f *Facts) { f.ClientPorts = []Port{{Addr: ip("127.0.0.2")}} },
	"other-interface": func(f *Facts) { f.ClientPorts = []Port{{Addr: ip("192.0.2.7")}} },
	"certificate":     func(f *Facts) { f.ClientCertificate = true },
	"enforce":         func(f *Facts) { f.LacksScheme = true },
	"enforce-x509":    func(f *Facts) { f.LacksScheme, f.CertificateIsScheme = true, true },
	"shut-out":        func(f *Facts) { f.ShutOut = true },
	"zebu-etcd":       func(f *Facts) { f.OnlyEtcd, f.ClientPorts = true, nil },
	"etcd-loopback":   func(f *Facts) { f.EtcdPorts = []Port{{Addr: localhost}} },
	"etcd-socket":     func(f *Facts) { f.EtcdPorts = []Port{{}} },
	"etcd-tls":        func(f *Facts) { f.EtcdPorts = []Port{{everywhere, true, false}} },
	"etcd-mtls":       func(f *Facts) { f.EtcdPorts = []Port{{everywhere, true, true}} },
	"etcd-cert":       func(f *Facts) { f.EtcdCertificate, f.HTTPS = true, true },
	"etcd-users":      func(f *Facts) { f.EtcdUsers = true },
	"etcd-root":       func(f *Facts) { f.EtcdUsers, f.EtcdRoot = true, true },
}

func TestDecide(t *testing.T) {
	var (
		ofZnodes = []Need{Profiles, Settings, Znodes, Snapshot, Restore, Backup}
		ofRoot   = append([]Need{Keys}, ofZnodes...)
		ofKeys   = []Need{Keys, KeysOfUser, Backup}
		byHost   = append([]Need{Reports}, ofRoot...)
		whole    = []Need{Snapshot, Restore, Backup}
	)
	const override = conf.AnonymousKey
	for _, tt := range []struct {
		changes string
		refused []Need
		text    string
	}{
		{"", nil, ""},
		{"no-credentials", ofRoot, "all permissions"},
		{"no-permission allow", []Need{Settings, Znodes, Keys, Snapshot, Restore, Backup}, ""},
		{"deny", ofRoot, override},
		{"deny named-ip", nil, ""},

		{"foreign-host", byHost, conf.HostNamesKey},
		{"foreign-host allow", byHost, conf.HostNamesKey},
		{"foreign-host named-ip", byHost, conf.HostNamesKey},
		{"foreign-host super", nil, ""},
		{"foreign-host any-name", nil, ""},

		{"tls-only", ofZnodes, override},
		{"tls-only at-localhost", ofZnodes, "certificate"},
		{"tls-only certificate", nil, ""},
		{"tls-only super", nil, ""},
		{"tls-only named-ip", nil, ""},
		{"tls-only allow", nil, ""},
		{"tls-only probe-port", ofZnodes, "certificate"},
		{"tls-only probe-port at-localhost", nil, ""},
		{"tls-without-ca", nil, ""},

		{"enforce", ofRoot, override},
		{"enforce super", []Need{Znodes, Keys}, "enforce.auth.schemes"},
		{"enforce allow", nil, ""},
		{"enforce tls-only certificate", ofRoot, override},
		{"enforce-x509 tls-only certificate", nil, ""},
		{"enforce-x509 tls-without-ca", ofRoot, override},
		{"enforce-x509 certificate", ofZnodes, "must authenticate"}, // no port with TLS in reach

		{"loopback-only", ofZnodes, override},
		{"loopback-only same-machine", ofZnodes, "no client port listens at 192.0.2.253"},
		{"loopback-only at-127.0.0.2", ofZnodes, "no client port"},
		{"loopback-only at-localhost", nil, ""},
		{"loopback-only super", nil, ""},
		{"other-loopback at-localhost", ofZnodes, "no client port"},
		{"other-interface", ofZnodes, "no client port"},
		{"other-interface at-localhost", nil, ""},

		{"shut-out", whole, override},
		{"shut-out same-machine", nil, ""},
		{"shut-out at-localhost", nil, ""},
		{"shut-out at-localhost owner", whole, "root or the server's user"},
		{"shut-out at-localhost owner is-owner", nil, ""},
		{"shut-out named-ip", nil, ""},
		{"shut-out allow", nil, ""},

		{"etcd-loopback", ofKeys, override},
		{"etcd-loopback super", ofKeys, "does not listen"},
		{"etcd-loopback at-localhost", nil, ""},
		{"etcd-loopback allow", nil, ""},
		{"etcd-socket at-localhost", []Need{Keys, Backup}, "does not listen"},
		{"etcd-socket at-localhost super", nil, ""},
		{"etcd-tls", []Need{Backup}, "HTTPS"},
		{"etcd-tls https", nil, ""},
		{"etcd-mtls https super", ofKeys, override},
		{"etcd-mtls https super at-localhost", ofKeys, "client certificates"},
		{"etcd-mtls etcd-cert", nil, ""},
		{"etcd-users super allow", []Need{Backup}, "role root"},
		{"etcd-root", nil, ""},
		{"zebu-etcd", nil, ""},
		{"zebu-etcd etcd-users", ofZnodes, "must authenticate"},
		{"zebu-etcd etcd-root", nil, ""},
		{"zebu-etcd etcd-mtls", append([]Need{KeysOfUser}, ofRoot...), "certificate"},
	} {
		f := openServer()
		for name := range strings.FieldsSeq(tt.changes) {
			changes[name](&f)
		}
		for need := Nothing; need <= Backup; need++ {
			r := Decide(need, &f)
			if (r != nil) != slices.Contains(tt.refused, need) {
				t.Errorf("%q, need %d: refusal %v; want one: %t", tt.changes, need, r, r == nil)
			} else if r != nil && !strings.Contains(r.Text, tt.text) {
				t.Errorf("%q, need %d: %q lacks %q", tt.changes, need, r.Text, tt.text)
			}
		}
		for _, need := range []Need{0, Clients, Sessions, Sessions + 1} {
			assert.NotNil(t, Decide(need, &f), "%q: need %d has no rule here", tt.changes, need)
		}
	}
}

func TestMachineNames(t *testing.T) {
	const hosts = "127.0.0.1 localhost ads.example\n192.0.2.1 zk1.dc.example ZK1 # old.example\n" +
		"192.0.2.2 zk2\n"
	want := []string{"zk1.lan", "zk1", "zk1.dc.example", "ZK1"}
	assert.Equal(t, want, machineNames("zk1.lan", hosts))
}

func TestDecideLeadership(t *testing.T) {
	for facts, allowed := range map[string]bool{
		"":                            true, // the etcd API is open
		"no-etcd":                     false,
		"etcd-users":                  false,
		"etcd-loopback":               false,
		"etcd-mtls":                   false,
		"etcd-root":                   true,
		"no-etcd reconfig":            true,
		"no-etcd reconfig tls-only":   false,
		"no-etcd same-machine":        true,
		"no-etcd same-machine deny":   false,
		"same-machine no-permission":  false,
		"same-machine foreign-host":   false,
		"no-etcd super":               true,
		"no-etcd named-ip":            true,
		"no-etcd allow":               true,
		"zebu-etcd etcd-users":        false,
		"same-machine no-credentials": false,
	} {
		f := openServer()
		for name := range strings.FieldsSeq(facts) {
			switch name {
			case "no-etcd":
				f.HasEtcd, f.EtcdPorts = false, nil
			case "reconfig":
				f.MayReconfigure = true
			default:
				changes[name](&f)
			}
		}
		refusal := Decide(Leadership, &f)
		assert.Equal(t, allowed, refusal == nil, "%q: %v", facts, refusal)
	}
}

func TestOrdersNeedANamedAdministratorOrTheOwner(t *testing.T) {
	for names, want := range map[string]bool{
		"":                           false,
		"allow":                      false,
		"at-localhost":               false,
		"no-credentials":             false,
		"super":                      true,
		"named-ip":                   true,
		"deny super":                 true,
		"socket deny":                true,
		"uid":                        true,
		"uid deny":                   false,
		"uid foreign-host":           false,
		"root-of-etcd":               false,
		"root-of-etcd flags-of-etcd": true,
		"flags-of-etcd":              false,
	} {
		f := openServer()
		for name := range strings.FieldsSeq(names) {
			switch name {
			case "socket":
				f.AtSocket = true
			case "uid":
				f.IsOwner = true
			case "root-of-etcd":
				f.EtcdUsers, f.EtcdRoot = true, true
			case "flags-of-etcd":
				f.OnlyEtcd = true
			default:
				changes[name](&f)
			}
		}
		assert.Equal(t, want, Decide(Orders, &f) == nil, "admitted with %q", names)
	}
}
