package kerberos

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
)

// profileOf reads the krb5.conf among some files. DIR in their text stands for their directory.
func profileOf(t *testing.T, files map[string]string) *Profile {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "d", "sub"), 0o700))
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600))
	}
	p, err := ReadProfile(filepath.Join(dir, "krb5.conf"))
	require.NoError(t, err)
	return p
}

func TestProfileForms(t *testing.T) {
	const (
		defaults = "[libdefaults]\ndefault_realm = A\n"
		realms   = "[realms]\nA = {\nkdc = k\n}\n"
		plain    = defaults + realms
		wrong    = "[libdefaults]\ndefault_realm = NO\n[realms]\nA = {\nkdc = no\n}\n"
	)
	one := func(text string) map[string]string { return map[string]string{"krb5.conf": text} }
	for name, files := range map[string]map[string]string{
		"plain":                one(plain),
		"byte order mark":      one("\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n")),
		"UTF-16":               one("\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00"),
		"other keys":           one(defaults + "dns_canonicalize_hostname = fallback\nticket_lifetime = 1 day\nqualify_shortname = \"\"\ndefault_ccache_name = KEYRING:persistent:%{uid}\n" + realms),
		"first value":          one(plain + wrong),
		"other sections":       one("[logging]\ndefault_realm = NO\n[appdefaults]\npam = {\nkdc = no\n}\n" + plain),
		"nested blocks":        one("[libdefaults]\nB = {\ndefault_realm = NO\n}\ndefault_realm = A\n[realms]\nA = {\nauth_to_local_names = {\nkdc = no\n}\nv4_instance_convert = {\n}\nkdc = k\n}"),
		"brace below":          one(defaults + "[realms]\nA =\n{\nkdc = k\n}"),
		"one line":             one(defaults + "[realms]\nB = { }\nC = {}\nA = { kdc = k }"),
		"comments, quotes":     one("# x\n; y\n[ LibDefaults ] # z\ndefault_realm=\"A\" # b\n[realms]\nA = {\n kdc = 'k'\n}*"),
		"semicolons":           one(defaults + "[realms]\nB = {\nkdc = no\n};\nC = { kdc = no };\nA = {\nkdc = k;main\n};"),
		"close comments":       one("[libdefaults]\ndefault_realm = A#a\n[realms]\nB = {\nkdc = no\n}# old\nA = {\nkdc = k:88#main\n}"),
		"close braces":         one(defaults + "[realms]\nB = {\nx = %{uid}\nkdc = no}\nC = {\n},\nA = {\nx = %{uid}\nkdc = k\n}"),
		"include, comment":     {"krb5.conf": "include DIR/a#b # c", "a#b": plain},
		"not closed":           one("}\nnonsense\n[realms]\nA = {\nkdc = k\n" + defaults),
		"block without KDC":    one("[realms]\nA = {\npkinit_anchors = x\n}\n" + plain),
		"include":              {"krb5.conf": "include DIR/other\n" + wrong, "other": "\ufeff" + plain},
		"include in a section": {"krb5.conf": "[libdefaults]\ninclude DIR/other\ndefault_realm = A", "other": realms},
		"circle":               {"krb5.conf": "include DIR/other\n" + defaults, "other": "include DIR/krb5.conf\n" + realms},
		"includedir": {
			"krb5.conf":   "includedir DIR/d/\n",
			"d/.a.conf":   wrong,
			"d/a.conf~":   wrong,
			"d/a.rpmsave": wrong,
			"d/b.conf":    defaults,
			"d/c_realm":   realms,
			"d/z":         wrong,
		},
	} {
		p := profileOf(t, files)
		got := fmt.Sprintf("%s %v %v", p.DefaultRealm, p.KDCs("A"), p.Warnings)
		assert.Equal(t, "A [k:88] []", got, name)
	}
}

func TestProfileValues(t *testing.T) {
	p := profileOf(t, map[string]string{"krb5.conf": `[libdefaults]
clockskew = 600
udp_preference_limit = many
dns_fallback = no
[realms]
A = {
  kdc = a:750, b [::1]:89
  kdc = ::1
  kdc = tcp/c
  kdc = https://proxy/kdc
}
[domain_realm]
Example.com = B
.sub.example.com = C`})
	c := p.clientConfig("A")
	got := fmt.Sprintln(p.KDCs("A"), c.LibDefaults.Clockskew, c.LibDefaults.DNSLookupKDC, len(p.Warnings),
		c.ResolveRealm("zk.example.com"), c.ResolveRealm("zk.sub.example.com"))
	assert.Equal(t, "[a:750 b:88 [::1]:89 [::1]:88 c:88] 10m0s false 2 B C\n", got)
	for property, want := range map[string]string{
		"":                "[old:88]",
		"a:b":             "[a:88 b:88]",
		"a:750:10.0.0.1":  "[a:750 10.0.0.1:88]",
		"[fe::1]:750:b,c": "[[fe::1]:750 b:88 c:88]",
	} {
		p := &Profile{kdcs: map[string][]string{"A": {"old:88"}}}
		p.Override("A", property)
		assert.Equal(t, want, fmt.Sprint(p.KDCs("A")), "%q", property)
	}
}

func TestUDPLimit(t *testing.T) {
	for value, want := range map[string]int{"0": 0, "1": 1, "many": 1465, "": 1465} {
		p := profileOf(t, map[string]string{"krb5.conf": "[libdefaults]\nudp_preference_limit = " + value})
		assert.Equal(t, want, p.clientConfig("A").LibDefaults.UDPPreferenceLimit, "%q", value)
	}
}

// TestProfileWithKDC logs in with a KDC that only a property names, and applies clockskew.
func TestProfileWithKDC(t *testing.T) {
	level.NeedAll(t)
	const name = "quorum/localhost"
	kdc := kdctest.Start(t)
	keytab, principal := kdc.AddPrincipal(t, name), Principal{"quorum", "localhost", kdctest.Realm}
	included := profileOf(t, map[string]string{"krb5.conf": "include " + kdc.Config})
	p := &Profile{NoDNS: true}
	p.Override(kdctest.Realm, included.KDCs(kdctest.Realm)[0])
	login, err := NewLogin(p, keytab, principal)
	require.NoError(t, err)
	defer login.Close()
	ticket, err := login.Ticket(name)
	require.NoError(t, err)
	for _, tt := range []struct {
		skew, offset time.Duration
		err          string
	}{
		{0, 8 * time.Minute, "at most 5m0s are allowed"},
		{10 * time.Minute, 8 * time.Minute, ""},
		{time.Minute, 2 * time.Minute, "at most 1m0s are allowed"},
	} {
		service, err := NewService(Config{Keytab: keytab, Principal: principal, MaxSkew: tt.skew})
		require.NoError(t, err)
		start := time.Now()
		token, _, err := NewClient(ticket, start.Add(tt.offset)).Step(nil)
		checkError(t, err, "")
		_, _, err = service.NewServer(start).Step(token)
		checkError(t, err, tt.err)
		if err == nil {
			_, _, err = service.NewServer(start.Add(tt.offset + tt.skew - time.Second)).Step(token)
			checkError(t, err, "was sent twice")
		}
	}
}
