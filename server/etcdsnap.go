package server

import (
	"bufio"
	"errors"
	"io"
	"slices"
	"sync"

	"zebu/internal/data/history"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

// snapshotView is the state that is sent with a SNAP.
type snapshotView struct {
	replica.View
	etcd *sharedKeySpace // nil if the learner does not share the key space
}

// sharedKeySpace is the key space that is sent to a learner. It contains a view, which must be
// closed even if it is never sent.
type sharedKeySpace struct {
	e     *etcd
	ready chan mvcc.View // contains the view as soon as it is open
	tail  []replica.EtcdTxn

	mu   sync.Mutex // held while the key space is written
	done bool
}

// takeViews takes the views that the last call of Deliver has made. The caller holds the state
// lock.
func (e *ensemble) takeViews() {
	for _, v := range e.m.TakeViews() {
		view := snapshotView{View: v}
		if v.Etcd {
			k := e.s.etcd
			sh := &sharedKeySpace{e: k, ready: make(chan mvcc.View, 1), tail: v.Tail}
			p := k.space
			k.commitThen(v.Marks, func() { sh.ready <- p.backend.View() })
			view.etcd = sh
			e.shared = append(slices.DeleteFunc(e.shared, (*sharedKeySpace).isDone), sh)
		}
		e.views = append(e.views, view)
	}
}

// newestView returns the view for a learner. There is one for each SNAP. If the learner has
// connected again, there may also be an older one for its previous link.
func newestView(views []snapshotView, to proto.ServerID) snapshotView {
	for _, v := range slices.Backward(views) {
		if v.To == to {
			return v
		}
	}
	return snapshotView{}
}

// closeUnusedViews closes the views for which there is no SNAP message.
func (e *ensemble) closeUnusedViews(views []snapshotView, messages []zab.Message) {
	for _, v := range views {
		sent := slices.ContainsFunc(messages, func(m zab.Message) bool {
			return m.To == v.To && m.Packet.Type == proto.PacketSnap && e.links[m.To] != nil
		})
		if v.etcd != nil && !sent {
			e.closing.Go(v.etcd.close)
		}
	}
}

// closeShared closes all views of a role that has ended.
func (e *ensemble) closeShared() {
	for _, sh := range e.shared {
		e.closing.Go(sh.close)
	}
	e.shared = nil
}

func (sh *sharedKeySpace) isDone() bool {
	if !sh.mu.TryLock() {
		return false
	}
	defer sh.mu.Unlock()
	return sh.done
}

// take returns the view at the first call. It returns nil at later calls, or if the view could not
// be opened.
func (sh *sharedKeySpace) take() mvcc.View {
	if sh.done {
		return nil
	}
	sh.done = true
	select {
	case v := <-sh.ready:
		return v
	case <-sh.e.committer.ended:
	}
	select {
	case v := <-sh.ready:
		return v
	default:
		return nil
	}
}

func (sh *sharedKeySpace) close() {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if v := sh.take(); v != nil {
		v.Close()
	}
}

// write writes the key space after the snapshot.
func (sh *sharedKeySpace) write(w io.Writer) error {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	v := sh.take()
	if v == nil {
		return errors.New("the etcd key space is closed")
	}
	defer v.Close()
	return history.SendKeys(w, v, sh.tail)
}

// receiveSnapshot reads the data after a SNAP packet into loader. It returns the key space, if
// withEtcd says that there is one.
func (s *Server) receiveSnapshot(
	r *bufio.Reader, loader *replica.Loader, z proto.Zxid, withEtcd bool,
) (*keySpace, error) {
	p, err := s.history().Receive(r, loader, z, withEtcd)
	if p == nil {
		return nil, err
	}
	e, space := s.etcd, newKeySpace(p)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.received = append(e.received, space)
	return space, nil
}

func (e *etcd) forgetReceived(p *keySpace) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.received = slices.DeleteFunc(e.received, func(o *keySpace) bool { return o == p })
}

// closeReceived closes the received key spaces at a stop. It keeps their directories, because one
// may belong to a snapshot that is already on disk. The next start removes the others.
func (e *etcd) closeReceived() (err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, p := range e.received {
		err = errors.Join(err, p.closeAtStop())
	}
	e.received = nil
	return err
}

// replaceStaged sets e.staged to the key space in, and discards the previous one. The staged key
// space waits to be installed with its snapshot. If in is nil, replaceStaged only discards the key
// space out.
func (e *ensemble) replaceStaged(in, out *keySpace) {
	if in != nil {
		e.staged, out = in, e.staged
	}
	if out != nil {
		e.s.etcd.discard(out)
	}
}
