package recipes

import (
	"context"
	"errors"
	"path"
	"sync"

	"github.com/go-zookeeper/zk"
)

// ephemeralNode maintains an ephemeral node. It creates the node again if the session expires or
// the node is deleted.
type ephemeralNode struct {
	c    *Client
	path string
	stop context.CancelFunc
	done chan struct{} // closed when the node is no longer maintained

	mu        sync.Mutex
	data      []byte
	session   int64 // the last session that created the node
	ready     chan struct{}
	readyOnce sync.Once
	err       error // why the node is no longer maintained
	updated   chan struct{}
}

// keepNode starts to maintain a node. The node exists when ready is closed.
func (c *Client) keepNode(p string, data []byte) *ephemeralNode {
	k := &ephemeralNode{
		c:       c,
		path:    path.Clean(p),
		data:    data,
		done:    make(chan struct{}),
		ready:   make(chan struct{}),
		updated: make(chan struct{}, 1),
	}
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	if !c.spawn(func() {
		defer close(k.done)
		err := k.run(ctx)
		k.mu.Lock()
		defer k.mu.Unlock()
		k.err = err
	}) {
		k.err = ErrClosed
		close(k.done)
	}
	return k
}

// awaitCreated waits until the node exists for the first time. If ctx ends first, it deletes the
// node. If the node belongs to another session, it waits until that one is gone, because it may
// belong to this process before a restart.
func (k *ephemeralNode) awaitCreated(ctx context.Context) error {
	select {
	case <-k.ready:
		return nil
	case <-k.done:
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.err
	case <-ctx.Done():
		_ = k.close(ctx) // continues in the background
		return k.c.contextError(ctx)
	}
}

// update changes the data of the node, now and whenever the node is created again.
func (k *ephemeralNode) update(data []byte) {
	k.mu.Lock()
	k.data = data
	k.mu.Unlock()
	select {
	case k.updated <- struct{}{}:
	default:
	}
}

// close deletes the node and stops maintaining it. If ctx ends first, the deletion continues in the
// background until the client ends.
func (k *ephemeralNode) close(ctx context.Context) error {
	k.stop()
	gone := make(chan error, 1)
	if !k.c.spawn(func() {
		<-k.done
		gone <- k.remove()
	}) {
		return ErrClosed
	}
	select {
	case err := <-gone:
		return err
	case <-ctx.Done():
		return k.c.contextError(ctx)
	}
}

// remove deletes the node if this client's session owns it. It ends only with the client.
func (k *ephemeralNode) remove() error {
	ctx := context.Background()
	stat, err := k.c.exists(ctx, k.path)
	if err != nil || stat == nil || k.c.sessionByID(stat.EphemeralOwner) == nil {
		return err
	}
	return k.c.remove(ctx, k.path)
}

func (k *ephemeralNode) run(ctx context.Context) error {
	for {
		if err := k.createOrUpdate(ctx); err != nil {
			return err
		}
		w, err := k.c.watchNode(ctx, k.path)
		if errors.Is(err, zk.ErrNoNode) {
			continue
		}
		if err != nil {
			return err
		}
		s := k.c.sessionByID(w.value.stat.EphemeralOwner)
		if s == nil {
			if err := k.c.await(ctx, w.triggered); err != nil {
				return err
			}
			continue
		}
		k.readyOnce.Do(func() { close(k.ready) })
		select {
		case <-w.triggered:
		case <-k.updated:
		case <-s.ctx.Done():
		case <-ctx.Done():
			return k.c.contextError(ctx)
		case <-k.c.done:
			return ErrClosed
		}
	}
}

// createOrUpdate creates the node, or sets its data if this session already owns it. It returns nil
// if another session owns it. It waits for the response to a change even if ctx has ended, so that
// the change cannot follow the deletion of the node.
func (k *ephemeralNode) createOrUpdate(ctx context.Context) error {
	uncancelled := context.WithoutCancel(ctx)
	for ctx.Err() == nil {
		s, err := k.c.session(ctx)
		if err != nil {
			return err
		}
		k.mu.Lock()
		data, before := k.data, k.session
		k.mu.Unlock()
		_, err = k.c.create(uncancelled, k.path, data, zk.FlagEphemeral)
		switch {
		case err == nil:
			k.setOwner(s)
			return nil
		case transient(err):
			k.setOwner(s) // the node may exist
			continue
		case errors.Is(err, zk.ErrNoNode):
			if err := k.c.ensureContainer(ctx, path.Dir(k.path)); err != nil {
				return err
			}
			continue
		case !errors.Is(err, zk.ErrNodeExists):
			return err
		}
		n, err := k.c.get(ctx, k.path)
		switch {
		case errors.Is(err, zk.ErrNoNode):
			continue
		case err != nil:
			return err
		case n.stat.EphemeralOwner == s.id:
			k.setOwner(s)
			if string(n.data) == string(data) {
				return nil
			}
			_, err := k.c.set(uncancelled, k.path, data, n.stat.Version)
			if err == nil {
				return nil
			}
			changed := errors.Is(err, zk.ErrNoNode) || errors.Is(err, zk.ErrBadVersion)
			if !transient(err) && !changed {
				return err
			}
		// An earlier session of this client has created the node.
		case n.stat.EphemeralOwner == before && before != 0:
			if err := k.c.remove(uncancelled, k.path); err != nil {
				return err
			}
		default:
			return nil
		}
	}
	return k.c.contextError(ctx)
}

func (k *ephemeralNode) setOwner(s *session) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.session = s.id
}
