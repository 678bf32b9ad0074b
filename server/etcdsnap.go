package server

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"zebu/backend"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

// A SNAP to a server that shares the etcd key space continues after ZooKeeper's data. First comes
// an image of the key space, which package mvcc defines. Then come the transactions after the
// image, up to the zxid of the snapshot: their number, and for each the zxid, the length of the
// record and the record. All numbers have 8 bytes.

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
	if err := mvcc.WriteImage(w, v); err != nil {
		return err
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(len(sh.tail)))
	for _, t := range sh.tail {
		b = binary.BigEndian.AppendUint64(b, uint64(t.Zxid))
		b = binary.BigEndian.AppendUint64(b, uint64(len(t.Record)))
		b = append(b, t.Record...)
	}
	_, err := w.Write(b)
	return err
}

// maxTailRecord is the largest size of a transaction after the image.
const maxTailRecord = 1 << 30

// receive reads the key space that follows a snapshot. It writes it to a new directory.
func (e *etcd) receive(r *bufio.Reader, z proto.Zxid) (*keySpace, error) {
	dir, err := e.create(z)
	if err != nil {
		return nil, err
	}
	p, err := e.receiveInto(dir, r, z)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("receive the etcd key space: %w", err),
			backend.Remove(dir))
	}
	return p, nil
}

func (e *etcd) receiveInto(dir string, r *bufio.Reader, z proto.Zxid) (*keySpace, error) {
	b, err := backend.Open(dir, e.s.log.Named("etcd"))
	if err != nil {
		return nil, err
	}
	p := newKeySpace(dir, b)
	if _, err = b.Import(r); err == nil {
		p.store, err = mvcc.Open(p.backend, e.opt)
	}
	if err == nil {
		err = p.receiveTail(r, z)
	}
	if err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// receiveTail applies the transactions after the image. They may not be committed yet. That is
// safe: if the ensemble continues without them, this server cannot truncate its history to a point
// before the snapshot, and gets a new snapshot.
//
// Finally it advances the key space to the zxid of the snapshot, because the logs before the
// snapshot will be removed.
func (p *keySpace) receiveTail(r io.Reader, z proto.Zxid) error {
	var head [16]byte
	if _, err := io.ReadFull(r, head[:8]); err != nil {
		return err
	}
	for n := binary.BigEndian.Uint64(head[:8]); n > 0; n-- {
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return err
		}
		size := binary.BigEndian.Uint64(head[8:])
		if size > maxTailRecord {
			return fmt.Errorf("a record of %d bytes is too large", size)
		}
		record, err := io.ReadAll(io.LimitReader(r, int64(size)))
		if err == nil && uint64(len(record)) < size {
			err = io.ErrUnexpectedEOF
		}
		if err == nil {
			err = p.apply(replica.EtcdTxn{Zxid: proto.Zxid(binary.BigEndian.Uint64(head[:8])), Record: record})
		}
		if err != nil {
			return err
		}
	}
	return p.advance(nil, z)
}

// apply applies a transaction and writes the changes.
func (p *keySpace) apply(t replica.EtcdTxn) error {
	if _, err := p.store.Apply(t.Zxid, t.Record); err != nil {
		return err
	}
	return p.commit(p.store.Take)
}

// advance applies the transactions in tail, advances the key space to z and makes it durable. The
// key space must not be in use yet.
func (p *keySpace) advance(tail []replica.EtcdTxn, z proto.Zxid) error {
	for _, t := range tail {
		if err := p.apply(t); err != nil {
			return err
		}
	}
	p.store.Advance(z)
	return p.sync()
}

// commit writes the collected changes. take is a method of [mvcc.Store].
func (p *keySpace) commit(take func() *mvcc.Batch) error {
	for _, b := range takeAll(take) {
		if err := p.backend.Commit(b); err != nil {
			return err
		}
		p.store.Stored(b)
	}
	return nil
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
