package badgerfiles

import (
	"errors"
	"math"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

// Badger's API cannot pause, observe or reject merges, or tell that the memtable is missing. This
// file has all that zebu uses instead: a method, a variable, some fields, and messages of the log.
// If a new version of Badger changes them, the program does not link, or backend's TestFailedMerge
// or TestReadsWithoutMemTable fails.

// StartMerger starts a goroutine that merges tables. stop waits for a merge that has begun.
//
// Badger would start at least two, and a [MergeGuard] could not tell their merges apart. The one
// with the number 0 also merges within level 0. It then drops deletions whose records are in the
// tables that the other one is merging, so these records come back.
func StartMerger(db *badger.DB) (stop func()) {
	closer := z.NewCloser(1)
	go runCompactor(reflect.ValueOf(db).Elem().FieldByName("lc").UnsafePointer(), 1, closer)
	return closer.SignalAndWait
}

//go:linkname runCompactor github.com/dgraph-io/badger/v4.(*levelsController).runCompactor
func runCompactor(levels unsafe.Pointer, number int, closer *z.Closer)

// syncManifest is the function that Badger calls after each record that it appends to a MANIFEST.
//
//go:linkname syncManifest github.com/dgraph-io/badger/v4.syncFunc
var syncManifest func(*os.File) error

// mergeGuards has the [MergeGuard] of each open directory, by the path of its MANIFEST.
var mergeGuards sync.Map

func init() {
	syncManifest = func(f *os.File) error {
		if g, ok := mergeGuards.Load(f.Name()); ok {
			return g.(*MergeGuard).syncManifest(f)
		}
		return f.Sync()
	}
}

// Attach makes the guard verify the merges of the database that is opened in dir.
func (g *MergeGuard) Attach(dir string) { mergeGuards.Store(manifestPath(dir), g) }

// Detach undoes [MergeGuard.Attach]. No merge may run any more.
func (g *MergeGuard) Detach(dir string) { mergeGuards.CompareAndDelete(manifestPath(dir), g) }

// ForbidManifestRewrite makes Badger only append to MANIFEST. After 10,000 deletions it would
// replace the file from its memory, which includes rejected merges. [Dir.Repair] shortens the file
// instead.
func ForbidManifestRewrite(db *badger.DB) {
	manifest := reflect.ValueOf(db).Elem().FieldByName("manifest").Elem()
	lock := privateField[sync.Mutex](manifest, "appendLock")
	lock.Lock()
	defer lock.Unlock()
	*privateField[int](manifest, "deletionsRewriteThreshold") = math.MaxInt
}

// hasMemTable reports whether the database of a transaction has a current memtable.
func hasMemTable(txn *badger.Txn) bool {
	db := reflect.ValueOf(txn).Elem().FieldByName("db").Elem()
	lock := privateField[sync.RWMutex](db, "lock")
	lock.RLock()
	defer lock.RUnlock()
	return !db.FieldByName("mt").IsNil()
}

// forgetIterator takes back the count of an iterator that could not be opened. Discard would panic.
func forgetIterator(txn *badger.Txn) {
	privateField[atomic.Int32](reflect.ValueOf(txn).Elem(), "numIterators").Add(-1)
}

// privateField returns a field of a struct. It panics if there is none of that name and type.
func privateField[T any](v reflect.Value, name string) *T {
	field := v.FieldByName(name)
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Interface().(*T)
}

// Beginnings of the formats of Badger's messages. The goroutines of the merge itself log them.
const (
	tableBuiltFormat  = "[%d] LOG Compact. Added %d keys."
	mergeDoneFormat   = "[Compactor: %d] Compaction for level: %d DONE"
	mergeFailedFormat = "[Compactor: %d] LOG Compact FAILED"
	// Badger logs this when it repeats a merge that was rejected.
	deletedAgainFormat = "MANIFEST delete: table %d has already been removed"
)

// Observe passes a message of Badger to the guard. It reports whether the message only describes a
// step of a merge. Badger logs the error of a merge again in another message.
func (g *MergeGuard) Observe(format string, args []any) (isStep bool) {
	switch {
	case strings.HasPrefix(format, tableBuiltFormat):
		if keys := args[1].(uint64); keys > 0 { // an empty table gets no file
			g.built.Add(1)
		}
	case strings.HasPrefix(format, mergeDoneFormat):
		g.built.Store(0)
	case strings.HasPrefix(format, mergeFailedFormat):
		g.built.Store(0)
		g.pause(mergeRetry)
	default:
		return strings.HasPrefix(format, deletedAgainFormat)
	}
	return true
}

// FlushError returns the error in a line of Badger's log that reports a failed flush of a memtable.
// It returns nil for other lines.
func FlushError(line string) error {
	if !strings.HasPrefix(line, "error flushing memtable") {
		return nil
	}
	return errors.New(strings.TrimSuffix(line, ", retrying"))
}
