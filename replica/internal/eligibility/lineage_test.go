package eligibility

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/parttest"
)

func TestEmptyMemberVotesIfWitnessesSufficeForTheNewestLineage(t *testing.T) {
	const two, three, four, five, six = "1 2", "1 2 3", "1 2 3 4", "1 2 3 4 5", "1 2 3 4 5 6"
	// from returns a witness that has last served with all six servers.
	from := func(id proto.ServerID, z proto.Zxid, rules ...string) peerReport {
		r := peerReport{from: id, hasHistory: true, witness: true, hasTxns: true, ownZxid: z}
		r.lastVoters, r.holders = quorum.ParseIDs(six), quorum.ParseIDs(six)
		for _, voters := range rules {
			r.lineage = append(r.lineage, quorum.Rule{Voters: quorum.ParseIDs(voters).IDs()})
		}
		return r
	}
	unserved := from(3, 1, three)
	unserved.lastVoters = quorum.Set{}
	type reports = []peerReport
	for name, c := range map[string]struct {
		voters  string // the last one is empty
		reports reports
		want    reason
	}{
		"a doubling":            {four, reports{from(1, 1, two, four), from(2, 1, two)}, lineageIsWitnessed},
		"beside an empty peer":  {four, reports{from(1, 1, two), from(2, 1, two), {from: 3}}, lineageIsWitnessed},
		"half":                  {four, reports{from(1, 1, four), from(2, 1, four)}, mayHaveAcknowledged},
		"half, while growing":   {five, reports{from(1, 1, four), from(2, 1, four)}, awaitsReports},
		"a peer has no lineage": {four, reports{from(1, 2, two), from(2, 1)}, mayHaveAcknowledged},
		"a peer has not served": {four, reports{from(1, 2, three), unserved}, mayHaveAcknowledged},
		"a later rule is open":  {six, reports{from(1, 1, three), from(2, 1, three, six)}, awaitsReports},
		"a later write":         {six, reports{from(1, 2, six), from(2, 1, three)}, mayHaveAcknowledged},
		"an outdated rule":      {six, reports{from(1, 1, three, six), from(2, 2, three)}, lineageIsWitnessed},
		// Witnesses that block an odd majority are a quorum, and need no further vote.
		"an odd majority":     {five, reports{from(1, 1, five)}, mayHaveAcknowledged},
		"after other servers": {five, reports{from(1, 1, three)}, awaitsReports},
	} {
		ids := quorum.ParseIDs(c.voters).IDs()
		b := voteInput{id: ids[len(ids)-1], config: parttest.Config(t, 1, ids...)}
		b.reports = c.reports
		votes, why := decide(b)
		assert.Equal(t, c.want, why, name)
		assert.Equal(t, c.want == lineageIsWitnessed, votes, name)
	}

	b := voteInput{id: 3, config: parttest.Config(t, 1, 1, 2, 3)}
	b.config.Groups = []quorum.Group{{ID: 1, Servers: b.config.Voters().IDs()}}
	b.config.Weights = []quorum.Weight{{ID: 3, Value: 2}}
	b.reports = reports{from(1, 1), from(2, 1)}
	for i := range b.reports {
		b.reports[i].lineage = quorum.Lineage{b.config.Rule()}
	}
	_, why := decide(b)
	assert.Equal(t, mayHaveAcknowledged, why, "with weights, the two other servers are half")

	b = voteInput{id: 6, config: parttest.Config(t, 1, quorum.ParseIDs(six).IDs()...)}
	for id := proto.ServerID(1); id <= 3; id++ {
		r := from(id, 1, three, six+" 7")
		r.holders = quorum.ParseIDs(three)
		b.reports = append(b.reports, r)
	}
	_, why = decide(b)
	assert.Equal(t, neverHeldHistory, why, "a vote that the leader must check again")
}

func TestEnsemblesDifferOnlyIfBothHaveAnID(t *testing.T) {
	for _, c := range []struct {
		own, other string
		differ     bool
	}{{"a", "b", true}, {"a", "a", false}, {"a", "", false}, {"", "b", false}} {
		v, f := New(Options{ID: 2}), intactAt(basisZxid)
		f.Ensemble, f.HasContent, f.Committed = c.own, true, parttest.Config(t, 1, 1, 2, 3)
		n := intactReport(1, f.Committed)
		n.Recovery = New(Options{ID: 1}).Recovery(Facts{Ensemble: c.other, HasContent: true})
		assert.Equal(t, !c.differ, v.AdmitVote(1, &n, f), "%+v: counts the vote", c)

		v = New(Options{ID: 2})
		n.History.Origin, n.Recovery.Offers, n.Recovery.Basis = recovered, true, whole
		v.RecordOffer(1, &n, f)
		v.ChooseOffer(f, nobodyIsSilent)
		assert.Equal(t, !c.differ, v.HasTakenOffer(), "%+v: takes the offer", c)

		f.HasContent = false
		v.RecordOffer(1, &n, f)
		v.ChooseOffer(f, nobodyIsSilent)
		assert.True(t, v.HasTakenOffer(), "%+v: takes it if it has only sessions", c)
	}
}

func TestServerOfAnotherEnsembleWithoutContentMayOnlyFollow(t *testing.T) {
	for _, isLooking := range []bool{true, false} {
		f := intactAt(basisZxid)
		f.Ensemble, f.HasContent, f.Looking = "a", true, isLooking
		n := intactReport(1, parttest.Config(t, 1, 1, 2, 3))
		n.Recovery = proto.SenderRecovery{Exists: true, Ensemble: "b"}
		assert.Equal(t, !isLooking, New(Options{ID: 2}).AdmitVote(1, &n, f))
		n.History.Origin = 3
		assert.False(t, New(Options{ID: 2}).AdmitVote(1, &n, f), "with another origin")
	}
}

// The id of the history that a member gives up must keep it from neither side of the recovery.
func TestMemberThatHasTakenAnOfferHasNoID(t *testing.T) {
	v, f := New(Options{ID: 2}), intactAt(basisZxid)
	f.Ensemble, f.HasContent = "a", true
	f = hear(t, v, f, offer{recovered, whole, true})
	assert.Empty(t, v.Recovery(f).Ensemble)
	n := proto.Notification{Leader: 1, Zxid: recovered, PeerEpoch: recovered.Epoch()}
	n.History = proto.SenderHistory{Exists: true, Origin: recovered}
	n.Recovery = proto.SenderRecovery{Exists: true, HasContent: true, Ensemble: "b"}
	assert.True(t, v.AdmitVote(1, &n, f))
}

func TestOnlyAnEmptyMemberHearsOfAHistoryAndOnlyOnce(t *testing.T) {
	vote := intactReport(1, parttest.Config(t, 1, 1, 2, 3))
	abstention := proto.Notification{Zxid: -1, Recovery: proto.SenderRecovery{Own: whole}}
	for _, n := range []*proto.Notification{&vote, &abstention} {
		v := New(Options{ID: 2})
		assert.False(t, v.HearsOfHistory(&proto.Notification{}, Facts{}), "from an empty server")
		assert.False(t, v.HearsOfHistory(n, Facts{Current: 1}), "with an epoch")
		assert.False(t, v.HearsOfHistory(n, Facts{LastLogged: 1}), "with a transaction")
		assert.True(t, v.HearsOfHistory(n, Facts{}))
		assert.False(t, v.HearsOfHistory(n, Facts{}), "again")
	}
}
