package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/zab"
)

// The member is empty, and has the greatest id of its configuration.
func TestWhichReportsLetAnEmptyMemberVote(t *testing.T) {
	const last = 0x200000005
	restarted := Disk{VotingRecord: VotingRecord{AwaitsHistory: true}}
	first, second := ownVote{1, last, "1 2 3", 7}, ownVote{2, last, "1 2 3", 7}
	for _, c := range []struct {
		name  string
		etcd  bool
		disk  Disk
		heard []ownVote
		votes bool
	}{
		{"a majority and another", false, Disk{}, []ownVote{first, second, {4, 0, "", 7}}, false},
		{"all writers", false, Disk{}, []ownVote{first, second, {3, last, "1 2 3", 7}}, true},
		{"one writer twice", false, Disk{}, []ownVote{first, first}, false},
		{"different writers", false, Disk{}, []ownVote{first, {2, last, "1 2 4", 7}}, false},
		{"a server that is no voter", false, Disk{}, []ownVote{{9, last, "9", 3}}, false},
		{"a pair that has grown", false, Disk{}, []ownVote{{2, last, "2 3", 3}}, false},
		{"a history with an empty candidate", false, Disk{}, []ownVote{{1, 0, "1 2 3", 3}}, false},
		{"all have lost theirs", false, restarted, []ownVote{{1, 0, "", 3}, {2, 0, "", 3}}, false},
		{"standalone and another", false, Disk{}, []ownVote{{1, 5, "", 5}, {2, 0, "", 5}}, true},
		{"standalone and known writers", false, Disk{}, []ownVote{first, {2, 5, "", 7}}, false},
		{"etcd, an epoch", true, Disk{AcceptedEpoch: 2}, []ownVote{{1, last, "1 2 3", 3}}, false},
		{"etcd, unknown writers", true, Disk{}, []ownVote{{1, last, "", 3}, {2, -1, "", 3}}, false},
	} {
		m := startLast(t, c.heard[0].size, New(Options{AllEtcd: c.etcd}), c.disk)
		for _, v := range c.heard {
			v.sendTo(t, m)
		}
		if votes := m.Vote().Zxid != -1; votes != c.votes {
			t.Errorf("%s: got the vote %+v, want that it votes: %t", c.name, m.Vote(), c.votes)
		}
	}
}

// Unlike an emptied member, it knows that its configuration belongs to this history.
func TestMemberWithADamagedHistorySpreadsItsConfiguration(t *testing.T) {
	config, r := votersConfig(t, 3), New(Options{})
	config.Version = proto.MakeZxid(1, 1)
	hdr := proto.TxnHeader{Zxid: proto.MakeZxid(1, 2), Type: proto.OpError}
	require.NoError(t, r.Replay(&hdr, make([]byte, 4)))
	disk := Disk{Lost: true, Log: zab.NewCommitLog(1)}
	m := NewMember(MemberOptions{ID: 3, Committed: config, Reconfig: true}, r, disk)
	m.Start()
	got := m.Ready().Notifications[0].Notification.Config
	assert.Equal(t, config.String(), got)
}
