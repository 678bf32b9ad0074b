package recipes

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
)

// QueueOptions configure a queue. The zero value is a queue in Curator's layout.
type QueueOptions struct {
	Layout Layout
	// LockPath is the directory of the locks on items in Curator's layout. It must be the same for
	// all clients (QueueBuilder.lockPath in Java). "" means the path of the queue followed by
	// -locks. Kazoo's layout ignores it.
	LockPath string
}

// Queue hands out items in the order in which they were added, each to one client at a time, and at
// least once. It is compatible with Curator's DistributedQueue with a lockPath, and with kazoo's
// LockingQueue. Kazoo's Queue can use the entries node of the same queue. It acknowledges an item
// before the work is done, as does Curator's queue without a lockPath.
//
// An item for which Put has returned nil is handed out until a client acknowledges it. It is
// handed out again if the client returns it, if the client's session expires, or if an
// acknowledgement is lost with the session. So the work on an item must be repeatable. While a
// client has an item, no other client has it, within the limits that [Mutex] describes.
// [Item.Context] ends when the item may have been given to others. The order holds only for the
// first time that each item is handed out.
//
// Clients that find no item wait for a mutex, and only its holder watches the queue.
type Queue struct{ *queue }

// NewQueue returns the queue at a path.
func NewQueue(c *Client, dir string, o QueueOptions) *Queue {
	q := newQueue(c, dir, o)
	// In kazoo's layout, other clients may add items with priorities.
	q.fifo = o.Layout == Curator
	return &Queue{q}
}

// Put appends an item. If the connection is lost meanwhile, it tries again, which can add the item
// twice. After an error, the item may have been added.
func (q *Queue) Put(ctx context.Context, data []byte) error {
	if q.layout == Kazoo {
		return q.put(ctx, fmt.Sprintf("entry-%03d-", kazooPriority), data)
	}
	return q.put(ctx, "queue-", data)
}

// queue is the common part of all queues. The items are in one directory, and the locks on them in
// another.
type queue struct {
	c              *Client
	layout         Layout
	entries, locks string
	prefix         string                      // begins the names of the items
	ready          func(name string) time.Time // when an item is due; nil if at once
	compare        func(a, b string) int       // sorts the items, the next one first
	consumers      *Mutex                      // held by the client that watches the queue
	fifo           bool                        // new items are handed out last

	isFarFromEnd atomic.Bool // the last item has got a low sequence number

	mu          sync.Mutex
	sessionNode sessionNode
	backlog     backlog
}

const (
	// maxMisses is the number of items in a row that a consumer may lose to others, before it
	// revises its backlog.
	maxMisses = 4
	// A watch on a queue costs a list of all items. A consumer polls instead, if the next item is
	// due in less than pollPerItem times their number.
	pollInterval, pollPerItem = 100 * time.Millisecond, time.Millisecond
)

// sessionNode is an ephemeral node of a certain session. A transaction checks that it exists, to be
// sure that it runs in that session. Without the check, go-zookeeper could send a request that was
// pending when the session expired in the next session.
type sessionNode struct {
	path    string
	session *session
}

func newQueue(c *Client, dir string, o QueueOptions) *queue {
	dir = path.Clean(dir)
	q := &queue{
		c:       c,
		layout:  o.Layout,
		entries: dir,
		locks:   o.LockPath,
		prefix:  "queue-",
		compare: strings.Compare,
	}
	if q.locks == "" {
		q.locks = dir + "-locks"
	}
	if o.Layout == Kazoo {
		q.entries, q.locks, q.prefix = path.Join(dir, "entries"), path.Join(dir, "taken"), "entry-"
	}
	q.consumers = NewMutex(c, path.Join(q.locks, "waiting"), LockOptions{})
	return q
}

func (q *queue) put(ctx context.Context, prefix string, data []byte) error {
	if q.layout == Curator {
		data = encodeItems(data)
	}
	if err := q.checkNumbersLeft(ctx); err != nil {
		return fmt.Errorf("put into %s: %w", q.entries, err)
	}
	prefix = path.Join(q.entries, prefix)
	for {
		created, err := q.c.create(ctx, prefix, data, zk.FlagSequence)
		if transient(err) {
			continue
		}
		// An item past the end stays, because a consumer may already have it.
		seq, err := parseCreated(prefix, created, q.c.explainRefusal(ctx, q.entries, err))
		q.isFarFromEnd.Store(err == nil && seq < lastSequence/2)
		if errors.Is(err, zk.ErrNoNode) {
			err = q.c.ensure(ctx, q.entries)
			if err == nil {
				continue
			}
		}
		if err != nil {
			return fmt.Errorf("put into %s: %w", q.entries, err)
		}
		return nil
	}
}

