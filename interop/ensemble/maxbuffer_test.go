package ensemble

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/dev/peers"
	"zebu/internal/dev/peertest"
	"zebu/proto"
)

// TestUnequalMaxBuffers gives the servers different values of jute.maxbuffer. Writes through any
// server must reach all of them, even if the leader has the smallest value, or a server did not run
// at the time of the write.
func TestUnequalMaxBuffers(t *testing.T) {
	const large = 6 << 20
	limits := []int{8 << 20, 1 << 20, 8 << 20}
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	common := e.Properties
	launch := func(ids ...int) {
		for _, id := range ids {
			e.Properties = append(common[:len(common):len(common)], fmt.Sprintf("jute.maxbuffer=%d", limits[id-1]))
			e.Launch(id)
		}
	}
	write := func(id int, path string) {
		err := peertest.WithSession(e.Member(id), func(w *peertest.RawClient) error {
			_, err := w.Create(path, strings.Repeat("x", large), proto.Persistent, peertest.OpenACL)
			return err
		})
		require.NoError(t, err, path)
	}
	launch(1, 2)
	e.AwaitServing(1, 2)
	launch(3)
	e.AwaitServing(3)
	if got := e.Leader(); got != 2 {
		t.Fatalf("member %d leads, not 2", got)
	}
	write(3, "/through-a-follower")
	e.RequireSameData()
	awaitLog(e, 2, "jute.maxbuffer is 1048576 on this server, but 8388608 on server 1, 8388608 on server 3")
	awaitLog(e, 3, "jute.maxbuffer is 8388608 on this server, but 1048576 on server 2")
	text, err := peers.FourLetterWord(e.Member(3).Addr(), "srvr")
	require.NoError(t, err)
	assert.Contains(t, text, "\nProblems: jute.maxbuffer is ")

	e.Kill(2)
	e.AwaitServing(1, 3)
	write(e.Leader(), "/through-the-leader")
	launch(2)
	e.AwaitServing(2)
	write(3, "/with-all")
	e.RequireSameData()
	assert.NotContains(t, e.Member(2).LogSinceStart(), "role ended", "member 2 has lost its leader")
}
