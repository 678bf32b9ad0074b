package keycheck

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
	type states [3]KeyState
	for name, tt := range map[string]struct {
		digests [2]uint64 // of the servers 2 and 3
		want    states
	}{
		"all equal":      {[2]uint64{1, 1}, states{KeysEqual, KeysEqual, KeysEqual}},
		"follower wrong": {[2]uint64{1, 7}, states{KeysEqual, KeysEqual, KeysWrong}},
		"leader wrong":   {[2]uint64{7, 7}, states{KeysWrong, KeysEqual, KeysEqual}},
		"all differ":     {[2]uint64{7, 8}, states{KeysDisputed, KeysDisputed, KeysDisputed}},
		"one is awaited": {[2]uint64{7, 0}, states{KeysUnchecked, KeysUnchecked, KeysUnchecked}},
	} {
		config := parttest.Config(t, 1, 1, 2, 3)
		own, rounds := Version{Zxid: 5, Digest: 1}, NewRounds()
		var links learners.Links
		for _, id := range []proto.ServerID{2, 3} {
			links.Up(id)
			rounds.HandleReport(links.Of(id), proto.Ask{Kind: extension.AskForDigest})
		}
		for _, m := range rounds.SendDigest(own) {
			if digest := tt.digests[m.To-2]; digest != 0 {
				report, _ := Compare(askIn(t, m), Version{Zxid: 5, Digest: digest})
				rounds.HandleReport(links.Of(m.To), report)
			}
		}
		tally := rounds.Tally(Facts{1, own, config, config, quorum.NewSet(2, 3)})
		got := states{tally.LeaderState(KeysUnchecked)}
		for _, m := range rounds.SendVerdicts(&tally, got[0]) {
			got[m.To-1] = KeyState(askIn(t, m).Value)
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
	parttest.Equal(t, "must leave", k.HandleVerdict(proto.Ask{Value: int64(KeysWrong)}), true)
	k.Begin(false)
	parttest.Equal(t, "write under the next leader", admit(write), []any{false, mvcc.ErrKeysDiffer})
}

func TestKeysInDoubtAreReplacedOnlyByThoseOfAQuorum(t *testing.T) {
	k := Check{State: KeysDisputed}
	parttest.Equal(t, "unknown keys", k.AdmitSnapshot(0, nil, nil), ErrUncheckedKeys)
	parttest.Equal(t, "refused", k.Refused, true)
	parttest.Equal(t, "shared keys", k.AdmitSnapshot(proto.ExtKeysShared, nil, nil), nil)
	parttest.Equal(t, "refused afterwards", k.Refused, false)
}
