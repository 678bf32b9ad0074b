package storage

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

const middleLog = "log.200000001"

// threeEpochs returns a store with one log for each of three epochs. Each has ten transactions.
func threeEpochs(t *testing.T) (*vfs.Crashing, Options, *Store) {
	t.Helper()
	disk := vfs.NewCrashing(func(int) int { return 1 }) // loses all unsynced data
	opt := crashOptions(disk)
	s, _, _, _ := restore(t, opt)
	err := writeSnapshot(s, 0)
	for e := proto.Epoch(1); e <= 3; e++ {
		s.Log().Roll()
		err = errors.Join(err, s.Log().Append(batchOf(proto.MakeZxid(e, 1), proto.MakeZxid(e, 10), 50)))
	}
	require.NoError(t, err)
	return disk, opt, s
}

func linksOf(disk *vfs.Crashing) []string {
	isOther := func(name string) bool { return !strings.HasPrefix(name, linkPrefix) }
	return slices.DeleteFunc(disk.Files("/data/version-2"), isOther)
}

func TestRestoreFindsHoleBetweenEpochs(t *testing.T) {
	const path = "/data/version-2/" + middleLog
	for name, damage := range map[string]func(*vfs.Crashing){
		"missing": func(d *vfs.Crashing) { changeFiles(t, d, map[string]string{middleLog: missingFile}) },
		"empty":   func(d *vfs.Crashing) { d.SetContents(path, nil) },
		"cut":     func(d *vfs.Crashing) { d.SetContents(path, d.Contents(path)[:512]) },
		"zeros":   func(d *vfs.Crashing) { overwriteFrom(d, path, 512, 0) },
	} {
		disk, opt, _ := threeEpochs(t)
		disk.Crash()
		damage(disk)
		if last, damage := restoreOnce(t, opt); !strings.Contains(damage, "does not follow") {
			t.Errorf("%s: got %v and %q, want a gap", name, last, damage)
		}
	}
}

// A start does not read the logs before the snapshot, but learners and backups get them.
func TestReadersFindHoleBetweenEpochs(t *testing.T) {
	from, end, to := proto.MakeZxid(1, 5), proto.MakeZxid(1, 10), proto.MakeZxid(3, 10)
	for _, hole := range []bool{false, true} {
		disk, _, s := threeEpochs(t)
		if hole {
			changeFiles(t, disk, map[string]string{middleLog: missingFile})
		}
		span, err := s.SpanAround(from, to, 1<<30)
		if err != nil || (span.Through == end) != hole {
			t.Errorf("hole %t: got the span %+v and %v, want a span through %v only with a hole",
				hole, span, err, end)
		}
		complete, err := s.Scan(from, to, func(*proto.TxnHeader, []byte) error { return nil })
		assert.NoError(t, err, "hole %t", hole)
		assert.NotEqual(t, hole, complete, "hole %t", hole)
		err = s.LoggedWithoutGap(from, to, func(proto.Zxid, []byte) error { return nil })
		if (err != nil) != hole {
			t.Errorf("hole %t: the logged transactions: %v, want an error only with a hole",
				hole, err)
		}
		err = s.CursorAfter(from).Read(to, func([]byte) error { return nil })
		if errors.Is(err, ErrGap) != hole {
			t.Errorf("hole %t: the cursor: %v, want an error only with a hole", hole, err)
		}
		if err := s.Truncate(to - 1); errors.Is(err, ErrCannotTruncate) != hole {
			t.Errorf("hole %t: the truncation: %v, want an error only with a hole", hole, err)
		}
	}
}

// ZooKeeper keeps its logs when it gets a leader's snapshot, and writes no links.
func TestSpanEndsAtSnapshotOfEpochStartWithoutLink(t *testing.T) {
	z := proto.MakeZxid
	for name, c := range map[string]struct {
		hasLinks   bool
		from, want proto.Zxid
	}{
		"linked":                    {true, z(1, 5), z(3, 10)},
		"not linked":                {false, z(1, 5), z(2, 10)},
		"the learner is in the gap": {false, z(2, 11), z(2, 10)},
		"it has that snapshot":      {false, z(3, 0), z(3, 10)},
	} {
		disk, _, s := threeEpochs(t)
		require.NoError(t, writeSnapshot(s, z(3, 0)))
		for _, link := range linksOf(disk) {
			if !c.hasLinks && strings.HasPrefix(link, "link.3") {
				changeFiles(t, disk, map[string]string{link: missingFile})
			}
		}
		span, err := s.SpanAround(c.from, z(3, 10), 1<<30)
		if err != nil || span.Through != c.want {
			t.Errorf("%s: got %+v and %v, want a span through %v", name, span, err, c.want)
		}
	}
}

