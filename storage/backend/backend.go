package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backend/internal/badgerfiles"
)

const (
	memTableSize = 8 << 20
	// waitingMemTables is how many full memtables may wait until they become tables.
	waitingMemTables = 3
	// tableSize is the size of merged tables. The level below level 0 holds only two of them.
	// Badger uses one goroutine for every three tables that it merges into. Several goroutines
	// would take the processors and the disk away from the log.
	tableSize = 8 << 20
	// maxUnsynced is the number of batches after which Commit syncs by itself. Open must look for
	// that many batches.
	maxUnsynced = 1 << 15
)

// opSize is what an operation needs in a write of Badger besides its key and value, in bytes.
// Badger limits a write to 15 % of a memtable, and its operations to that size divided by about
// 100. This package uses two thirds of that, and a little more for commit records.
const opSize = 120

// A write may use a tenth of a memtable, and a value half of that. Larger values get files of
// their own. Badger would store values from badgerLarge on in its value log.
const (
	writePart   = 10
	valuePart   = 2 * writePart
	badgerLarge = 1 << 20
)

// Backend is an open directory. Only one goroutine may call Commit, Import and Close. Others may
// call View, Sync, Collect and Size at the same time.
type Backend struct {
	dir   string
	abs   string // absolute, without symbolic links
	db    *badger.DB
	log   *zap.Logger
	guard io.Closer              // the lock on the directory
	free  func(dir string) int64 // vfs.FreeBytes, except in tests
	logID int                    // number of the log that Badger writes to; see allocateLog

	large    map[string]large // the large values, by key; only for Commit
	sum      recordSum        // of the state after the last batch; guarded by writeMu
	pieces   []*mvcc.Batch    // the unwritten rest of a split batch; only for Commit
	frozen   frozenView
	files    *valueFiles
	segments *segments
	obsolete obsoleteFiles
	deleted  chan struct{} // gets a token when values in segments have been deleted

	verifyAtOpen   int64         // defaultVerifyAtOpen, except in tests
	verifyInterval time.Duration // defaultVerifyInterval, except in tests
	damage         sync.Once
	intact         context.Context // ends when damage is found
	cancelIntact   context.CancelCauseFunc

	tableTraffic atomic.Int64  // about how many bytes of tables were used since the last release
	release      chan struct{} // requests a release
	closing      chan struct{}
	tasks        sync.WaitGroup
	flushErrors  chan error
	merges       *badgerfiles.MergeGuard

	mergeMu    sync.Mutex // held during a merge on demand, or while everything is removed
	stopMerger func()     // nil unless tables are merged in the background; guarded by mergeMu
	writeMu    sync.Mutex // held while something is written
	disk       sync.Mutex // held while files are synced, or everything is removed
	state      state      // contents of STATE; guarded by disk
	started    bool       // start has succeeded

	mu            sync.Mutex     // guards the rest
	seq           uint64         // number of the last batch
	version       uint64         // version of Badger's last write
	commitRecords []commitRecord // one for each batch that is in the directory, oldest first
	synced        uint64         // number of the last batch known to be on disk
	syncedVersion uint64         // version of Badger's last write known to be on disk
	applied       proto.Zxid     // zxid of the last batch that has a meta record
	failure       error          // why the files cannot be relied on any more
}

// Open opens a directory, and creates it if necessary. After a crash of the process or the machine,
// it restores the state of the last Sync or a later one. If that is impossible, the error wraps
// mvcc.ErrDamaged. log may be nil.
func Open(dir string, log *zap.Logger) (*Backend, error) {
	return open(dir, log, memTableSize)
}

// open is Open with another size of memtables, for tests.
func open(dir string, log *zap.Logger, memTable int64) (*Backend, error) {
	return openWithValuesOn(vfs.OS, dir, log, memTable)
}

