package server

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/replica"
	"zebu/status"
	"zebu/storage"
)

var errStopping = errors.New("the server is stopping")

// WriteSnapshot implements [status.Source]. The snapshot contains exactly the state at the returned
// zxid. Clients are served while it is written.
func (s *Server) WriteSnapshot(w io.Writer) (proto.Zxid, error) {
	img, err := s.image()
	if err != nil {
		return 0, err
	}
	return img.Zxid(), storage.WriteSnapshotStream(w, img, storage.SnapshotTails{Digest: s.cfg.Tree.Digest, LastZxid: true})
}

// TakeSnapshot implements [status.Source].
func (s *Server) TakeSnapshot() (status.Snapshot, error) {
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()
	img, err := s.image()
	if err != nil {
		return status.Snapshot{}, err
	}
	info, err := s.writeSnapshot(img)
	return status.Snapshot{Zxid: info.Zxid, Size: info.Size, Time: info.ModTime}, err
}

// RestoreSnapshot implements [status.Source]. It reads and checks the whole snapshot before it
// changes anything. Then it replaces the tree and the sessions, closes all connections, and writes
// the new state to disk before it returns.
//
// The logs and snapshots of the previous state are renamed; see [storage.Store.EndReplace].
//
// The zxid of the server never decreases. If the snapshot is older than the state of the server,
// the restored state gets the last zxid of the server. If it is newer, the restored state begins a
// new epoch, after that of the snapshot.
func (s *Server) RestoreSnapshot(r io.Reader) (proto.Zxid, error) {
	if s.ensemble != nil {
		return 0, errors.New("restore: only a standalone server can do this; for an ensemble, " +
			"use zebu backup and zebu restore")
	}
	loader := s.rep.Loader()
	loader.Whole = true
	tail, err := storage.ReadSnapshotStream(bufio.NewReaderSize(r, 1<<20), loader)
	if err != nil {
		return 0, fmt.Errorf("restore: the snapshot is incomplete or damaged; nothing has "+
			"changed: %w", err)
	}
	z := tail.LastZxid
	if !tail.HasLastZxid {
		if z = tail.DigestZxid; !tail.HasDigest {
			return 0, errors.New("restore: the snapshot does not contain its zxid; write it with " +
				"digest.enabled or serializeLastProcessedZxid.enabled")
		}
	}
	// Wait for a snapshot that is being written. It has the previous state, so it must be complete
	// before the new state is written.
	s.snapshotMu.Lock()
	defer s.snapshotMu.Unlock()
	var at proto.Zxid
	if !s.loop.do(func() error { at, err = s.standalone.restore(loader, z, tail); return s.standalone.broken }) {
		return 0, errStopping
	}
	return at, err
}

// restore replaces the state of the server with the loaded one. If it sets broken, the server must
// stop, because the state in memory differs from the state on disk.
func (l *standalone) restore(loader *replica.Loader, z proto.Zxid, tail storage.SnapshotTail) (proto.Zxid, error) {
	if l.broken = l.finishPendingWrites(); l.broken != nil {
		return 0, l.broken
	}
	rep := l.s.rep
	at := rep.Applied()
	if z > at {
		at = proto.MakeZxid(z.Epoch()+1, 0)
	}
	if tail.HasDigest && tail.DigestZxid == z {
		loader.SetDigest(at, tail.DigestVersion, tail.Digest)
	}
	l.s.state.Lock()
	err := loader.Finish(at)
	if err == nil {
		for _, rc := range slices.Collect(rep.Conns) {
			rc.Handle.(*conn).abort()
			// The pending requests of the connection were made for the previous state.
			rep.Disconnect(rc)
		}
		l.broken = rep.Lead()
		l.s.treeWatch.add(nil)
	}
	l.s.state.Unlock()
	if err != nil {
		return 0, fmt.Errorf("restore: %w", err)
	}
	if l.broken == nil {
		_, l.broken = l.s.reportSnapshot(func() (storage.SnapshotInfo, error) {
			return l.s.history().Install(rep.Image(), nil, nil)
		})
	}
	if l.broken != nil {
		l.broken = fmt.Errorf("restore: %w", l.broken)
		return 0, l.broken
	}
	l.s.log.Warn("state replaced by a snapshot", zap.Stringer("snapshot", z), zap.Stringer("zxid", at))
	return at, nil
}
