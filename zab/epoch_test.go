package zab

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
)

// sendEpochs sends LEADERINFO packets to a learner that has accepted epoch 5. It makes each write
// durable before the next packet. It returns the epochs written to acceptedEpoch, those in the
// ACKEPOCH packets, and why the role ended.
func sendEpochs(t *testing.T, epochs ...proto.Epoch) (written []proto.Epoch, acks []int32, end error) {
	t.Helper()
	l := NewLearner(LearnerOptions{
		ID:            1,
		Leader:        2,
		AcceptedEpoch: 5,
		CurrentEpoch:  4,
		Last:          proto.MakeZxid(4, 7),
		Log:           NewCommitLog(0),
		Timing:        Timing{Tick: 1000, InitLimit: 10, SyncLimit: 5},
	}, 1)
	for _, e := range epochs {
		l.Recv(proto.QuorumPacket{Type: proto.PacketLeaderInfo, Zxid: proto.MakeZxid(e, 0), Data: proto.AppendInt32(nil, proto.QuorumProtocolVersion)})
		r := l.Ready()
		if len(r.Writes) > 0 {
			if len(r.Messages) > 0 && r.Messages[len(r.Messages)-1].Packet.Type == proto.PacketAckEpoch {
				t.Errorf("epoch %d is acknowledged before it is durable", e)
			}
			written = append(written, r.Writes[0].Epoch)
			l.DiskWriteDone(AcceptEpoch)
			r = l.Ready()
		}
		for _, m := range r.Messages {
			if m.Packet.Type == proto.PacketAckEpoch {
				d := proto.NewDecoder(m.Packet.Data)
				acks = append(acks, d.Int32())
			}
		}
		end = r.Ended
	}
	return written, acks, end
}

// TestLeaderInfoEpochs checks that a server accepts each epoch once. If the leader asks again for
// the last accepted epoch, the answer must not count: it contains epoch -1. Leaders of older epochs
// are refused.
func TestLeaderInfoEpochs(t *testing.T) {
	type epochs = []proto.Epoch
	for _, c := range []struct {
		announced, written epochs
		acks               []int32
		end                error
	}{
		{epochs{6}, epochs{6}, []int32{4}, nil},
		{epochs{9}, epochs{9}, []int32{4}, nil},
		{epochs{5}, nil, []int32{-1}, nil},
		{epochs{4}, nil, nil, ErrOldEpoch},
		{epochs{0}, nil, nil, ErrOldEpoch},
		{epochs{6, 6}, epochs{6}, []int32{4}, errUnexpected},
		{epochs{6, 7}, epochs{6}, []int32{4}, errUnexpected},
		{epochs{5, 5}, nil, []int32{-1}, errUnexpected},
	} {
		written, acks, end := sendEpochs(t, c.announced...)
		if !slices.Equal(written, c.written) || !slices.Equal(acks, c.acks) || !errors.Is(end, c.end) {
			t.Errorf("announced %v: wrote %v, acknowledged %v, ended with %v; want %+v", c.announced, written, acks, end, c)
		}
	}
}

// TestEpochFollowsTheConfiguration checks a leader whose data is older than its configuration.
func TestEpochFollowsTheConfiguration(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nversion=500000003")
	require.NoError(t, err)
	l := NewLeader(LeaderOptions{ID: 1, AcceptedEpoch: 1, Committed: config, Reconfig: true}, 1)
	assert.EqualValues(t, 6, l.Epoch())
}

// A server that is no member, such as a removed one, must not be able to end every leadership.
func TestOnlyAMembersLaterEpochEndsTheRole(t *testing.T) {
	for _, c := range []struct {
		name     string
		id       proto.ServerID
		accepted proto.Epoch
		want     error
	}{
		{"a voter", 3, 3, ErrLaterEpoch},
		{"an observer", 6, 3, ErrLaterEpoch},
		{"a voter of this epoch", 3, 2, nil},
		{"no member", 4, 3, nil},
		{"an observer that is no member", 9, 3, nil},
	} {
		p := newPlayedLeader(t, LeaderOptions{}, 1, 2, 3)
		p.establish(2)
		info := infoPacket(c.id, 0)
		info.Zxid = proto.MakeZxid(c.accepted, 0)
		p.LinkUp(c.id)
		p.Recv(c.id, info)
		assert.ErrorIs(t, p.Ready().Ended, c.want, c.name)
	}
}

// Links have broken before the first ACKEPOCH arrived, and a repeated one does not count.
func TestLeaderGivesUpAnEpochThatNoVoterCanAccept(t *testing.T) {
	p := newPlayedLeader(t, LeaderOptions{}, 1, 2, 3)
	for i, want := range []error{nil, ErrNoQuorum} {
		id := proto.ServerID(2 + i)
		p.hello(id, 0)
		p.Recv(id, packet(proto.PacketAckEpoch, oldLast, proto.AppendInt32(nil, -1)...))
		p.Tick(pingTime)
		assert.ErrorIs(t, p.Ready().Ended, want, "after the answer of server %d", id)
	}
}