// openWithValuesOn is open with another file system for the files of values, for tests.
func openWithValuesOn(fsys vfs.FS, dir string, log *zap.Logger, memTable int64) (*Backend, error) {
	b := newBackend(fsys, dir, log, memTable)
	if err := b.open(memTable); err != nil {
		return nil, fmt.Errorf("open etcd storage %s: %w", dir, err)
	}
	return b, nil
}

func newBackend(fsys vfs.FS, dir string, log *zap.Logger, memTable int64) *Backend {
	if log == nil {
		log = zap.NewNop()
	}
	b := &Backend{
		dir:            dir,
		log:            log,
		free:           vfs.FreeBytes,
		logID:          -1,
		files:          newValueFiles(fsys, dir),
		segments:       newSegments(fsys, dir, segmentMemTables*memTable),
		deleted:        make(chan struct{}, 1),
		release:        make(chan struct{}, 1),
		closing:        make(chan struct{}),
		flushErrors:    make(chan error, 1),
		verifyAtOpen:   defaultVerifyAtOpen,
		verifyInterval: defaultVerifyInterval,
	}
	b.merges = badgerfiles.NewMergeGuard(b.fail, b.pause)
	b.intact, b.cancelIntact = context.WithCancelCause(context.Background())
	return b
}

func (b *Backend) open(memTable int64) (err error) {
	if err := checkPlatform(); err != nil {
		return err
	}
	if err := os.MkdirAll(b.dir, 0o750); err != nil {
		return err
	}
	if b.abs, err = filepath.Abs(b.dir); err == nil {
		b.abs, err = filepath.EvalSymlinks(b.abs)
	}
	if err != nil {
		return err
	}
	if err := vfs.CheckFiles(vfs.OS, b.dir); err != nil { // Badger follows all links
		return err
	}
	if b.guard, err = vfs.OS.Lock(filepath.Join(b.dir, guardName)); err != nil {
		return err
	}
	if err := checkSpaceToOpen(b.dir, b.free(b.dir)); err != nil {
		return errors.Join(err, b.guard.Close())
	}
	if b.state, err = prepare(b.abs, b.log); err != nil {
		return errors.Join(err, b.guard.Close())
	}
	if err := b.openBadger(memTable); err != nil {
		return errors.Join(err, b.unlock())
	}
	if err := b.start(); err != nil {
		return errors.Join(err, b.stop())
	}
	deferred, err := b.verifyOrDefer()
	if err != nil {
		return errors.Join(err, b.stop())
	}
	if err := b.finishSplit(); err != nil {
		return errors.Join(err, b.stop())
	}
	last := b.segments.last
	b.tasks.Go(func() { b.runVerify(deferred, last) })
	b.started = true
	b.tasks.Go(b.runBackground)
	b.tasks.Go(b.runMoves)
	return nil
}

// openBadger opens a directory that has been prepared.
func (b *Backend) openBadger(memTable int64) error {
	logs, err := badgerfiles.Logs(b.dir)
	if err != nil {
		return err
	}
	o := badgerOptions(b.dir, logger{b.log.Sugar(), b.fail, b.flushErrors, b.merges}, memTable)
	// With fewer, Open would wait for a table, and that may wait for a merge.
	o.NumMemtables = max(waitingMemTables, len(logs))
	b.merges.Attach(b.dir)
	b.db, err = badger.Open(o)
	if errors.Is(err, badger.ErrEncryptionKeyMismatch) || b.isFailedRead(err) {
		return fmt.Errorf("%w: %w", mvcc.ErrDamaged, err)
	}
	if err != nil {
		return err
	}
	badgerfiles.ForbidManifestRewrite(b.db)
	b.setMerging(true)
	return nil
}

// isFailedRead is [vfs.IsUnreadable] for an error of Badger, which has only the text of its cause.
func (b *Backend) isFailedRead(err error) bool {
	return err != nil && strings.Contains(err.Error(), "read "+filepath.Clean(b.dir)) &&
		strings.Contains(err.Error(), syscall.EIO.Error())
}

