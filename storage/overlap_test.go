package storage

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/historyend"
	"zebu/test/harness/level"
)

// promises is a running store, with what its files must say after a power failure.
type promises struct {
	s           *Store
	least, most proto.Zxid     // the history ends between these
	epochs      [2]proto.Epoch // the last durable epoch, and the last one written
}

func (p *promises) append() error {
	p.most = p.least + 2
	err := p.s.Log().Append(batchOf(p.least+1, p.most, 300))
	if err == nil {
		p.least = p.most
	}
	return err
}

func (p *promises) roll() error {
	p.s.Log().Roll()
	return p.append()
}

// truncate removes the last log, and a part of the one before it.
func (p *promises) truncate() error {
	p.least = 9
	if err := p.s.TruncateTail(p.least); err != nil {
		return err
	}
	return p.append()
}

// truncateFar needs the oldest snapshot, which a purge removes.
func (p *promises) truncateFar() error {
	p.least = 1
	err := p.s.Truncate(p.least)
	if errors.Is(err, ErrCannotTruncate) {
		p.least, err = p.most, nil
	}
	if err == nil {
		p.most = p.least
	}
	return err
}

func (p *promises) snapshot(z proto.Zxid) error {
	_, err := p.s.WriteSnapshot(image(z))
	return err
}

// replace installs a leader's snapshot that ends before the logs.
func (p *promises) replace() error {
	p.least = 9
	err := p.s.BeginReplace(p.least)
	if err == nil {
		err = p.snapshot(p.least)
	}
	if err == nil {
		err = p.s.EndReplace(p.least)
	}
	if err != nil {
		return err
	}
	return p.append()
}

func (p *promises) enterEpoch() error {
	p.epochs[1]++
	err := p.s.SetAcceptedEpoch(p.epochs[1])
	if err == nil {
		err = p.s.SetCurrentEpoch(p.epochs[1])
	}
	if err == nil {
		p.epochs[0] = p.epochs[1]
	}
	return err
}

// diskTask is one step of one of a server's goroutines.
type diskTask struct {
	name, goroutine string
	run             func(*promises) error
}

var diskTasks = []diskTask{
	{"append", "log writer", (*promises).append},
	{"roll", "log writer", (*promises).roll},
	{"truncate", "log writer", (*promises).truncate},
	{"far truncation", "log writer", (*promises).truncateFar},
	{"replace", "log writer", (*promises).replace},
	{"epoch", "log writer", (*promises).enterEpoch},
	{"mark", "mark", func(p *promises) error { return p.s.SyncHistoryEnd() }},
	{"snapshot", "snapshot writer", func(p *promises) error { return p.snapshot(8) }},
	{"purge", "purge", func(p *promises) error { return p.s.Purge(MinRetain, Period{}) }},
}

// mayOverlap reports whether a server can run both tasks at the same time.
func mayOverlap(a, b diskTask) bool {
	// No snapshot may be finished after the history that it belongs to is gone.
	excludes := func(x, y diskTask) bool {
		return x.name == "snapshot" && (y.name == "replace" || y.name == "far truncation")
	}
	return a.goroutine != b.goroutine && !excludes(a, b) && !excludes(b, a)
}

// powerLoss describes what a disk keeps of the changes that were not synced.
type powerLoss struct {
	name   string
	choice func(int) int
	keeps  string // a file that loses nothing
}

const (
	markPath = "/logs/version-2/" + markName
	copyPath = "/data/version-2/" + copyName
)

func powerLosses() []powerLoss {
	losesData := func(int) int { return 1 }
	return []powerLoss{
		{"only the copy of the mark is kept", losesData, copyPath},
		{"new names are lost", func(int) int { return 0 }, ""},
		{"only the mark is kept", losesData, markPath},
		{"random", rand.New(rand.NewPCG(1, 2)).IntN, ""},
	}
}

func overlapOptions(disk vfs.FS) Options {
	opt := crashOptions(disk)
	opt.LogDir, opt.PreallocBytes = "/logs", 0
	return opt
}

// overlapFiles returns a history with four snapshots and five logs, of which a purge removes some.
func overlapFiles(t *testing.T) *vfs.Crashing {
	t.Helper()
	disk := vfs.NewCrashing(nil)
	s, _, _, _ := restore(t, overlapOptions(disk))
	p := &promises{s: s}
	err := p.enterEpoch()
	for range 4 {
		err = errors.Join(err, p.snapshot(p.least), p.roll())
	}
	err = errors.Join(err, p.roll(), s.Close(), vfs.ReplaceFile(disk, copyPath, nil))
	require.NoError(t, err)
	return disk
}

// TestPowerCutsWhileTasksOverlap runs each task inside each sync of each other one. It cuts the
// power when the inner task has ended, and when both have; at the level long, at each change.
func TestPowerCutsWhileTasksOverlap(t *testing.T) {
	files, losses := overlapFiles(t), powerLosses()
	if level.Short() {
		losses = losses[:1]
	}
	for _, outer := range diskTasks {
		for _, inner := range diskTasks {
			if !mayOverlap(outer, inner) {
				continue
			}
			t.Run(inner.name+" during "+outer.name, func(t *testing.T) {
				o := overlap{files: files, outer: outer, inner: inner, losses: losses}
				for o.point = 0; o.cutAndCheck(t, cutAtTheEnd).overlapped; o.point++ {
					o.cutAndCheck(t, cutInTheSync)
					if outer.name == "mark" {
						o.cutAndCheck(t, cutAfterMark)
					}
					for n := 0; level.Long() && o.cutAndCheck(t, n).interrupted; n++ {
					}
				}
				if o.point == 0 {
					t.Error("got no sync, want at least one")
				}
			})
		}
	}
}

