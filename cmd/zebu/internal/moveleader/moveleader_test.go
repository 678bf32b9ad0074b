package moveleader

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/text/userinput"
	"zebu/test/harness/wait"
	"zebu/zebutest"
)

func TestIDMayBeDecimalOrHexadecimal(t *testing.T) {
	const long = 0x10000000204
	members := []connect.Member{{ID: 16}, {ID: long}}
	for text, want := range map[string]int64{"10": 10, "10000000204": long, "1099511628292": long} {
		if got, err := chooseID(userinput.IDs(text), members); got != want || err != nil {
			t.Errorf("--to %s: got %d and the error %v, want %d", text, got, err, want)
		}
	}
}

func TestMoveLeader(t *testing.T) {
	e := zebutest.StartEnsemble(t, 3, "admin.enableServer=true", "admin.serverPort=0",
		"DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=")
	var adminServers []string
	wait.Until(t, "the addresses of all AdminServers", func() bool {
		o := connect.Options{Servers: []string{e.ConnectString()}, Timeout: wait.Limit}
		target, err := o.Target()
		require.NoError(t, err)
		adminServers = nil
		for _, m := range target.Find(t.Context()) {
			adminServers = append(adminServers, strings.TrimPrefix(m.Admin, "http://"))
		}
		return len(adminServers) == 3 && !slices.Contains(adminServers, "")
	})
	move := func(auth string, to ...int64) (string, error) {
		o := connect.Options{AdminServers: adminServers, Auth: []string{auth}, Timeout: wait.Limit}
		target, err := o.Target()
		require.NoError(t, err)
		var out strings.Builder
		err = Run(t.Context(), Options{Target: target, To: to}, &out)
		e.Leader() // waits until all members follow one
		return out.String(), err
	}

	_, err := move("sasl:joe")
	assert.ErrorContains(t, err, "expected digest")
	out, err := move("digest:super:test")
	require.NoError(t, err)
	assert.Regexp(t, "^Moved the leader", out)

	successor := e.Leader().ID()%3 + 1
	for _, want := range []string{fmt.Sprintf("to server %d.", successor), "already"} {
		out, err := move("digest:super:test", int64(successor))
		require.NoError(t, err)
		assert.Contains(t, out, want)
		assert.Equal(t, successor, e.Leader().ID(), "the leader")
	}
	_, err = move("digest:super:test", 9)
	assert.ErrorContains(t, err, "not a voter")
}
