package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/historyend"
)

// padMargin is the distance to the end of the preallocated space at which more is allocated. It is
// ZooKeeper's value.
const padMargin = 4096

// firstPrealloc limits preallocations until this much has been appended after a start. On tmpfs,
// their time grows with their size, and a member would wait for it before it serves. The limit must
// end early, because a large preallocation that fails reveals a [Quota] while batches still fit.
const firstPrealloc = 4 << 20

// preallocShare limits one preallocation to this fraction of the free space.
const preallocShare = 16

// zeroAhead is how many zeros are written at a time after a batch that reaches the end of the
// written part of the file.
//
// File systems mark preallocated blocks as unwritten. The first write to such a block also changes
// the journal of the file system. The sync then takes two to three times as long. It also waits for
// the journal entries of other files, such as a snapshot that is being written. With zeros written
// in advance, that affects only one batch in many. For all other batches, a sync writes only their
// data.
const zeroAhead = 256 << 10

var zeroBlock [zeroAhead]byte

// Log appends to the transaction log. Only one goroutine may call its methods, except Size and
// Last.
type Log struct {
	opt      *Options
	dir      string
	isOnDisk bool // the file system is that of the system, so its free space is known
	quota    Quota

	f           vfs.File // nil if the next Append must create a file
	name        string
	pos         int64 // offset of the next record
	allocated   int64 // length of f, unless the disk was too full to preallocate
	writtenUpTo int64 // f contains transactions or zeros up to this offset
	appended    int64 // bytes in all files, since the store was opened
	ready       bool  // Restore or Truncate has set the position in the history
	err         error // the first error; it is permanent

	index logIndex
	mark  *historyend.Recorder

	last atomic.Int64 // zxid of the last durable transaction
	size atomic.Int64
}

// Append writes a batch to the log and syncs it. If it returns nil, all transactions in the batch
// are durable. There is one sync, regardless of the number of transactions. Each transaction must
// follow the previous one, and the first must follow the last one in the log.
//
// After an error the log accepts no more transactions and always returns the same error. It is
// unknown what has reached the disk. A repeated sync could succeed without writing anything.
func (l *Log) Append(b *Batch) error {
	if l.err != nil || b.Len() == 0 {
		return l.err
	}
	l.err = l.append(b)
	if l.err != nil {
		return l.err
	}
	if l.opt.LogSizeLimit > 0 && l.pos > l.opt.LogSizeLimit {
		l.err = l.finish()
	}
	return l.err
}

func (l *Log) append(b *Batch) error {
	if err := l.check(b); err != nil {
		return err
	}
	fresh := l.f == nil
	if fresh {
		if err := l.writeLink(l.Last(), b.txns[0].zxid, b.Txn(0)); err != nil {
			return err
		}
		if err := l.create(b.txns[0].zxid); err != nil {
			return err
		}
	}
	records := b.seal()
	end := l.pos + int64(len(records))
	buf := records
	if !l.opt.NoSync {
		buf = b.withTrailer(&trailer{end: end, synced: l.pos, empty: emptySectors(records, l.pos)})
	}
	if err := l.extend(int64(len(buf))); err != nil {
		return err
	}
	if _, err := l.f.WriteAt(buf, l.pos); err != nil {
		return fmt.Errorf("append %v to %s: %w", b.Last(), l.name, err)
	}
	if err := l.fill(int64(len(buf))); err != nil {
		return fmt.Errorf("append %v to %s: %w", b.Last(), l.name, err)
	}
	if err := l.sync(); err != nil {
		return fmt.Errorf("append %v to %s: %w", b.Last(), l.name, err)
	}
	if fresh && !l.opt.NoSync {
		if err := l.opt.FS.SyncDir(l.dir); err != nil {
			return fmt.Errorf("append %v to %s: %w", b.Last(), l.name, err)
		}
	}
	if !l.opt.NoSync {
		if err := writeTrailer(l.f, end); err != nil {
			return fmt.Errorf("append %v to %s: %w", b.Last(), l.name, err)
		}
	}
	if err := l.mark.Logged(b.Last(), fresh); err != nil {
		return fmt.Errorf("append %v to %s: %w", b.Last(), l.name, err)
	}
	if l.pos/indexStep != end/indexStep {
		l.index.add(indexEntry{l.name, b.txns[0].zxid, l.pos})
	}
	l.pos = end
	l.appended += int64(len(records))
	l.size.Add(int64(len(records)))
	l.last.Store(int64(b.Last()))
	return nil
}

// check returns an error if the batch would leave a gap in the history.
func (l *Log) check(b *Batch) error {
	if !l.ready {
		return errors.New("cannot append to the log before Restore")
	}
	prev := proto.Zxid(l.last.Load())
	for _, t := range b.txns {
		if !Follows(prev, t.zxid) {
			return fmt.Errorf("append %v to the log: it does not follow %v", t.zxid, prev)
		}
		prev = t.zxid
	}
	return nil
}

