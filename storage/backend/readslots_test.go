package backend

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// stalledFile is a file outside the page cache whose reads wait until resume is closed.
type stalledFile struct {
	vfs.File
	reads  atomic.Int32
	resume chan struct{}
}

func (f *stalledFile) ReadAt(b []byte, offset int64) (int, error) {
	f.reads.Add(1)
	<-f.resume
	return f.File.ReadAt(b, offset)
}

// waysToRead read the value of a key.
var waysToRead = map[string]func(v mvcc.View, key []byte) error{
	"Get": func(v mvcc.View, key []byte) error {
		_, err := v.Get(key, func([]byte) error { return nil })
		return err
	},
	"GetMany": func(v mvcc.View, key []byte) error {
		return v.GetMany([][]byte{key}, func(int, []byte) error { return nil })
	},
	"Scan": func(v mvcc.View, key []byte) error {
		return v.Scan(key, []byte(string(key)+"\x00"), func(_, _ []byte) error { return nil })
	},
}

// readAs reads as a client, or as the server itself if cancel is nil.
func readAs(s *Shared, way string, key []byte, cancel <-chan struct{}) error {
	v := s.View()
	defer v.Close()
	v.LimitReads(cancel)
	return waysToRead[way](v, key)
}

func TestClientsShareFewDiskReads(t *testing.T) {
	shared, keys := storeOfSizes(t, 2*maxCachedValue)
	segment := must.Get(shared.segments.file(1))(t)
	cancelled := make(chan struct{})
	close(cancelled)
	for way := range waysToRead {
		disk := &stalledFile{File: segment.File, resume: make(chan struct{})}
		segment.File = disk
		var readers sync.WaitGroup
		start := func(cancel <-chan struct{}) {
			readers.Go(func() { assert.NoError(t, readAs(shared, way, keys[0], cancel), way) })
		}
		for range 2 * maxClientReads {
			start(t.Context().Done())
		}
		wait.Until(t, "all slots are taken", func() bool { return disk.reads.Load() >= maxClientReads })
		assert.ErrorIs(t, readAs(shared, way, keys[0], cancelled), context.Canceled, way)
		start(nil)
		wait.Until(t, "the server reads", func() bool { return disk.reads.Load() > maxClientReads })
		assert.EqualValues(t, maxClientReads+1, disk.reads.Load(), way)
		close(disk.resume)
		readers.Wait()
		segment.File = disk.File
		assert.Empty(t, shared.clientReads, way)
	}
	require.NoError(t, shared.failed(), "a cancelled read counts as corruption")
}

func TestReadsWithoutAFreeSlot(t *testing.T) {
	shared, keys := storeOfSizes(t, 2*maxCachedValue, 1_400_000)
	shared.View().Close()
	for range maxClientReads {
		shared.clientReads <- struct{}{}
	}
	cancelled := make(chan struct{})
	close(cancelled)
	for way := range waysToRead {
		require.NoError(t, readAs(shared, way, keys[1], nil), way)
		assert.ErrorIs(t, readAs(shared, way, keys[1], cancelled), context.Canceled,
			"%s of a value with its own file", way)

		require.NoError(t, readAs(shared, way, keys[0], nil), way)
		err := readAs(shared, way, keys[0], cancelled)
		// The file system may lack such reads, or have dropped the pages.
		buf := make([]byte, 2*maxCachedValue)
		if n, _ := readCached(must.Get(shared.segments.file(1))(t).File, buf, 0); n == len(buf) {
			assert.NoError(t, err, "%s of a value in the page cache", way)
		}
	}
}
