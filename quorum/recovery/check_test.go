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
	ahead := member(1, "a", 5)
	ahead.Standing = Damaged
	assert.ErrorContains(t, Check(Alone, member(3, "", 4), []Report{ahead}), "has more data")
}

// An empty history may replace the lost one only if the reports show that nothing else is left.
func TestLossIsAcceptedOnAnEmptyMemberOnlyIfNoneHasData(t *testing.T) {
	member := func(id proto.ServerID, s Standing, z proto.Zxid) Report {
		return Report{ID: id, Standing: s, Has: proto.Position{Zxid: z}, Quorum: config(t, "111").Verifier()}
	}
	own, empty, fresh := member(1, Empty, 0), member(2, Empty, 0), member(2, New, 0)
	for name, c := range map[string]struct {
		others []Report
		want   error
	}{
		"alone":               {nil, ErrNoData},
		"all are empty":       {[]Report{empty, member(3, Empty, 0)}, nil},
		"a quorum is new":     {[]Report{fresh}, nil},
		"one has data":        {[]Report{fresh, member(3, Damaged, 5)}, ErrNoData},
		"one does not report": {[]Report{fresh, member(3, Unknown, 0)}, ErrNoData},
		"one has accepted it": {[]Report{fresh, member(3, Recovered, 0)}, ErrNoData},
	} {
		assert.ErrorIs(t, Check(AcceptLoss, own, c.others), c.want, name)
	}
	assert.NoError(t, Check(Alone, own, nil), "without --accept-loss")
	assert.NoError(t, Check(AcceptLoss, member(1, Damaged, 0), nil), "on a corrupt member")
	assert.NoError(t, Check(AcceptLoss, member(1, Empty, 5), nil), "on a member with some data")

	sole := Report{ID: 1, Standing: Empty, Quorum: config(t, "1").Verifier()}
	assert.ErrorIs(t, Check(AcceptLoss, sole, nil), ErrNoData, "on the only voter")
	sole.Standing = Intact
	assert.NoError(t, Check(Alone, sole, nil), "on the only voter, which may lack consent")

	advises := func(s Report) []Step { return []Step{{Action: AcceptLoss, On: s, Keeps: s}} }
	assert.Equal(t, advises(own), Next([]Report{own, empty, member(3, Empty, 0)}))
	assert.Equal(t, advises(member(3, Damaged, 0)), Next([]Report{own, member(3, Damaged, 0)}))
	own.MissingConsent = "of server 3"
	assert.Empty(t, Next([]Report{own, empty}), "steps while the absent member may have data")
}
