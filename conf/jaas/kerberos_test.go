package jaas

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

const krb5Module = "com.sun.security.auth.module.Krb5LoginModule required "

// writeKeytab writes a keytab with a key of zookeeper/zk1@A and returns its path.
func writeKeytab(t *testing.T, mode os.FileMode) string {
	t.Helper()
	k := keytab.New()
	err := k.AddEntry("zookeeper/zk1", "A", "password", time.Unix(1, 0), 1, etypeID.AES256_CTS_HMAC_SHA1_96)
	require.NoError(t, err)
	data, err := k.Marshal()
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "zk.keytab")
	require.NoError(t, os.WriteFile(path, data, mode))
	require.NoError(t, os.Chmod(path, mode)) // WriteFile applies the umask
	return path
}

// krb5Conf writes a krb5.conf and returns its path.
func krb5Conf(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "krb5.conf")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestKerberosLogin(t *testing.T) {
	private, open := writeKeytab(t, 0o640), writeKeytab(t, 0o644)
	ofA := krb5Conf(t, "[libdefaults]\ndefault_realm = A\n")
	withKey := func(keytab string) string {
		return krb5Module + `useKeyTab=true storeKey=true keyTab="` + keytab + `" principal="zookeeper/zk1@A"`
	}
	for _, tt := range []struct {
		name, module string
		change       func(*conf.Config)
		want         string // part of the error, or of a warning if it begins with ?
		users        []string
	}{
		{"as documented", withKey(private) + ";", nil, "", nil},
		{"with passwords", withKey(private) + "; a.DigestLoginModule required user_bob=b;", nil, "", []string{"bob"}},
		{"superPassword alone", withKey(private) + ";", func(c *conf.Config) { c.Auth.SASLSuperPassword = "s" }, "", nil},
		{"default realm", krb5Module + `useKeyTab=true keyTab="` + private + `" principal="zookeeper/zk1";`, nil, "", nil},
		{"realm as property", krb5Module + `useKeyTab=true keyTab="` + private + `" principal="zookeeper/zk1";`,
			func(c *conf.Config) { c.Kerberos.File, c.Kerberos.Realm = "/nowhere", "A" }, "", nil},
		{"default keytab", krb5Module + `useKeyTab=true principal="zookeeper/zk1@A";`,
			func(c *conf.Config) {
				c.Kerberos.File = krb5Conf(t, "[libdefaults]\ndefault_keytab_name = FILE:"+private)
			}, "", nil},
		{"missing include", withKey(private) + ";",
			func(c *conf.Config) { c.Kerberos.File = krb5Conf(t, "includedir /nowhere") }, "?krb5.conf:1: not included", nil},
		{"open keytab", withKey(open) + ";", nil, "?jaas.conf:2: Server keyTab: " + open + " is open to all users", nil},
		{"unknown option", withKey(private) + " keytab=x;", nil, "?jaas.conf:2: Server keytab: unknown to Krb5LoginModule", nil},
		{"no keytab", krb5Module + "useKeyTab=true;", nil, `jaas.conf:2: section Server: Krb5LoginModule: keyTab="FILE" is missing`, nil},
		{"missing keytab", withKey("/nowhere/zk.keytab") + ";", nil, "jaas.conf:2: section Server: keytab of zookeeper/zk1@A: ", nil},
		{"no key", strings.Replace(withKey(private), "zk1@", "zk2@", 1) + ";", nil, "has no key for zookeeper/zk2@A", nil},
		{"malformed rule", withKey(private) + ";", func(c *conf.Config) { c.Kerberos.AuthToLocal = "RULE:[x]" }, "security.auth_to_local", nil},
		{"missing krb5.conf", withKey(private) + ";", func(c *conf.Config) { c.Kerberos.File = "/nowhere/krb5.conf" },
			"java.security.krb5.conf", nil},
		{"realm required", withKey(private) + ";", func(c *conf.Config) { c.Kerberos.File, c.Kerberos.NeedsRealm = krb5Conf(t, ""), true },
			"has no default_realm", nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := load(t, "Server {\n"+tt.module+" };", "", "FILE")
			c.Kerberos.File = ofA
			if tt.change != nil {
				tt.change(c)
			}
			errs := Check(c)
			login, err := ClientLoginOf(c)
			want, warned := strings.CutPrefix(tt.want, "?")
			if want != "" && !warned {
				if len(errs) != 1 || !strings.Contains(errs[0].Error(), want) || err == nil || err.Error() != errs[0].Error() {
					t.Errorf("faults %v, at start %v, want %s", errs, err, want)
				}
				return
			}
			require.NoError(t, err)
			require.Empty(t, errs)
			require.NotNil(t, login.Kerberos, "no Kerberos")
			assert.Equal(t, "zookeeper/zk1@A", login.Principal, "no Kerberos")
			var users []string
			for name := range login.Users {
				users = append(users, name)
			}
			if !slices.Equal(users, tt.users) || (login.Users == nil) != (tt.users == nil) {
				t.Errorf("users %q, want %q", users, tt.users)
			}
			if warned != (len(c.Warnings()) == 1) || (warned && !strings.Contains(c.Warnings()[0].String(), want)) {
				t.Errorf("warnings %v, want %s", c.Warnings(), want)
			}
		})
	}
}

// A server with a broken section must not start, because it could not authenticate its peers.
func TestQuorumNeedsBothKeytabs(t *testing.T) {
	section := func(options string) string {
		return " {" + krb5Module + `useKeyTab=true principal="zookeeper/zk1@A" ` + options + "; };"
	}
	good := section(`keyTab="` + writeKeytab(t, 0o600) + `"`)
	loginOf := func(server, learner string) (*QuorumLogin, error) {
		c := load(t, "QuorumServer"+server+"QuorumLearner"+learner, "", "FILE")
		c.Quorum.SASL, c.Kerberos.File = true, krb5Conf(t, "")
		return QuorumLoginOf(c)
	}
	login, err := loginOf(good, good)
	require.NoError(t, err)
	assert.NotNil(t, login.Kerberos.Service)
	assert.NotNil(t, login.Kerberos.Login)
	for _, bad := range []string{
		section(""),
		section(`keyTab="/nowhere/zk.keytab"`),
		strings.Replace(good, "zk1@", "zk2@", 1),
		" { DigestLoginModule required username=a password=b user_a=b; };",
	} {
		_, err = loginOf(bad, good)
		assert.ErrorContains(t, err, "QuorumServer", bad)
		_, err = loginOf(good, bad)
		assert.ErrorContains(t, err, "QuorumLearner", bad)
	}
}

func TestQuorumNeedsKDC(t *testing.T) {
	module := " {" + krb5Module + `useKeyTab=true keyTab="` + writeKeytab(t, 0o600) + `" principal="zookeeper/zk1@A"; };`
	c := load(t, "QuorumServer"+module+"QuorumLearner"+module, "", "FILE")
	c.Quorum.SASL, c.Quorum.SASLLearnerRequired = true, true
	c.Kerberos.File = krb5Conf(t, "[libdefaults]\ndns_lookup_kdc = false")
	_, err := QuorumLoginOf(c)
	assert.ErrorContains(t, err, "names no kdc for the realm A", "without a KDC")
	c.Kerberos.File, c.Kerberos.KDC = "/nowhere", "127.0.0.1"
	login, err := QuorumLoginOf(c)
	require.NoError(t, err, "with java.security.krb5.kdc")
	assert.Empty(t, login.Kerberos.noKDC, "with java.security.krb5.kdc")
}
