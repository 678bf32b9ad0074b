package replica

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func TestWatchesOfClosedConnAreSwept(t *testing.T) {
	f := newFixture(t)
	old := f.connect("old")
	for i := range 10_000 {
		f.r.Register(old, Watch{Path: fmt.Sprint("/n", i)})
	}
	f.r.Disconnect(old)
	require.True(t, f.r.MustSweep(), "all watches were removed at once")
	c := f.connect("new") // must not inherit the watches that are left
	f.submit(c, 1, proto.OpCreate, create("/n0", 0))
	if got := f.commit(); len(got) != 1 {
		t.Errorf("got %q, want only the reply", got)
	}
	for f.r.MustSweep() {
		f.r.RemoveClosedWatches()
	}
	assert.Zero(t, f.r.Watches().Stats().Data.Watches, "watches are left")
	if next := f.connect("next"); next.ID != old.ID {
		t.Errorf("got slot %d, want %d again", next.ID, old.ID)
	}
}
