package etcddir

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"

	"zebu/storage/etcddir/etcddirtest"
	"zebu/test/harness/must"
)

// liveLog is a log that grows, and its tail after entry 1.
type liveLog struct {
	*testing.T
	log  *wal.WAL
	tail *Tail
}

func newLiveLog(t *testing.T) liveLog {
	d := At(t.TempDir(), "")
	l := liveLog{t, must.Get(wal.Create(zap.NewNop(), d.wal, nil))(t), d.Tail(1, nil)}
	t.Cleanup(func() { l.log.Close() })
	l.put(1, "imported", 1)
	return l
}

func (l liveLog) put(index uint64, key string, commit uint64) {
	e := etcddirtest.Put(key)
	e.Index = index
	require.NoError(l, l.log.Save(raftpb.HardState{Term: 2, Commit: commit}, []raftpb.Entry{e}))
}

func (l liveLog) take() (keys string) {
	require.NoError(l, l.tail.Read())
	for _, w := range l.tail.Take() {
		keys += string(w.Request.(*pb.PutRequest).Key[:1])
	}
	return keys
}

func TestTailTakesOnlyCommittedEntries(t *testing.T) {
	l := newLiveLog(t)
	l.put(2, "a", 1)
	l.put(3, "x", 2)
	l.put(4, "y", 2)
	assert.Equal(t, "a", l.take())
	l.put(3, strings.Repeat("b", 1<<20), 2) // a new leader; it fills the file
	assert.Empty(t, l.take())
	l.put(4, "c", 4)
	assert.Equal(t, "bc", l.take())

	require.NoError(t, os.Remove(filepath.Join(l.tail.wal, "0000000000000000-0000000000000000.wal")))
	assert.ErrorIs(t, At("", l.tail.wal).Tail(2, nil).Read(), errGap)
	l.tail = At("", l.tail.wal).Tail(3, nil)
	assert.Equal(t, "c", l.take())
}

func TestTailRefusesEntriesThatASnapshotHasReplaced(t *testing.T) {
	l := newLiveLog(t)
	l.put(2, "never committed", 1)
	require.NoError(t, l.log.SaveSnapshot(walpb.Snapshot{Index: 2, Term: 3, ConfState: &raftpb.ConfState{}}))
	l.put(3, "a", 3)
	assert.ErrorIs(t, l.tail.Read(), errGap)
}

func TestTailRetriesHalfWrittenRecord(t *testing.T) {
	l := newLiveLog(t)
	l.put(2, "whole", 2)
	path := must.Get(filepath.Glob(l.tail.wal + "/*.wal"))(t)[0]
	whole := must.Get(os.ReadFile(path))(t)
	require.NoError(t, os.WriteFile(path, bytes.Replace(whole, []byte("ole"), make([]byte, 3), 1), 0o600))
	assert.Empty(t, l.take())
	assert.ErrorContains(t, l.tail.read(false), "crc mismatch")
	require.NoError(t, os.WriteFile(path, whole, 0o600))
	assert.Equal(t, "w", l.take())
}

func TestPolledTailOutlivesItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, checkpoint := newLiveLog(t), Checkpoint{ID: 7}
		defer Poll(l.tail.Skip)()
		e := etcddirtest.Entry(pb.InternalRaftRequest{AuthRoleGet: checkpoint.Request()})
		e.Index = 2
		require.NoError(t, l.log.Save(raftpb.HardState{Term: 2, Commit: 2}, []raftpb.Entry{e}))
		l.put(3, strings.Repeat("a", 1<<20), 3) // it fills the file
		time.Sleep(time.Second)
		require.NoError(t, os.Remove(must.Get(filepath.Glob(l.tail.wal + "/*.wal"))(t)[0]))
		assert.NoError(t, l.tail.CheckLogged(7))
		assert.ErrorContains(t, l.tail.CheckLogged(8), "no new entries")
	})
}

// etcd has refused the put behind the guard, but not the deletion.
func TestTailGivesTheGuardItsEffect(t *testing.T) {
	l := newLiveLog(t)
	l.tail.FenceID = 9
	guard := func(action pb.AlarmRequest_AlarmAction) raftpb.Entry {
		r := &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE, MemberID: 9}
		return etcddirtest.Entry(pb.InternalRaftRequest{Alarm: r})
	}
	deletion := etcddirtest.Entry(pb.InternalRaftRequest{DeleteRange: &pb.DeleteRangeRequest{}})
	entries := []raftpb.Entry{guard(pb.AlarmRequest_ACTIVATE), etcddirtest.Put("refused"), deletion,
		guard(pb.AlarmRequest_DEACTIVATE), etcddirtest.Put("accepted")}
	for i := range entries {
		entries[i].Index = uint64(i + 2)
	}
	require.NoError(t, l.log.Save(raftpb.HardState{Term: 2, Commit: 6}, entries))
	require.NoError(t, l.tail.Read())
	var kept []bool
	for _, w := range l.tail.Take() {
		kept = append(kept, w.Request != nil)
	}
	assert.Equal(t, []bool{false, false, true, true, true}, kept)
}
