package recipes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/go-zookeeper/zk"
)

// Layout selects the names of the nodes. Programs that share a lock must use the same layout.
type Layout int

// The supported layouts.
const (
	Curator Layout = iota // Apache Curator, and the Lock type of go-zookeeper
	Kazoo                 // kazoo, for Python
)

// waitQueue is a directory in which clients queue for a lock, a lease or leadership. Each has an
// ephemeral node, and they are served in the order of the sequence numbers.
//
// A node's name consists of a GUID, a marker such as "lock-", and the sequence number. After a lost
// connection, the GUID shows whether the node was created.
type waitQueue struct {
	c       *Client
	dir     string
	layout  Layout
	marker  string   // marks this client's nodes
	markers []string // mark all nodes in this queue; other nodes in the directory are ignored
	data    []byte
	// findPredecessor returns the node to wait for, given the nodes before this client's in order.
	// If it is nil, that is the last of them.
	findPredecessor func(before []contender) (contender, bool)
}

// contender is a node in a waitQueue.
type contender struct {
	dir, name string
	marker    string
	seq       int32
	czxid     int64    // set only for this client's own nodes
	owner     *session // set only for this client's own nodes
}

func (c contender) path() string { return path.Join(c.dir, c.name) }

// parse parses a name that ends in one of the markers and a sequence number.
func (q *waitQueue) parse(name string) (contender, bool) {
	if len(name) < 10 {
		return contender{}, false
	}
	digits := len(name) - 10
	if prefix, ok := strings.CutSuffix(name[:digits], "-"); ok && q.endsWithMarker(prefix) {
		digits-- // the minus sign of a sequence number that has overflowed
	}
	seq, err := strconv.ParseInt(name[digits:], 10, 32)
	if err != nil {
		return contender{}, false
	}
	for _, m := range q.markers {
		if strings.HasSuffix(name[:digits], m) {
			return contender{dir: q.dir, name: name, marker: m, seq: int32(seq)}, true
		}
	}
	return contender{}, false
}

func (q *waitQueue) endsWithMarker(prefix string) bool {
	return slices.ContainsFunc(q.markers, func(m string) bool {
		return strings.HasSuffix(prefix, m)
	})
}

// contenders returns the nodes of the queue in order.
func (q *waitQueue) contenders(ctx context.Context) ([]contender, error) {
	names, err := q.c.children(ctx, q.dir)
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return nil, err
	}
	var contenders []contender
	for _, n := range names {
		if p, ok := q.parse(n); ok {
			contenders = append(contenders, p)
		}
	}
	slices.SortFunc(contenders, func(a, b contender) int {
		// Negative numbers come last.
		return cmp.Or(cmp.Compare(uint32(a.seq), uint32(b.seq)), cmp.Compare(a.name, b.name))
	})
	return contenders, nil
}

// acquire adds a node to the queue and waits for its turn. If try is set, it returns ErrNotAcquired
// instead of waiting.
func (q *waitQueue) acquire(ctx context.Context, try bool) (contender, error) {
	for {
		list := func() ([]contender, error) { return q.contenders(ctx) }
		first := list
		p, err := q.enqueue(ctx, func() { first = readAhead(list) })
		if err != nil {
			return contender{}, err
		}
		err = q.wait(ctx, p, try, first)
		if err == nil {
			return p, nil
		}
		q.c.removeFailedAttempt(ctx, p.path(), err)
		if !errors.Is(err, ErrLost) {
			return contender{}, err
		}
	}
}

// namePrefix returns the beginning of a new name, up to the marker.
func (q *waitQueue) namePrefix() string {
	if q.layout == Kazoo {
		return strings.ReplaceAll(uuid(), "-", "")
	}
	return "_c_" + uuid() + "-"
}

// enqueue creates a node at the end of the queue. It creates exactly one, even if the connection is
// lost. It calls onCreated a round trip before it returns the node, so that the caller can read
// ahead.
func (q *waitQueue) enqueue(ctx context.Context, onCreated func()) (contender, error) {
	for {
		s, err := q.c.session(ctx)
		if err != nil {
			return contender{}, err
		}
		prefix := q.namePrefix()
		name, err := q.createOnce(ctx, s, prefix)
		if err != nil {
			if errors.Is(err, ErrLost) && ctx.Err() == nil {
				continue
			}
			return contender{}, err
		}
		p, ok := q.parse(name)
		if !ok {
			q.c.removeAsync(path.Join(q.dir, name))
			return contender{}, fmt.Errorf("%s: the server returned the name %q", q.dir, name)
		}
		if isPastEnd(p.seq) { // the order of such nodes is unknown
			q.c.removeFailedAttempt(ctx, p.path(), errSequenceEnd)
			return contender{}, errSequenceEnd
		}
		onCreated()
		stat, err := q.c.exists(ctx, p.path())
		if err != nil {
			q.c.removeAsync(p.path())
			return contender{}, err
		}
		if stat == nil {
			continue // expired or deleted meanwhile
		}
		p.owner, p.czxid = q.c.sessionByID(stat.EphemeralOwner), stat.Czxid
		if p.owner == nil {
			q.c.removeAsync(p.path())
			continue
		}
		return p, nil
	}
}

