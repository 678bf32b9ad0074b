package recipes

import (
	"bytes"
	"context"
	"errors"
	"path"
	"sync"

	"github.com/go-zookeeper/zk"
)

// ephemeralNode maintains an ephemeral node. It creates the node again if the session expires or
// the node is deleted.
type ephemeralNode struct {
	c      *Client
	path   string
	stop   context.CancelFunc
	done   chan struct{} // closed when the node is no longer maintained
	stored *[]byte       // the data that run has last seen in the node; nil before its creation

	mu      sync.Mutex
	data    []byte
	session int64 // the last session that created the node
	ready   chan struct{}
	err     error // why the node is no longer maintained
	updated chan struct{}
}

// keepNode starts to maintain a node. The node exists when ready is closed.
func (c *Client) keepNode(p string, data []byte) *ephemeralNode {
	e := &ephemeralNode{
		c:       c,
		path:    path.Clean(p),
		data:    data,
		done:    make(chan struct{}),
		ready:   make(chan struct{}),
		updated: make(chan struct{}, 1),
	}
	ctx, stop := context.WithCancel(context.Background())
	e.stop = stop
	if !c.spawn(func() {
		defer close(e.done)
		err := e.run(ctx)
		e.mu.Lock()
		defer e.mu.Unlock()
		e.err = err
	}) {
		e.err = c.closeErr
		close(e.done)
	}
	return e
}

// awaitCreated waits until the node exists for the first time. If ctx ends first, it deletes the
// node. If the node belongs to another session, it waits until that one is gone, because it may
// belong to this process before a restart.
func (e *ephemeralNode) awaitCreated(ctx context.Context) error {
	select {
	case <-e.ready:
		return nil
	case <-e.done:
		e.mu.Lock()
		defer e.mu.Unlock()
		return e.err
	case <-ctx.Done():
		_ = e.close(ctx) // continues in the background
		return e.c.contextError(ctx)
	}
}

// update changes the data of the node, now and whenever the node is created again.
func (e *ephemeralNode) update(data []byte) {
	e.mu.Lock()
	e.data = data
	e.mu.Unlock()
	select {
	case e.updated <- struct{}{}:
	default:
	}
}

// close deletes the node and stops maintaining it. If ctx ends first, the deletion continues in the
// background until the client ends.
func (e *ephemeralNode) close(ctx context.Context) error {
	e.stop()
	gone := make(chan error, 1)
	if !e.c.spawn(func() {
		<-e.done
		gone <- e.remove()
	}) {
		return e.c.closeErr
	}
	select {
	case err := <-gone:
		return err
	case <-ctx.Done():
		return e.c.contextError(ctx)
	}
}

// remove deletes the node if this client's session owns it. It ends only with the client.
func (e *ephemeralNode) remove() error {
	ctx := context.Background()
	stat, err := e.c.exists(ctx, e.path)
	if err != nil || stat == nil || e.c.sessionByID(stat.EphemeralOwner) == nil {
		return err
	}
	return e.c.remove(ctx, e.path)
}

func (e *ephemeralNode) run(ctx context.Context) error {
	for {
		if err := e.createOrUpdate(ctx); err != nil {
			return err
		}
		w, err := e.c.watchNode(ctx, e.path)
		if errors.Is(err, zk.ErrNoNode) {
			continue
		}
		if err != nil {
			return err
		}
		s := e.c.sessionByID(w.value.stat.EphemeralOwner)
		if s == nil {
			if err := e.c.await(ctx, w.triggered); err != nil {
				return err
			}
			continue
		}
		e.setStored(w.value.data)
		select {
		case <-w.triggered:
		case <-e.updated:
		case <-s.ctx.Done():
		case <-ctx.Done():
			return e.c.contextError(ctx)
		case <-e.c.done:
			return e.c.closeErr
		}
	}
}

// createOrUpdate creates the node, or sets its data if this session already owns it. It returns nil
// if another session owns it. It waits for the response to a change even if ctx has ended, so that
// the change cannot follow the deletion of the node.
func (e *ephemeralNode) createOrUpdate(ctx context.Context) error {
	uncancelled := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		s, err := e.c.session(ctx)
		if err != nil {
			return err
		}
		e.mu.Lock()
		data, before := e.data, e.session
		e.mu.Unlock()
		_, err = e.c.create(uncancelled, e.path, data, zk.FlagEphemeral)
		switch {
		case err == nil:
			e.setOwner(s)
			if e.c.staysOpen(e.path) { // otherwise the watch may be refused
				e.setStored(data)
			}
			return nil
		case transient(err):
			e.setOwner(s) // the node may exist
			continue
		case errors.Is(err, zk.ErrNoNode):
			if err := e.c.ensureContainer(ctx, path.Dir(e.path)); err != nil {
				return err
			}
			continue
		case errors.Is(err, errTooLarge) && e.dropUpdate(data):
			e.c.logger.Printf("update of %s dropped: %v", e.path, err)
			continue
		case !errors.Is(err, zk.ErrNodeExists):
			return err
		}
		n, err := e.c.get(ctx, e.path)
		switch {
		case errors.Is(err, zk.ErrNoNode):
			continue
		case err != nil:
			return err
		case n.stat.EphemeralOwner == s.id:
			e.setOwner(s)
			if string(n.data) == string(data) {
				return nil
			}
			_, err := e.c.compareAndSet(uncancelled, e.path, data, n.stat.Version)
			if err == nil {
				return nil
			}
			changed := errors.Is(err, zk.ErrNoNode) || errors.Is(err, zk.ErrBadVersion)
			if !transient(err) && !changed {
				return err
			}
		// An earlier session of this client has created the node.
		case n.stat.EphemeralOwner == before && before != 0:
			if err := e.c.remove(uncancelled, e.path); err != nil {
				return err
			}
		default:
			return nil
		}
	}
	return e.c.contextError(ctx)
}

// setStored records that the node exists with some data.
func (e *ephemeralNode) setStored(data []byte) {
	if e.stored == nil {
		close(e.ready)
	}
	e.stored = &data
}

// dropUpdate returns to the stored data, so that the node outlasts an update that cannot be sent.
// It returns false if there is no other data.
func (e *ephemeralNode) dropUpdate(refused []byte) bool {
	if e.stored == nil || bytes.Equal(*e.stored, refused) {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if bytes.Equal(e.data, refused) {
		e.data = *e.stored
	}
	return true
}

func (e *ephemeralNode) setOwner(s *session) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.session = s.id
}
