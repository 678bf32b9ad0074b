package compare

import (
	"testing"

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
		for _, m := range rounds.SendDigest(own) {
			if digest := tt.digests[m.To-2]; digest != 0 {
				report, _ := Report(askIn(t, m), Version{Zxid: 5, Digest: digest})
				rounds.HandleReport(links.Of(m.To), report)
			}
		}
		tally := rounds.Tally(Facts{1, own, config, config, quorum.NewSet(2, 3)})
		got := states{tally.LeaderState(Unchecked)}
		for _, m := range rounds.SendVerdicts(&tally, got[0]) {
			got[m.To-1] = State(askIn(t, m).Value)
		}
		parttest.Equal(t, name, got, tt.want)
	}
}

func askIn(t *testing.T, m zab.Message) proto.Ask {
	a, err := proto.DecodeAsk(m.Packet.Data)
	parttest.OK(t, err)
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
	parttest.Equal(t, "write", admit(write), []any{true, nil})
	parttest.Equal(t, "read of a learner", admit(remoteRead), []any{false, nil})
	parttest.Equal(t, "held", k.TakeHeld(), []*etcdcalls.Call{write})
	parttest.Equal(t, "must leave", k.HandleVerdict(proto.Ask{Value: int64(Wrong)}), true)
	k.Begin(false)
	parttest.Equal(t, "write under the next leader", admit(write), []any{false, mvcc.ErrKeysDiffer})
}

func TestKeysInDoubtAreReplacedOnlyByThoseOfAQuorum(t *testing.T) {
	k := Check{State: Disputed}
	parttest.Equal(t, "unknown keys", k.AdmitSnapshot(0, false), ErrUncheckedKeys)
	parttest.Equal(t, "refused", k.Refused, true)
	parttest.Equal(t, "shared keys", k.AdmitSnapshot(proto.ExtKeysShared, false), nil)
	parttest.Equal(t, "refused afterwards", k.Refused, false)
}

func TestJoiningLearnerLeavesAtOnceOnlyIfAQuorumSharesTheTree(t *testing.T) {
	other := proto.Ask{Kind: extension.AskOtherDigest}
	k := Check{Subject: Tree}
	k.Begin(true)
	parttest.Equal(t, "no quorum is known", k.Reported(other, 0), false)
	parttest.Equal(t, "the leader may have gone wrong", k.Reported(other, extension.TreeShared), false)
	k.Begin(true)
	parttest.Equal(t, "first comparison", k.Reported(other, extension.TreeShared), true)
	parttest.Equal(t, "wants a snapshot", k.WantsSnapshot(extension.TreeShared), true)
	parttest.Equal(t, "wants that of any leader", k.WantsSnapshot(proto.ExtKeysShared), false)
}

func TestSnapshotThatHasNotHelpedIsNotRepeated(t *testing.T) {
	k := Check{Subject: Tree}
	verdict := func(s State) []any {
		return []any{k.HandleVerdict(proto.Ask{Value: int64(s)}), k.State}
	}
	parttest.Equal(t, "first", verdict(Wrong), []any{true, Wrong})
	k.Installed()
	parttest.Equal(t, "after the snapshot", verdict(Wrong), []any{false, Disputed})
	parttest.Equal(t, "confirmed", verdict(Equal), []any{false, Equal})
	parttest.Equal(t, "a later fault", verdict(Wrong), []any{true, Wrong})
}

func TestSubjectsHaveTheirOwnPackets(t *testing.T) {
	for s := range Subjects {
		for kind := extension.AskForDigest; kind <= extension.AskVerdict; kind++ {
			sent := proto.Ask{Kind: kind, ID: 5, Value: 7}
			subject, got, ok := Decode(askIn(t, zab.Message{Packet: s.Packet(sent)}))
			parttest.Equal(t, "decoded", []any{subject, got, ok}, []any{s, sent, true})
		}
	}
	_, _, ok := Decode(proto.Ask{Kind: extension.AskOwnSpace})
	parttest.Equal(t, "another question", ok, false)
}
