package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
	"zebu/storage/historyend"
)

// Options defines where a [Store] keeps its files, and how. Start with [DefaultOptions].
type Options struct {
	DataDir string // snapshots and epoch files are in its version-2
	LogDir  string // logs are in its version-2; "" means DataDir
	FS      vfs.FS
	Log     *zap.Logger // nil disables logging

	// PreallocBytes is by how much a log file grows at a time (preAllocSize). With 0, nothing is
	// preallocated.
	PreallocBytes int64
	// LogSizeLimit is the size above which a new log file is started (txnLogSizeLimitInKb). 0 means
	// no limit.
	LogSizeLimit int64
	// MaxRecord is the largest size of a transaction in bytes. A larger one is treated as damage.
	// It does not depend on jute.maxbuffer, which may have been larger when the log was written.
	MaxRecord int
	NoSync    bool // do not sync logs and snapshots (forceSync=no)
	// FsyncWarn is the duration above which a sync causes a warning (fsync.warningthresholdms). 0
	// disables the warning.
	FsyncWarn time.Duration
	// OnFsync is called after every sync of the log, in the goroutine that appends.
	OnFsync func(time.Duration)

	Compression string // new snapshots use CompressNone, CompressGzip or CompressSnappy
	WriteDigest bool   // add the tree's digest to snapshots (digest.enabled)
	// WriteLastZxid adds the zxid to snapshots, as 3.9 does (serializeLastProcessedZxid.enabled).
	WriteLastZxid bool

	TrustEmpty    bool // accept logs without a snapshot as complete (snapshot.trust.empty)
	AutoCreateDir bool // create missing directories (datadir.autocreate)
	AutoCreateDB  bool // treat an empty directory as new, not as lost (db.autocreate)
	Recovering    bool // open the directory despite [ErrRecovering]
	IsNew         bool // a command creates the directory, and its snapshot needs no logs
}

// DefaultOptions returns ZooKeeper's defaults (docs/reference/configuration.md) for a data
// directory.
func DefaultOptions(dataDir string) Options {
	return Options{
		DataDir:       dataDir,
		FS:            vfs.OS,
		PreallocBytes: 64 << 20,
		MaxRecord:     256 << 20,
		FsyncWarn:     time.Second,
		WriteDigest:   true,
		WriteLastZxid: true,
		AutoCreateDir: true,
		AutoCreateDB:  true,
	}
}

// ErrClosed is returned by a closed [Log].
var ErrClosed = errors.New("storage: closed")

// Store is an open data directory. Restore, Truncate, BeginReplace, EndReplace, SetIncomplete and
// Close may be called only by the goroutine that appends to the log. All other methods may be
// called by any goroutine at any time.
type Store struct {
	opt     Options
	snapDir string
	logDir  string
	locks   []io.Closer
	log     Log
	// diverged says that SetDiverged has marked the history, and EndReplace has not followed yet.
	diverged bool

	generation atomic.Int64
	progress   atomic.Int64
	keepAfter  atomic.Pointer[proto.Zxid] // see [Store.RetainLogsAfter]

	snapMu sync.Mutex // held while a snapshot is written or old files are purged

	epochMu sync.Mutex // held while epochs is set, which happens once; guards epochs.restored
	epochs  epochCheck

	mu       sync.Mutex // guards the fields below
	lastSnap SnapshotInfo
	hasSnap  bool
}

