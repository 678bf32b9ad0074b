package backend

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backend/internal/badgerfiles"
)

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