// ensureDir creates the directory. In Curator's layout it is a container. In kazoo's it is
// persistent, because kazoo checks only once that the directory exists.
func (q *waitQueue) ensureDir(ctx context.Context) error {
	if q.layout == Kazoo {
		return q.c.ensure(ctx, q.dir)
	}
	return q.c.ensureContainer(ctx, q.dir)
}

// createOnce creates exactly one node and returns its name. It returns ErrLost if the session has
// ended and there is no node.
func (q *waitQueue) createOnce(ctx context.Context, s *session, prefix string) (string, error) {
	discard := func(created string, err error) {
		if err == nil {
			q.c.removeAsync(created)
		} else if transient(err) {
			_, _ = q.findLostNode(context.Background(), prefix, true) // ends with the client
		}
	}
	for {
		created, err := q.c.createWithCleanup(ctx, path.Join(q.dir, prefix+q.marker), q.data,
			zk.FlagEphemeralSequential, discard)
		switch {
		case err == nil:
			return path.Base(created), nil
		case errors.Is(err, zk.ErrNoNode):
			if err := q.ensureDir(ctx); err != nil {
				return "", err
			}
			continue
		case !transient(err):
			return "", q.c.explainRefusal(ctx, q.dir, err)
		}
		// Look for the node even if s has ended, because the ZooKeeper session may still exist.
		name, err := q.findLostNode(ctx, prefix, false)
		if err != nil {
			q.c.spawn(func() { _, _ = q.findLostNode(context.Background(), prefix, true) })
		}
		if err != nil || name != "" {
			return name, err
		}
		if s.ctx.Err() != nil {
			return "", ErrLost
		}
	}
}

// findLostNode returns the node that a request without a response has created, or "". If discard is
// set, it deletes the node.
//
// The result is final. The server that answers sync has applied all requests that were accepted
// before. Requests from the old connection that were not accepted by then never will be, because
// the session has moved to the new connection.
func (q *waitQueue) findLostNode(ctx context.Context, prefix string, discard bool) (string, error) {
	if err := q.c.sync(ctx, q.dir); err != nil {
		return "", err
	}
	contenders, err := q.contenders(ctx)
	if err != nil {
		return "", err
	}
	found := ""
	for _, p := range contenders {
		switch {
		case !strings.HasPrefix(p.name, prefix):
		case found == "" && !discard:
			found = p.name
		default:
			q.c.removeAsync(p.path())
		}
	}
	return found, nil
}

// wait waits for the node's turn. It returns ErrLost if the node or its session is gone first.
// It gets the first list of the contenders from first.
func (q *waitQueue) wait(
	ctx context.Context, c contender, try bool, first func() ([]contender, error),
) error {
	for contenders, err := first(); ; contenders, err = q.contenders(ctx) {
		if err != nil {
			return err
		}
		i := slices.IndexFunc(contenders, func(o contender) bool { return o.name == c.name })
		if i < 0 || c.owner.ctx.Err() != nil {
			return ErrLost
		}
		before, blocked := q.predecessor(contenders[:i])
		switch {
		case !blocked:
			return nil
		case try:
			return ErrNotAcquired
		}
		w, err := q.c.watchNode(ctx, before.path())
		if errors.Is(err, zk.ErrNoNode) {
			continue
		}
		if err != nil {
			return err
		}
		select {
		case <-w.triggered:
		case <-c.owner.ctx.Done():
			return ErrLost
		case <-ctx.Done():
			return q.c.contextError(ctx)
		}
	}
}

func (q *waitQueue) predecessor(contenders []contender) (contender, bool) {
	if q.findPredecessor != nil {
		return q.findPredecessor(contenders)
	}
	if len(contenders) == 0 {
		return contender{}, false
	}
	return contenders[len(contenders)-1], true
}
