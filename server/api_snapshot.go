package server

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.uber.org/zap"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/clients"
	"zebu/server/internal/env"
	"zebu/server/internal/state"
	"zebu/storage"
)

// snapshotAPI has the methods of [status.Source] that write and restore snapshots.
type snapshotAPI struct {
	env       *env.Env
	state     *state.State
	snapshots *snapshotter
	loop      *loopHandle
	etcd      *etcdAPI // gives the read indexes
}

var errNotServing = errors.New(status.ErrNotServing) //nolint:staticcheck // ZooKeeper's sentence

// catchUp waits until this server has applied every acknowledged write. A follower can lag, and a
// leader can have been replaced, or be behind a follower that commits early.
func (a *snapshotAPI) catchUp() error {
	if role := a.loop.role.Load(); role != nil && !role.hasLeader() {
		return errNotServing
	}
	err := a.etcd.treeReadIndex(context.Background()) // it has its own timeout
	if err != nil {
		return fmt.Errorf("cannot confirm the state with a quorum: %w", err)
	}
	return nil
}

// image returns the current state. A member that does not serve clients returns an error, because
// it may still have to truncate this state (ZOOKEEPER-4837).
func (a *snapshotAPI) image() (*replica.Image, error) {
	var img *replica.Image
	running := a.loop.do(func(s loopState) {
		if s.member == nil || s.member.Serving() {
			img = s.replica.Image()
		}
	})
	if !running {
		return nil, env.ErrStopping
	}
	if img == nil {
		return nil, errNotServing
	}
	return img, nil
}

// WriteSnapshot implements [status.Source]. The snapshot contains exactly the state at the returned
// zxid. Clients are served while it is written.
func (a *snapshotAPI) WriteSnapshot(w io.Writer) (proto.Zxid, error) {
	if err := a.catchUp(); err != nil {
		return 0, err
	}
	img, err := a.image()
	if err != nil {
		return 0, err
	}
	tails := storage.SnapshotTails{Digest: a.env.Config.Tree.Digest, LastZxid: true}
	return img.Zxid(), storage.WriteSnapshotStream(w, img, tails)
}

// TakeSnapshot implements [status.Source].
func (a *snapshotAPI) TakeSnapshot() (status.Snapshot, error) {
	if err := a.catchUp(); err != nil {
		return status.Snapshot{}, err
	}
	a.snapshots.mu.Lock()
	defer a.snapshots.mu.Unlock()
	img, err := a.image()
	if err != nil {
		return status.Snapshot{}, err
	}
	info, err := a.snapshots.write(img)
	return status.Snapshot{Zxid: info.Zxid, Size: info.Size, Time: info.ModTime}, err
}

// RestoreSnapshot implements [status.Source]. It reads and checks the whole snapshot before it
// changes anything. Then it replaces the tree, ends all sessions, and writes the new state to disk
// before it returns.
//
// The logs and snapshots of the previous state are renamed; see [storage.Store.EndReplace].
//
// The zxid of the server never decreases. If the snapshot is older than the state of the server,
// the restored state gets the last zxid of the server. If it is newer, the restored state begins a
// new epoch, after that of the snapshot.
func (a *snapshotAPI) RestoreSnapshot(r io.Reader) (proto.Zxid, error) {
	if a.loop.isMember() {
		return 0, errors.New("restore: only a standalone server can do this; for an ensemble, " +
			"use zebu backup and zebu restore")
	}
	loader := a.state.RLock().Loader()
	a.state.RUnlock()
	loader.Whole = true
	tail, err := storage.ReadSnapshotStream(bufio.NewReaderSize(r, 1<<20), withoutSessions{loader})
	if err != nil {
		return 0, fmt.Errorf("restore: the snapshot is incomplete or corrupt; nothing has "+
			"changed: %w", err)
	}
	z := tail.LastZxid
	if !tail.HasLastZxid {
		z = tail.DigestZxid
		if !tail.HasDigest {
			return 0, errors.New("restore: the snapshot does not contain its zxid; write it with " +
				"digest.enabled or serializeLastProcessedZxid.enabled")
		}
	}
	// Wait for a snapshot that is being written. It has the previous state, so it must be complete
	// before the new state is written.
	a.snapshots.mu.Lock()
	defer a.snapshots.mu.Unlock()
	var at proto.Zxid
	running := a.loop.doOrStop(func(s loopState) error {
		at, err = s.standalone.restore(loader, z, tail)
		return s.standalone.broken
	})
	if !running {
		return 0, env.ErrStopping
	}
	return at, err
}

// withoutSessions loads a snapshot but not its sessions. A client that resumed one would rely on
// locks and watches that the restore has undone. [replica.Replica.Lead] deletes their nodes.
type withoutSessions struct{ *replica.Loader }

// AddSession drops a session.
func (withoutSessions) AddSession(proto.SessionID, int32) error { return nil }

// restore replaces the state of the server with the loaded one. If it sets broken, the server must
// stop, because the state in memory differs from the state on disk.
func (l *standalone) restore(
	loader *replica.Loader, z proto.Zxid, tail storage.SnapshotTail,
) (proto.Zxid, error) {
	l.broken = l.finishPendingWrites()
	if l.broken != nil {
		return 0, l.broken
	}
	rep := l.replica
	at := rep.Applied()
	if z > at {
		at = proto.MakeZxid(z.Epoch()+1, 0)
	}
	if tail.HasDigest && tail.DigestZxid == z {
		loader.SetDigest(at, tail.DigestVersion, tail.Digest)
	}
	l.state.Lock()
	err := loader.Finish(at)
	if err == nil {
		for _, rc := range slices.Collect(rep.Conns) {
			clients.Abort(rc)
			// The pending requests of the connection were made for the previous state.
			rep.Disconnect(rc)
		}
		l.broken = rep.Lead()
		l.treeWatch.add(rep, nil)
	}
	l.state.Unlock()
	if err != nil {
		return 0, fmt.Errorf("restore: %w", err)
	}
	if l.broken == nil {
		l.broken = l.snapshots.install(rep.Image(), nil, nil)
	}
	if l.broken != nil {
		l.broken = fmt.Errorf("restore: %w", l.broken)
		return 0, l.broken
	}
	l.env.Log.Warn("state replaced by a snapshot", zap.Stringer("snapshot", z),
		zap.Stringer("zxid", at))
	return at, nil
}

// finishPendingWrites waits until all planned transactions are durable and applied.
func (l *standalone) finishPendingWrites() error {
	for !l.log.idle() {
		l.log.wake()
		job, ok := <-l.writer.finished
		if !ok {
			return errors.New("the log writer has stopped")
		}
		if job.err != nil {
			return job.err
		}
		if err := l.apply(job.batch); err != nil {
			return err
		}
	}
	return nil
}
