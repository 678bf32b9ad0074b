package historyend

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
)

// Options say where a [Recorder] keeps its files.
type Options struct {
	FS              vfs.FS
	DataDir, LogDir string // version-2 of each; they can be the same
	NoSync          bool   // forceSync=no
	Log             *zap.Logger
}

// Recorder writes historyEnd and its copy. Only the goroutine that appends to the log may call its
// methods, except Sync.
//
// A failure to raise the copy is only logged. A copy that lags never looks like a loss, and a
// server must be able to log while dataDir is full.
type Recorder struct {
	Options
	copy markCopy

	zxid    atomic.Int64 // in historyEnd; neither file has a higher one
	isOwed  bool         // the disk was too full for historyEnd; no append succeeds without it
	buf     [markSize]byte
	changed atomic.Bool // historyEnd has been written since the last sync began

	mu      sync.Mutex // held during a sync, and while end is set
	end     vfs.File   // nil if historyEnd is not kept
	syncErr error      // the result of the last sync
}

// NewRecorder returns a recorder that has not touched any file yet.
func NewRecorder(o Options) *Recorder {
	path := filepath.Join(o.DataDir, filenames.HistoryEndCopy)
	return &Recorder{Options: o, copy: markCopy{fs: o.FS, path: path}}
}

func (r *Recorder) endPath() string { return filepath.Join(r.LogDir, filenames.HistoryEnd) }

func (r *Recorder) inDataDir(name string) string { return filepath.Join(r.DataDir, name) }

// IsOpen reports whether this process keeps historyEnd.
func (r *Recorder) IsOpen() bool { return r.end != nil }

// Read returns what the two files say. A running server knows that without reading them.
func (r *Recorder) Read() (end, copied Mark, err error) {
	if r.IsOpen() {
		return Mark{Open, r.written()}, Mark{}, nil
	}
	if end, err = readMark(r.FS, r.endPath()); err != nil {
		return end, copied, err
	}
	copied, err = r.readOldCopy()
	if copied.State == Missing && err == nil {
		copied, err = readMark(r.FS, r.copy.path)
	}
	return end, copied, err
}

// SyncEvidence is for a start that has found a loss. A killed process may have left historyEnd
// without a sync, so a power failure could take away the only evidence.
func (r *Recorder) SyncEvidence() {
	f, err := r.FS.OpenWrite(r.endPath())
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, vfs.ErrReadOnly) {
		r.Log.Warn("cannot fsync "+filenames.HistoryEnd, zap.Error(err))
	}
}

// readOldCopy reads the files that releases up to 0.3.0 have in place of the copy. If they exist,
// such a release has run last, and the copy is out of date.
func (r *Recorder) readOldCopy() (Mark, error) {
	if m, err := readMark(r.FS, r.inDataDir(filenames.OldCopy)); m.State != Missing || err != nil {
		return m, err
	}
	log, err := contents(r.FS, r.inDataDir(filenames.OldLogged))
	if errors.Is(err, fs.ErrNotExist) {
		return Mark{}, nil
	}
	if err != nil && !vfs.IsUnreadable(err) {
		return Mark{}, err
	}
	// The file names a log, and can outlast it if a leader's snapshot has replaced the logs.
	_, err = r.FS.Stat(filepath.Join(r.LogDir, filenames.Replaced+filepath.Base(string(log))))
	if errors.Is(err, fs.ErrNotExist) {
		return Mark{State: Unsynced}, nil
	}
	return Mark{}, err
}

// Set records that the history is durable up to z, that it ends there, and that no log is open.
// Neither file may be above z.
func (r *Recorder) Set(z proto.Zxid, hasLogs bool) error {
	var err error
	switch {
	case z < 0, r.NoSync && !hasLogs:
		return r.Remove()
	case r.NoSync:
		// A copy from the time with syncs must not stay, because a power cut can undo its writes.
		if r.RecordUnsynced() != nil {
			return r.Remove()
		}
		err = remove(r.FS, r.endPath())
	default:
		if err = r.setEnd(z); r.IsOpen() && err == nil {
			r.warn(r.copy.set(Mark{Closed, z}))
		}
	}
	if err != nil {
		return err
	}
	return r.removeOutdated()
}

func (r *Recorder) setEnd(z proto.Zxid) error {
	if r.IsOpen() {
		return r.write(z)
	}
	err := r.createEnd(z)
	if errors.Is(err, vfs.ErrReadOnly) {
		return nil
	}
	if !vfs.IsDiskFull(err) {
		return err
	}
	// The server must start nevertheless.
	r.Log.Warn("cannot write the end-of-history marker; retrying at the next write", zap.Error(err))
	err = r.Remove()
	r.isOwed = true
	return err
}

func (r *Recorder) createEnd(z proto.Zxid) error {
	f, err := create(r.FS, r.endPath(), Mark{Open, z})
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.end, r.isOwed, r.syncErr = f, false, nil
	r.zxid.Store(int64(z))
	return nil
}