func TestSpanAcrossSnapshotThatALogContinues(t *testing.T) {
	z := proto.MakeZxid
	const path = "/data/version-2/snapshot.400000000"
	disk, opt, s := threeEpochs(t)
	require.NoError(t, errors.Join(writeSnapshot(s, z(4, 0)), s.Close()))
	s, _, _, _ = restore(t, opt)
	require.NoError(t, s.Log().Append(batchOf(z(4, 1), z(4, 2), 50)))
	requireSpan := func(name string, want proto.Zxid) {
		t.Helper()
		if span, err := s.WholeSpan(z(3, 5), z(4, 2)); err != nil || span.Through != want {
			t.Errorf("%s: got %+v and %v, want a span through %v", name, span, err, want)
		}
	}
	requireSpan("its last transaction is unknown", z(3, 10))
	for last, want := range map[proto.Zxid]proto.Zxid{z(3, 10): z(4, 2), z(3, 11): z(3, 10)} {
		img := image(last)
		img.SetDigest(last, proto.DigestVersion, 1)
		var file bytes.Buffer
		require.NoError(t, WriteSnapshotStream(&file, img, SnapshotTails{Digest: true}))
		disk.SetContents(path, file.Bytes())
		requireSpan("it ends with "+last.String(), want)
	}
	require.NoError(t, disk.Remove(path))
	requireSpan("it is missing", z(3, 10))
	disk.Kill()
	if last, damage := restoreOnce(t, opt); !strings.Contains(damage, "does not follow") {
		t.Errorf("a start without the snapshot: got %v and %q, want a gap", last, damage)
	}
}

func TestTruncationToStartOfEpochLinksToNoSnapshot(t *testing.T) {
	z := proto.MakeZxid
	disk, opt, s := threeEpochs(t)
	err := errors.Join(s.Truncate(z(3, 0)), s.Log().Append(batchOf(z(4, 1), z(4, 2), 50)))
	require.NoError(t, err)
	disk.Kill()
	if last, damage := restoreOnce(t, opt); last != z(4, 2) || damage != "" {
		t.Errorf("got %v and %q, want all transactions", last, damage)
	}
}

func TestSpanFromTheFirstTransactionNeedsLinks(t *testing.T) {
	z := proto.MakeZxid
	disk, _, s := threeEpochs(t)
	if span, err := s.WholeSpan(0, z(3, 10)); err != nil || span.Through != z(3, 10) {
		t.Errorf("with links: got %+v and %v, want all transactions", span, err)
	}
	for _, name := range append(linksOf(disk), middleLog) {
		changeFiles(t, disk, map[string]string{name: missingFile})
	}
	if span, err := s.WholeSpan(0, z(3, 10)); err != nil || span.Through != z(1, 10) {
		t.Errorf("without links: got %+v and %v, want only the first epoch", span, err)
	}
}

func TestSpanFromAnEmptySnapshotNeedsLinks(t *testing.T) {
	z := proto.MakeZxid
	disk, _, s := threeEpochs(t)
	require.NoError(t, writeSnapshot(s, z(1, 0)))
	for _, name := range append(linksOf(disk), middleLog) {
		changeFiles(t, disk, map[string]string{name: missingFile})
	}
	if span, err := s.WholeSpan(0, z(3, 10)); err != nil || span.Through != z(1, 10) {
		t.Errorf("got %+v and %v, want only the first epoch", span, err)
	}
}

// The snapshot is from the start of an epoch without writes. Without the link, the log of that
// epoch could be missing.
func TestFirstLogIsLinkedToASnapshotOfAnEarlierEpoch(t *testing.T) {
	z := proto.MakeZxid
	disk := vfs.NewCrashing(func(int) int { return 1 })
	s, _, _, _ := restore(t, crashOptions(disk))
	require.NoError(t, errors.Join(writeSnapshot(s, z(1, 0)), s.Close()))
	s, _, _, _ = restore(t, crashOptions(disk))
	require.NoError(t, s.Log().Append(batchOf(z(2, 1), z(2, 2), 50)))
	if span, err := s.WholeSpan(0, z(2, 2)); err != nil || span.Through != z(2, 2) {
		t.Errorf("with the link: got %+v and %v, want all transactions", span, err)
	}
	for _, name := range linksOf(disk) {
		changeFiles(t, disk, map[string]string{name: missingFile})
	}
	if span, err := s.WholeSpan(0, z(2, 2)); err != nil || span.Next != 0 {
		t.Errorf("without the link: got %+v and %v, want no transaction", span, err)
	}
}

