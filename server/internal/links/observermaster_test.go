package links

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// TestMasterSelector checks that an observer tries all voters except the leader in turn, and the
// leader only after all others have failed.
func TestMasterSelector(t *testing.T) {
	var p masterSelector
	voters := []proto.ServerID{1, 2, 3}
	var got []proto.ServerID
	for range 6 {
		got = append(got, p.pick(voters, 2))
	}
	if got[2] != 2 || got[5] != 2 || !slices.Equal(slices.Sorted(slices.Values(got[:2])), []proto.ServerID{1, 3}) || got[0] != got[3] || got[1] != got[4] {
		t.Errorf("after failed connections: %v, want 1 and 3 in any order and then 2, twice alike",
			got)
	}
	got = nil
	for range 6 {
		got = append(got, p.pick(voters, 2))
		p.reached()
	}
	if slices.Contains(got, 2) || got[0] == got[1] || got[1] == got[2] {
		t.Errorf("after successful connections: %v, want 1 and 3 in turn", got)
	}
	id := p.pick([]proto.ServerID{2}, 2)
	assert.EqualValues(t, 2, id, "without other voters")
	assert.EqualValues(t, 2, p.id, "without other voters")
}
