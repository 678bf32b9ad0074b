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