// create creates the log file whose first transaction is z.
func (l *Log) create(z proto.Zxid) error {
	name := filepath.Join(l.dir, logName(z))
	if err := l.requireEmpty(name); err != nil {
		return err
	}
	f, err := l.opt.FS.Create(name)
	if err != nil {
		return fmt.Errorf("create a log: %w", err)
	}
	l.f, l.name = f, name
	l.pos, l.allocated, l.writtenUpTo = fileHeaderSize, fileHeaderSize, fileHeaderSize
	if err := writeLogHeader(f, !l.opt.NoSync); err != nil {
		return fmt.Errorf("create a log: write %s: %w", name, err)
	}
	// The header must be durable before the first batch is written. The disk may write later
	// sectors first, and Restore would refuse a log with transactions but without a header.
	if err := l.sync(); err != nil {
		return fmt.Errorf("create a log: sync %s: %w", name, err)
	}
	l.size.Add(fileHeaderSize)
	l.opt.Log.Info("new transaction log", zap.String("file", name))
	return nil
}

func writeLogHeader(f vfs.File, trailers bool) error {
	h := proto.FileHeader{Magic: proto.TxnLogMagic, Version: logVersion}
	if trailers {
		h.DBID = trailersID
	}
	_, err := f.WriteAt(h.Append(nil), 0)
	return err
}

// requireEmpty returns an error if a log of that name contains transactions. An empty log can
// remain from a crash.
func (l *Log) requireEmpty(name string) error {
	if _, err := l.opt.FS.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	rep, err := VerifyLog(l.opt.FS, name, "", l.opt.MaxRecord)
	if err == nil && rep.Txns > 0 {
		err = fmt.Errorf("%s already contains transactions up to %v", name, rep.Last)
	}
	return err
}

// extend preallocates more space if the next n bytes would end within padMargin of the end of the
// file. It ignores the error if the disk or the quota has too little space for that, because there
// may still be space for the batch. It also ignores that a file system cannot preallocate.
func (l *Log) extend(n int64) error {
	needed, step := l.pos+n+padMargin, l.opt.PreallocBytes
	if step <= 0 || needed < l.allocated {
		return nil
	}
	if l.appended < firstPrealloc {
		step = min(step, firstPrealloc)
	}
	size := fileHeaderSize + ((needed-fileHeaderSize)/step+1)*step
	if l.isOnDisk {
		// Preallocation must not take the space that a snapshot or the etcd keys need.
		if free := vfs.FreeBytes(l.dir); free >= 0 {
			size = min(size, needed+free/preallocShare)
		}
	}
	size, err := l.preallocate(size, n)
	switch {
	case vfs.IsDiskFull(err), errors.Is(err, errors.ErrUnsupported):
		return nil
	case err != nil:
		return fmt.Errorf("extend %s to %d bytes: %w", l.name, size, err)
	}
	l.allocated = size
	return nil
}

// fill writes zeros after a batch of n bytes at the current position, if the batch ends after the
// written part of the file. It does nothing after a large batch: the next one will probably be
// large too, and one change of the journal is a small cost for so much data.
func (l *Log) fill(n int64) error {
	end := l.pos + n
	if end <= l.writtenUpTo {
		return nil
	}
	l.writtenUpTo = end
	if n >= zeroAhead/8 || end >= l.allocated {
		return nil
	}
	l.writtenUpTo = min(end+zeroAhead, l.allocated)
	_, err := l.f.WriteAt(zeroBlock[:l.writtenUpTo-end], end)
	return err
}

func (l *Log) sync() error {
	if l.opt.NoSync {
		return nil
	}
	start := time.Now()
	if err := l.f.Sync(); err != nil {
		return err
	}
	took := time.Since(start)
	if l.opt.FsyncWarn > 0 && took > l.opt.FsyncWarn {
		l.opt.Log.Warn("a slow fsync of the transaction log delayed writes",
			zap.Duration("took", took), zap.String("file", l.name))
	}
	if l.opt.OnFsync != nil {
		l.opt.OnFsync(took)
	}
	return nil
}

// Roll makes the next Append create a new file. It also resets Size to 0.
func (l *Log) Roll() {
	if l.err == nil {
		l.err = l.finish()
	}
	l.size.Store(0)
}

// finish closes the current file, if there is one. All its transactions are synced. It truncates
// the unused preallocated space: ZooKeeper's files are sparse there, but here that space would
// occupy the disk. After an error it does not change the file, so that Restore can examine it.
func (l *Log) finish() error {
	if l.f == nil {
		return nil
	}
	f := l.f
	l.f = nil
	var err error
	if l.err == nil {
		size := l.pos
		if !l.opt.NoSync {
			size = trailerOffset(l.pos) + trailerSize
		}
		err = f.Truncate(size)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("close %s: %w", l.name, err)
	}
	return nil
}

// writeTrailer records that a log ends at an offset and that everything before it is durable. It
// does not sync. If this trailer is lost, readers find the one that was written with the last
// batch.
func writeTrailer(f vfs.File, end int64) error {
	t := trailer{end: end, synced: end}
	_, err := f.WriteAt(t.append(make([]byte, 0, trailerSize)), trailerOffset(end))
	return err
}

// reset lets the log continue after z, in a new file.
func (l *Log) reset(z proto.Zxid) error {
	l.Roll()
	l.index.clear()
	l.last.Store(int64(z))
	l.ready = true
	return l.err
}

// Size returns the bytes appended since the last [Log.Roll], or since the store was opened.
func (l *Log) Size() int64 { return l.size.Load() }

// Last returns the zxid of the last durable transaction.
func (l *Log) Last() proto.Zxid { return proto.Zxid(l.last.Load()) }

// Close closes the file. The log accepts no more transactions.
func (l *Log) Close() error {
	err := errors.Join(l.finish(), l.mark.Close())
	if l.err == nil {
		l.err = ErrClosed
	}
	return err
}
