package mvcc

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/test/harness/must"
)

// faultyStorage fails once: at the step that brings left to 0. Each record that is read is a step.
type faultyStorage struct {
	*Memory
	left    int
	views   int  // that are open
	hasLost bool // a loss has been reported
}

func (s *faultyStorage) step() error {
	s.left--
	if s.left == 0 {
		return errDisk
	}
	return nil
}

func (s *faultyStorage) grow(int) error { return s.step() }

func (s *faultyStorage) View() View {
	s.views++
	return lossView{UncheckedView{&faultyView{s.Memory.View(), s}}, s}
}

type lossView struct {
	View
	storage *faultyStorage
}

func (v lossView) ReportLoss(error) { v.storage.hasLost = true }

type faultyView struct {
	View    // nil after Close
	storage *faultyStorage
}

func (v *faultyView) Close() {
	if v.View != nil {
		v.View = nil
		v.storage.views--
	}
}

func (v *faultyView) Get(key []byte, use func([]byte) error) (bool, error) {
	if err := v.storage.step(); err != nil {
		return false, err
	}
	return v.View.Get(key, use)
}

func (v *faultyView) Scan(from, to []byte, visit func(key, value []byte) error) error {
	return v.View.Scan(from, to, func(key, value []byte) error {
		if err := v.storage.step(); err != nil {
			return err
		}
		return visit(key, value)
	})
}

// storageUse is a way to use a Store that needs its storage.
type storageUse func(t *testing.T, s *Store, f *faultyStorage) error

func errorOf[T any](_ T, err error) error { return err }

// rangeUses adds each way to answer a range.
func rangeUses(uses map[string]storageUse, r *pb.RangeRequest) {
	uses[fmt.Sprint("read ", r)] = func(_ *testing.T, s *Store, _ *faultyStorage) error {
		return errorOf(s.Range(r))
	}
	uses[fmt.Sprint("read encoded ", r)] = func(t *testing.T, s *Store, f *faultyStorage) error {
		read := must.Get(s.StartRange(r))(t)
		defer read.Close()
		_, _, err := read.AnswerEncoded(f.grow)
		return err
	}
	uses[fmt.Sprint("read a part ", r)] = func(t *testing.T, s *Store, _ *faultyStorage) error {
		read := must.Get(s.StartRange(r))(t)
		_, _, err := read.Part(100)
		if err != nil {
			read.Close()
		}
		return err
	}
	uses[fmt.Sprint("read in a txn ", r)] = func(t *testing.T, s *Store, _ *faultyStorage) error {
		return errorOf(must.Get(s.StartReadTxn(&pb.TxnRequest{Success: opsOf(r)}))(t).Finish())
	}
}

// withView passes a view to use, and closes it.
func (s *faultyStorage) withView(use func(View) error) error {
	view := s.View()
	defer view.Close()
	return use(view)
}

// watchUse deletes keys up to end. Its watch needs their previous values, and misses the deletion
// if start is not 0.
func watchUse(end string, start int64) storageUse {
	return func(t *testing.T, s *Store, f *faultyStorage) error {
		h, key := NewHub(s.Revision()), []byte("k")
		r := &pb.WatchCreateRequest{Key: key, RangeEnd: []byte(end), PrevKv: true}
		r.StartRevision = start
		h.Create(1, r)
		res := mustApply(t, s, &pb.DeleteRangeRequest{Key: key, RangeEnd: []byte(end)})
		_, err := h.Publish(res.Revision, res.Events, s)
		for err == nil && h.Lagging() > 0 {
			var round *CatchUp
			if _, round, err = h.StartCatchUp(s); round == nil {
				continue
			}
			if err = f.withView(round.Read); err == nil {
				_, err = h.FinishCatchUp(round, s)
			}
		}
		return err
	}
}

// valueUses returns operations that all need the first version of k001, which is revision 3.
func valueUses() map[string]storageUse {
	key, end := []byte("k001"), []byte("l")
	compare := &pb.TxnRequest{Compare: []*pb.Compare{compareOf("k001", pb.Compare_VALUE, 0, 0)}}
	uses := map[string]storageUse{
		"compare": func(_ *testing.T, s *Store, _ *faultyStorage) error {
			return errorOf(s.StartReadTxn(compare))
		},
		"history": func(_ *testing.T, s *Store, _ *faultyStorage) error {
			return errorOf(s.History(2, 4))
		},
		"put at": func(_ *testing.T, s *Store, _ *faultyStorage) error {
			return errorOf(s.PutAt(key, 3))
		},
		"image": func(_ *testing.T, _ *Store, f *faultyStorage) error {
			return f.withView(func(v View) error { return WriteImage(io.Discard, v) })
		},
		"contents": func(_ *testing.T, _ *Store, f *faultyStorage) error {
			return f.withView(func(v View) error { return errorOf(ReadContents(v, nopContents{})) })
		},
		"open": func(_ *testing.T, _ *Store, f *faultyStorage) error {
			return errorOf(Open(f, Options{}))
		},
		"watch a key":         watchUse("k002", 0),
		"watch many keys":     watchUse("l", 0),
		"watch from the past": watchUse("k002", 3),
	}
	for _, r := range []Message{
		compare,
		&pb.PutRequest{Key: key, IgnoreValue: true},
		&pb.PutRequest{Key: key, PrevKv: true},
		&pb.DeleteRangeRequest{Key: key, RangeEnd: end, PrevKv: true},
	} {
		uses[fmt.Sprint("apply ", r)] = func(t *testing.T, s *Store, _ *faultyStorage) error {
			return errorOf(s.Apply(s.Applied()+1, encode(t, r)))
		}
	}
	rangeUses(uses, &pb.RangeRequest{Key: key})
	rangeUses(uses, &pb.RangeRequest{Key: key, RangeEnd: end})
	return uses
}