func badgerOptions(dir string, log badger.Logger, memTable int64) badger.Options {
	o := badger.DefaultOptions(dir).
		WithLogger(log).
		WithSyncWrites(false).
		WithDetectConflicts(false).
		WithMemTableSize(memTable).
		WithNumLevelZeroTables(4).
		WithNumLevelZeroTablesStall(16).
		WithBaseTableSize(tableSize).
		WithBaseLevelSize(2 * tableSize).
		WithNumCompactors(0). // see badgerfiles.StartMerger
		WithCompression(options.None).
		WithBlockCacheSize(0).
		WithIndexCacheSize(0).
		WithValueThreshold(min(badgerLarge, memTable/writePart)).
		WithValueLogFileSize(1 << 20).
		WithVerifyValueChecksum(true).
		WithChecksumVerificationMode(options.OnBlockRead).
		WithMetricsEnabled(false)
	o.BypassLockGuard = true  // GUARD is the lock; Badger would fail on file systems without locks
	o.TableSizeMultiplier = 1 // Badger pools buffers of twice the largest table
	return o
}

// start determines the state of the directory, and checks that it is complete.
func (b *Backend) start() error {
	v := b.newView()
	defer v.Close()
	b.version = b.lastVersion()
	// Nothing has been written since all records were removed, and Badger's versions start anew.
	if b.version < b.state.base {
		b.state = state{}
		if err := b.state.write(b.dir); err != nil {
			return err
		}
	}
	if err := errors.Join(b.loadLarge(v.txn), b.segments.openAll()); err != nil {
		return err
	}
	last, value, found, err := lastCommitRecord(v.txn)
	if err != nil {
		return err
	}
	if !found && b.state.seq > 0 {
		return fmt.Errorf("%w: there is no batch, but batch %d was synced", mvcc.ErrDamaged,
			b.state.seq)
	}
	whole := false
	var meta mvcc.Meta
	if found {
		if err := b.checkCommitRecords(v, last, value); err != nil {
			return err
		}
		if meta, err = mvcc.ReadMeta(v); err != nil {
			return err
		}
		b.applied = meta.Applied
		if whole, err = v.Get(mvcc.MetaKey(), func([]byte) error { return nil }); err != nil {
			return err
		}
	}
	switch {
	case whole:
		if err := b.loadRecords(v.txn, last, meta); err != nil {
			return err
		}
		if err := b.removePartialBatch(v.txn, last, meta); err != nil {
			return err
		}
	case b.version != b.state.base: // otherwise nothing has ever been written
		b.log.Info("etcd storage: deleting an incomplete import", zap.String("dir", b.dir))
		return b.clear()
	}
	b.obsolete.reset(b.version)
	if err := b.segments.removeIf(func(f *segment) bool { return f.live.Load() == 0 }); err != nil {
		return err
	}
	return b.files.keepOnly(b.large)
}

