package replica

import (
	"slices"
	"testing"

	"zebu/proto"
)

// Discovery follows the reported changes. It must get those of the end of a role, but only when the
// server serves again.
func TestChangesAtEndOfRoleAreReportedLater(t *testing.T) {
	for _, keepsClients := range []bool{false, true} {
		f := newFixture(t)
		c := f.connect("a")
		f.r.keepsClients = keepsClients
		f.submit(c, 1, proto.OpCreate, create("/x", 0))
		if err := f.r.replayAtEnd(f.log.txns[0]); err != nil {
			t.Fatal(err)
		}
		if got := f.r.TakeTriggeredWatches(); len(got) > 0 {
			t.Errorf("keepsClients=%t: reported without a leader: %+v", keepsClients, got)
		}
		f.r.reportPostponed()
		created := TriggeredWatch{Type: proto.EventNodeCreated, Path: "/x", Size: 1}
		if got := f.r.TakeTriggeredWatches(); !slices.Contains(got, created) {
			t.Errorf("keepsClients=%t: got %+v", keepsClients, got)
		}
	}
}
