package recovery

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
)

func TestRefusals(t *testing.T) {
	c := config(t, "11111")
	intact := func(id proto.ServerID) Report {
		return Report{ID: id, Standing: Intact, Has: proto.Position{Zxid: 5}, Quorum: c.Verifier()}
	}
	for _, a := range []Action{AcceptLoss, Alone} {
		assert.NoError(t, Check(a, intact(1), []Report{intact(2)}))
		assert.ErrorIs(t, Check(a, intact(1), []Report{intact(2), intact(3)}), ErrNoLoss)
		assert.ErrorContains(t, Check(a, intact(1), []Report{{ID: 2}}), "does not report its data")
	}
	empty := Report{ID: 1, Standing: Empty, Quorum: c.Verifier()}
	assert.ErrorIs(t, Check(AcceptLoss, empty, []Report{{ID: 2, Standing: Empty}}), ErrNoData)
	assert.ErrorContains(t, Ensemble{c, quorum.NewSet(2, 3)}.CheckRejoin(1), "do not form a quorum")
}
