package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
)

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
