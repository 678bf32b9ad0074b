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

func TestLossCanBeAcceptedIfConsentIsMissing(t *testing.T) {
	c := config(t, "111")
	own := Report{ID: 1, Standing: Intact, Has: proto.Position{Zxid: 5}, Quorum: c.Verifier()}
	other := own
	other.ID, own.Earlier = 2, quorum.Lineage{c.Rule()}
	assert.ErrorIs(t, Check(AcceptLoss, own, []Report{other}), ErrNoLoss)
	assert.Equal(t, Wait, Next([]Report{own, other})[0].Action)
	own.Earlier, other.MissingConsent = own.Earlier.With(config(t, "11111")), "of five"
	assert.NoError(t, Check(AcceptLoss, own, []Report{other}))
	assert.Equal(t, AcceptLoss, Next([]Report{own, other})[0].Action)

	own = Report{ID: 1, Standing: New, Quorum: c.Verifier()}
	other = Report{ID: 2, Standing: New, Quorum: c.Verifier(), MissingConsent: "of server 3"}
	assert.Equal(t, []Step{{Action: AcceptLoss, On: other, Keeps: other}}, Next([]Report{own, other}))
	other.Standing = Empty // as it is while it is stopped
	assert.NoError(t, Check(AcceptLoss, other, []Report{own}))
}

func TestEnsemblesAreToldApart(t *testing.T) {
	c := config(t, "111")
	member := func(id proto.ServerID, ensemble string, z proto.Zxid) Report {
		r := Report{ID: id, Standing: Intact, Has: proto.Position{Zxid: z}, Quorum: c.Verifier()}
		r.Ensemble = ensemble
		return r
	}
	assert.Len(t, Next([]Report{member(1, "a", 5), member(3, "b", 9)}), 2, "choices")
	serving, foreign := member(1, "a", 5), member(3, "b", 9)
	serving.Serves = true
	assert.Equal(t, Step{Action: Rejoin, On: foreign, Keeps: serving}, Next([]Report{serving, foreign})[0])
	assert.Empty(t, Next([]Report{serving, member(3, "", 4)}), "steps for a member without an id")
}