// checkNumbersLeft keeps put from adding an item whose name has been used before.
func (q *queue) checkNumbersLeft(ctx context.Context) error {
	if q.isFarFromEnd.Load() {
		return nil
	}
	stat, err := q.c.exists(ctx, q.entries)
	switch {
	case errors.Is(err, zk.ErrNoAuth): // a producer needs no right to read
		return nil
	case stat != nil && isExhausted(stat):
		return errSequenceEnd
	}
	return err
}

// Len returns the number of items, including those that are taken but not acknowledged.
func (q *queue) Len(ctx context.Context) (int, error) {
	stat, err := q.c.exists(ctx, q.entries)
	if err != nil || stat == nil {
		return 0, err
	}
	return int(stat.NumChildren), nil
}

// Item is an item that a client has taken. No other client gets it until the client acknowledges
// it, returns it, or loses its session.
type Item struct {
	Data []byte
	// All contains Data and all other items in the same node, as Curator's putMulti writes them.
	// They are acknowledged together.
	All [][]byte

	q           *queue
	name        string
	sessionNode sessionNode
	unlock      func() error  // calls queue.unlock once
	idle        chan struct{} // contains a value unless a request of Ack is running
	ctx         context.Context
	cancel      context.CancelCauseFunc
}

// Name returns the name of the item's node. It is unique, and the same when the item is handed out
// again.
func (i *Item) Name() string { return i.name }

// TryTake returns an item, or [ErrNotAcquired] if there is none.
func (q *queue) TryTake(ctx context.Context) (*Item, error) {
	item, _, err := q.tryTake(ctx, false)
	if err == nil && item == nil {
		return nil, ErrNotAcquired
	}
	return item, err
}

// Take waits for an item. It returns the context's error, [ErrClosed], or an error of the server.
func (q *queue) Take(ctx context.Context) (*Item, error) {
	item, _, err := q.tryTake(ctx, false)
	for item == nil && err == nil {
		item, err = q.waitAndTake(ctx)
	}
	return item, err
}

// waitAndTake waits for the consumers' mutex, and then for an item. It returns nil if it loses the
// mutex.
func (q *queue) waitAndTake(ctx context.Context) (*Item, error) {
	lease, err := q.consumers.Lock(ctx)
	if err != nil {
		return nil, err
	}
	// Nodes that remain are deleted in the background.
	defer func() { _ = lease.Release(ctx) }()
	for {
		item, more, err := q.tryTake(ctx, true)
		if item != nil || err != nil {
			return item, err
		}
		lost, err := more.wait(ctx, lease.Context(), q.c)
		if lost || err != nil {
			return nil, err
		}
	}
}

// queueEvents are the events that can make an item available: a change of the queue or of the
// locks, or the time.
type queueEvents struct {
	entries, locks <-chan struct{}
	at             time.Time // zero: never
}

func (e queueEvents) wait(ctx, lease context.Context, c *Client) (lost bool, err error) {
	var due <-chan time.Time
	if !e.at.IsZero() {
		timer := time.NewTimer(time.Until(e.at))
		defer timer.Stop()
		due = timer.C
	}
	select {
	case <-e.entries:
	case <-e.locks:
	case <-due:
	case <-lease.Done():
		return true, nil
	case <-ctx.Done():
		return false, c.contextError(ctx)
	}
	return false, nil
}

// tryTake takes the first free item. If there is none, it returns nil, and with watch also the
// events to wait for.
func (q *queue) tryTake(ctx context.Context, watch bool) (*Item, queueEvents, error) {
	for misses := 0; ; misses++ {
		var name string
		var events queueEvents
		isPolling := false
		if misses%maxMisses != 0 || q.reviseBacklog(ctx) {
			q.withBacklog(func(b *backlog) {
				name, events.at = b.claim(q.ready)
				isPolling = time.Until(events.at) < time.Duration(len(b.free))*pollPerItem
			})
		}
		if isEarly := !events.at.IsZero(); isEarly && (isPolling || !watch) {
			events.at = time.Now().Add(min(time.Until(events.at), pollInterval))
			return nil, events, nil
		}
		if name == "" {
			var err error
			if name, events, err = q.claimFromListing(ctx, watch); err != nil {
				return nil, events, fmt.Errorf("take from %s: %w", q.entries, err)
			}
		}
		if name == "" {
			return nil, events, nil
		}
		item, err := q.take(ctx, name)
		if item != nil {
			return item, events, nil
		}
		q.withBacklog(func(b *backlog) {
			b.disown(name)
			if errors.Is(err, errItems) || errors.Is(err, zk.ErrNoAuth) {
				b.forget(name) // a bad item must not block the others
			}
		})
		if err != nil {
			return nil, events, err
		}
	}
}

