package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

func dataPath(opt Options, name string) string { return filepath.Join(opt.DataDir, versionDir, name) }

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o644))
}

// writeHistory writes snapshots and logs that begin at the given zxids. The last transaction is
// last.
func writeHistory(t *testing.T, opt Options, snaps, logs []proto.Zxid, last proto.Zxid) {
	t.Helper()
	s, _, _, _ := restore(t, opt)
	for _, z := range snaps {
		_, err := s.WriteSnapshot(image(z))
		require.NoError(t, err)
	}
	for i, z := range logs {
		end := last
		if i+1 < len(logs) {
			end = logs[i+1] - 1
		}
		require.NoError(t, s.log.reset(z-1))
		require.NoError(t, s.Log().Append(batchOf(z, end, 20)))
	}
	require.NoError(t, s.Close())
}

func TestRestoreSelectsValidFiles(t *testing.T) {
	none := func(*testing.T, *Options) {}
	corrupt := func(names ...string) func(*testing.T, *Options) {
		return func(t *testing.T, opt *Options) {
			for _, n := range names {
				b := readFile(t, dataPath(*opt, n))
				b[len(b)/2] ^= 1
				writeFile(t, dataPath(*opt, n), string(b))
			}
		}
	}
	remove := func(names ...string) func(*testing.T, *Options) {
		return func(t *testing.T, opt *Options) {
			for _, n := range names {
				require.NoError(t, os.Remove(dataPath(*opt, n)))
			}
		}
	}
	type z = []proto.Zxid
	for _, c := range []struct {
		name        string
		snaps, logs z
		last        proto.Zxid
		do          func(*testing.T, *Options)
		snap, end   proto.Zxid
		first       proto.Zxid // first replayed transaction; 0 if there is none
		want        string     // part of the error
	}{
		{"newest snapshot and what follows", z{0, 5, 9}, z{1, 6, 10}, 12, none, 9, 12, 10, ""},
		{"log continues after the snapshot", z{0, 5}, z{1}, 12, none, 5, 12, 6, ""},
		{"snapshot is newer than the log", z{0, 20}, z{1}, 12, none, 20, 20, 0, ""},
		{"log after a snapshot from a leader", z{0, 20}, z{1, 21}, 25, remove("log.1"), 20, 25, 21, ""},
		{"newest snapshot damaged", z{0, 5, 9}, z{1, 6, 10}, 12, corrupt("snapshot.9"), 5, 12, 6, ""},
		{"two newest damaged", z{0, 5, 9}, z{1, 6, 10}, 12, corrupt("snapshot.9", "snapshot.5"), 0, 12, 1, ""},
		{"all damaged", z{0, 5, 9}, z{1, 6, 10}, 12, corrupt("snapshot.9", "snapshot.5", "snapshot.0"), 0, 0, 0, "contains no valid snapshot"},
		{"damaged, and the logs do not reach it", z{0, 20}, z{1}, 12, corrupt("snapshot.14"), 0, 0, 0, "history ends at 0xc"},
		{"snapshots gone", z{0}, z{1}, 12, remove("snapshot.0"), 0, 0, 0, "contains no snapshot"},
		{"trust empty", z{0}, z{1}, 12, func(t *testing.T, o *Options) { remove("snapshot.0")(t, o); o.TrustEmpty = true }, 0, 12, 1, ""},
		{"log in the middle gone", z{0}, z{1, 5, 9}, 12, remove("log.5"), 0, 0, 0, "log.9: corrupt at offset 16: transaction 0x9 does not follow 0x4"},
		{"first log gone", z{0}, z{1, 5, 9}, 12, remove("log.1"), 0, 0, 0, "0x5 does not follow 0x0"},
		{"first log gone but not needed", z{0, 5}, z{1, 5, 9}, 12, remove("log.1"), 5, 12, 6, ""},
		{"empty newest snapshot", z{0, 5}, z{1}, 12, func(t *testing.T, o *Options) { writeFile(t, dataPath(*o, "snapshot.c"), "") }, 5, 12, 6, ""},
		{"foreign names", z{0}, z{1}, 3, func(t *testing.T, o *Options) {
			for _, n := range []string{"log.zz", "log.", "logs", "snapshot.9.bak", "snapshot.9.gz.old", "tmp.snapshot.9", "snapshot.ffffffffffffffff", "log.1.bak", "x"} {
				writeFile(t, dataPath(*o, n), "?")
			}
		}, 0, 3, 1, ""},
		{"torn log, next one continues", z{0}, z{1, 5}, 8, func(t *testing.T, o *Options) {
			b := padded(t, dataPath(*o, "log.1"))
			b[fileHeaderSize+4*(frameSize+minTxnSize+14+20+eorSize)+20] = 7
			writeFile(t, dataPath(*o, "log.1"), string(b))
		}, 0, 8, 1, ""},
		{"log with the end cut, next one continues after it", z{0}, z{1, 5}, 8, func(t *testing.T, o *Options) {
			writeFile(t, dataPath(*o, "log.1"), string(readFile(t, dataPath(*o, "log.1"))[:200]))
		}, 0, 0, 0, "does not follow"},
	} {
		t.Run(c.name, func(t *testing.T) {
			opt := options(t.TempDir())
			writeHistory(t, opt, c.snaps, c.logs, c.last)
			c.do(t, &opt)
			s, _, log, res, err := tryRestore(t, opt)
			if c.want != "" {
				require.ErrorContains(t, err, c.want, "res: %+v", res)
				return
			}
			require.NoError(t, err)
			var want []proto.Zxid
			if c.first > 0 {
				want = zxids(c.first, c.end)
			}
			if res.SnapshotZxid != c.snap || res.LastZxid != c.end || !slices.Equal(log.zxids, want) || res.Empty {
				t.Errorf("%+v, replayed %v; want the snapshot %v, the end %v and %v",
					res, log.zxids, c.snap, c.end, want)
			}
			assert.NoError(t, s.Log().Append(batchOf(c.end+1, c.end+1, 1)))
		})
	}
}

