package etcdfile

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// watchedView has more changes than a spool keeps in memory, and records how it is used.
type watchedView struct {
	mvcc.View
	closed    chan struct{}
	read      int   // values of changes
	reported  error // see ReportLoss
	damage    error // ends ScanAll
	sizeError int   // is added to the size in each outline
}

const watchedChanges = 100

func newWatchedView(t *testing.T, missing int64) *watchedView {
	memory := &mvcc.Memory{}
	im := mvcc.NewImporter(func(b *mvcc.Batch) error { memory.Commit(b); return nil })
	for i := range int64(watchedChanges) {
		require.NoError(t, im.Change(encodeRevision(2+i), bytes.Repeat([]byte{byte(i)}, 100_000)))
	}
	last := 1 + watchedChanges + missing
	require.NoError(t, im.Finish(mvcc.Meta{Revision: last, Scheduled: -1, Finished: -1}))
	return &watchedView{View: memory.View(), closed: make(chan struct{})}
}

func (v *watchedView) Close()               { close(v.closed) }
func (v *watchedView) ReportLoss(err error) { v.reported = err }

func (v *watchedView) Scan(from, to []byte, visit func(key, value []byte) error) error {
	return v.View.Scan(from, to, func(key, value []byte) error {
		if mvcc.IsChange(key) {
			v.read++
		}
		return visit(key, value)
	})
}

func (v *watchedView) ScanAll(visit func(key, value []byte) error) error {
	return errors.Join(v.Scan([]byte{0}, []byte{0xff}, visit), v.damage)
}

func (v *watchedView) ScanOutlines(from, to []byte, visit func([]byte, mvcc.Outline) error) error {
	return v.View.Scan(from, to, func(key, value []byte) error {
		return visit(key, mvcc.Outline{Size: len(value) + v.sizeError})
	})
}

// readAll reads as many bytes as were announced, as the gateway does.
func readAll(file io.Reader, size int64) error {
	_, err := io.CopyN(io.Discard, file, size)
	return err
}

func TestFastClientsNeedNoFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newWatchedView(t, 0)
		require.NoError(t, Send(v, filepath.Join(t.TempDir(), "missing"), readAll))
		assert.Equal(t, watchedChanges, v.read, "values that were read")
	})
}

// TestSlowClientsHoldNoView has a client that pauses twice, so that parts in memory and parts in
// the file alternate.
func TestSlowClientsHoldNoView(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	require.NoError(t, Create(path, newWatchedView(t, 0)))
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		v, dir, start := newWatchedView(t, 0), t.TempDir(), time.Now()
		var got bytes.Buffer
		require.NoError(t, Send(v, dir, func(file io.Reader, _ int64) error {
			<-time.After((partsInMemory + 2) * patiencePerPart)
			_, err := io.CopyN(&got, file, partBytes+1)
			require.NoError(t, err)
			<-v.closed
			assert.Less(t, time.Since(start), time.Second, "until the view is closed")
			_, err = got.ReadFrom(file)
			return err
		}))
		assert.True(t, bytes.Equal(want, got.Bytes()), "the file differs from that of Create")
		left, err := os.ReadDir(dir)
		require.NoError(t, err)
		assert.Empty(t, left)
	})
}

// TestSendLeavesSpace checks that a slow client does not fill the disk of its server.
func TestSendLeavesSpace(t *testing.T) {
	defer func() { freeBytes = vfs.FreeBytes }()
	for free, want := range map[int64]error{spareBytes - 1: syscall.ENOSPC, spareBytes: nil} {
		freeBytes = func(string) int64 { return free }
		synctest.Test(t, func(t *testing.T) {
			v := newWatchedView(t, 0)
			err := Send(v, t.TempDir(), func(file io.Reader, size int64) error {
				<-v.closed
				return readAll(file, size)
			})
			assert.ErrorIs(t, err, want, "with %d bytes", free)
		})
	}
}

func TestSendEndsWithItsClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, gone := newWatchedView(t, 0), errors.New("gone")
		err := Send(v, t.TempDir(), func(io.Reader, int64) error { return gone })
		assert.ErrorIs(t, err, gone)
		assert.Less(t, v.read, watchedChanges, "values that were read")
		select {
		case <-v.closed:
		default:
			t.Error("the view is still in use")
		}
	})
}

// TestDamageIsNeverComplete checks that a client gets no whole file, and so no checksum.
func TestDamageIsNeverComplete(t *testing.T) {
	v := newWatchedView(t, 0)
	v.damage = mvcc.ErrDamaged
	assert.ErrorIs(t, Send(v, t.TempDir(), readAll), mvcc.ErrDamaged, "a wrong sum")

	v = newWatchedView(t, 1)
	assert.ErrorIs(t, Send(v, t.TempDir(), readAll), mvcc.ErrDamaged, "a lost change")
	assert.ErrorIs(t, v.reported, mvcc.ErrDamaged, "what the storage was told")

	for _, wrong := range []int{-50_000, 50_000} {
		v = newWatchedView(t, 0)
		v.sizeError = wrong
		assert.ErrorIs(t, Send(v, t.TempDir(), readAll), errLayout, "sizes off by %d", wrong)
	}
}
