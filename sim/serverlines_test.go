package sim

import (
	"flag"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/dev/level"
)

var editsFlag = flag.Uint64("sim.edits", 0, "number of seeds for TestEditedServerLines")

// runEdits lets the operator edit the server lines of an ensemble that has had no other fault.
func runEdits(t testing.TB, seed uint64, voters int) {
	r := newRandom(seed, 0x65646974)
	s := newScript(t, seed, func(o *Options) {
		o.Voters, o.Observers, o.Think = voters, r.oneOf(0, 0, 0, 1, 3), 200*Millisecond
		o.Clients, o.Locking = 2, true
		if r.chance(4) {
			o.Groups = seed + 1
		}
		if r.chance(4) {
			o.SlowFailover = r.Uint64()
		}
	})
	s.editServerLines(r)
	require.NoError(t, s.Err())
}

func TestEditedServerLines(t *testing.T) {
	t.Parallel()
	seeds := uint64(6)
	if level.Long() {
		seeds = 600
	}
	if *editsFlag != 0 {
		seeds = *editsFlag
	}
	for seed := *fromFlag; seed < *fromFlag+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runEdits(t, seed, 2+int(seed%6)) })
	}
}
