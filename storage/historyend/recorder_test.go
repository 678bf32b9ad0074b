package historyend

import (
	"errors"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/internal/sys/vfs"
)

// Package storage cuts the power at each call of a recorder. These are the cases that it lacks.

// newDisk returns a disk on which a power cut undoes all unsynced changes of directories.
func newDisk(t *testing.T) *vfs.Crashing {
	disk := vfs.NewCrashing(func(int) int { return 0 })
	require.NoError(t, errors.Join(disk.MkdirAll("/data"), disk.MkdirAll("/logs")))
	return disk
}

func recorderOn(fsys vfs.FS) *Recorder {
	return NewRecorder(Options{FS: fsys, DataDir: "/data", LogDir: "/logs", Log: zap.NewNop()})
}

// With forceSync=no, a power cut must not look like the loss of the logs' volume, and vice versa.
func TestPowerCutWithoutSyncs(t *testing.T) {
	for name, record := range map[string]func(*Recorder) error{
		"a start":     func(r *Recorder) error { return r.Set(5, true) },
		"a first log": func(r *Recorder) error { return r.Logged(5, true) },
	} {
		disk := newDisk(t)
		_, err := disk.Create("/logs/log.1")
		require.NoError(t, err)
		r := recorderOn(disk)
		r.NoSync = true
		require.NoError(t, record(r))
		disk.Crash()

		facts := Facts{HasLogs: len(disk.Files("/logs")) > 0}
		facts.End, facts.Copy, err = recorderOn(disk).Read()
		require.NoError(t, err)
		assert.Equal(t, Complete, Judge(facts), "after %s", name)
		facts.HasLogs = false
		assert.Equal(t, LogsLost, Judge(facts), "after %s, without the logs", name)
	}
}

// A process is killed while it creates the files, and the next one finds the disk full.
func TestMarkOnAFullDiskOutlastsAPowerCut(t *testing.T) {
	for changes, finished := 0, false; !finished; changes++ {
		disk := newDisk(t)
		disk.CrashAfter(changes)
		finished = recorderOn(disk).Set(5, false) == nil
		disk.Kill()
		r := recorderOn(vfs.NewFaulty(disk, func(op vfs.Op, _ string) *vfs.Fault {
			if op == vfs.OpCreate {
				return &vfs.Fault{Err: syscall.ENOSPC}
			}
			return nil
		}))
		require.NoError(t, r.Set(7, false))
		disk.Crash()

		end, _, err := recorderOn(disk).Read()
		require.NoError(t, err)
		if r.IsOpen() || finished {
			assert.Equal(t, Mark{Open, 7}, end, "killed after %d changes", changes)
		}
	}
}

func TestEachFailedFsyncIsReported(t *testing.T) {
	for name, run := range map[string]func(r *Recorder, fillDisk func()) error{
		"a run": func(r *Recorder, _ func()) error {
			return errors.Join(r.Logged(6, true), r.Logged(7, true), r.Sync(), r.Logged(8, false), r.Close())
		},
		"a truncation": func(r *Recorder, _ func()) error {
			r.copy.mark.Zxid = 0 // a copy that cannot be lowered is removed without a report
			return r.Lower(3)
		},
		"a removal": func(r *Recorder, _ func()) error { return r.Remove() },
		"a loss":    func(r *Recorder, _ func()) error { r.SyncEvidence(); return nil },
		"a start on a full disk": func(r *Recorder, fillDisk func()) error {
			fillDisk()
			return NewRecorder(r.Options).Set(7, true)
		},
		"forceSync=no": func(r *Recorder, _ func()) error {
			r.NoSync = true
			return r.Logged(6, true)
		},
	} {
		for n := 1; ; n++ {
			left, isFull := 0, false
			r := recorderOn(vfs.NewFaulty(newDisk(t), func(op vfs.Op, _ string) *vfs.Fault {
				if op == vfs.OpCreate && isFull {
					return &vfs.Fault{Err: syscall.ENOSPC}
				}
				if op != vfs.OpSync && op != vfs.OpSyncDir {
					return nil
				}
				left--
				if left == 0 {
					return &vfs.Fault{Err: syscall.EIO}
				}
				return nil
			}))
			core, warnings := observer.New(zap.WarnLevel)
			r.Log = zap.New(core)
			require.NoError(t, r.Set(5, true))
			left = n
			err := run(r, func() { isFull = true })
			isReported, hasFailed := err != nil || warnings.Len() > 0, left <= 0
			require.Equal(t, hasFailed, isReported, "fsync %d of %s", n, name)
			if !hasFailed {
				require.Greater(t, n, 1, name)
				break
			}
		}
	}
}
