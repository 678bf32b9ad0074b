package shell

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/zebutest"
)

func TestHintAfterNoAuth(t *testing.T) {
	s := zebutest.Start(t, "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider")
	o := Options{Server: s.ConnectString()}
	got := run(t, o, `create /sasl
create /sasl/child
setAcl /sasl world:anyone:r,sasl:kafka:cdrwa
create /both x world:anyone:r,sasl:kafka:cdrwa,`+oldID+`:cdrwa
create /hidden x sasl:kafka:cdrwa
`)
	require.Zero(t, got.code, got.err)
	for line, addauthMayHelp := range map[string]bool{
		"set /sasl x":        false,
		"create /sasl/new":   false,
		"delete /sasl/child": false,
		"set /both x":        true,
		"get /hidden":        true,
	} {
		got := run(t, o, line)
		assert.Equal(t, ExitPermission, got.code, line)
		assert.Contains(t, got.err, "CLIENT_JVMFLAGS", line)
		assert.Equal(t, addauthMayHelp, strings.Contains(got.err, "addauth"), "%s: %s", line, got.err)
	}
}

func TestNoAuthWithoutAPathKeepsItsHint(t *testing.T) {
	c := &call{zk: new(client.Client)}
	assert.Equal(t, proto.ErrNoAuth, c.withACLHint(t.Context(), proto.ErrNoAuth))
}
