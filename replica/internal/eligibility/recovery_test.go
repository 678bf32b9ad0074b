package eligibility

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// The history "recovered" was made from the state at basisZxid.
var (
	basisZxid = proto.MakeZxid(5, 10)
	recovered = proto.MakeZxid(1006, 77)
	whole     = proto.Position{Zxid: basisZxid}
	lostKeys  = proto.Position{Zxid: basisZxid, LostKeys: true}
)

func nobodyIsSilent(proto.ServerID) bool { return false }

// hear gives a voter the offer of server 1, and returns its facts.
func hear(t *testing.T, v *Voter, f Facts, o offer) Facts {
	t.Helper()
	var err error
	f.Committed, err = quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	require.NoError(t, err)
	v.RecordOffer(1, &proto.Notification{
		History:  proto.SenderHistory{Exists: true, Origin: o.origin},
		Recovery: proto.SenderRecovery{Exists: true, Offers: true, Basis: o.basis, Pending: o.pending},
	}, f)
	v.ChooseOffer(f, nobodyIsSilent)
	return f
}

func intactAt(z proto.Zxid) Facts { return Facts{Accepted: 5, Current: 5, LastLogged: z} }

// rival returns the facts of a member on which the command has run too.
func rival(origin proto.Zxid, basis proto.Position) Facts {
	e := origin.Epoch()
	return Facts{Accepted: e, Current: e, LastLogged: origin, Origin: origin, Basis: &basis}
}

func TestWhoTakesAnOffer(t *testing.T) {
	pending, begun := offer{recovered, whole, true}, offer{recovered, whole, false}
	with := func(f Facts, change func(*Facts)) Facts { change(&f); return f }
	later, earlier := proto.Position{Zxid: basisZxid + 1}, proto.Position{Zxid: basisZxid - 1}
	for _, tt := range []struct {
		name    string
		facts   Facts
		damaged bool
		outside bool
		offer   offer
		takes   bool
	}{
		{name: "older", facts: intactAt(basisZxid - 1), offer: begun, takes: true},
		{name: "equal", facts: intactAt(basisZxid), offer: begun, takes: true},
		{name: "later", facts: intactAt(basisZxid + 1), offer: pending},
		{
			name:  "another origin",
			facts: with(intactAt(basisZxid), func(f *Facts) { f.Origin = 3 }),
			offer: pending,
		},
		{name: "good keys", facts: intactAt(1), offer: offer{recovered, lostKeys, true}},
		{
			name:  "later, without keys",
			facts: with(intactAt(basisZxid+1), func(f *Facts) { f.LacksKeys = true }),
			offer: begun,
			takes: true,
		},
		{
			name:  "later, with keys that differ",
			facts: with(intactAt(basisZxid+1), func(f *Facts) { f.KeysDiffer = true }),
			offer: begun,
			takes: true,
		},
		{name: "empty", offer: pending, takes: true},
		{name: "emptied after the first epoch", offer: begun},
		{name: "damaged before", facts: Facts{Accepted: 5}, damaged: true, offer: begun, takes: true},
		{name: "damaged afterwards", facts: Facts{Accepted: 1007}, damaged: true, offer: begun},
		{name: "damaged in a rival's history", facts: Facts{Accepted: 1003}, damaged: true, offer: pending},
		{name: "a member of that history", facts: rival(recovered, whole), offer: pending},
		{name: "rival with less", facts: rival(recovered+1, earlier), offer: pending, takes: true},
		{name: "rival with more", facts: rival(recovered-1, later), offer: begun},
		{name: "rival with more, outside", facts: rival(recovered-1, later), outside: true, offer: begun},
		{name: "a later recovery", facts: rival(recovered+1000<<32, earlier), offer: begun},
		{name: "rival without keys", facts: rival(recovered+1, lostKeys), offer: pending, takes: true},
		{name: "equal rival, lower", facts: rival(recovered-1, whole), offer: pending, takes: true},
		{name: "equal rival, higher", facts: rival(recovered+1, whole), offer: pending},
		{name: "equal rival, too late", facts: rival(recovered+1, whole), offer: begun, takes: true},
		{
			name:  "rival with writes",
			facts: with(rival(recovered-1, earlier), func(f *Facts) { f.LastLogged += 1 << 32 }),
			offer: begun,
		},
	} {
		v := New(Options{ID: 2, Damaged: tt.damaged})
		if tt.outside {
			v.StayOutside(tt.facts.Current)
		}
		hear(t, v, tt.facts, tt.offer)
		assert.Equal(t, tt.takes, v.HasTakenOffer(), "%s: gives up its history", tt.name)
		assert.Equal(t, (tt.damaged || tt.outside) && !tt.takes, v.Abstains(), "%s: abstains", tt.name)
	}
}

// A mesh repeats its last notification, which may be from before the first epoch.
func TestEmptyMemberCountsOnlyIfItsLeaderConfirms(t *testing.T) {
	v := New(Options{ID: 2})
	f := hear(t, v, Facts{}, offer{recovered, whole, true})
	require.False(t, v.CountsForEpoch(false, f), "under the leader of a later epoch")
	require.True(t, v.CountsForEpoch(true, f), "under the first leader")

	f.Accepted = recovered.Epoch() + 1
	hear(t, v, f, offer{recovered, whole, false})
	assert.True(t, v.CountsForEpoch(false, f), "after that leader has failed to synchronise it")
	v.EnterEpoch()
	assert.False(t, v.CountsForEpoch(true, f), "after it has entered an epoch")
}

func TestOfferEndsWithItsServer(t *testing.T) {
	for name, end := range map[string]func(*Voter, Facts) bool{
		"it is down":   func(v *Voter, f Facts) bool { v.PeerDown(1); return v.ChooseOffer(f, nobodyIsSilent) },
		"it is silent": func(v *Voter, f Facts) bool { return v.ChooseOffer(f, func(proto.ServerID) bool { return true }) },
		"it withdraws": func(v *Voter, f Facts) bool {
			v.RecordOffer(1, &proto.Notification{}, f)
			return v.ChooseOffer(f, nobodyIsSilent)
		},
	} {
		v := New(Options{ID: 2})
		f := hear(t, v, Facts{}, offer{recovered, whole, true})
		assert.True(t, end(v, f), "%s: a new round begins", name)
		assert.True(t, v.Abstains(), "%s: the empty member abstains", name)
	}
}

func TestOfferEndsWhenARivalHasWrites(t *testing.T) {
	v := New(Options{ID: 2})
	f := hear(t, v, rival(recovered, proto.Position{Zxid: basisZxid + 1}), offer{recovered + 1, whole, false})
	require.True(t, v.AwaitsFirstEpoch(f), "beside a rival without writes")
	v.RecordOffer(1, &proto.Notification{
		History: proto.SenderHistory{Exists: true, Origin: recovered + 1},
		Recovery: proto.SenderRecovery{
			Exists: true,
			Own:    proto.Position{Origin: recovered + 1, Zxid: proto.MakeZxid(1007, 1)},
			Offers: true,
			Basis:  whole,
		},
	}, f)
	assert.False(t, v.Recovery(f).Offers, "it still offers its history")
}

func TestEmptyMemberIsAdmittedAfterAnotherOffer(t *testing.T) {
	v, f := New(Options{ID: 2}), rival(recovered, whole)
	n := &proto.Notification{Leader: 3, Recovery: proto.SenderRecovery{Exists: true, Joins: recovered + 1}}
	require.False(t, v.AdmitVote(3, n, f), "while it joins another history")
	n.Recovery.Joins = 0
	assert.True(t, v.AdmitVote(3, n, f), "after it has given that up")
}