// clear removes all records.
func (b *Backend) clear() error {
	b.mergeMu.Lock()
	defer b.mergeMu.Unlock()
	b.setMerging(true) // a write may be waiting for a merge
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	b.setMerging(false)
	defer b.setMerging(true)
	b.disk.Lock()
	defer b.disk.Unlock()
	if err := b.failed(); err != nil {
		return err // DropAll would panic without a memtable
	}
	b.endSplit()
	// Badger needs several steps to remove everything. If they are interrupted, the next Open
	// repeats them.
	b.state.clearPending = true
	if err := b.state.write(b.dir); err != nil {
		return fmt.Errorf("clear etcd storage: %w", err)
	}
	all := func(*segment) bool { return true }
	err := errors.Join(b.db.DropAll(), b.files.keepOnly(nil), b.segments.removeIf(all))
	b.obsolete.reset(b.lastVersion())
	if err != nil {
		b.fail(err)
		return fmt.Errorf("clear etcd storage: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seq, b.synced, b.applied, b.commitRecords = 0, 0, 0, nil
	b.version, b.syncedVersion = b.lastVersion(), 0
	b.large, b.sum = map[string]large{}, 0
	b.state = state{base: b.version}
	if err := b.state.write(b.dir); err != nil {
		return fmt.Errorf("clear etcd storage: %w", err)
	}
	return nil
}

// lastVersion returns the version of Badger's last complete write.
func (b *Backend) lastVersion() uint64 {
	txn := b.db.NewTransaction(false)
	defer txn.Discard()
	return txn.ReadTs()
}

// removePartialBatch removes what is left of a batch that was interrupted: changes above the
// revision of the state, and in format 1 parts of large values.
func (b *Backend) removePartialBatch(txn *badger.Txn, last commitRecord, meta mvcc.Meta) error {
	item, err := txn.Get(last.key())
	if err != nil {
		return err
	}
	value, err := item.ValueCopy(nil)
	if err != nil {
		return err
	}
	w := b.writes()
	defer w.discard()
	// Badger may drop deletions when it merges tables, and with them the version of the write. So
	// each write also contains the last commit record, which keeps that version.
	w.first = last.entry(value, b.sum)
	from, to := mvcc.PartialBatchKeys(meta)
	it := txn.NewIterator(badger.IteratorOptions{PrefetchValues: false})
	defer it.Close()
	start := commitRecord{main: min(last.main, meta.Revision)}.key()[:9]
	for it.Seek(start); it.Valid() && w.err == nil; it.Next() {
		key := it.Item().Key()
		if bytes.Compare(key, to) >= 0 {
			break
		}
		seq, isPart := partSeq(key)
		isLaterPart := isPart && seq > last.seq
		if isLaterPart || isLeftOver(key, from) {
			w.add(mvcc.Op{Key: bytes.Clone(key), Delete: true}, 0, true)
		}
	}
	err = w.commit()
	b.version = b.lastVersion()
	return err
}

// Commit writes a batch of any size. Views that are taken later contain it. After an error that
// wraps a [SpaceError], the same batch can be committed again, but no other. After any other error,
// the Backend must not be used any more.
func (b *Backend) Commit(batch *mvcc.Batch) error {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	if len(b.pieces) == 0 { // otherwise the batch has been waiting for space
		pieces := b.split(batch)
		if len(pieces) == 1 {
			return b.commit(batch)
		}
		b.pieces = pieces
		b.frozen.set(b.newView())
	}
	return b.commitPieces()
}

// commit writes a batch that need not be split. The caller holds writeMu.
func (b *Backend) commit(batch *mvcc.Batch) error {
	if err := b.beginWrite(int64(batch.Bytes)); err != nil {
		return err
	}
	b.mu.Lock()
	seq, synced := b.seq+1, b.synced
	b.mu.Unlock()
	if seq-synced > maxUnsynced || b.needsSync(maxObsoleteBytes) {
		if _, err := b.Sync(); err != nil {
			return err
		}
	}
	w := b.writes()
	defer w.discard()
	this, value, old := b.nextCommitRecord(seq, batch)
	s := b.newBatchWriter(w)
	if err := s.write(seq, batch.Ops); vfs.IsDiskFull(err) && w.err == nil {
		return &SpaceError{Dir: b.dir, Free: b.free(b.dir), Needed: minSpace + int64(batch.Bytes)}
	} else if err != nil {
		b.fail(err)
		return b.failed()
	}
	// Delete as many old commit records as fit into this write. Each table with such a deletion
	// overlaps the tables written after that commit record, and makes Badger rewrite them.
	old = old[:min(len(old), max(2, (w.limit-w.bytes)/(2*opSize)))]
	for _, m := range old {
		w.add(mvcc.Op{Key: m.key(), Delete: true}, 0, false)
	}
	w.addCommitRecord(this.entry(value, s.sum))
	if err := w.commit(); err != nil {
		b.fail(fmt.Errorf("commit batch %d up to %v: %w", seq, batch.Meta.Applied, err))
		return b.failed()
	}
	s.done()
	b.touch(w.total)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seq = seq
	b.commitRecords = append(b.commitRecords[len(old):], this)
	if batch.Meta != (mvcc.Meta{}) {
		b.applied = batch.Meta.Applied
	}
	return nil
}

// beginWrite checks that the given number of bytes can be written. The caller holds writeMu.
func (b *Backend) beginWrite(bytes int64) error {
	if err := b.failed(); err != nil {
		return err
	}
	if err := b.CheckSpace(bytes); err != nil {
		return err
	}
	return b.allocateLog()
}

// wrote records Badger's last write. It has made the given files obsolete, and the segments whose
// last values it has deleted or moved. The caller holds writeMu.
func (b *Backend) wrote(obsolete []obsoleteFile) {
	version := b.lastVersion()
	b.obsolete.add(version, append(obsolete, b.segments.takeEmptied()...))
	b.mu.Lock()
	defer b.mu.Unlock()
	b.version = version
}

// needsSync reports whether obsolete files of more than the given size wait for a sync.
func (b *Backend) needsSync(bytes uint64) bool {
	b.mu.Lock()
	synced := b.syncedVersion
	b.mu.Unlock()
	return b.obsolete.exceed(bytes, synced)
}

func (b *Backend) writes() *txnWriter {
	return &txnWriter{db: b.db, limit: int(b.db.Opts().MemTableSize / writePart)}
}

// txnWriter collects operations in a write of Badger, or in several if one is too small.
type txnWriter struct {
	db    *badger.DB
	limit int           // in bytes
	first *badger.Entry // first operation of each write, or nil
	txn   *badger.Txn
	bytes int
	total int // size of all writes, in bytes
	err   error
}

// add adds an operation. meta is Badger's user meta. If the write is full and maySplit is set, add
// commits the write and starts a new one.
func (w *txnWriter) add(op mvcc.Op, meta byte, maySplit bool) {
	size := len(op.Key) + len(op.Value) + opSize
	if maySplit {
		w.makeRoom(size)
	}
	if w.err != nil {
		return
	}
	w.begin()
	w.bytes += size
	w.total += size
	if op.Delete {
		w.err = errors.Join(w.err, w.txn.Delete(op.Key))
	} else {
		w.err = errors.Join(w.err, w.txn.SetEntry(badger.NewEntry(op.Key, op.Value).WithMeta(meta)))
	}
}

// makeRoom commits the current write unless it has room for the given number of bytes.
func (w *txnWriter) makeRoom(bytes int) {
	if w.bytes+bytes > w.limit {
		w.err = w.commit()
	}
}

// addCommitRecord adds a commit record to the current write.
func (w *txnWriter) addCommitRecord(e *badger.Entry) {
	if w.err != nil {
		return
	}
	size := len(e.Key) + len(e.Value) + opSize
	w.bytes += size
	w.total += size
	txn := w.begin()
	w.err = errors.Join(w.err, txn.SetEntry(e))
}

// begin returns the current write, and starts one if there is none.
func (w *txnWriter) begin() *badger.Txn {
	if w.txn == nil {
		w.txn = w.db.NewTransaction(true)
		if w.first != nil {
			first := *w.first // Badger changes the entry
			w.err = errors.Join(w.err, w.txn.SetEntry(&first))
		}
	}
	return w.txn
}

func (w *txnWriter) commit() error {
	if w.err == nil && w.txn != nil {
		w.err = w.txn.Commit()
		w.txn, w.bytes = nil, 0
	}
	return w.err
}

func (w *txnWriter) discard() {
	if w.txn != nil {
		w.txn.Discard()
	}
}

// Sync waits until everything committed is on disk. It returns the zxid of that state. Logs that
// end before this zxid are no longer needed here.
func (b *Backend) Sync() (proto.Zxid, error) {
	b.disk.Lock()
	defer b.disk.Unlock()
	if err := b.failed(); err != nil {
		return 0, err
	}
	b.mu.Lock()
	seq, version, applied := b.seq, b.version, b.applied
	b.mu.Unlock()
	if seq == b.state.seq && version == b.state.version {
		return applied, nil
	}
	if err := badgerfiles.SyncLogs(b.dir); err != nil {
		b.fail(err)
	}
	if err := b.failed(); err != nil { // Badger may have reported an error meanwhile
		return 0, err
	}
	if err := b.recordSynced(seq, version); err != nil {
		b.fail(err)
		return 0, b.failed()
	}
	return applied, nil
}

// fail records that a file could not be written or synced. The system may have dropped the data,
// and may still report success for the next sync. So nothing is written or synced any more. The
// next Open rewrites the files whose contents are not in tables; see [badgerfiles.Dir.Repair].
func (b *Backend) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failure == nil {
		b.failure = fmt.Errorf("write etcd storage %s: %w", b.dir, err)
	}
}

// failed returns the error that fail has recorded, if any.
func (b *Backend) failed() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failure
}

