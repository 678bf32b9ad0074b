package backend

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"zebu/proto"
	"zebu/test/harness/wait"
)

// syncAround calls work in a Sync that has synced Badger's logs and has not recorded that yet.
//
// Badger's files are on the system's disk. So the Sync is held up by a lease on an empty file that
// it takes for the last value log: it cannot open that before the lease ends.
func (o *overlapped) syncAround(work func()) proto.Zxid {
	t := o.t
	last, err := os.Create(filepath.Join(o.dir, "9999999.vlog"))
	require.NoError(t, err)
	defer last.Close()
	if _, err := unix.FcntlInt(last.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Skipf("the file system has no leases: %v", err)
	}
	synced := make(chan proto.Zxid, 1)
	go func() {
		z, err := o.Sync()
		assert.NoError(t, err)
		synced <- z
	}()
	wait.Until(t, "the sync to reach the last file", func() bool {
		lease, err := unix.FcntlInt(last.Fd(), unix.F_GETLEASE, 0)
		return err == nil && lease != unix.F_WRLCK
	})
	assert.NoError(t, os.Remove(last.Name()))
	work()
	_, err = unix.FcntlInt(last.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	assert.NoError(t, err)
	return <-synced
}

// What is written during a Sync has missed it. Neither its result nor STATE may count that, and the
// files that it has made obsolete must stay.
func TestWritesDuringASync(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*overlapped){
		"batches and a compaction": func(o *overlapped) { o.replace(1) },
		"move":                     (*overlapped).move,
	} {
		t.Run(name, func(t *testing.T) {
			o := openOverlapped(t)
			before, want := o.current(), o.store.Applied()
			if got := o.syncAround(func() { write(o) }); got != want {
				t.Errorf("synced up to %v, want %v", got, want)
			}
			o.removeObsoleteFiles()
			assert.Equal(t, before.state, o.cutPower(before.files))
		})
	}
}

// A merge makes tables durable, and removes logs that the Sync has listed.
func TestMergeDuringASync(t *testing.T) {
	t.Parallel()
	o := openOverlapped(t)
	before := o.current()
	o.syncAround(func() {
		o.mergeMu.Lock()
		defer o.mergeMu.Unlock()
		assert.NoError(t, o.collect())
	})
	o.removeObsoleteFiles()
	assert.Equal(t, before.state, o.cutPower(before.files))
}