// take locks an item and reads it. It returns nil if the item is gone or another client has it.
func (q *queue) take(ctx context.Context, name string) (*Item, error) {
	lock, id := path.Join(q.locks, name), []byte(uuid())
	for {
		t, err := q.currentSessionNode(ctx)
		if err != nil {
			return nil, err
		}
		unlock := sync.OnceValue(func() error { return q.unlock(lock, id, t) })
		release := func([]zk.MultiResponse, error) { _ = unlock() }
		read := readAhead(func() (node, error) { return q.c.get(ctx, path.Join(q.entries, name)) })
		results, err := callWithCleanup(ctx, q.c, func(conn *zk.Conn) ([]zk.MultiResponse, error) {
			return conn.Multi(
				&zk.CheckVersionRequest{Path: t.path, Version: -1},
				&zk.CheckVersionRequest{Path: path.Join(q.entries, name), Version: -1},
				&zk.CreateRequest{Path: lock, Data: id, Acl: q.c.acl, Flags: zk.FlagEphemeral})
		}, release)
		switch {
		case errors.Is(err, zk.ErrNodeExists):
			return nil, nil
		case errors.Is(err, zk.ErrNoNode):
			if len(results) > 0 && results[0].Error != nil {
				q.dropSessionNode(t)
				continue
			}
			return nil, nil
		case transient(err):
			if err := q.c.sync(ctx, lock); err != nil {
				q.c.spawn(func() { _ = unlock() })
				return nil, err
			}
			n, err := q.c.get(ctx, lock)
			if err == nil && string(n.data) == string(id) {
				break
			}
			if err != nil && !errors.Is(err, zk.ErrNoNode) {
				q.c.spawn(func() { _ = unlock() })
				return nil, err
			}
			continue
		case err != nil:
			return nil, err
		}
		return q.readItem(ctx, name, read, t, unlock)
	}
}

// readItem reads an item that this client has locked. It returns nil if the item is gone after all.
func (q *queue) readItem(
	ctx context.Context, name string, read func() (node, error), t sessionNode, unlock func() error,
) (*Item, error) {
	n, err := read()
	if err == nil && t.session.ctx.Err() != nil {
		err = zk.ErrNoNode // the lock may be lost
	}
	item := &Item{q: q, name: name, sessionNode: t, unlock: unlock, idle: make(chan struct{}, 1)}
	item.idle <- struct{}{}
	if err == nil {
		item.All = [][]byte{n.data}
		if q.layout == Curator {
			item.All, err = decodeItems(n.data)
			if err != nil {
				err = fmt.Errorf("item %s: %w", path.Join(q.entries, name), err)
			}
		}
	}
	if err != nil {
		q.c.spawn(func() { _ = unlock() })
		if errors.Is(err, zk.ErrNoNode) {
			return nil, nil
		}
		return nil, err
	}
	if len(item.All) > 0 {
		item.Data = item.All[0]
	}
	item.ctx, item.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	stop := context.AfterFunc(t.session.ctx, func() {
		if item.ctx.Err() == nil {
			item.cancel(ErrLost)
			q.c.spawn(func() { _ = item.release() }) // in case the session continues
		}
	})
	context.AfterFunc(item.ctx, func() {
		stop() // otherwise the session keeps the item in memory
		q.withBacklog(func(b *backlog) { b.disown(name) })
	})
	return item, nil
}

// Context returns a context that ends when the item is acknowledged or returned. It ends with
// [ErrLost] when others may have the item.
func (i *Item) Context() context.Context { return i.ctx }

// Ack removes the item from the queue, because the work on it is done. It returns [ErrLost] if the
// item was returned or the session was lost before; the item is then handed out again. After any
// other error, the item may or may not have been removed.
func (i *Item) Ack(ctx context.Context) error {
	tried := false
	for {
		_, err := call(ctx, i.q.c, i.sendAck)
		switch {
		case err == nil:
			i.q.withBacklog(func(b *backlog) { b.forget(i.name); b.deleted++ })
			i.cancel(ErrReleased)
			return nil
		case transient(err):
			tried = true
			continue
		case !errors.Is(err, zk.ErrNoNode) && !errors.Is(err, errItemEnded):
			return fmt.Errorf("acknowledge %s: %w", i.name, err)
		}
		if tried {
			if err := i.q.c.sync(ctx, i.q.entries); err != nil {
				return fmt.Errorf("acknowledge %s: %w", i.name, err)
			}
			stat, err := i.q.c.exists(ctx, path.Join(i.q.entries, i.name))
			if err != nil || stat == nil {
				i.cancel(ErrReleased)
				return err
			}
		}
		i.cancel(ErrLost)
		return ErrLost
	}
}

var errItemEnded = errors.New("the item's context is done")

