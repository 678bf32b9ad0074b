package reports

import (
	"testing"

	"zebu/proto"
	"zebu/replica/internal/parttest"
	"zebu/znode"
)

// endSession reports the end of session s, which has one ephemeral node.
func endSession(t *testing.T, c *Collector, h *parttest.History, s proto.SessionID) {
	h.Write(parttest.OpenSession(s))
	h.Write(parttest.Create(s, "/e", proto.Ephemeral))
	hdr, body := h.Plan(znode.Request{Session: s, Op: proto.OpCloseSession})
	mark := c.Mark()
	c.SessionEnds(hdr, &h.Machine, false)
	parttest.OK(t, h.Apply(hdr, body))
	c.AddChange(&h.Result.Changes[0], 0)
	c.AddEphemerals(s, &h.Result)
	c.Postpone(mark, hdr.Zxid)
}

func TestPostponedReportsFollowTheHistory(t *testing.T) {
	var c Collector
	c.KeepEndings(1)
	h := parttest.NewHistory(t)
	taken := func() []int {
		return []int{len(c.TakeChanges()), len(c.TakeEphemerals()), len(c.TakeEndings())}
	}
	c.LocalSessionExpired(9)
	endSession(t, &c, h, 1)
	kept := h.Applied
	endSession(t, &c, h, 2)
	parttest.Equal(t, "at the end of the role", taken(), []int{0, 0, 1})
	c.ReleaseChanges()
	parttest.Equal(t, "on a read-only server", taken(), []int{2, 0, 0})
	c.Revoke(kept)
	c.Release()
	parttest.Equal(t, "ephemeral nodes", c.TakeEphemerals(), []Ended{{1, "/e"}})
	want := Ending{Session: 1, Expired: true, Timeout: 4000, Names: []string{"/e"}, Total: 1}
	parttest.Equal(t, "endings", c.TakeEndings(), []Ending{want})
	c.Release()
	parttest.Equal(t, "the second time", taken(), []int{0, 0, 0})
}
