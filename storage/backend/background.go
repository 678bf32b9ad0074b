package backend

import (
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"
	"go.uber.org/zap"

	"zebu/storage/backend/internal/badgerfiles"
)

const (
	// releaseEvery is the number of bytes read or written after which the memory of tables is
	// released at once. Otherwise that happens after a releaseTick without any. There is at least
	// releasePause between two releases.
	releaseEvery = 32 << 20
	releaseTick  = time.Second
	releasePause = time.Second / 4
)

// touch records that about n bytes of tables were read or written.
func (b *Backend) touch(n int) {
	if b.tableTraffic.Add(int64(n)) < releaseEvery {
		return
	}
	b.tableTraffic.Store(0)
	signal(b.release)
}

// signal puts a token into a channel, unless it has one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// pause waits for the given time. It returns false if the Backend is being closed.
func (b *Backend) pause(d time.Duration) bool {
	select {
	case <-b.closing:
		return false
	case <-time.After(d):
		return true
	}
}

// runBackground is the goroutine of a Backend. It releases the memory of tables: soon after much
// has been read or written, and when that has stopped. It also removes obsolete files.
func (b *Backend) runBackground() {
	tick := time.NewTicker(releaseTick)
	defer tick.Stop()
	busy := false
	for {
		was, much := busy, false
		select {
		case <-b.closing:
			return
		case <-tick.C:
			busy = b.tableTraffic.Swap(0) > 0
		case <-b.release:
			busy, much = true, true
		}
		_ = b.freeObsolete(maxObsoleteBytes) // the next Commit returns the error of a sync
		b.adjustMerging(busy || was)
		if !much && (busy || !was) {
			continue
		}
		if err := b.Release(); err != nil {
			b.log.Warn("cannot release the memory of the etcd storage", zap.Error(err))
		}
		if !b.pause(releasePause) {
			return
		}
	}
}

// freeObsolete removes the obsolete files that it can. It syncs first if they have more than the
// given number of bytes. On a full disk it does not, because a sync that fails is final.
func (b *Backend) freeObsolete(bytes uint64) (err error) {
	if b.needsSync(bytes) && !b.isFull() {
		_, err = b.Sync()
	}
	b.removeObsoleteFiles()
	return err
}

func (b *Backend) removeObsoleteFiles() {
	b.disk.Lock() // clear must not reuse the names meanwhile
	defer b.disk.Unlock()
	if err := b.obsolete.remove(b.state.version); err != nil {
		b.log.Warn("cannot remove the file of a deleted etcd value; retrying at the next startup",
			zap.Error(err))
	}
}

// adjustMerging stops the goroutine that merges tables while it has nothing to do, and starts it
// again when it has. It looks for work every 50 ms, which would take most of the processor time of
// an idle server.
func (b *Backend) adjustMerging(busy bool) {
	if !b.mergeMu.TryLock() {
		return // Collect or clear is running
	}
	defer b.mergeMu.Unlock()
	b.setMerging(busy || b.needsMerge())
}

// needsMerge reports whether a level is above its limit.
func (b *Backend) needsMerge() bool {
	return slices.ContainsFunc(b.db.Levels(), func(l badger.LevelInfo) bool { return l.Score >= 1 })
}

// waitsForMerge reports whether level 0 and the queue of memtables are full. Badger then cannot
// close without a merge, which may fail again and again.
func (b *Backend) waitsForMerge() bool {
	o := b.db.Opts()
	if b.db.Levels()[0].NumTables < o.NumLevelZeroTablesStall {
		return false
	}
	// The current memtable and the one that is becoming a table are not in the queue.
	logs, err := badgerfiles.Logs(b.dir)
	return err != nil || len(logs)-2 >= o.NumMemtables
}

// setMerging starts or stops the goroutine that merges tables. The caller holds mergeMu.
func (b *Backend) setMerging(on bool) {
	switch running := b.stopMerger != nil; {
	case on && !running:
		b.stopMerger = badgerfiles.StartMerger(b.db)
	case !on && running:
		b.stopMerger()
		b.stopMerger = nil
	}
}