// The logs are those of another program, and one of them is missing.
func TestSpanEndsAtALogWithoutALink(t *testing.T) {
	z := proto.MakeZxid
	disk, _, s := threeEpochs(t)
	for _, name := range append(linksOf(disk), middleLog) {
		changeFiles(t, disk, map[string]string{name: missingFile})
	}
	span, err := s.SpanAround(z(1, 5), z(3, 10), 1<<30)
	if err != nil || span.Through != z(1, 10) {
		t.Errorf("got %+v and %v, want only the first epoch", span, err)
	}
}

func TestSpanNeedsNoLinkWithinALog(t *testing.T) {
	z := proto.MakeZxid
	_, _, s := threeEpochs(t)
	require.NoError(t, s.Log().Append(batchOf(z(4, 1), z(4, 2), 50)))
	if span, err := s.WholeSpan(0, z(4, 2)); err != nil || span.Through != z(4, 2) {
		t.Errorf("got %+v and %v, want all transactions", span, err)
	}
}

// The files of another history have other transactions, even if they have the same names.
func TestLinkOfAnotherHistoryIsNoHole(t *testing.T) {
	disk, opt, _ := threeEpochs(t)
	disk.Crash()
	first := proto.MakeZxid(3, 1)
	other := link{first, uint32(checksumOf(txn(first, 51))), proto.MakeZxid(2, 20)}
	for _, name := range linksOf(disk) {
		changeFiles(t, disk, map[string]string{name: missingFile})
	}
	changeFiles(t, disk, map[string]string{other.name(): ""})
	if last, damage := restoreOnce(t, opt); last != proto.MakeZxid(3, 10) || damage != "" {
		t.Errorf("got %v and %q, want all transactions", last, damage)
	}
}

// After a failed sync, a start moves the end of the last log to a new one.
func TestCopiedEndOfLogIsLinked(t *testing.T) {
	disk := vfs.NewCrashing(func(int) int { return 0 })
	opt := options("/data")
	opt.FS = disk
	s, _, _, _ := restore(t, opt)
	last, first := proto.MakeZxid(1, 1), proto.MakeZxid(2, 1)
	size := largestPage - fileHeaderSize - frameSize - len(txn(last, 0)) - eorSize
	require.NoError(t, errors.Join(writeSnapshot(s, 0), s.Log().Append(batchOf(last, last, size))))
	disk.FailSyncs(true)
	require.Error(t, s.Log().Append(batchOf(first, first, 50)), "the sync has not failed")
	disk.FailSyncs(false)
	disk.Kill()
	restoreOnce(t, opt)
	changeFiles(t, disk, map[string]string{logName(last): missingFile})
	if last, damage := restoreOnce(t, opt); !strings.Contains(damage, "does not follow") {
		t.Errorf("got %v and %q, want a gap", last, damage)
	}
}

func TestPurgeRemovesLinks(t *testing.T) {
	disk, _, s := threeEpochs(t)
	for n := range uint32(MinRetain) {
		require.NoError(t, writeSnapshot(s, proto.MakeZxid(3, 5+n)))
	}
	err := s.Purge(MinRetain, Period{})
	if got := linksOf(disk); err != nil || len(got) != 1 || !strings.HasPrefix(got[0], "link.300000001.") {
		t.Errorf("got %v and %v, want only the link of the last log", got, err)
	}
}

func TestPurgeRemovesRenamedFiles(t *testing.T) {
	disk, _, s := threeEpochs(t)
	stays := map[string]bool{
		"replaced.log.100000001":          false,
		"damaged.snapshot.200000005.gz.2": false,
		"replaced.txns.100000001":         false,
		"damaged.tree.200000005.gz.2":     false,
		"diverged.txns.1":                 true,
		"damaged.log.300000006":           true,
		"damaged.log.1.saved":             true,
	}
	for name := range stays {
		changeFiles(t, disk, map[string]string{name: "old"})
	}
	for n := range uint32(MinRetain) {
		require.NoError(t, writeSnapshot(s, proto.MakeZxid(3, 5+n)))
	}
	require.NoError(t, s.Purge(MinRetain, Period{}))
	for name, want := range stays {
		assert.Equal(t, want, slices.Contains(disk.Files("/data/version-2"), name),
			"%s exists", name)
	}
}
