package jaas

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
)

func TestExpand(t *testing.T) {
	properties := map[string]string{"a": "1", "again": "${a}", "empty": ""}
	lookup := func(name string) (string, bool) { v, ok := properties[name]; return v, ok }
	const fails = "error"
	for value, want := range map[string]string{
		"":             "",
		"$a {a}":       "$a {a}",
		"x${a}y${a}":   "x1y1",
		"${again}":     "${a}",
		"${{a}}${a}":   "${{a}}1",
		"${a}${a":      "1${a",
		"${{a}":        "${{a}",
		"x${empty}":    "x",
		"${empty}":     fails,
		"${}":          fails,
		"x${unknown}y": fails,
	} {
		got, err := expand(value, lookup)
		if err != nil {
			got = fails
		}
		assert.Equal(t, want, got, "%q", value)
	}
}

func TestPasswordFromProperty(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	text := `Server { DigestLoginModule required user_app="${app.pw}"; };
		KafkaClient { PlainLoginModule required password="${of.another.program}"; };`
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	with := func(defines ...string) *conf.Config {
		c, err := conf.Load(conf.Options{Define: append(defines, fileKey+"="+path)})
		require.NoError(t, err)
		return c
	}
	_, err := ClientLoginOf(with())
	assert.ErrorContains(t, err, "pass -Dapp.pw=VALUE", "without the property")
	c := with("app.pw=VALUE")
	login, err := ClientLoginOf(c)
	require.NoError(t, err, "with the property")
	assert.Equal(t, "VALUE", login.Users["app"], "with the property")
	public := PublicProperties(c)
	assert.Empty(t, public["app.pw"])
	assert.Equal(t, path, public[fileKey])
}

// Otherwise the text of the reference, which is no secret, would be the password.
func TestQuorumPasswordFromProperty(t *testing.T) {
	path := filepath.Join(t.TempDir(), "jaas.conf")
	text := `QuorumServer { DigestLoginModule required user_zk="${accepted}"; };
		QuorumLearner { DigestLoginModule required username=zk password="${sent}"; };`
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	with := func(defines ...string) *conf.Config {
		c, err := conf.Load(conf.Options{Define: append(defines, fileKey+"="+path)})
		require.NoError(t, err)
		c.Quorum.SASL = true
		return c
	}
	_, err := QuorumLoginOf(with("sent=b"))
	assert.ErrorContains(t, err, "pass -Daccepted=VALUE")
	c := with("accepted=a", "sent=b")
	login, err := QuorumLoginOf(c)
	require.NoError(t, err)
	want := QuorumLogin{User: "zk", Password: "b", Users: map[string]string{"zk": "a"}}
	assert.Equal(t, want, *login)
	assert.NotContains(t, PublicProperties(c), "accepted")
	assert.NotContains(t, PublicProperties(c), "sent")
}