// recordSynced records in STATE what is on disk. The caller holds disk.
func (b *Backend) recordSynced(seq, version uint64) error {
	s := b.state
	s.seq, s.version = seq, version
	if err := s.write(b.dir); err != nil {
		return err
	}
	b.state = s
	b.mu.Lock()
	defer b.mu.Unlock()
	b.synced, b.syncedVersion = max(b.synced, seq), version
	return nil
}

// Import replaces all records by those of an image (mvcc.WriteImage). If it fails, the storage is
// empty, or must be opened again after a failed write. No view may be open.
func (b *Backend) Import(r io.Reader) (mvcc.Meta, error) {
	if err := b.clear(); err != nil {
		return mvcc.Meta{}, err
	}
	meta, err := mvcc.ReadImage(r, b.Commit)
	if err != nil {
		return mvcc.Meta{}, errors.Join(err, b.clear())
	}
	_, err = b.Sync()
	return meta, err
}

// Size returns how many bytes the files use on disk.
func (b *Backend) Size() int64 { return vfs.DiskUsage(b.dir) }

// FlushErrors receives an error when Badger cannot write a memtable as a table. Badger tries again
// every second, and Close waits until it succeeds. The channel keeps one error until it is read.
func (b *Backend) FlushErrors() <-chan error { return b.flushErrors }

