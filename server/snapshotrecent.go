package server

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
)

// ZooKeeper writes a snapshot at a start and when it begins to lead. Runbooks rely on that: they
// copy only the newest snapshot and the newest log, or keep only a few of each. A start begins a
// new log, so without such a snapshot these files would lack the earlier writes.
//
// zebu writes an extra snapshot on the same occasions, and after a truncation, which also begins a
// new log. It must cost neither time in an election nor much space:
//
//   - It is written in the background, once the server serves a state that is not in doubt. A large
//     tree waits a little, so that the other members can catch up first.
//   - The next election, or a stop, interrupts it.
//   - There is none if the newest snapshot has all transactions.
//   - It replaces the previous snapshot if that was an extra one of the same process.
//   - There is none if the disk is nearly full.
//   - It does not shorten the history that the periodic purge keeps; see [snapPeriod].
//
// "zebu etcd" writes none. It has no such runbooks, and its own purge would soon remove logs from
// which damaged keys can be rebuilt.

// settleRate gives the wait before an extra snapshot: one second for so many bytes of the tree.
const settleRate = 64 << 20

// roomForExtra is how many snapshots must fit into the free space if nothing purges them.
const roomForExtra = 4

// extraSnapshot is the state of the extra snapshots. Only the loop uses it.
type extraSnapshot struct {
	wanted bool
	since  proto.Millis       // when the server was last not ready for it
	cancel context.CancelFunc // interrupts the last one, or is nil
}

// requestExtra asks for an extra snapshot, unless the newest snapshot has the state at z.
func (s *snapshotter) requestExtra(z proto.Zxid) {
	if s.env.Config.Etcd.Member {
		return
	}
	if newest, ok := s.history.Store.LastSnapshot(); z > 0 && (!ok || newest.Zxid < z) {
		s.extra.wanted, s.extra.since = true, s.env.Now()
	}
}

// interruptExtra ends an extra snapshot that is being written. It is written again later.
func (s *snapshotter) interruptExtra() {
	if x := &s.extra; x.cancel != nil {
		x.cancel()
		x.wanted, x.cancel = x.wanted || s.writing.Load(), nil
	}
}

// continueExtra starts the extra snapshot when its time has come. ready says that the server serves
// a committed state that is not in doubt.
func (s *snapshotter) continueExtra(r *replica.Replica, ready bool, wake func()) {
	x, size := &s.extra, treeBytes(r.Tree())
	now := s.env.Now()
	if !ready {
		x.since = now
		return
	}
	wait := env.Millis(time.Second) * proto.Millis(size) / settleRate
	if now < x.since+wait || !s.mu.TryLock() {
		return
	}
	x.wanted = false
	s.size.Store(size)
	if newest, ok := s.history.Store.LastSnapshot(); ok && newest.Zxid >= r.Applied() {
		s.mu.Unlock()
		return
	}
	if !s.hasRoomForExtra(size) {
		s.mu.Unlock()
		s.env.Log.Warn("not enough disk space for a snapshot, so the newest one needs several " +
			"logs: remove old files only with autopurge.purgeInterval or 'zebu datadir purge'")
		return
	}
	var ctx context.Context
	ctx, x.cancel = context.WithCancel(context.Background())
	img := &interruptibleImage{Image: r.Image(), interrupted: ctx.Done(), stopped: s.env.Stopped()}
	s.logLimit = s.bytes + min(s.free.Load().logLimit(), math.MaxInt64-s.bytes)
	s.inBackground(func() error { return s.writeExtra(img) }, wake)
}

func (s *snapshotter) hasRoomForExtra(size int64) bool {
	free := *s.free.Load()
	needed := roomForExtra * lastingCost(size, &s.env.Config.Snapshot)
	return free.snapshots < 0 || (s.hasRoomForSnapshot(free) && free.snapshots >= needed)
}

// writeExtra writes an extra snapshot, and removes the previous one. The caller holds mu.
func (s *snapshotter) writeExtra(img *interruptibleImage) error {
	previous := s.newestExtra
	info, err := s.write(img)
	if err != nil {
		return err
	}
	s.newestExtra = info.Name
	if previous == "" || previous == info.Name {
		return nil
	}
	if err := s.history.Store.FS().Remove(previous); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.env.Log.Warn("cannot remove the previous snapshot", zap.Error(err))
	}
	return nil
}

var errInterrupted = errors.New("the snapshot was interrupted")

// interruptibleImage is an image whose nodes end early if one of two channels is closed.
type interruptibleImage struct {
	*replica.Image
	interrupted, stopped <-chan struct{}
	err                  error
}

// Nodes implements [storage.Image].
func (i *interruptibleImage) Nodes(yield func(string, []byte, int64, *proto.StatPersisted) bool) {
	const checkEvery = 1 << 20 // bytes; so a small snapshot is always finished
	unchecked := 0
	i.Image.Nodes(func(path string, data []byte, acl int64, st *proto.StatPersisted) bool {
		unchecked += len(path) + len(data) + nodeBytes
		if unchecked >= checkEvery {
			unchecked = 0
			select {
			case <-i.interrupted:
				i.err = errInterrupted
			case <-i.stopped:
				i.err = errInterrupted
			default:
			}
		}
		return i.err == nil && yield(path, data, acl, st)
	})
}

// Err tells the writer of a snapshot that the nodes have ended early.
func (i *interruptibleImage) Err() error { return i.err }