// TestSnapshotWithTheOnlyCopy cannot read a snapshot that contains more than the logs before it.
// The log after it must not be replayed on an older snapshot, and is not to blame.
func TestSnapshotWithTheOnlyCopy(t *testing.T) {
	z := proto.MakeZxid
	for _, c := range []struct{ snapshot, next proto.Zxid }{
		{z(1, 8), z(1, 9)},
		{z(1, 8), z(2, 1)},
		{z(2, 0), z(2, 1)},
	} {
		next, file := c.next, snapshotName(c.snapshot, Options{}.Compression)
		opt := options(t.TempDir())
		writeHistory(t, opt, []proto.Zxid{z(1, 0)}, []proto.Zxid{z(1, 1)}, z(1, 3))
		writeHistory(t, opt, []proto.Zxid{c.snapshot}, []proto.Zxid{next}, next+1)
		unreadable := false
		opt.FS = vfs.NewFaulty(opt.FS, func(op vfs.Op, name string) *vfs.Fault {
			if unreadable && op == vfs.OpRead && filepath.Base(name) == file {
				return &vfs.Fault{Err: syscall.EIO}
			}
			return nil
		})
		s, _, _, _ := restore(t, opt)
		unreadable = true
		if err := s.Truncate(next); !errors.Is(err, ErrCannotTruncate) {
			t.Errorf("truncate to %v: got %v, want a refusal", next, err)
		}
		require.NoError(t, s.Close())
		s, _, log, _, err := tryRestore(t, opt)
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("restore: replayed %v and got %v, want the read error", log.zxids, err)
		}
		require.NoError(t, s.Close())
		// The error advises to remove the snapshot, the logs that begin after it, and the mark.
		for _, name := range []string{file, markName, copyName, fmt.Sprintf("log.%x", int64(next))} {
			require.NoError(t, os.Remove(dataPath(opt, name)))
		}
		if _, _, _, res, err := tryRestore(t, opt); err != nil || res.LastZxid != z(1, 3) {
			t.Errorf("after the advice: got %v, %v, want %v", res.LastZxid, err, z(1, 3))
		}
	}
}

