package backend

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

const overlapKeys = 8

// overlapped is a Backend without goroutines of its own, so that a test decides when their work is
// done. Its files of values are on a disk that can lose power.
type overlapped struct {
	*Backend
	t     *testing.T
	store *mvcc.Store
	disk  *vfs.Crashing
	// duringSync, if it is set, is called in each sync of a file of values.
	duringSync func()
}

// stopTasks ends the goroutines of a Backend.
func stopTasks(b *Backend) {
	close(b.closing)
	b.tasks.Wait()
	b.closing = make(chan struct{})
}

// openOverlapped returns a synced Backend whose segments have some deleted values.
func openOverlapped(t *testing.T) *overlapped {
	t.Helper()
	dir := memoryDir(t)
	o := &overlapped{t: t, disk: vfs.NewCrashing(func(int) int { return 1 })}
	require.NoError(t, o.disk.MkdirAll(dir))
	b, err := openWithValuesOn(vfs.DuringSyncs(o.disk, func(string) {
		if o.duringSync != nil {
			o.duringSync()
		}
	}), dir, nil, smallMemTable)
	require.NoError(t, err)
	stopTasks(b)
	t.Cleanup(func() { mustClose(t, b) })
	o.Backend, o.store = mustStore(t, b)
	setSegments(b, defaultMaxInline, overlapKeys/2*objectSize)
	putObjects(t, b, o.store, 0, overlapKeys-1, 1)
	mustSync(t, b)
	o.replace(2)
	return o
}

// replace writes some of the keys again, and deletes their old values.
func (o *overlapped) replace(step int) {
	putObjects(o.t, o.Backend, o.store, 0, overlapKeys-1, step)
	compactAll(o.t, o.Backend, o.store)
}

// move moves all values out of their segments. It does not sync Badger's logs.
func (o *overlapped) move() {
	o.writeMu.Lock()
	from, _ := o.segments.sparse(100)
	o.writeMu.Unlock()
	if next, err := o.moveStep(from, []byte{changeKeyLetter}); next != nil || err != nil {
		o.t.Fatalf("got %q and %v, want a move in one step", next, err)
	}
}

// durable is what a sync has put on the disk.
type durable struct {
	files dirContents
	state string
}

func (o *overlapped) current() durable {
	return durable{readFiles(o.t, copyOpenDir(o.t, o.dir)), describe(o.t, o.store)}
}

// cutPower opens what a power failure leaves now, if Badger's logs are as they were in logs. It
// returns the state.
func (o *overlapped) cutPower(logs dirContents) string {
	o.t.Helper()
	left, dir := readFiles(o.t, copyOpenDir(o.t, o.dir)), memoryDir(o.t)
	for name := range left {
		if filepath.Ext(name) == ".mem" {
			left[name] = logs[name]
		}
	}
	for _, name := range o.disk.Files(o.dir) {
		left[name] = o.disk.Durable(filepath.Join(o.dir, name))
	}
	left.write(o.t, dir)
	b, s, err := openStore(dir, smallMemTable)
	require.NoError(o.t, err)
	defer mustClose(o.t, b)
	requireStore(o.t, s, overlapKeys)
	return describe(o.t, s)
}

// While a batch or a move syncs its values, the goroutine that removes files syncs Badger and
// removes what is obsolete. Then the power fails.
func TestSyncWhileValuesAreWritten(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*overlapped){
		"batch": func(o *overlapped) { putObjects(o.t, o.Backend, o.store, 0, overlapKeys-1, 1) },
		"move":  (*overlapped).move,
	} {
		t.Run(name, func(t *testing.T) {
			o := openOverlapped(t)
			want, points := describe(t, o.store), 0
			var synced dirContents
			o.duringSync = func() {
				points++
				mustSync(t, o.Backend)
				o.removeObsoleteFiles()
				synced = readFiles(t, copyOpenDir(t, o.dir))
				assert.Equal(t, want, o.cutPower(synced), "point %d", points)
			}
			write(o)
			o.duringSync = nil
			if points == 0 {
				t.Fatal("got no sync, want at least one")
			}
			o.removeObsoleteFiles()
			assert.Equal(t, want, o.cutPower(synced), "if the write is lost")
			now := o.current()
			assert.Equal(t, now.state, o.cutPower(now.files), "if the write is kept")
		})
	}
}