// newFaultyStorage returns a storage with every type of record, and enough keys for a scan.
func newFaultyStorage(t *testing.T) *faultyStorage {
	s := storeWithValues(t, Options{}, minScanChanges+2, 1)
	s.do(&pb.LeaseGrantRequest{ID: 7, TTL: 60}, nil)
	s.do(put("k000", "changed", 0), nil)
	s.SetAuth("user", []byte("hash"))
	s.set(alarmKey(alarm{member: 1}), nil)
	s.store()
	return &faultyStorage{Memory: s.mem}
}

// A failed read must never count as a missing key or an empty value. A client would get a partial
// result, or this member would apply a write differently from the others.
func TestEveryFailedReadIsReported(t *testing.T) {
	f, uses := newFaultyStorage(t), valueUses()
	uses["hash"] = func(_ *testing.T, s *Store, _ *faultyStorage) error {
		return errorOf(s.HashKV(0))
	}
	old := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l"), KeysOnly: true, Revision: 11}
	rangeUses(uses, old)
	for name, use := range uses {
		for step := 1; ; step++ {
			f.left = 0
			s := must.Get(Open(f, Options{}))(t)
			f.left = step
			err := use(t, s, f)
			require.Zero(t, f.views, "%s: an open view blocks the shutdown", name)
			if f.left > 0 {
				require.NoError(t, err, name)
				require.Greater(t, step, 1, "%s reads nothing", name)
				break
			}
			require.ErrorIs(t, err, errDisk, "%s, step %d", name, step)
		}
	}
}

func TestEveryReadReportsALostChange(t *testing.T) {
	for name, use := range valueUses() {
		f := newFaultyStorage(t)
		s := must.Get(Open(f, Options{}))(t)
		f.records.Delete(string(appendChangeKey(nil, Revision{Main: 3}, false)))
		require.ErrorIs(t, use(t, s, f), ErrDamaged, name)
		if strings.HasPrefix(name, "read") {
			require.True(t, f.hasLost, "%s: the member would continue to serve", name)
		}
	}
}

func TestOpenRefusesImpossibleRecords(t *testing.T) {
	change := func(rev int64, tombstone bool) []byte {
		return appendChangeKey(nil, Revision{Main: rev}, tombstone)
	}
	kv := func(key string, created, number int64) []byte {
		kv := mvccpb.KeyValue{Key: []byte(key), CreateRevision: created, Version: number}
		return must.Get(kv.Marshal())(t)
	}
	instead := func(key, value []byte) []Op { // of the second put
		return []Op{{Key: change(3, false), Delete: true}, {Key: key, Value: value}}
	}
	dashed := bytes.ReplaceAll(change(3, true), []byte("_"), []byte("-"))
	meta := func(scheduled, finished int64) []Op {
		return []Op{{Key: metaKey, Value: Meta{1, 4, scheduled, finished}.encode()}}
	}
	for name, ops := range map[string][]Op{
		"short lease":         {{Key: leaseKey(1), Value: make([]byte, 15)}},
		"long lease id":       {{Key: append(leaseKey(1), 0), Value: make([]byte, 16)}},
		"short alarm":         {{Key: []byte{prefixAlarm, 1}}},
		"wrong deletion mark": instead(append(change(3, false), 'x'), kv("a", 0, 0)),
		"wrong separator":     instead(dashed, kv("a", 0, 0)),
		"truncated change":    instead(change(3, false), append(kv("a", 2, 2), 0xff)),
		"skipped version":     instead(change(3, false), kv("a", 2, 3)),
		"wrong creation":      instead(change(3, false), kv("a", 3, 2)),
		"new key with a past": instead(change(3, false), kv("c", 2, 2)),
		"deletion of nothing": instead(change(3, true), kv("c", 0, 0)),
		"future compaction":   meta(5, 5),
		"unknown compaction":  meta(2, 3),
	} {
		s := newTestStore(t, Options{})
		for _, key := range []string{"a", "a", "b"} {
			s.do(put(key, "", 0), nil)
		}
		s.store()
		s.mem.Commit(&Batch{Ops: ops})
		assert.ErrorIs(t, errorOf(Open(s.mem, Options{})), ErrDamaged, name)
	}
	withoutUsers := Options{Authority: func(*Store) (Authority, error) { return nil, ErrDamaged }}
	assert.ErrorIs(t, errorOf(Open(&Memory{}, withoutUsers)), ErrDamaged)
}