// Open checks the directories and locks them. It creates missing ones if AutoCreateDir allows that.
// It returns an error if the log directory contains snapshots or the snapshot directory contains
// logs, because then dataLogDir is probably wrong (docs/protocol/files.md).
func Open(opt Options) (*Store, error) {
	if opt.Log == nil {
		opt.Log = zap.NewNop()
	}
	if opt.LogDir == "" {
		opt.LogDir = opt.DataDir
	}
	if !validCompression(opt.Compression) {
		return nil, fmt.Errorf("unknown snapshot compression %q: use gz, snappy or an empty value",
			opt.Compression)
	}
	s := &Store{
		opt:     opt,
		snapDir: filepath.Join(opt.DataDir, versionDir),
		logDir:  filepath.Join(opt.LogDir, versionDir),
	}
	s.log = Log{opt: &s.opt, dir: s.logDir, isOnDisk: opt.FS == vfs.OS}
	for _, dir := range []string{s.logDir, s.snapDir} {
		if err := s.prepareDir(dir); err != nil {
			return nil, err
		}
	}
	if s.logDir != s.snapDir {
		if err := s.requireNone(s.logDir, snapshotPrefix,
			"the log directory contains a snapshot"); err != nil {
			return nil, err
		}
		if err := s.requireNone(s.snapDir, logPrefix,
			"the snapshot directory contains a transaction log"); err != nil {
			return nil, err
		}
	}
	if err := s.takeLocks(); err != nil {
		return nil, errors.Join(err, s.releaseLocks())
	}
	if err := s.checkNotRecovering(); err != nil {
		return nil, errors.Join(err, s.releaseLocks())
	}
	if err := s.removeTemporary(); err != nil {
		return nil, errors.Join(err, s.releaseLocks())
	}
	s.opt.FS = countingFS{vfs.Rereading(opt.FS), &s.progress}
	s.log.mark = historyend.NewRecorder(historyend.Options{
		FS:      s.opt.FS,
		DataDir: s.snapDir,
		LogDir:  s.logDir,
		NoSync:  opt.NoSync,
		Log:     opt.Log,
	})
	return s, nil
}

// takeLocks prevents other zebu servers from using the directories.
func (s *Store) takeLocks() error {
	dirs := []string{s.snapDir}
	if s.logDir != s.snapDir {
		dirs = append(dirs, s.logDir)
	}
	for _, dir := range dirs {
		lock, err := s.opt.FS.Lock(filepath.Join(dir, filenames.Lock))
		if err != nil {
			return fmt.Errorf("data directory %s: %w", dir, err)
		}
		s.locks = append(s.locks, lock)
		if no, ok := lock.(*vfs.NoLock); ok {
			s.opt.Log.Warn("the file system does not support locks: ensure that no other server "+
				"uses this directory",
				zap.String("dir", dir), zap.Error(no.Err))
		}
		if fsys, ok := s.opt.FS.(interface{ CheckSyncDir(string) error }); ok {
			if err := fsys.CheckSyncDir(dir); err != nil {
				s.opt.Log.Warn("the file system cannot fsync directories: a power failure may "+
					"delete new files",
					zap.String("dir", dir), zap.Error(err))
			}
		}
	}
	return nil
}

func (s *Store) releaseLocks() error {
	var err error
	for _, l := range s.locks {
		err = errors.Join(err, l.Close())
	}
	s.locks = nil
	return err
}

func (s *Store) prepareDir(dir string) error {
	st, err := s.opt.FS.Stat(dir)
	switch {
	case err == nil && !st.IsDir():
		return fmt.Errorf("%s is not a directory", dir)
	case err == nil:
		// If it is empty, the process that created it may not have synced its name.
		names, err := s.opt.FS.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
		if len(names) > 0 {
			return nil
		}
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("data directory: %w", err)
	case !s.opt.AutoCreateDir:
		return fmt.Errorf("%s does not exist and datadir.autocreate is false: create it, or "+
			"correct dataDir and dataLogDir", dir)
	}
	if err := s.createDir(dir, err == nil); err != nil {
		return fmt.Errorf("create the data directory: %w", err)
	}
	return nil
}

// createDir creates dir unless it exists. It syncs the entries of dir, of its parent, and of all
// further directories that it creates.
func (s *Store) createDir(dir string, exists bool) error {
	parents := []string{filepath.Dir(dir)}
	for isNew := true; isNew; {
		last := parents[len(parents)-1]
		parents = append(parents, filepath.Dir(last))
		_, err := s.opt.FS.Stat(filepath.Dir(last))
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) {
			return err
		}
		isNew = errors.Is(err, fs.ErrNotExist) && last != filepath.Dir(last)
	}
	if !exists { // a read-only file system refuses even to make an existing directory
		if err := s.opt.FS.MkdirAll(dir); err != nil {
			return err
		}
	}
	for _, parent := range parents {
		// If a directory may not be listed or changed, its owner has made the entry.
		err := s.opt.FS.SyncDir(parent)
		if err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, syscall.EROFS) {
			return err
		}
	}
	return nil
}

