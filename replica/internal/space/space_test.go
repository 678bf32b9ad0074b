package space

import (
	"testing"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/replica/internal/parttest"
)

func TestSpaceIsExhaustedWithoutAQuorumThatHasSome(t *testing.T) {
	config := parttest.Config(t, 1, 1, 2, 3)
	var links learners.Links
	links.Up(2)
	d := NewDecider(1, 0)
	decide := func(now proto.Millis, low bool, inSync ...proto.ServerID) []bool {
		parttest.Equal(t, "due", d.Due(now, low), true)
		mustTell := d.Decide(now, low, config, quorum.NewSet(inSync...))
		return []bool{d.Exhausted(), mustTell}
	}
	parttest.Equal(t, "due while all have space", d.Due(0, false), false)
	d.HandleReport(links.Of(2), Report(extension.AskOwnSpace, true))
	parttest.Equal(t, "3 may still join", decide(0, false, 1, 2), []bool{false, false})
	parttest.Equal(t, "due at once", d.Due(1, false), false)
	parttest.Equal(t, "3 is absent", decide(1000, false, 1, 2), []bool{true, true})
	parttest.Equal(t, "the leader is low", decide(2000, true, 1, 2, 3), []bool{true, true})
	links.Up(2)
	parttest.Equal(t, "2 has restarted", decide(3000, false, 1, 2), []bool{false, true})
}
