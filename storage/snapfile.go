package storage

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

// writebackChunk is how much of a snapshot is written before the kernel is asked to start writing
// it to disk. Otherwise the kernel would collect the whole snapshot and write it at once, and syncs
// of the log would have to wait for that.
const (
	writebackChunk = 1 << 20
	// yieldChunk is how much is written before other goroutines may run. Without that, the
	// scheduler would let them wait for up to 10 ms.
	yieldChunk = 64 << 10
)

// WriteSnapshot writes img to a file and syncs it. If it returns nil, the snapshot is durable and
// Restore will use it.
//
// The file gets its final name at the end. So if WriteSnapshot fails, the previous snapshot remains
// the newest. Only one snapshot is written at a time. Other goroutines can use the log and read
// files meanwhile.
func (s *Store) WriteSnapshot(img Image) (SnapshotInfo, error) {
	s.snapMu.Lock()
	defer s.snapMu.Unlock()
	z := img.Zxid()
	path := filepath.Join(s.snapDir, snapshotName(z, s.opt.Compression))
	err := vfs.Replace(s.opt.FS, vfs.Replacement{
		Path:   path,
		Temp:   temporary(path),
		NoSync: s.opt.NoSync,
		Write:  func(f vfs.File) error { return s.compressTo(&throttledWriter{f: f}, img) },
	})
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("write %s: %w", path, err)
	}
	return s.setLastSnapshot(z, path)
}

func (s *Store) compressTo(w io.Writer, img Image) error {
	c, err := compressWriter(w, s.opt.Compression)
	if err != nil {
		return err
	}
	tails := SnapshotTails{Digest: s.opt.WriteDigest, LastZxid: s.opt.WriteLastZxid}
	dbid := int64(snapshotDBID)
	if s.opt.IsNew {
		dbid = firstSnapshotID
	}
	if err := writeSnapshotStream(c, img, tails, dbid); err != nil {
		return err
	}
	return c.Close()
}

// throttledWriter writes to a file no faster than the disk can write. In between it lets other
// goroutines run.
type throttledWriter struct {
	f       vfs.File
	written int64
	started int64 // writeback was requested up to this offset
	synced  int64 // writeback is complete up to this offset
}

func (w *throttledWriter) Write(b []byte) (int, error) {
	total := 0
	for len(b) > 0 {
		n, err := w.f.Write(b[:min(len(b), yieldChunk)])
		total += n
		w.written += int64(n)
		if err != nil {
			return total, err
		}
		b = b[n:]
		w.throttle()
		runtime.Gosched()
	}
	return total, nil
}

// throttle ensures that at most two chunks are being written to disk. A sync of the log waits for
// no more than that.
func (w *throttledWriter) throttle() {
	if w.written-w.started < writebackChunk {
		return
	}
	w.f.StartWriteback(w.started, w.written-w.started)
	w.f.AwaitWriteback(w.synced, w.started-w.synced)
	w.synced, w.started = w.started, w.written
}

// OpenSnapshot opens a snapshot file and decompresses it. The extension of the file determines the
// compression. The file can be one that is kept outside of the history.
func OpenSnapshot(fsys vfs.FS, name string) (io.ReadCloser, error) {
	df, ok := parseName(filenames.Original(filepath.Base(name)), snapshotPrefix)
	if !ok {
		return nil, fmt.Errorf("%s: the name of a snapshot is snapshot.<zxid in hexadecimal>, "+
			"with .gz or .snappy if compressed", name)
	}
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	r, err := decompressReader(f, df.compression)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), f.Close())
	}
	return &snapshotFile{Reader: r, f: f}, nil
}

type snapshotFile struct {
	io.Reader
	f vfs.File
}

func (s *snapshotFile) Close() error { return s.f.Close() }

// VerifySnapshot checks that a snapshot file is complete and undamaged, using the checksum of the
// whole file.
func VerifySnapshot(fsys vfs.FS, name string) error {
	r, err := OpenSnapshot(fsys, name)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read only
	if err := VerifySnapshotStream(r); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// invalidSnapshot is a snapshot that cannot be used.
type invalidSnapshot struct {
	dataFile
	err error
}

// newestValid returns the newest valid snapshot at or before z. ok is false if there is none among
// the newest hundred, which is also ZooKeeper's limit. invalid contains the newer snapshots that
// are not valid.
func (s *Store) newestValid(
	z proto.Zxid,
) (snap dataFile, ok bool, invalid []invalidSnapshot, err error) {
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return dataFile{}, false, nil, err
	}
	const tries = 100
	for i := len(snaps) - 1; i >= 0 && len(invalid) < tries; i-- {
		if snaps[i].zxid > z {
			continue
		}
		err := VerifySnapshot(s.opt.FS, snaps[i].path)
		if err == nil {
			return snaps[i], true, invalid, nil
		}
		s.opt.Log.Warn("ignoring an invalid snapshot", zap.String("file", snaps[i].path),
			zap.Error(err))
		invalid = append(invalid, invalidSnapshot{snaps[i], err})
	}
	return dataFile{}, false, invalid, nil
}

// loadSnapshot loads a verified snapshot into b. It returns the zxid of the snapshot, or that of
// the digest in it if that is later.
func (s *Store) loadSnapshot(df dataFile, b Builder) (fuzzyUntil proto.Zxid, err error) {
	r, err := OpenSnapshot(s.opt.FS, df.path)
	if err != nil {
		return 0, err
	}
	defer func() { _ = r.Close() }() // read only
	tail, err := newSnapReader(r, false).file(b)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", df.path, err)
	}
	if err := checkNameNotTooHigh(df, tail); err != nil {
		return 0, err
	}
	fuzzyUntil = df.zxid
	// At the beginning of its epoch, a leader writes a snapshot at <epoch, 0> with the digest of
	// the previous transaction. That digest cannot be used (docs/protocol/files.md#snapshots).
	if tail.HasDigest && tail.DigestZxid > 0 && tail.DigestZxid >= df.zxid {
		b.SetDigest(tail.DigestZxid, tail.DigestVersion, tail.Digest)
		fuzzyUntil = tail.DigestZxid
	}
	return fuzzyUntil, b.Finish(df.zxid)
}