func TestRestoreOfAnEmptyDirectory(t *testing.T) {
	for _, c := range []struct {
		auto, initialize bool
		last             proto.Zxid
	}{{true, false, 0}, {true, true, 0}, {false, true, 0}, {false, false, -1}} {
		opt := options(t.TempDir())
		opt.LogDir = t.TempDir()
		opt.AutoCreateDB = c.auto
		if c.initialize {
			writeFile(t, filepath.Join(opt.LogDir, "initialize"), "")
		}
		_, img, _, res := restore(t, opt)
		assert.True(t, res.Empty, "%+v", c)
		assert.Equal(t, c.last, res.LastZxid, "%+v", c)
		assert.False(t, res.HasSnapshot, "%+v", c)
		assert.False(t, img.finished, "%+v", c)
		_, err := os.Stat(filepath.Join(opt.LogDir, "initialize"))
		assert.ErrorIs(t, err, fs.ErrNotExist, "initialize")
	}
	// The first start has crashed while it wrote the first snapshot.
	opt := options(t.TempDir())
	writeFile(t, dataPath(opt, "snapshot.0"), "")
	_, _, _, res := restore(t, opt)
	assert.True(t, res.Empty)
}

func TestFuzzySnapshot(t *testing.T) {
	opt := options(t.TempDir())
	writeHistory(t, opt, []proto.Zxid{0}, []proto.Zxid{1}, 9)
	digest := uint64(77)
	img := image(8)
	img.digest = &digest
	s, _, _, _ := restore(t, opt)
	info, err := s.WriteSnapshot(img)
	require.NoError(t, err)
	_ = s.Close()
	// One snapshot began at 4 and ended at 8. The other is from a leader at <1, 0>.
	// That one must be last, because its removal shortens the history, which is damage.
	fuzzyUntil := map[string]proto.Zxid{"snapshot.4": 8, "snapshot.100000000": 1 << 32}
	for _, name := range []string{"snapshot.4", "snapshot.100000000"} {
		until := fuzzyUntil[name]
		b := readFile(t, info.Name)
		require.NoError(t, os.Rename(info.Name, dataPath(opt, name)))
		s, got, _, res := restore(t, opt)
		if res.FuzzyUntil != until || (got.digest != nil) != (until == 8) {
			t.Errorf("%s: %+v, digest %v; want fuzzy until %v, and a digest only at 8",
				name, res, got.digest, until)
		}
		_ = s.Close()
		require.NoError(t, os.Remove(dataPath(opt, name)))
		writeFile(t, info.Name, string(b))
	}
}

func TestOpenChecksDirectories(t *testing.T) {
	mixed := func(name string, inLogs bool) Options {
		opt := options(t.TempDir())
		opt.LogDir = t.TempDir()
		dir := opt.DataDir
		if inLogs {
			dir = opt.LogDir
		}
		writeFile(t, filepath.Join(dir, versionDir, name), "")
		return opt
	}
	missing := options(filepath.Join(t.TempDir(), "no", "such"))
	missing.AutoCreateDir = false
	file := options(t.TempDir())
	writeFile(t, filepath.Join(file.DataDir, versionDir), "")
	codec := options(t.TempDir())
	codec.Compression = "zip"
	for want, opt := range map[string]Options{
		"log directory contains a snapshot":             mixed("snapshot.0", true),
		"snapshot directory contains a transaction log": mixed("log.1", false),
		"datadir.autocreate is false":                   missing,
		"is not a directory":                            file,
		`unknown snapshot compression "zip"`:            codec,
	} {
		_, err := Open(opt)
		assert.ErrorContains(t, err, want)
	}
	opt := options(filepath.Join(t.TempDir(), "a", "b"))
	opt.LogDir = t.TempDir()
	s, err := Open(opt)
	require.NoError(t, err)
	otherData, otherLogs := opt, opt
	otherData.DataDir, otherLogs.LogDir = t.TempDir(), t.TempDir()
	for _, again := range []Options{opt, otherData, otherLogs} {
		_, err := Open(again)
		assert.ErrorIs(t, err, vfs.ErrLocked, "second Open")
	}
	assert.Error(t, s.Log().Append(batchOf(1, 1, 1)), "append before Restore")
	_ = s.Close()
	s, err = Open(opt)
	require.NoError(t, err)
	_ = s.Close()
	assert.Error(t, s.Log().Append(batchOf(1, 1, 1)), "append after Close")
}

