package storage

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// workload performs random disk operations of a server and records which of them must be durable.
type workload struct {
	s      *Store
	rng    *rand.Rand
	acked  proto.Zxid // the last durable transaction
	atMost proto.Zxid // the last transaction that may exist
	least  proto.Zxid // the last transaction that must exist, even during a truncation
	epoch  proto.Epoch
	epochs [2]proto.Epoch // the last durable epoch, and the last one written
}

func crashOptions(disk vfs.FS) Options {
	opt := options("/data")
	opt.FS, opt.PreallocBytes, opt.LogSizeLimit, opt.FsyncWarn = disk, 8<<10, 6<<10, 0
	return opt
}

// step performs one random operation.
func (w *workload) step() error {
	switch w.rng.IntN(12) {
	case 0:
		img := image(w.acked)
		if _, err := w.s.WriteSnapshot(img); err != nil {
			return err
		}
		w.s.Log().Roll()
	case 1:
		w.epoch++
		w.epochs[1] = w.epoch
		if err := w.s.SetAcceptedEpoch(w.epoch); err != nil {
			return err
		}
		w.epochs[0] = w.epoch
	case 2:
		to := max(1, w.acked-proto.Zxid(w.rng.IntN(6)))
		if w.acked == 0 {
			return nil
		}
		w.least = to
		if err := w.s.Truncate(to); err != nil && !errors.Is(err, ErrCannotTruncate) {
			return err
		} else if err == nil {
			w.acked, w.atMost = to, to
		}
		w.least = w.acked
	case 3:
		if w.acked == 0 {
			return nil
		}
		if err := w.s.BeginReplace(w.acked); err != nil {
			return err
		}
		if _, err := w.s.WriteSnapshot(image(w.acked)); err != nil {
			return err
		}
		return w.s.EndReplace(w.acked)
	default:
		n := proto.Zxid(1 + w.rng.IntN(4))
		w.atMost = w.acked + n
		if err := w.s.Log().Append(batchOf(w.acked+1, w.acked+n, w.rng.IntN(900))); err != nil {
			return err
		}
		w.acked += n
		w.least = w.acked
	}
	return nil
}

// TestRecoveryAfterEveryCrash simulates a crash at each change of the disk in turn. After the
// restart, all durable data must exist, and nothing that was not written.
func TestRecoveryAfterEveryCrash(t *testing.T) {
	for seed := range uint64(8) {
		for stop := range 160 {
			crashOnce(t, seed, stop)
			require.False(t, t.Failed(), "seed %d, stopped after %d changes", seed, stop)
		}
	}
}

func crashOnce(t *testing.T, seed uint64, stop int) {
	disk := vfs.NewCrashing(rand.New(rand.NewPCG(seed, uint64(stop))).IntN)
	w := workload{rng: rand.New(rand.NewPCG(seed, 1))}
	var err error
	w.s, err = Open(crashOptions(disk))
	require.NoError(t, err)
	_, err = w.s.Restore(&memImage{}, nil)
	require.NoError(t, err)
	_, err = w.s.WriteSnapshot(image(0))
	require.NoError(t, err)
	disk.CrashAfter(stop)
	for err == nil {
		err = w.step()
	}
	require.ErrorIs(t, err, vfs.ErrCrashed)
	disk.Crash()
	if stop%2 == 1 { // simulate a crash during the restart as well
		disk.CrashAfter(w.rng.IntN(14))
		if s, err := Open(crashOptions(disk)); err == nil {
			info, err := s.Restore(&memImage{}, func(*proto.TxnHeader, []byte, []byte) error { return nil })
			if err == nil {
				w.least = max(w.least, info.LastZxid)
			} else if !errors.Is(err, vfs.ErrCrashed) {
				t.Errorf("got %v, want nil or vfs.ErrCrashed", err)
			}
		}
		disk.Crash()
	}
	s, img, log, res, err := tryRestore(t, crashOptions(disk))
	if err != nil {
		t.Errorf("cannot restore after the crash: %v", err)
		return
	}
	last := img.zxid
	for _, z := range log.zxids {
		if z != last+1 {
			t.Errorf("%v is replayed after %v, want no gap", z, last)
		}
		last = z
	}
	if last != res.LastZxid || last < w.least || last > max(w.atMost, w.acked) {
		t.Errorf("restored %v; %v was durable, and %v written", last, w.least, w.atMost)
	}
	e, err := s.AcceptedEpoch()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want nil or fs.ErrNotExist", err)
	}
	if e != w.epochs[0] && e != w.epochs[1] {
		t.Errorf("the epoch is %d; %d was durable, and %d written", e, w.epochs[0], w.epochs[1])
	}
}
