package backend

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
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

// Size returns how many bytes the files use on disk.
func (b *Backend) Size() int64 { return vfs.DiskUsage(b.dir) }

// FlushErrors receives an error when Badger cannot write a memtable as a table. Badger tries again
// every second, and Close waits until it succeeds. The channel keeps one error until it is read.
func (b *Backend) FlushErrors() <-chan error { return b.flushErrors }