func TestTruncate(t *testing.T)     { testTruncate(t, (*Store).Truncate) }
func TestTruncateTail(t *testing.T) { testTruncate(t, (*Store).TruncateTail) }

func TestTruncateTailReadsOnlyTheLastLog(t *testing.T) {
	opt := options(t.TempDir())
	writeHistory(t, opt, []proto.Zxid{0, 5}, []proto.Zxid{1, 6, 11}, 15)
	var read []string
	opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpRead {
			read = append(read, filepath.Base(name))
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	read = nil
	require.NoError(t, s.TruncateTail(13))
	if got, want := slices.Compact(read), []string{logName(11)}; !slices.Equal(got, want) {
		t.Errorf("got reads of %v, want %v", got, want)
	}
}

func testTruncate(t *testing.T, truncate func(*Store, proto.Zxid) error) {
	type z = []proto.Zxid
	for _, c := range []struct {
		name        string
		snaps, logs z
		last, to    proto.Zxid
		wantSnaps   z
		wantLogs    z
		missing     bool
	}{
		{"in the middle of a file", z{0}, z{1, 6, 11}, 15, 8, z{0}, z{1, 6}, false},
		{"the last of a file", z{0}, z{1, 6, 11}, 15, 10, z{0}, z{1, 6}, false},
		{"the first of a file", z{0}, z{1, 6, 11}, 15, 6, z{0}, z{1, 6}, false},
		{"the end", z{0}, z{1, 6, 11}, 15, 15, z{0}, z{1, 6, 11}, false},
		{"everything", z{0}, z{1, 6, 11}, 15, 0, z{0}, z{}, false},
		{"before the newest snapshot", z{0, 5, 10, 12}, z{1, 6, 11}, 15, 8, z{0, 5}, z{1, 6}, false},
		{"at a snapshot", z{0, 5, 10}, z{1, 6, 11}, 15, 10, z{0, 5, 10}, z{1, 6}, false},
		{"at a snapshot without logs before it", z{10}, z{11}, 15, 10, z{10}, z{}, false},
		{"before the only snapshot", z{10}, z{11}, 15, 9, z{10}, z{11}, true},
		{"after the end", z{0}, z{1, 6, 11}, 15, 16, z{0}, z{1, 6, 11}, true},
		{"another epoch's end", z{0}, z{1}, 15, 1<<32 + 4, z{0}, z{1}, true},
		{"a new epoch's beginning", z{0}, z{1}, 15, 1 << 32, z{0}, z{1}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			opt := options(t.TempDir())
			writeHistory(t, opt, c.snaps, c.logs, c.last)
			s, _, _, before := restore(t, opt)
			err := truncate(s, c.to)
			if errors.Is(err, ErrCannotTruncate) != c.missing || (err != nil && !c.missing) {
				t.Fatalf("got %v, want ErrCannotTruncate: %t, and no other error", err, c.missing)
			}
			check := func(prefix string, want z) {
				t.Helper()
				files, err := list(vfs.OS, s.snapDir, prefix)
				require.NoError(t, err)
				got := z{}
				for _, f := range files {
					got = append(got, f.zxid)
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s %v, want %v", prefix, got, want)
				}
			}
			check(snapshotPrefix, c.wantSnaps)
			check(logPrefix, c.wantLogs)
			end := min(c.to, c.last)
			next := c.to + 1
			if c.missing {
				end, next = before.LastZxid, before.LastZxid+1
			}
			require.NoError(t, s.Log().Append(batchOf(next, next+2, 30)))
			_ = s.Close()
			_, _, log, res := restore(t, opt)
			want := append(zxids(res.SnapshotZxid+1, end), zxids(next, next+2)...)
			if !slices.Equal(log.zxids, want) {
				t.Errorf("restored %v, want %v", log.zxids, want)
			}
		})
	}
}