// overlap is one task inside a sync of another one.
type overlap struct {
	files        *vfs.Crashing
	outer, inner diskTask
	point        int // counts the calls of [vfs.DuringSyncs]
	losses       []powerLoss
}

// The power fails at one of these times, or a number of changes after the inner task has begun.
const (
	cutAtTheEnd  = -1
	cutInTheSync = -2
	cutAfterMark = -3 // at the end, after the next sync of the mark
)

type overlapResult struct{ overlapped, interrupted bool }

func (o *overlap) cutAndCheck(t *testing.T, cut int) (res overlapResult) {
	t.Helper()
	for _, loss := range o.losses {
		disk := vfs.NewCrashing(loss.choice)
		o.files.CopyTo(disk, "/")
		var p *promises
		p, res = o.run(t, disk, cut)
		kept := disk.Contents(loss.keeps)
		disk.Crash()
		if kept != nil {
			disk.SetContents(loss.keeps, kept)
		}
		if err := p.check(t, disk); err != nil {
			t.Fatalf("point %d, cut %d, %s: %v", o.point, cut, loss.name, err)
		}
	}
	return res
}

func (o *overlap) run(t *testing.T, disk *vfs.Crashing, cut int) (p *promises, res overlapResult) {
	t.Helper()
	p = &promises{least: 10, most: 10, epochs: [2]proto.Epoch{1, 1}}
	innerErr, left := make(chan error, 1), -1
	var isOff atomic.Bool
	powered := vfs.NewFaulty(disk, func(vfs.Op, string) *vfs.Fault {
		if isOff.Load() {
			return &vfs.Fault{Err: vfs.ErrCrashed}
		}
		return nil
	})
	p.s, _, _, _ = restore(t, overlapOptions(vfs.DuringSyncs(powered, func(string) {
		if res.overlapped || left < 0 {
			return
		}
		left--
		if left >= 0 {
			return
		}
		res.overlapped = true
		if cut >= 0 {
			disk.CrashAfter(cut)
		}
		// A task that waits for the outer one goes on only after the cut, where it changes nothing.
		waits := runUntilBlocked(func() { innerErr <- o.inner.run(p) })
		isOff.Store(waits || cut == cutInTheSync)
	})))
	require.NoError(t, p.append()) // so that the mark needs a sync
	left = o.point
	err := o.outer.run(p)
	if res.overlapped {
		err = errors.Join(err, <-innerErr)
	}
	left = -1
	if cut == cutAfterMark && err == nil && !isOff.Load() {
		err = p.s.SyncHistoryEnd()
		if got := historyend.Parse(disk.Durable(markPath)).Zxid; got != p.least {
			t.Errorf("point %d: the durable mark is %v, want %v", o.point, got, p.least)
		}
	}
	res.interrupted = err != nil && !isOff.Load()
	if err != nil && !errors.Is(err, vfs.ErrCrashed) {
		t.Fatalf("point %d, cut %d: got %v, want no error before the cut", o.point, cut, err)
	}
	return p, res
}

// runUntilBlocked calls f in a goroutine. It returns false when f has returned, or true when f
// waits for a mutex. Only the stacks show the latter.
func runUntilBlocked(f func()) bool {
	done := make(chan struct{})
	go func() { defer close(done); f() }()
	var stacks []byte
	for try := 0; ; try++ {
		runtime.Gosched()
		select {
		case <-done:
			return false
		default:
		}
		if try%100 != 99 {
			continue
		}
		if stacks == nil {
			stacks = make([]byte, 64<<10)
		}
		for g := range bytes.SplitSeq(stacks[:runtime.Stack(stacks, true)], []byte("\n\n")) {
			isInner := bytes.Contains(g, []byte("created by zebu/storage.runUntilBlocked"))
			if isInner && bytes.Contains(g, []byte("[sync.Mutex.Lock")) {
				return true
			}
		}
	}
}

// check starts from the files.
func (p *promises) check(t *testing.T, disk vfs.FS) error {
	s, img, log, res, err := tryRestore(t, overlapOptions(disk))
	if err != nil {
		return err
	}
	if n := proto.Zxid(len(log.zxids)); img.zxid+n != res.LastZxid {
		return fmt.Errorf("got %v after the snapshot %v, want no gap", log.zxids, img.zxid)
	}
	if res.LastZxid < p.least || res.LastZxid > p.most {
		return fmt.Errorf("the history ends at %v, want %v to %v", res.LastZxid, p.least, p.most)
	}
	accepted, acceptedErr := s.AcceptedEpoch()
	current, err := s.CurrentEpoch()
	if current < p.epochs[0] || current > accepted || accepted > p.epochs[1] {
		return fmt.Errorf("got the epochs %d and %d (%w), want them within %d", current, accepted,
			errors.Join(acceptedErr, err), p.epochs)
	}
	return s.Close()
}
