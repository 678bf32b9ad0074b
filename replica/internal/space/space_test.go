package space

import (
	"testing"

	"github.com/stretchr/testify/assert"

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
		assert.True(t, d.Due(now, low), "due")
		mustTell := d.Decide(now, low, config, quorum.NewSet(inSync...))
		return []bool{d.Exhausted(), mustTell}
	}
	assert.False(t, d.Due(0, false), "due while all have space")
	d.HandleReport(links.Of(2), Report(extension.AskOwnSpace, true))
	assert.Equal(t, []bool{false, false}, decide(0, false, 1, 2), "3 may still join")
	assert.False(t, d.Due(1, false), "due at once")
	assert.Equal(t, []bool{true, true}, decide(1000, false, 1, 2), "3 is absent")
	assert.Equal(t, []bool{true, true}, decide(2000, true, 1, 2, 3), "the leader is low")
	links.Up(2)
	assert.Equal(t, []bool{false, true}, decide(3000, false, 1, 2), "2 has restarted")
}
