package storage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// TestSpanAcrossGap checks a log that lacks a transaction. A leader can apply a transaction after
// a quorum has logged it, but before it is in its own log. If it writes a snapshot and then
// crashes, the log continues after the snapshot, and the transaction is missing. It can also be the
// first one of an epoch. Such a log must not be used to synchronise learners across the gap.
func TestSpanAcrossGap(t *testing.T) {
	opt := DefaultOptions("/data")
	opt.FS = vfs.NewCrashing(func(int) int { return 0 })
	opt.PreallocBytes = 0
	s, err := Open(opt)
	require.NoError(t, err)
	require.NoError(t, s.log.reset(0))
	add := func(z proto.Zxid) {
		t.Helper()
		var b Batch
		h := proto.TxnHeader{Zxid: z, Type: proto.OpError}
		b.Add(z, proto.AppendInt32(h.Append(nil), -1))
		require.NoError(t, s.log.Append(&b))
	}
	last, first, second := proto.MakeZxid(1, 1), proto.MakeZxid(2, 1), proto.MakeZxid(2, 2)
	add(last)
	require.NoError(t, s.log.reset(first)) // as Restore does after it has loaded a snapshot
	add(second)
	span, err := s.SpanAround(first, second, 1<<20)
	require.NoError(t, err)
	assert.Zero(t, span.Next)
	assert.Equal(t, last, span.Prev)
}

// TestSpanAcrossGapAtEndOfEpoch checks a gap that the zxids in the logs do not show.
func TestSpanAcrossGapAtEndOfEpoch(t *testing.T) {
	s := storeWithoutEndOfEpoch(t)
	span, err := s.SpanAround(proto.MakeZxid(1, 1), proto.MakeZxid(2, 2), 1<<40)
	require.NoError(t, err)
	assert.Equal(t, proto.MakeZxid(1, 3), span.Through)
}

// storeWithoutEndOfEpoch returns a store in which 1/4 and 1/5 are only in a snapshot. The logs have
// 1/1 to 1/3, 2/1 and 2/2.
func storeWithoutEndOfEpoch(t *testing.T) *Store {
	t.Helper()
	z, opt := proto.MakeZxid, options(t.TempDir())
	s, _, _, _ := restore(t, opt)
	_, first := s.WriteSnapshot(image(0))
	logged := s.Log().Append(batchOf(z(1, 1), z(1, 3), 10))
	_, ahead := s.WriteSnapshot(image(z(1, 5)))
	require.NoError(t, errors.Join(first, logged, ahead, s.Close()))
	s, _, _, _ = restore(t, opt)
	require.NoError(t, s.Log().Append(batchOf(z(2, 1), z(2, 2), 10)))
	return s
}

// TestSpanCountsOnlyWhatIsMissing checks that neither earlier transactions nor preallocated space
// count for the limit, and that recent transactions are found without reading the whole log.
func TestSpanCountsOnlyWhatIsMissing(t *testing.T) {
	z := func(n uint32) proto.Zxid { return proto.MakeZxid(1, n) }
	s, _, _, _ := restore(t, options(t.TempDir()))
	const size, n = 100 << 10, 80
	for i := uint32(1); i < n; i += 2 {
		require.NoError(t, s.Log().Append(batchOf(z(i), z(i+1), size)))
	}
	before := s.Progress()
	span, err := s.SpanAround(z(n-3), z(n), 4*size)
	want := Span{z(n - 3), z(n - 2), z(n), span.PrevHeader}
	require.NoError(t, err)
	assert.Equal(t, want.Prev, span.PrevHeader.Zxid)
	assert.Equal(t, want, span)
	read := s.Progress() - before
	assert.NotZero(t, read)
	assert.LessOrEqual(t, read, int64(n*size/2))
	span, err = s.SpanAround(z(n-5), z(n), 4*size)
	require.NoError(t, err, "more than the limit")
	assert.Equal(t, Span{}, span, "more than the limit")
	for after := range uint32(n) {
		var got []proto.Zxid
		err := s.Logged(z(after), z(after+1), func(at proto.Zxid, _ []byte) error {
			got = append(got, at)
			return nil
		})
		if err != nil || len(got) != 1 || got[0] != z(after+1) {
			t.Fatalf("after %d: %v, %v; want only %v", after, got, err, z(after+1))
		}
	}
}

// TestPurgeKeepsNeededLogs checks [Store.RetainLogsAfter].
func TestPurgeKeepsNeededLogs(t *testing.T) {
	z := func(n uint32) proto.Zxid { return proto.MakeZxid(1, n) }
	s, _, _, _ := restore(t, options(t.TempDir()))
	for i := uint32(1); i <= 8; i++ {
		logged := s.Log().Append(batchOf(z(i), z(i), 10))
		s.Log().Roll()
		_, err := s.WriteSnapshot(image(z(i)))
		require.NoError(t, errors.Join(logged, err), "%v %v", logged, err)
	}
	for _, needed := range []bool{true, false} {
		s.RetainLogsAfter(z(2), needed)
		require.NoError(t, s.Purge(MinRetain, Period{}))
		span, err := s.SpanAround(z(2), z(8), 1<<20)
		if err != nil || (span.Through == z(8)) != needed {
			t.Errorf("needed %t: %+v, %v; want a span through 8 only if it is needed",
				needed, span, err)
		}
	}
}

// TestLoggedWithoutGap removes each log in turn. No transaction after a missing one may be read.
func TestLoggedWithoutGap(t *testing.T) {
	z := proto.MakeZxid
	all := []proto.Zxid{z(1, 1), z(2, 1), z(2, 2), z(2, 3)}
	for missing := range len(all) + 1 {
		s, _, _, _ := restore(t, options(t.TempDir()))
		for _, at := range all {
			require.NoError(t, s.Log().Append(batchOf(at, at, 10)))
			s.Log().Roll()
		}
		isComplete := missing == len(all)
		if !isComplete {
			require.NoError(t, os.Remove(filepath.Join(s.logDir, logName(all[missing]))))
		}
		var got []proto.Zxid
		err := s.LoggedWithoutGap(z(1, 0), z(2, 3), func(at proto.Zxid, _ []byte) error {
			got = append(got, at)
			return nil
		})
		if (err == nil) != isComplete || !slices.Equal(got, all[:missing]) {
			t.Errorf("without log %d: %v, %v; want %v, complete: %t",
				missing, got, err, all[:missing], isComplete)
		}
	}
}

// After an import or a restore, the first log continues a zxid that only a snapshot has.
func TestSpanFromTheSnapshotBeforeTheLogs(t *testing.T) {
	z, opt := proto.MakeZxid, options(t.TempDir())
	s, _, _, _ := restore(t, opt)
	_, err := s.WriteSnapshot(image(z(1, 5)))
	require.NoError(t, errors.Join(err, s.Close()))
	s, _, _, _ = restore(t, opt)
	require.NoError(t, s.Log().Append(batchOf(z(2, 1), z(2, 2), 10)))
	for last, want := range map[proto.Zxid]Span{
		z(1, 4): {},
		z(1, 5): {Prev: z(1, 5), Next: z(2, 1), Through: z(2, 2)},
		z(1, 6): {},
	} {
		span, err := s.SpanAround(last, z(2, 2), 1<<20)
		require.NoError(t, err)
		assert.Equal(t, want, span, "around %v", last)
		err = s.LoggedWithoutGap(last, z(2, 2), func(proto.Zxid, []byte) error { return nil })
		assert.Equal(t, want != Span{}, err == nil, "after %v: %v", last, err)
	}
}
