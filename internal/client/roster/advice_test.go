package roster

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/recovery"
	"zebu/proto"
)

func TestAdviceTellsAMachineFromItsReplacement(t *testing.T) {
	seen := func(address string, id proto.ServerID, origin proto.Zxid, at proto.Millis) Seen {
		r := Remains{ID: id, Standing: recovery.Intact, Origin: origin, Zxid: 9, LastWrite: at}
		return Seen{Address: address, Serves: origin > 0, Remains: &r}
	}
	lines := Advise([]Seen{seen("old", 2, 0, 1000), seen("new", 2, 5, 0), seen("first", 1, 5, 2000)})
	require.Len(t, lines, 3)
	assert.Regexp(t, "^old: .* stop old, .*zebu rejoin$", lines[1])
	assert.Contains(t, lines[1], "T00:00:02Z", "the last write of the history in service")
}

func TestAdviceWarnsOfALaterWriteAtALowerZxid(t *testing.T) {
	seen := func(address string, id proto.ServerID, z proto.Zxid, at proto.Millis) Seen {
		r := Remains{ID: id, Standing: recovery.Intact, Zxid: z, LastWrite: at}
		r.VoterIDs = []proto.ServerID{1, 2, 3, 4, 5}
		return Seen{Address: address, Remains: &r}
	}
	highest := seen("highest", 1, 7<<32+1, 2000)
	assert.Len(t, Advise([]Seen{highest, seen("lagging", 2, 2<<32+9, 1000)}), 1)
	lines := Advise([]Seen{highest, seen("restored", 2, 2<<32+9, 3000)})
	require.Len(t, lines, 2)
	assert.Regexp(t, "^restored .* later write than highest ", lines[0])
}
