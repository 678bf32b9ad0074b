package reports

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/znode"
)

// endSession reports the end of session s, which has one ephemeral node.
func endSession(t *testing.T, c *Collector, h *parttest.History, s proto.SessionID) {
	h.Write(parttest.OpenSession(s))
	h.Write(parttest.Create(s, "/e", proto.Ephemeral))
	hdr, body := h.Plan(znode.Request{Session: s, Op: proto.OpCloseSession})
	mark := c.Position()
	c.RecordSessionEnd(hdr, h.Machine, false)
	require.NoError(t, h.Apply(hdr, body))
	c.AddChange(&h.Result.Changes[0], 0)
	c.AddDeletedEphemerals(s, &h.Result)
	c.Postpone(mark, hdr.Zxid)
}

func TestPostponedReportsFollowTheHistory(t *testing.T) {
	var c Collector
	c.KeepEndings(1)
	h := parttest.NewHistory(t)
	taken := func() []int {
		return []int{len(c.TakeChanges()), len(c.TakeDeletedEphemerals()), len(c.TakeEndings())}
	}
	c.LocalSessionExpired(9)
	endSession(t, &c, h, 1)
	kept := h.Applied
	endSession(t, &c, h, 2)
	assert.Equal(t, []int{0, 0, 1}, taken(), "at the end of the role")
	c.ReleaseChanges()
	assert.Equal(t, []int{2, 0, 0}, taken(), "on a read-only server")
	c.DropEndingsAfter(kept)
	c.Release()
	assert.Equal(t, []DeletedEphemeral{{1, "/e"}}, c.TakeDeletedEphemerals(), "ephemeral nodes")
	want := Ending{Session: 1, Expired: true, Timeout: 4000, Names: []string{"/e"}, Total: 1}
	assert.Equal(t, []Ending{want}, c.TakeEndings(), "endings")
	c.Release()
	assert.Equal(t, []int{0, 0, 0}, taken(), "the second time")
}