// TestTruncateFailures makes each step of a truncation fail. The log must then accept no more
// transactions. The history on disk must have no gap, and must end between the requested zxid and
// its previous end.
func TestTruncateFailures(t *testing.T) {
	for nth := 1; ; nth++ {
		opt := options(t.TempDir())
		writeHistory(t, opt, []proto.Zxid{0, 5, 10, 12}, []proto.Zxid{1, 6, 11}, 15)
		failing, count := false, 0
		opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
			changes := op == vfs.OpRemove || op == vfs.OpTruncate || op == vfs.OpSync || op == vfs.OpSyncDir
			if failing && changes {
				count++
				if count >= nth { // all later operations fail too
					return &vfs.Fault{Err: syscall.ENOSPC}
				}
			}
			return nil
		})
		s, _, _, _ := restore(t, opt)
		failing = true
		err := s.Truncate(8)
		failing = false
		if err == nil {
			require.GreaterOrEqual(t, nth, 6)
			return
		}
		assert.ErrorIs(t, s.Log().Append(batchOf(9, 9, 1)), syscall.ENOSPC,
			"step %d: append after a failed truncation", nth)
		_ = s.Close()
		_, _, _, res := restore(t, opt)
		assert.GreaterOrEqual(t, res.LastZxid, proto.Zxid(8), "step %d", nth)
		assert.LessOrEqual(t, res.LastZxid, proto.Zxid(15), "step %d", nth)
	}
}

// TestTruncateOnAFullDisk lets the write of the new trailer fail. It replaces durable bytes.
func TestTruncateOnAFullDisk(t *testing.T) {
	opt, isFull := options(t.TempDir()), false
	writeHistory(t, opt, []proto.Zxid{0}, []proto.Zxid{1}, 50)
	opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
		if isFull && op == vfs.OpWrite {
			return &vfs.Fault{Err: syscall.ENOSPC, Short: trailerSize / 2}
		}
		return nil
	})
	s, _, _, _ := restore(t, opt)
	isFull = true
	if err := s.Truncate(3); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("got %v, want that the disk is full", err)
	}
	isFull = false
	_ = s.Close()
	if _, _, _, res := restore(t, opt); res.LastZxid != 50 {
		t.Errorf("got a history up to %v, want all of it", res.LastZxid)
	}
}

func TestPurge(t *testing.T) {
	type z = []proto.Zxid
	for _, c := range []struct {
		name                string
		snaps, logs         z
		corrupt             z // snapshots to damage
		keep                int
		wantSnaps, wantLogs z
	}{
		{"too few", z{0, 5, 10}, z{1, 6, 11}, nil, 3, z{0, 5, 10}, z{1, 6, 11}},
		{"oldest goes, the log over the boundary stays", z{0, 5, 10, 12}, z{1, 6, 11}, nil, 3, z{5, 10, 12}, z{1, 6, 11}},
		{"log that ends before the boundary goes", z{0, 6, 10, 12}, z{1, 6, 11}, nil, 3, z{6, 10, 12}, z{6, 11}},
		{"two go", z{0, 3, 11, 12, 13}, z{1, 4, 6, 11}, nil, 3, z{11, 12, 13}, z{11}},
		{"keep more", z{0, 3, 11, 12, 13}, z{1, 4, 6, 11}, nil, 4, z{3, 11, 12, 13}, z{1, 4, 6, 11}},
		{"a damaged one does not count", z{0, 3, 11, 12, 13}, z{1, 4, 6, 11}, z{12}, 3, z{3, 11, 12, 13}, z{1, 4, 6, 11}},
		{"a damaged old one goes", z{0, 3, 11, 12, 13}, z{1, 4, 6, 11}, z{3}, 3, z{11, 12, 13}, z{11}},
		{"too few are valid", z{0, 3, 11, 12, 13}, z{1, 4, 6, 11}, z{0, 11, 13}, 3, z{0, 3, 11, 12, 13}, z{1, 4, 6, 11}},
	} {
		t.Run(c.name, func(t *testing.T) {
			opt := options(t.TempDir())
			writeHistory(t, opt, c.snaps, c.logs, 15)
			s, _, _, _ := restore(t, opt)
			for _, z := range c.corrupt {
				writeFile(t, dataPath(opt, snapshotName(z, "")), "corrupt")
			}
			require.NoError(t, s.Purge(c.keep, Period{}))
			for prefix, want := range map[string]z{snapshotPrefix: c.wantSnaps, logPrefix: c.wantLogs} {
				files, _ := list(vfs.OS, s.snapDir, prefix)
				var got z
				for _, f := range files {
					got = append(got, f.zxid)
				}
				assert.Equal(t, want, got, prefix)
			}
		})
	}
	s, _, _, _ := restore(t, options(t.TempDir()))
	assert.Error(t, s.Purge(2, Period{}), "Purge(2) succeeded")
}

