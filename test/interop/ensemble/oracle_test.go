package ensemble

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestOracle tests ensembles of two servers with an oracle (oraclePath). When one server is killed,
// the other one must serve alone if its oracle permits it. The oracle of the killed server does
// not, so that server must follow when it returns.
func TestOracle(t *testing.T) {
	t.Parallel()
	pairs := [][]string{{"zebu", "zebu"}, {"zebu", "3.9"}, {"3.9", "zebu"}}
	for _, kinds := range level.Cases(pairs, 1) {
		t.Run(kinds[0]+"_"+kinds[1], func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, kinds...)
			e.Lines = append(e.Lines, "oraclePath=./oracle")
			setOracle := func(id int, word string) {
				require.NoError(t,
					os.WriteFile(filepath.Join(e.Member(id).Dir, "oracle"), []byte(word), 0o644))
			}
			setOracle(1, "0")
			setOracle(2, "0")
			e.StartWithLeader(2)
			e.Connect(10 * time.Second)[0].MustCreate("/both", "", 0)

			// Kill the leader. The other server must not serve before the oracle permits it.
			e.Kill(2)
			wait.Until(t, "end of service", func() bool { return e.Member(1).Mode() == "" })
			setOracle(1, "1")
			wait.Until(t, "leader without followers", func() bool { return e.Member(1).Mode() == "leader" })
			c := peertest.Connect(t, 10*time.Second, e.Member(1).Addr())
			c.MustCreate("/alone", "", 0)

			// Start the killed server again. It must follow and receive the new data.
			e.Start(2)
			if got := e.Member(2).Mode(); got != "follower" {
				t.Errorf("the member has the mode %s", got)
			}
			e.RequireSameData()

			// Kill the follower. The leader must continue with the same session.
			session := c.SessionID()
			e.Kill(2)
			c.MustCreate("/again", "", 0)
			assert.Equal(t, session, c.SessionID(), "the leader or the session has changed")
			assert.Equal(t, "leader", e.Member(1).Mode(), "the leader or the session has changed")
			e.Start(2)
			e.RequireSameData()
		})
	}
}