// sendAck sends one request to delete the item and its lock. It sends nothing after the item's
// context has ended, because the lock may then belong to another client.
func (i *Item) sendAck(conn *zk.Conn) ([]zk.MultiResponse, error) {
	if err := i.q.c.await(context.Background(), i.idle); err != nil {
		return nil, err
	}
	defer func() { i.idle <- struct{}{} }()
	if i.ctx.Err() != nil {
		return nil, errItemEnded
	}
	return conn.Multi(
		&zk.CheckVersionRequest{Path: i.sessionNode.path, Version: -1},
		&zk.DeleteRequest{Path: path.Join(i.q.locks, i.name), Version: -1},
		&zk.DeleteRequest{Path: path.Join(i.q.entries, i.name), Version: -1})
}

// release deletes the lock of an item whose context has ended. It first waits for a running request
// of Ack, which must not arrive after another client has taken the item.
func (i *Item) release() error {
	if err := i.q.c.await(context.Background(), i.idle); err != nil {
		return err
	}
	i.idle <- struct{}{}
	defer i.q.withBacklog(func(b *backlog) { b.putBack(i.name) })
	return i.unlock()
}

// Return gives the item back, so that it is handed out again. If the context ends first, that
// happens in the background.
func (i *Item) Return(ctx context.Context) error {
	i.cancel(ErrReleased)
	result := make(chan error, 1)
	if !i.q.c.spawn(func() { result <- i.release() }) {
		return i.q.c.closeErr
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return i.q.c.contextError(ctx)
	}
}

// unlock deletes the lock of an item if the lock's data is id. It retries until the client is
// closed. It reads the lock before each attempt, because another client may have taken the item
// since a request whose response was lost. The check of the session node fails if the session has
// expired after that read. Calls with the same id must not overlap.
func (q *queue) unlock(lock string, id []byte, t sessionNode) error {
	ctx := context.Background()
	for {
		if err := q.c.sync(ctx, lock); err != nil {
			return err
		}
		n, err := call(ctx, q.c, readNode(lock))
		if err == nil && string(n.data) == string(id) {
			_, err = q.c.multi(ctx,
				&zk.CheckVersionRequest{Path: t.path, Version: -1},
				&zk.DeleteRequest{Path: lock, Version: -1})
		}
		if errors.Is(err, zk.ErrNoNode) {
			return nil // this client no longer has the item
		}
		if !transient(err) {
			return err
		}
	}
}

// currentSessionNode returns the node of the current session.
func (q *queue) currentSessionNode(ctx context.Context) (sessionNode, error) {
	q.mu.Lock()
	t := q.sessionNode
	q.mu.Unlock()
	if t.session != nil && t.session.ctx.Err() == nil {
		return t, nil
	}
	for {
		t.path = path.Join(q.locks, "ticket-"+uuid())
		err := q.c.ensureEphemeral(ctx, t.path)
		if errors.Is(err, zk.ErrNoNode) {
			if err := q.c.ensure(ctx, q.locks); err != nil {
				return t, err
			}
			continue
		}
		if err != nil {
			return t, err
		}
		stat, err := q.c.exists(ctx, t.path)
		if err != nil {
			return t, err
		}
		if stat == nil {
			continue
		}
		t.session = q.c.sessionByID(stat.EphemeralOwner)
		if t.session == nil {
			continue
		}
		q.mu.Lock()
		defer q.mu.Unlock()
		q.sessionNode = t
		return t, nil
	}
}

// dropSessionNode makes currentSessionNode create a new node.
func (q *queue) dropSessionNode(t sessionNode) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.sessionNode == t {
		q.sessionNode = sessionNode{}
	}
}

// The format of Curator's ItemSerializer: a version, then each item after a code and its length,
// then an end code.
const (
	itemsVersion = 0x00010001
	itemCode     = 1
	itemsEnd     = 2
)

func encodeItems(data []byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, itemsVersion)
	b = append(b, itemCode)
	b = binary.BigEndian.AppendUint32(b, uint32(len(data)))
	return append(append(b, data...), itemsEnd)
}

var errItems = errors.New("data is not in the format of Curator's queues")

func decodeItems(b []byte) ([][]byte, error) {
	if len(b) < 4 || binary.BigEndian.Uint32(b) != itemsVersion {
		return nil, errItems
	}
	var all [][]byte
	for b = b[4:]; len(b) > 0; {
		if b[0] == itemsEnd {
			return all, nil
		}
		if b[0] != itemCode || len(b) < 5 {
			return nil, errItems
		}
		n := binary.BigEndian.Uint32(b[1:])
		b = b[5:]
		if uint64(n) > uint64(len(b)) {
			return nil, errItems
		}
		all = append(all, b[:n:n])
		b = b[n:]
	}
	return nil, errItems
}