func TestEpochs(t *testing.T) {
	opt := options(t.TempDir())
	s, _, _, _ := restore(t, opt)
	_, err := s.CurrentEpoch()
	assert.ErrorIs(t, err, fs.ErrNotExist)
	require.NoError(t,
		errors.Join(s.SetAcceptedEpoch(7), s.SetCurrentEpoch(6), s.SetAcceptedEpoch(12)))
	a, errA := s.AcceptedEpoch()
	c, errC := s.CurrentEpoch()
	if a != 12 || c != 6 || errA != nil || errC != nil {
		t.Errorf("epochs %d %v, %d %v; want 12 and 6", a, errA, c, errC)
	}
	got := string(readFile(t, dataPath(opt, "acceptedEpoch")))
	assert.Equal(t, "12", got)
	writeFile(t, dataPath(opt, "currentEpoch"), "x")
	_, err = s.CurrentEpoch()
	assert.Error(t, err, "no error")
	// The rename of the file was lost.
	require.NoError(t,
		os.Rename(dataPath(opt, "acceptedEpoch"), dataPath(opt, "acceptedEpoch.tmp")))
	a, err = s.AcceptedEpoch()
	assert.EqualValues(t, 12, a)
	assert.NoError(t, err)
}

func TestEpochFailuresLeaveTheOldOne(t *testing.T) {
	for _, bad := range []vfs.Op{vfs.OpCreate, vfs.OpWrite, vfs.OpSync, vfs.OpRename} {
		opt := options(t.TempDir())
		failing := false
		opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
			if failing && op == bad {
				return &vfs.Fault{Err: syscall.ENOSPC}
			}
			return nil
		})
		s, _, _, _ := restore(t, opt)
		require.NoError(t, s.SetCurrentEpoch(3))
		failing = true
		assert.ErrorIs(t, s.SetCurrentEpoch(4), syscall.ENOSPC, "%s", bad)
		failing = false
		e, err := s.CurrentEpoch()
		assert.EqualValues(t, 3, e, bad)
		assert.NoError(t, err, bad)
	}
}

func FuzzLog(f *testing.F) {
	for _, dir := range goldenDirs {
		b, err := os.ReadFile(filepath.Join(dir, "log.1"))
		require.NoError(f, err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		name := filepath.Join(t.TempDir(), "log.1")
		writeFile(t, name, string(b))
		var out Batch
		var tail Tail
		err := eachRecord(vfs.OS, name, 1<<20, func(rec *bufferedRecord) error {
			out.Add(rec.Header.Zxid, rec.Txn)
			return nil
		}, &tail)
		if err != nil {
			return
		}
		// Everything up to the tail must have been read without a change.
		if want := fileHeaderSize + int64(out.Bytes()); out.Len() > 0 && (tail.Offset != want || string(out.seal()) != string(b[fileHeaderSize:want])) {
			t.Errorf("%d transactions, tail %+v; want the offset %d and the same bytes",
				out.Len(), tail, want)
		}
	})
}