// Close closes the directory. No view may be open.
func (b *Backend) Close() error {
	if err := b.stop(); err != nil {
		return fmt.Errorf("close etcd storage: %w", err)
	}
	return nil
}

// stop ends the goroutine, and makes everything committed durable.
func (b *Backend) stop() error {
	close(b.closing)
	b.tasks.Wait()
	b.endSplit()
	b.mergeMu.Lock()
	b.setMerging(false)
	b.mergeMu.Unlock()
	err := b.failed()
	if err == nil {
		err = checkSpaceToOpen(b.dir, b.free(b.dir)) // closing needs as much space as opening
	}
	if err == nil && b.waitsForMerge() {
		_, err = b.Sync()
		err = errors.Join(errors.New("too many tables are waiting for a merge"), err)
	}
	if err != nil {
		// To close, Badger would write its memtables as tables. Their logs have the same contents,
		// and the next Open reads them as after a crash.
		b.log.Warn("cannot close the etcd storage; the next startup will "+
			"take longer", zap.Error(err))
		return errors.Join(b.segments.close(), b.unlock())
	}
	err = b.db.Close()
	if err == nil && b.failed() == nil && b.started {
		b.disk.Lock()
		defer b.disk.Unlock()
		if err = b.recordSynced(b.seq, b.version); err == nil {
			err = b.obsolete.remove(b.version)
		}
	}
	return errors.Join(err, b.segments.close(), b.unlock())
}

// unlock releases the directory. No merge may run any more.
func (b *Backend) unlock() error {
	b.merges.Detach(b.dir)
	return b.guard.Close()
}

// Remove deletes a directory that is not open, so that it can be filled anew.
func Remove(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove etcd storage: %w", err)
	}
	return nil
}
