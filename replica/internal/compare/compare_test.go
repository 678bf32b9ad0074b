package compare

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/etcdcalls"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/replica/internal/parttest"
	"zebu/zab"
)

// Server 1 leads three voters, and has the digest 1. 0 stands for a report that has not arrived.
func TestOnlyAQuorumDecidesWhoseKeysAreRight(t *testing.T) {
	type states [3]State
	for name, tt := range map[string]struct {
		digests [2]uint64 // of the servers 2 and 3
		want    states
	}{
		"all equal":      {[2]uint64{1, 1}, states{Equal, Equal, Equal}},
		"follower wrong": {[2]uint64{1, 7}, states{Equal, Equal, Wrong}},
		"leader wrong":   {[2]uint64{7, 7}, states{Wrong, Equal, Equal}},
		"all differ":     {[2]uint64{7, 8}, states{Disputed, Disputed, Disputed}},
		"one is awaited": {[2]uint64{7, 0}, states{Unchecked, Unchecked, Unchecked}},
	} {
		config := parttest.Config(t, 1, 1, 2, 3)
		own, rounds := Version{Zxid: 5, Digest: 1}, NewRounds(Keys)
		var links learners.Links
		for _, id := range []proto.ServerID{2, 3} {
			links.Up(id)
			rounds.HandleReport(links.Of(id), proto.Ask{Kind: extension.AskForDigest})
		}
		for _, m := range rounds.DigestMessages(own) {
			if digest := tt.digests[m.To-2]; digest != 0 {
				report, _ := Report(askIn(t, m), Version{Zxid: 5, Digest: digest})
				rounds.HandleReport(links.Of(m.To), report)
			}
		}
		tally := rounds.Tally(Facts{1, own, config, config, quorum.NewSet(2, 3)})
		got := states{tally.LeaderState(Unchecked)}
		for _, m := range rounds.ResultMessages(&tally, got[0]) {
			got[m.To-1] = State(askIn(t, m).Value)
		}
		assert.Equal(t, tt.want, got, name)
	}
}

func askIn(t *testing.T, m zab.Message) proto.Ask {
	a, err := proto.DecodeAsk(m.Packet.Data)
	require.NoError(t, err)
	return a
}

func TestCallsWaitForTheComparison(t *testing.T) {
	var k Check
	write := &etcdcalls.Call{Kind: etcdcalls.Propose}
	admit := func(c *etcdcalls.Call) []any {
		held, err := k.Admit(c, true)
		return []any{held, err}
	}
	remoteRead := etcdcalls.RemoteCall(&learners.Link{}, proto.Ask{Kind: extension.AskReadIndex})
	assert.Equal(t, []any{true, nil}, admit(write), "write")
	assert.Equal(t, []any{false, nil}, admit(remoteRead), "read of a learner")
	assert.Equal(t, []*etcdcalls.Call{write}, k.TakeHeldCalls(), "held")
	assert.True(t, k.HandleResult(proto.Ask{Value: int64(Wrong)}), "must leave")
	k.Begin(false)
	assert.Equal(t, []any{false, mvcc.ErrKeysDiffer}, admit(write), "write under the next leader")
}

func TestKeysInDoubtAreReplacedOnlyByThoseOfAQuorum(t *testing.T) {
	k := Check{State: Disputed}
	assert.Equal(t, ErrUncheckedKeys, k.AdmitSnapshot(0, false), "unknown keys")
	assert.True(t, k.RefusedSnapshot, "refused")
	assert.NoError(t, k.AdmitSnapshot(proto.ExtKeysShared, false), "shared keys")
	assert.False(t, k.RefusedSnapshot, "refused afterwards")
}

func TestJoiningLearnerLeavesAtOnceOnlyIfAQuorumSharesTheTree(t *testing.T) {
	other := proto.Ask{Kind: extension.AskOtherDigest}
	k := Check{Subject: Tree}
	k.Begin(true)
	assert.False(t, k.RecordOwnReport(other, 0), "no quorum is known")
	assert.False(t, k.RecordOwnReport(other, proto.ExtTreeShared),
		"the leader may have gone wrong")
	k.Begin(true)
	assert.True(t, k.RecordOwnReport(other, proto.ExtTreeShared), "first comparison")
	assert.True(t, k.WantsSnapshot(proto.ExtTreeShared), "wants a snapshot")
	assert.False(t, k.WantsSnapshot(proto.ExtKeysShared), "wants that of any leader")
}

func TestSnapshotThatHasNotHelpedIsNotRepeated(t *testing.T) {
	k := Check{Subject: Tree}
	verdict := func(s State) []any {
		return []any{k.HandleResult(proto.Ask{Value: int64(s)}), k.State}
	}
	assert.Equal(t, []any{true, Wrong}, verdict(Wrong), "first")
	k.SnapshotInstalled()
	assert.Equal(t, []any{false, Disputed}, verdict(Wrong), "after the snapshot")
	assert.Equal(t, []any{false, Equal}, verdict(Equal), "confirmed")
	assert.Equal(t, []any{true, Wrong}, verdict(Wrong), "a later fault")
}

func TestSubjectsHaveTheirOwnPackets(t *testing.T) {
	for s := range Subjects {
		for kind := extension.AskForDigest; kind <= extension.AskCompareResult; kind++ {
			lastSent := proto.Ask{Kind: kind, ID: 5, Value: 7}
			subject, got, ok := Decode(askIn(t, zab.Message{Packet: s.Packet(lastSent)}))
			assert.Equal(t, []any{s, lastSent, true}, []any{subject, got, ok}, "decoded")
		}
	}
	_, _, ok := Decode(proto.Ask{Kind: extension.AskOwnSpace})
	assert.False(t, ok, "another question")
}

func TestDisputedTreeIsTakenAndTheOldOneKept(t *testing.T) {
	k := Check{Subject: Tree}
	assert.NoError(t, k.AdmitSnapshot(subjects[Tree].differs, false))
	assert.True(t, k.State.Differs(), "keeps its files")
}
