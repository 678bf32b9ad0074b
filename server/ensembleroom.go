package server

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

// noRoom is a key in [problems].
const noRoom = "room for the leader's snapshot"

const (
	// roomRetry is how long a server waits for free space. Then it tries again anyway, because the
	// snapshot may be smaller by then.
	roomRetry = time.Minute
	// roomPoll is the interval at which the server checks the free space while it waits.
	roomPoll = 250 * time.Millisecond
	// roomStep is how much more space must be free after an attempt that failed with a snapshot of
	// unknown size.
	roomStep = 32 << 20
)

// snapshotSize is the least disk space that a leader's state needs.
type snapshotSize struct {
	tree int64 // of the uncompressed snapshot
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
func (e *ensemble) stateSize(learner proto.ServerID) snapshotSize {
	z := snapshotSize{tree: treeSize(e.s.rep.Tree())}
	if store := e.s.rep.Etcd(); store != nil && e.m.SharesEtcd(learner) {
		z.etcd = store.Size()
	}
	return z
}

// roomError reports that there is too little disk space for a leader's state.
type roomError struct {
	free, needed int64 // bytes
	cause        error
}

func (e *roomError) Error() string {
	return fmt.Sprintf("%v: %d MiB are free, but at least %d MiB are needed", e.cause, e.free>>20,
		e.needed>>20)
}

func (e *roomError) Unwrap() error { return e.cause }

// checkRoom returns a [roomError] if the disk has too little space for a state of size z.
func (e *ensemble) checkRoom(z snapshotSize) error {
	needed := z.etcd
	if e.s.cfg.Snapshot.Compression == "" {
		needed += z.tree
	}
	if free := vfs.FreeBytes(e.s.cfg.DataDir); free >= 0 && free < needed {
		return &roomError{free, needed, syscall.ENOSPC}
	}
	return nil
}

// asRoomError returns a [roomError] if receiving a snapshot failed for lack of disk space.
// Otherwise it returns err. free is the free space before the attempt.
func asRoomError(err error, free int64) error {
	var known *roomError
	if errors.As(err, &known) || !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return err
	}
	return &roomError{free, free + roomStep, err}
}

// failSnapshot ends the current role because the leader's snapshot could not be received. If the
// disk had too little space, the server waits for more before it connects to a leader again.
func (e *ensemble) failSnapshot(id proto.ServerID, err error) {
	var room *roomError
	if errors.As(err, &room) {
		e.roomNeeded, e.roomRetry = room.needed, time.Now().Add(roomRetry)
		text := "not enough disk space for the leader's snapshot in " + e.s.cfg.DataDir
		e.s.problems.set(noRoom, fmt.Sprintf("%s: %v", text, err))
		e.s.log.Error(text+": waiting for more", zap.Error(err))
	}
	e.drop(id, err)
	e.m.LinkDown(id, err)
}

// awaitRoom waits until enough disk space is free for the leader's snapshot, or until retry.
func awaitRoom(ctx context.Context, dir string, needed int64, retry time.Time) {
	for ctx.Err() == nil && time.Now().Before(retry) && vfs.FreeBytes(dir) < needed {
		sleep.For(ctx, roomPoll)
	}
}
