package newensemble

import (
	"errors"
	"maps"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/test/harness/must"
	"zebu/znode"
)

var errDisk = errors.New("the disk has failed")

// member is a stopped server in epoch 5 with one session.
type member struct {
	*replica.Replica
	keys Keys

	calls, failAt int // of writes and reads of the keys
}

// newMember returns a member whose etcd requests are logged, but not known to be committed.
func newMember(t *testing.T, requests ...mvcc.Message) *member {
	m, memory := &member{Replica: replica.New(replica.Options{Etcd: true})}, &mvcc.Memory{}
	store := must.Get(mvcc.Open(memory, mvcc.Options{}))(t)
	view := func() mvcc.View { return mvcc.UncheckedView{Records: failingView{memory.View(), m}} }
	m.keys = Keys{Store: store, View: view}
	m.keys.Commit = func() error {
		for b := store.TakeBatch(); b != nil; b = store.TakeBatch() {
			if err := m.call(); err != nil {
				return err
			}
			memory.Commit(b)
			store.BatchCommitted(b)
		}
		return nil
	}
	hdr := proto.TxnHeader{ClientID: 7, Zxid: proto.MakeZxid(5, 1), Type: proto.OpCreateSession}
	require.NoError(t, m.Replay(&hdr, proto.AppendInt32(nil, 1000)))
	for _, r := range requests {
		hdr = proto.TxnHeader{Zxid: hdr.Zxid + 1, Type: proto.OpEtcd}
		record := must.Get(mvcc.NewRecord(r).Encode())(t)
		require.NoError(t, m.Replay(&hdr, proto.AppendBuf(nil, record)))
	}
	m.AttachEtcd(store)
	return m
}

func (m *member) call() error {
	m.calls++
	if m.calls == m.failAt {
		return errDisk
	}
	return nil
}

type failingView struct {
	mvcc.View
	m *member
}

func (v failingView) Scan(from, to []byte, visit func(key, value []byte) error) error {
	return errors.Join(v.View.Scan(from, to, visit), v.m.call())
}

// writeKeys returns the key space of the new ensemble.
func (m *member) writeKeys(s *State) (*mvcc.Store, error) {
	memory := &mvcc.Memory{}
	err := s.WriteEtcd(func(b *mvcc.Batch) error { memory.Commit(b); return m.call() })
	if err != nil {
		return nil, err
	}
	return mvcc.Open(memory, mvcc.Options{})
}

// The requests end at revision 4.
var requests = []mvcc.Message{
	&pb.LeaseGrantRequest{ID: 1, TTL: 60},
	&pb.LeaseGrantRequest{ID: 2, TTL: 60},
	&pb.PutRequest{Key: []byte("lock"), Lease: 1},
	&pb.PutRequest{Key: []byte("leader"), Lease: 2},
	&pb.PutRequest{Key: []byte("plain")},
}

// Each call fails in turn. The result is an error, or has all logged writes.
func TestSurvivorKeepsAllKeysOrFails(t *testing.T) {
	for endLeases, want := range map[bool][2]int64{false: {3, 2}, true: {1, 0}} {
		for failAt := 1; ; failAt++ {
			m := newMember(t, requests...)
			m.failAt = failAt
			var keys *mvcc.Store
			s, err := FromSurvivor(m.Replica, m.keys, Options{EndLeases: endLeases})
			if err == nil {
				keys, err = m.writeKeys(s)
			}
			if m.calls >= failAt {
				require.ErrorIs(t, err, errDisk, "call %d", failAt)
				continue
			}
			require.NoError(t, err)
			assert.Equal(t, want, [2]int64{keys.NumKeys(), int64(keys.NumLeases())}, "keys, leases")
			assert.Equal(t, s.Zxid(), keys.Applied())
			assert.EqualValues(t, 4+RevisionMargin+2, keys.Revision())
			assert.Equal(t, keys.Revision(), keys.Compacted(), "no watch may resume")
			assert.Zero(t, s.NumSessions())
			assert.Empty(t, maps.Collect(s.Sessions))
			break
		}
	}
}

// Clients hang if a zxid goes back, and an overflow would make it go back.
func TestEpochExceedsAllKnownOnes(t *testing.T) {
	for _, c := range []struct {
		Options
		ofKeys, want proto.Epoch // want is 0 for an error
	}{
		{Options{}, 0, 5 + EpochMargin + 1},
		{Options{Epoch: 8}, 7, 8 + EpochMargin + 1},
		{Options{Epoch: 8}, 9, 9 + EpochMargin + 1},
		{Options{Epoch: MaxEpoch}, 0, 0},
		{Options{Revision: MaxRevision}, 0, 0},
	} {
		m := newMember(t)
		m.keys.Store.Advance(max(m.keys.Store.Applied(), proto.MakeZxid(c.ofKeys, 0)))
		s, err := FromSurvivor(m.Replica, m.keys, c.Options)
		if c.want == 0 {
			assert.ErrorContains(t, err, "too high", "%+v", c)
		} else if assert.NoError(t, err) {
			assert.Equal(t, c.want, s.Zxid().Epoch(), "%+v", c)
		}
	}
}

func TestNewKeepsTheStateWithoutTheOldMembers(t *testing.T) {
	m, basis := newMember(t), proto.Position{Zxid: 9}
	config := must.Get(quorum.ParseConfig("server.1=old:1:2"))(t)
	m.Tree().SetConfig(config, 0, new(znode.Result))
	s := must.Get(New(m.Replica, m.keys, Options{Basis: &basis}))(t)
	assert.Equal(t, s.Zxid(), m.Tree().Origin(), "the origin, by which old members are refused")
	gotBasis, _ := m.Tree().Basis()
	assert.Equal(t, basis, gotBasis)
	assert.Equal(t, map[proto.SessionID]int32{7: 1000}, maps.Collect(s.Sessions))
	nodes := map[string]string{}
	s.Nodes(func(path string, data []byte, _ int64, _ *proto.StatPersisted) bool {
		nodes[path] = string(data)
		return true
	})
	assert.Subset(t, nodes, map[string]string{proto.ConfigPath: ""})
	assert.True(t, must.Get(m.writeKeys(s))(t).Empty(), "ZooKeeper servers can still join")
}

func TestNewKeepsKeysThatAreNotWrittenYet(t *testing.T) {
	m := newMember(t, requests...)
	require.NoError(t, m.ConfirmEtcd(len(requests)))
	s := must.Get(New(m.Replica, m.keys, Options{Standalone: true}))(t)
	assert.EqualValues(t, 3, must.Get(m.writeKeys(s))(t).NumKeys())
	assert.Zero(t, m.Tree().Origin(), "the origin of a standalone server")
}

func TestUnreadableLoggedWriteIsNotSkipped(t *testing.T) {
	m := newMember(t)
	rep := replica.New(replica.Options{Etcd: true})
	hdr := proto.TxnHeader{Zxid: proto.MakeZxid(5, 2), Type: proto.OpEtcd}
	require.NoError(t, rep.Replay(&hdr, proto.AppendBuf(nil, []byte("junk"))))
	rep.AttachEtcd(m.keys.Store)
	_, err := FromSurvivor(rep, m.keys, Options{})
	assert.ErrorIs(t, err, mvcc.ErrRecord)
}