// TestInterruptedReplacement stops a server after it has written a leader's snapshot, but before it
// has renamed the old history. Later transactions must not be treated as a continuation of the old
// logs, although a new epoch could begin in this way.
func TestInterruptedReplacement(t *testing.T) {
	const replacement = proto.Zxid(2<<32 | 1)
	for _, written := range []bool{false, true} {
		opt := options(t.TempDir())
		writeHistory(t, opt, []proto.Zxid{0}, []proto.Zxid{1}, 9)
		s, _, _, _ := restore(t, opt)
		require.NoError(t, s.BeginReplace(replacement))
		if written {
			_, err := s.WriteSnapshot(image(replacement))
			require.NoError(t, err)
		}
		require.NoError(t, s.Close())
		s, _, _, res := restore(t, opt)
		want := Span{Prev: 9, Next: 6<<32 | 1, Through: 6<<32 | 1}
		if written {
			want = Span{}
		} else if res.LastZxid != 9 {
			t.Errorf("without the snapshot: %+v, want the last zxid 9", res)
		}
		require.NoError(t, s.Log().Append(batchOf(6<<32|1, 6<<32|1, 20)))
		got, err := s.SpanAround(9, 6<<32|1, 1<<30)
		want.PrevHeader = got.PrevHeader
		if err != nil || got != want {
			t.Errorf("snapshot written: %t: the logs hold %+v (%v), want %+v", written, got, err, want)
		}
		require.NoError(t, s.Close())
		s, _, _, res = restore(t, opt) // nothing is renamed a second time
		assert.EqualValues(t, 6<<32|1, res.LastZxid, "snapshot written: %t", written)
		require.NoError(t, s.Close())
	}
}

// TestReplacementByZooKeeper stops a server before it has written a leader's snapshot. Then
// ZooKeeper uses the directory, receives the same snapshot and logs more transactions. These must
// remain when zebu starts again.
func TestReplacementByZooKeeper(t *testing.T) {
	const replacement = proto.Zxid(2<<32 | 1)
	opt := options(t.TempDir())
	writeHistory(t, opt, []proto.Zxid{0}, []proto.Zxid{1}, 9)
	s, _, _, _ := restore(t, opt)
	require.NoError(t, s.BeginReplace(replacement))
	require.NoError(t, s.Close())
	other := options(t.TempDir())
	writeHistory(t, other, []proto.Zxid{replacement}, []proto.Zxid{replacement + 1}, replacement+5)
	for _, name := range []string{snapshotName(replacement, other.Compression), logName(replacement + 1)} {
		require.NoError(t, os.Rename(dataPath(other, name), dataPath(opt, name)))
	}
	s, _, _, res := restore(t, opt)
	assert.Equal(t, replacement+5, res.LastZxid)
	require.NoError(t, s.Close())
}

func TestEndReplace(t *testing.T) {
	opt := options(t.TempDir())
	writeHistory(t, opt, []proto.Zxid{0, 5}, []proto.Zxid{1, 6}, 9)
	s, _, _, res := restore(t, opt)
	require.EqualValues(t, 9, res.LastZxid)
	const replacement = proto.Zxid(1 << 32) // a restored state begins a new epoch
	_, err := s.WriteSnapshot(image(replacement))
	require.NoError(t, err)
	require.NoError(t, s.EndReplace(replacement))
	require.NoError(t, s.Log().Append(batchOf(replacement+1, replacement+3, 20)))
	require.NoError(t, s.Close())
	entries, err := os.ReadDir(filepath.Join(opt.DataDir, versionDir))
	require.NoError(t, err)
	var names []string
	for _, e := range entries {
		if e.Name() != filenames.Lock {
			names = append(names, e.Name())
		}
	}
	want := []string{
		copyName, markName, "log.100000001",
		"replaced.tree.0", "replaced.tree.5", "replaced.txns.1", "replaced.txns.6",
		"snapshot.100000000",
	}
	if !slices.Equal(names, want) {
		t.Errorf("files %q, want %q", names, want)
	}
	s, _, _, res = restore(t, opt)
	assert.Equal(t, replacement, res.SnapshotZxid)
	assert.Equal(t, replacement+3, res.LastZxid)
	require.NoError(t, s.Close())
	// Without the new snapshot, Restore must refuse the directory. The old history would have a
	// gap.
	require.NoError(t, os.Remove(dataPath(opt, "snapshot.100000000")))
	s, err = Open(opt)
	require.NoError(t, err)
	defer s.Close()
	_, err = s.Restore(NopBuilder{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
	assert.Error(t, err, "a log whose snapshot is lost was replayed")
}