// RecordUnsynced records only that there are logs: with forceSync=no, or if their end is unknown.
func (r *Recorder) RecordUnsynced() error {
	if r.copy.current().State == Unsynced {
		return nil
	}
	// A power cut must not leave the record without the name of a log.
	if err := r.FS.SyncDir(r.LogDir); err != nil {
		return err
	}
	return r.copy.set(Mark{State: Unsynced})
}

func (r *Recorder) warn(err error) {
	if err != nil && !errors.Is(err, vfs.ErrReadOnly) {
		r.Log.Warn("cannot update "+filenames.HistoryEndCopy, zap.Error(err))
	}
}

// written returns the zxid that historyEnd has, with or without a sync.
func (r *Recorder) written() proto.Zxid { return proto.Zxid(r.zxid.Load()) }

// Logged records that a batch which ends at z is durable. beginsLog says that it is the first one
// of its log. Logged syncs only for the first batch after [Recorder.Set].
func (r *Recorder) Logged(z proto.Zxid, beginsLog bool) error {
	if err := r.write(z); err != nil || !beginsLog {
		return err
	}
	switch {
	case r.NoSync:
		r.warn(r.RecordUnsynced())
	case r.copy.current().State == Open:
		r.warn(r.copy.raise(z, true))
	default: // no power cut may leave a copy which says that no log is open
		r.warn(r.copy.set(Mark{Open, z}))
	}
	return nil
}

// write changes historyEnd, if it is kept. It does not sync.
func (r *Recorder) write(z proto.Zxid) error {
	if r.isOwed {
		return r.createEnd(z)
	}
	if !r.IsOpen() || z == r.written() {
		return nil
	}
	if _, err := r.end.WriteAt(Mark{Open, z}.Append(r.buf[:0]), 0); err != nil {
		return err
	}
	r.zxid.Store(int64(z))
	r.changed.Store(true)
	return nil
}

// Lower ensures that neither file is above z, durably. It precedes each change that shortens the
// history or can leave no log.
func (r *Recorder) Lower(z proto.Zxid) error {
	if !r.IsOpen() {
		return r.Remove()
	}
	if z >= r.written() {
		return nil
	}
	// No other sync may run meanwhile. It could raise the copy again, or get the error of this
	// sync, which the system reports only once.
	r.mu.Lock()
	defer r.mu.Unlock()
	// A copy that this process has not been able to write may have any contents.
	if c := r.copy.current(); c.Zxid > z || c.State == Missing {
		if r.copy.set(Mark{Open, z}) != nil {
			if err := errors.Join(r.copy.close(), remove(r.FS, r.copy.path)); err != nil {
				return err
			}
		}
	}
	if _, err := r.end.WriteAt(Mark{Open, z}.Append(r.buf[:0]), 0); err != nil {
		return err
	}
	if err := r.end.Sync(); err != nil {
		return err
	}
	r.zxid.Store(int64(z))
	r.syncErr = nil
	return nil
}

// Sync makes historyEnd durable if it has changed, and raises the copy. Any goroutine may call it.
func (r *Recorder) Sync() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.end == nil {
		return nil
	}
	// After a failed sync, another one would succeed without writing. Only a new write helps.
	if r.changed.Swap(false) {
		r.syncErr = r.end.Sync()
	}
	r.warn(errors.Join(r.copy.raise(r.written(), false), r.copy.syncNewLog()))
	return r.syncErr
}

// Close records that no log is open, and closes the files.
func (r *Recorder) Close() error {
	err := r.Sync()
	if closed := (Mark{Closed, r.written()}); r.IsOpen() && r.copy.current() != closed {
		r.warn(r.copy.set(closed))
	}
	return errors.Join(err, r.closeFiles())
}

func (r *Recorder) closeFiles() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := r.copy.close()
	if r.end != nil {
		err = errors.Join(err, r.end.Close())
		r.end = nil
	}
	return err
}

// Remove removes all records durably. The copy goes first, because a copy without historyEnd can
// look like a loss.
func (r *Recorder) Remove() error {
	r.isOwed = false
	if err := r.closeFiles(); err != nil {
		return err
	}
	if err := remove(r.FS, r.copy.path); err != nil {
		return err
	}
	if err := r.removeOutdated(); err != nil {
		return err
	}
	return remove(r.FS, r.endPath())
}

// removeOutdated removes the files of earlier releases, and a historyEnd that has stayed in dataDir
// when the logs were moved to dataLogDir.
func (r *Recorder) removeOutdated() error {
	paths := []string{r.inDataDir(filenames.OldLogged), r.inDataDir(filenames.OldCopy)}
	if r.LogDir != r.DataDir {
		paths = append(paths, r.inDataDir(filenames.HistoryEnd))
	}
	return remove(r.FS, paths...)
}