// requireNone returns an error if dir contains a file whose name begins with prefix.
func (s *Store) requireNone(dir, prefix, what string) error {
	names, err := s.opt.FS.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	for _, n := range names {
		if strings.HasPrefix(n, prefix) {
			return fmt.Errorf("%s (%s): correct dataDir and dataLogDir", what,
				filepath.Join(dir, n))
		}
	}
	return nil
}

// removeTemporary removes incomplete snapshots and logs of an earlier process.
func (s *Store) removeTemporary() error {
	for _, dir := range []string{s.snapDir, s.logDir} {
		names, err := s.opt.FS.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("data directory: %w", err)
		}
		for _, n := range names {
			original := filenames.Original(n)
			isData := strings.HasPrefix(original, snapshotPrefix) ||
				strings.HasPrefix(original, logPrefix)
			if strings.HasPrefix(n, filenames.Temporary) && isData {
				if err := s.opt.FS.Remove(filepath.Join(dir, n)); err != nil {
					return fmt.Errorf("remove a temporary file: %w", err)
				}
			}
		}
	}
	return nil
}

// Log returns the transaction log. It accepts transactions after [Store.Restore].
func (s *Store) Log() *Log { return &s.log }

// SyncHistoryEnd makes the record of how far the history goes durable, if it has changed.
// A server calls it at short intervals, in a goroutine for which no write waits.
// After an error the record is only older than it could be.
func (s *Store) SyncHistoryEnd() error { return s.log.mark.Sync() }

// Close closes the log and releases the locks.
func (s *Store) Close() error { return errors.Join(s.log.Close(), s.releaseLocks()) }

// Sizes returns the total size of the files in the snapshot directory and in the log directory,
// which can be the same. Like ZooKeeper, it counts the length of files, including preallocated
// space, and it includes subdirectories. Files that cannot be read count as 0.
func (s *Store) Sizes() (data, log int64) {
	data = s.size(s.snapDir)
	if s.logDir == s.snapDir {
		return data, data
	}
	return data, s.size(s.logDir)
}

func (s *Store) size(dir string) (total int64) {
	names, err := s.opt.FS.ReadDir(dir)
	if err != nil {
		return 0
	}
	for _, n := range names {
		path := filepath.Join(dir, n)
		st, err := s.opt.FS.Stat(path)
		switch {
		case err != nil:
		case st.IsDir(): // the etcd key space
			total += s.size(path)
		default:
			total += st.Size()
		}
	}
	return total
}

// SnapshotInfo describes a snapshot file.
type SnapshotInfo struct {
	Zxid    proto.Zxid
	Name    string // path of the file
	Size    int64  // bytes on disk
	ModTime time.Time
}

// LastSnapshot returns the last snapshot that was written or loaded. It returns false if there is
// none.
func (s *Store) LastSnapshot() (SnapshotInfo, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lastSnap, s.hasSnap
}

func (s *Store) setLastSnapshot(z proto.Zxid, path string) (SnapshotInfo, error) {
	st, err := s.opt.FS.Stat(path)
	if err != nil {
		return SnapshotInfo{}, fmt.Errorf("snapshot: %w", err)
	}
	info := SnapshotInfo{Zxid: z, Name: path, Size: st.Size(), ModTime: st.ModTime()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastSnap, s.hasSnap = info, true
	return info, nil
}

// syncDir makes the entries of a directory durable, unless NoSync is set.
func (s *Store) syncDir(dir string) error {
	if s.opt.NoSync {
		return nil
	}
	return s.opt.FS.SyncDir(dir)
}
