package links

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/sleep"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/znode"
)

// A server needs free disk space for a leader's snapshot. If it has too little, it must not fetch
// the snapshot again and again. Leaders that run zebu send the size in the SNAP packet, so that the
// server can check it first.

// noSpace is a key in [env.Problems].
const noSpace = "space for the leader's snapshot"

const (
	// spaceRetry is how long a server waits for free space. Then it tries again anyway, because the
	// snapshot may be smaller by then.
	spaceRetry = time.Minute
	// spacePoll is the interval at which the server checks the free space while it waits.
	spacePoll = 250 * time.Millisecond
	// spaceStep is how much more space must be free after an attempt that failed with a snapshot of
	// unknown size.
	spaceStep = 32 << 20
)

// snapshotSize is the least disk space that a leader's state needs.
type snapshotSize struct {
	tree int64 // the size of the uncompressed snapshot
	etcd int64
}

// treeSize returns the size of a tree in an uncompressed snapshot. Each node takes 80 bytes in
// addition to its path and data.
func treeSize(t *znode.Tree) int64 { return t.DataSize() + 80*int64(t.NodeCount()) }

// appendTo appends the size to the data of a SNAP packet. ZooKeeper's SNAP packets have no data.
func (z snapshotSize) appendTo(data []byte) []byte {
	return proto.AppendInt64(proto.AppendInt64(data, z.tree), z.etcd)
}

// snapshotSizeOf returns the size in a SNAP packet. It returns 0 if the leader has not sent a size.
func snapshotSizeOf(p *proto.QuorumPacket) (z snapshotSize) {
	d := proto.NewDecoder(p.Data)
	tree, etcd := d.Int64(), d.Int64()
	if d.Err() != nil || tree < 0 || etcd < 0 {
		return snapshotSize{}
	}
	return snapshotSize{tree, etcd}
}

// stateSize returns the size of this server's state, as the learner would receive it.
func (s *Set) stateSize(learner proto.ServerID) snapshotSize {
	z := snapshotSize{tree: treeSize(s.replica.Tree())}
	if s.member.SharesEtcd(learner) {
		z.etcd = s.keys.Size()
	}
	return z
}

// snapshotBytes returns about how many bytes a snapshot for a learner has, with the etcd key space.
func (s *Set) snapshotBytes() int64 { return treeSize(s.replica.Tree()) + s.keys.Size() }

// spaceError reports that there is too little disk space for a leader's state.
type spaceError struct {
	free, needed int64 // bytes
	cause        error
}

func (e *spaceError) Error() string {
	return fmt.Sprintf("%v: %d MiB are free, but at least %d MiB are needed", e.cause, e.free>>20,
		e.needed>>20)
}

func (e *spaceError) Unwrap() error { return e.cause }

// checkSpace returns a [spaceError] if the disk has too little space for a state of size z.
// That state may use the reserve, which the server takes again when it has installed the state.
func (s *Set) checkSpace(z snapshotSize) error {
	s.env.DataDisk.Reserve.Release()
	needed := z.etcd
	if s.env.Config.Snapshot.Compression == "" {
		needed += z.tree
	}
	free := vfs.FreeBytes(s.env.Config.DataDir)
	if free >= 0 && free < needed {
		s.purgeReplaced()
		free = vfs.FreeBytes(s.env.Config.DataDir)
	}
	if free >= 0 && free < needed {
		return &spaceError{free, needed, syscall.ENOSPC}
	}
	return nil
}

// purgeReplaced frees the space that earlier resyncs have taken, if automatic purging is on.
func (s *Set) purgeReplaced() {
	if s.env.Config.Snapshot.PurgeInterval <= 0 {
		return
	}
	if err := s.history.Store.PurgeReplaced(); err != nil {
		s.env.Log.Warn("cannot purge replaced snapshots and logs", zap.Error(err))
	}
}

// makeSpaceForKeys removes this server's unusable keys if a state fits only without them. The
// leader's size is the least that the state needs, and an earlier attempt may have needed more.
func (s *Set) makeSpaceForKeys(z snapshotSize, neededBefore int64) {
	z.etcd = max(z.etcd, neededBefore-z.tree)
	var lack *spaceError
	if !errors.As(s.checkSpace(z), &lack) {
		return
	}
	if lack.free+vfs.DiskUsage(s.history.Keys.Root()) < lack.needed {
		return
	}
	if err := s.history.EmptyUnusableKeys(); err != nil {
		s.env.Log.Warn("cannot remove the corrupt etcd keys", zap.Error(err))
	}
}

// asSpaceError returns a [spaceError] if receiving a snapshot failed for lack of disk space.
// Otherwise it returns err. free is the free space before the attempt.
func asSpaceError(err error, free int64) error {
	if !vfs.IsDiskFull(err) || errors.As(err, new(*spaceError)) {
		return err
	}
	return &spaceError{free, free + spaceStep, err}
}

// failSnapshot ends the current role because the leader's snapshot could not be received. If the
// disk had too little space, the server waits for more before it connects to a leader again.
func (s *Set) failSnapshot(id proto.ServerID, err error) {
	var lack *spaceError
	if errors.As(err, &lack) {
		s.space = spaceWait{needed: lack.needed, retry: time.Now().Add(spaceRetry)}
		text := "not enough disk space for the leader's snapshot in " + s.env.Config.DataDir
		s.env.Problems.Set(noSpace, fmt.Sprintf("%s: %v", text, err))
		s.env.Log.Error(text+": waiting for more", zap.Error(err))
	}
	s.Drop(id, err)
	s.member.LinkDown(id, err)
}

// spaceWait delays the next connection to a leader after a snapshot has not fitted on the disk.
type spaceWait struct {
	needed int64     // bytes; 0 if there was enough space
	retry  time.Time // when to try again even if there is still too little
}

// await waits until enough disk space is free in dir, or until it is time to try again.
func (w spaceWait) await(ctx context.Context, dir string) {
	for ctx.Err() == nil && time.Now().Before(w.retry) && vfs.FreeBytes(dir) < w.needed {
		sleep.For(ctx, spacePoll)
	}
}

// ForgetSpaceProblem must be called when the member serves again.
func (s *Set) ForgetSpaceProblem() {
	s.space.needed = 0
	s.env.Problems.Set(noSpace, "")
}
