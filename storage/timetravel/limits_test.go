package timetravel_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/client"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
)

// An undo that lacks memory must fail. It must not restore only some of the deleted znodes.
func TestUndoOfZnodesIsWholeOrTooLarge(t *testing.T) {
	d := timetraveltest.New(t)
	names := []string{"/a", "/a/b", "/a/b/c", "/d"}
	for i, name := range names {
		txn := proto.CreateTxn{Path: name, Data: make([]byte, 1000), ACL: client.OpenACL()}
		d.Txn(1, 1, proto.OpCreate, &txn)
		if i == 1 {
			d.Snapshot()
		}
	}
	undo := timetravel.Undo{Before: d.Zxid, Through: d.Zxid + 4, Path: "/"}
	for _, name := range slices.Backward(names) {
		d.Txn(2, 1, proto.OpDelete, &proto.DeleteTxn{Path: name})
	}
	for limit := 100; ; limit += 200 {
		require.Less(t, limit, 10_000, "no limit is enough")
		source := must.Get(timetravel.OpenLive(d.Path, "", timetravel.Live{MaxBytes: limit}))(t)
		s, err := undo.Load(t.Context(), source, noProgress)
		if err == nil {
			assert.Equal(t, append([]string{"/"}, names...), slices.Sorted(maps.Keys(s.Deleted.Znodes)))
			assert.Greater(t, limit, 5000, "the znodes exceed the limit")
			return
		}
		require.ErrorIs(t, err, timetravel.ErrTooLarge, "with %d bytes", limit)
	}
}

func TestStateIsWholeOrTooLarge(t *testing.T) {
	dir := newHistory(t).write(t, "")
	for _, z := range []proto.Zxid{6, historyZxids[7]} { // with and without transactions to apply
		for limit := 100; ; limit += 250 {
			require.Less(t, limit, 10_000, "no limit is enough")
			source := must.Get(timetravel.OpenLive(dir, "", timetravel.Live{MaxBytes: limit}))(t)
			s, err := source.State(t.Context(), backup.Target{Zxid: &z}, false, nil)
			if err == nil {
				requireExact(t, s, fmt.Sprint(limit, " bytes"))
				assert.Greater(t, limit, 300*s.Tree.NodeCount(), "the znodes exceed the limit")
				break
			}
			require.ErrorIs(t, err, timetravel.ErrTooLarge, "with %d bytes", limit)
		}
	}
}

func TestUndoOfKeysIsWholeOrTooLarge(t *testing.T) {
	d := timetraveltest.New(t)
	d.Etcd(1, mvcc.NewRecord(&pb.PutRequest{Key: []byte("k"), Value: make([]byte, 5000)}))
	d.Etcd(1, mvcc.NewRecord(&pb.DeleteRangeRequest{Key: []byte("k")}))
	d.Etcd(1, mvcc.NewRecord(&pb.CompactionRequest{Revision: 3}))
	for what, limit := range map[string]int{"the key": 300, "its deletion": 375, "its value": 4000} {
		source := must.Get(timetravel.OpenLive(d.Path, "", timetravel.Live{MaxBytes: limit}))(t)
		_, err := timetravel.Undo{Before: 1, Through: 3, Etcd: true}.Load(t.Context(), source, nil)
		assert.ErrorIs(t, err, timetravel.ErrTooLarge, "without memory for %s", what)
	}
}

func TestUndoNeedsAllOfItsTransactions(t *testing.T) {
	h := newHistory(t)
	for _, tt := range []struct {
		changes         string
		before, through proto.Zxid
	}{
		{"-log.3", 1, 5},
		{"-log.3", 2, 5},
		{"-log.5", 3, historyZxids[7]},
		{"-log.5", 4, historyZxids[7]},
		{"-log.1", 1, 5},
		{"log.5:node-5", 3, 6},
		{"", 3, 7},
		{"", 3, historyZxids[7] + 1},
	} {
		undo := timetravel.Undo{Before: tt.before, Through: tt.through}
		_, err := undo.Load(t.Context(), open(t, h.write(t, tt.changes), ""), nil)
		assert.Error(t, err, "%+v", tt)
	}
}

func TestTransactionThatCannotBeDecodedIsNotSkipped(t *testing.T) {
	for _, op := range []proto.OpCode{proto.OpCreate, proto.OpMulti, proto.OpEtcd} {
		d := timetraveltest.New(t)
		d.Create(1, "/a", false)
		d.Skip(0)
		d.Txn(1, 1, op, &proto.DeleteTxn{Path: "\xff"})
		d.Create(1, "/b", false)
		source := must.Get(timetravel.Open(d.Path, "", "/a"))(t)
		isEtcd := op == proto.OpEtcd
		_, err := source.State(t.Context(), backup.Target{}, isEtcd, nil)
		assert.Error(t, err, "a state after %v", op)
		_, err = timetravel.Undo{Before: 1, Through: 3, Etcd: isEtcd}.Load(t.Context(), source, nil)
		assert.Error(t, err, "an undo across %v", op)
	}
}

func TestRestoreOfOneZnode(t *testing.T) {
	d := timetraveltest.New(t)
	for _, name := range []string{"/a", "/a/b", "/a/b/c", "/a/d"} {
		d.Create(1, name, false)
	}
	for name, want := range map[string]string{"/a/b": "/:true /a/b:false /a:true", "/x": ""} {
		s := must.Get(open(t, d.Path, "").State(t.Context(), backup.Target{}, false, nil))(t)
		require.NoError(t, s.SelectZnode(name))
		var got []string
		for path, n := range s.Deleted.Znodes {
			got = append(got, fmt.Sprint(path, ":", n.IsAncestor))
		}
		assert.ElementsMatch(t, strings.Fields(want), got, "the paths, and which are ancestors")
	}
}

// The reader of a log reuses its buffer.
func TestUndoInALargeLog(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(1, "/a", false)
	d.Txn(1, 1, proto.OpDelete, &proto.DeleteTxn{Path: "/a"})
	for range 4 {
		d.Txn(1, 1, proto.OpSetData, &proto.SetDataTxn{Path: "/", Data: make([]byte, 600<<10)})
	}
	undo := timetravel.Undo{Before: 1, Through: d.Zxid}
	s := must.Get(undo.Load(t.Context(), open(t, d.Path, ""), nil))(t)
	assert.Equal(t, []string{"/", "/a"}, slices.Sorted(maps.Keys(s.Deleted.Znodes)))
}
