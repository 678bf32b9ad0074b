package jaas

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

// load writes a JAAS file and a zoo.cfg to a new directory, and loads the configuration.
func load(t *testing.T, text, cfg, form string) *conf.Config {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"jaas.conf": text, "myid": "1\n", "zoo.cfg": "dataDir=" + dir + "\nclientPort=2181\n" + cfg} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	o := conf.Options{File: filepath.Join(dir, "zoo.cfg")}
	if form != "" {
		o.Define = []string{fileKey + "=" + strings.Replace(form, "FILE", filepath.Join(dir, "jaas.conf"), 1)}
	}
	c, err := conf.Load(o)
	require.NoError(t, err)
	return c
}

func TestPasswords(t *testing.T) {
	const digest = "org.apache.zookeeper.server.auth.DigestLoginModule required "
	for _, tt := range []struct {
		name, text, cfg string
		users           map[string]string
		want            string // part of the error, or of a warning if it begins with ?
	}{
		{"users", "Server { " + digest + `user_bob="b"; };`, "", map[string]string{"bob": "b"}, ""},
		{"super", "Server { " + digest + `user_bob="b"; };`, "SASLAuthenticationProvider.superPassword=s\n", map[string]string{"bob": "b", "super": "s"}, ""},
		{"Kafka's module", `Server { org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret"; };`, "", map[string]string{"admin": "secret"}, ""},
		{"no section", "Client { " + digest + "; };", "", nil, "?has no section Server"},
		{"another section", "Zk { " + digest + `user_bob="b"; };`, "sasl.serverconfig=Zk\n", map[string]string{"bob": "b"}, ""},
		{"nobody", "Server { " + digest + "; };", "", map[string]string{}, ""},
		{"no users", "Server { a.B required; };", "", nil, "section Server: expected a DigestLoginModule"},
		{"malformed", "Server {\n a.B mandatory; };", "", nil, `jaas.conf:2: "mandatory" is not a valid flag`},
		{"typographic quotes", "Server {\n " + digest + "user_bob=“b”; };", "", map[string]string{"bob": "“b”"}, "?jaas.conf:2: Server user_bob: has typographic quotes"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for _, form := range []string{"FILE", "=FILE", "file:FILE", "file://FILE", "file://localhostFILE"} {
				c := load(t, tt.text, tt.cfg, form)
				errs := Check(c)
				want, warned := strings.CutPrefix(tt.want, "?")
				if want != "" && !warned {
					if len(errs) != 1 || !strings.Contains(errs[0].Error(), want) {
						t.Errorf("%s: faults %v, want %s", form, errs, want)
					}
					_, err := ClientLoginOf(c)
					assert.EqualError(t, err, errs[0].Error(), form)
					continue
				}
				login, err := ClientLoginOf(c)
				var users map[string]string
				if login != nil {
					users = login.Users
				}
				assert.NoError(t, err, form)
				assert.Empty(t, errs, form)
				assert.Equal(t, tt.users, users, form)
				if warned != (len(c.Warnings()) == 1) || (warned && !strings.Contains(c.Warnings()[0].String(), want)) {
					t.Errorf("%s: warnings %v, want %s", form, c.Warnings(), want)
				}
			}
		})
	}
	errs := Check(load(t, "", "", "/nowhere/jaas.conf"))
	assert.EqualError(t, errors.Join(errs...),
		"-D: "+fileKey+"=/nowhere/jaas.conf: cannot be read: no such file or directory",
		"faults %v", errs)
}

func TestQuorumLogin(t *testing.T) {
	const server = `QuorumServer { a.DigestLoginModule required user_m="1"; };`
	const cfg = "initLimit=5\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\nquorum.auth.enableSasl=true\n"
	for _, tt := range []struct{ name, text, form, want string }{
		{"both", server + `QuorumLearner { a.PlainLoginModule required username=m password="1"; };`, "FILE", ""},
		{"no learner", server, "FILE", "section QuorumLearner: expected a DigestLoginModule with username and password"},
		{"no server", "", "FILE", "section QuorumServer: expected a DigestLoginModule"},
		{"no file", "", "", "to name a JAAS file"},
		{"Kerberos", server + `QuorumLearner { a.Krb5LoginModule required; };`, "FILE", "expected a Krb5LoginModule in both or in neither"},
	} {
		c := load(t, tt.text, cfg, tt.form)
		errs := Check(c)
		login, err := QuorumLoginOf(c)
		if tt.want != "" {
			if err == nil || !strings.Contains(err.Error(), tt.want) || len(errs) != 1 || errs[0].Error() != err.Error() {
				t.Errorf("%s: error %v, faults %v, want %s", tt.name, err, errs, tt.want)
			}
			continue
		}
		require.NoError(t, err, tt.name)
		assert.Empty(t, errs, tt.name)
		assert.Equal(t, "m", login.User, tt.name)
		assert.Equal(t, "1", login.Password, tt.name)
		assert.Equal(t, "1", login.Users["m"], tt.name)
	}
}
