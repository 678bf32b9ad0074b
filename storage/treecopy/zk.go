package treecopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"zebu/internal/client"
	"zebu/internal/sys/sleep"
	"zebu/proto"
)

const (
	// batchBytes and batchOps limit the size of a transaction. batchBytes is half of the default of
	// jute.maxbuffer. batchOps limits how long the server is busy with one request.
	batchBytes = 512 << 10
	batchOps   = 500
	// maxAttempts is how often a request is sent if the connection breaks before the reply. The
	// number is limited because some requests break it every time, for example if the reply is
	// larger than jute.maxbuffer.
	maxAttempts = 3
	// closeTimeout is the time limit for closing a session.
	closeTimeout = 2 * time.Second
)

// Auth is an identity for ZooKeeper's addauth.
type Auth struct{ Scheme, Credentials string }

// zkStore is a path of a ZooKeeper cluster.
type zkStore struct {
	servers          string
	root             string
	reconnectTimeout time.Duration
	auths            []Auth
	dial             client.DialFunc // nil for plain text
	login            client.Login    // nil without SASL
	batch            int             // largest transaction in bytes; write lowers it
	guarded          bool            // changes fail if the node is not as it was compared

	borrowed    bool              // the caller owns the session, so it is never replaced
	unconfirmed func(changes int) // see PlanOptions

	c          atomic.Pointer[client.Client]
	queue      atomic.Pointer[changeQueue] // set by watch
	landmarks  landmarks[nodeMark]
	renewing   *semaphore.Weighted // a lock that a check can give up on
	events     sync.Map            // *client.Client -> the number of its forwarded events
	eventLoops sync.WaitGroup
}

// borrowZK returns a guarded store that uses an open session.
func borrowZK(c *client.Client, root string) *zkStore {
	z := &zkStore{root: root, batch: batchBytes, guarded: true, borrowed: true}
	z.c.Store(c)
	return z
}

// openZK connects to a ZooKeeper cluster and adds the identities.
func openZK(
	ctx context.Context, l Location, auths []Auth, reconnectTimeout time.Duration,
) (*zkStore, error) {
	z := &zkStore{
		servers:          strings.Join(l.Servers, ","),
		root:             l.Root,
		reconnectTimeout: reconnectTimeout,
		auths:            auths,
		login:            l.Login,
		batch:            batchBytes,
		renewing:         semaphore.NewWeighted(1),
	}
	z.dial = l.Dial
	if z.dial == nil && l.TLS != nil {
		dialer, err := l.TLS.load()
		if err != nil {
			return nil, &OptionError{fmt.Errorf("%v: %w", l, err)}
		}
		z.dial = dialer.DialContext
	}
	c, err := z.connect(ctx)
	if err != nil {
		return nil, fmt.Errorf("%v: %w", l, err)
	}
	z.c.Store(c)
	z.forwardEvents(c)
	return z, nil
}

// connect opens a session and adds the identities.
func (z *zkStore) connect(ctx context.Context) (*client.Client, error) {
	c, err := client.New(client.Options{
		Servers:          z.servers,
		ReconnectTimeout: z.reconnectTimeout,
		Dial:             z.dial,
		Login:            z.login,
	})
	if err != nil {
		return nil, err
	}
	for _, a := range z.auths {
		if err = c.AddAuth(ctx, a.Scheme, []byte(a.Credentials)); err != nil {
			err = fmt.Errorf("addauth %s: %w", a.Scheme, err)
			break
		}
	}
	if err == nil {
		_, err = c.Exists(ctx, "/", false)
		if errors.Is(err, proto.ErrNoAuth) {
			err = nil
		}
	}
	if err != nil {
		z.closeSession(c)
		return nil, err
	}
	return c, nil
}

// closeSession closes a session. If the server cannot be reached, the session expires by itself.
func (z *zkStore) closeSession(c *client.Client) {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.Close(ctx)
}

// forwardEvents reads the events of a session and reports them to z.queue. It reads them even if
// there is no queue, because a full event channel would delay replies.
func (z *zkStore) forwardEvents(c *client.Client) {
	count := new(atomic.Uint64)
	z.events.Store(c, count)
	z.eventLoops.Go(func() {
		defer z.events.Delete(c)
		var lost time.Time
		for e := range c.Events() {
			switch f := z.queue.Load(); {
			case f == nil:
			case e.Path != "":
				if path, ok := relative(z.root, e.Path); ok {
					f.add(path)
				}
			case e.State == client.Connecting:
				lost = time.Now()
			// The client has set the persistent watches again, but there are no events for changes
			// made while it was disconnected.
			case e.State == client.Connected && !lost.IsZero():
				f.resync(lost)
			}
			count.Add(1)
		}
	})
}

// forwarded returns the number of events that have been read from a session.
func (z *zkStore) forwarded(c *client.Client) uint64 {
	if count, open := z.events.Load(c); open {
		return count.(*atomic.Uint64).Load()
	}
	return c.Queued()
}

// session returns the current session.
func (z *zkStore) session() *client.Client { return z.c.Load() }

// renew makes one attempt to replace the session old and to set the watch again.
func (z *zkStore) renew(ctx context.Context, old *client.Client) error {
	if err := z.renewing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer z.renewing.Release(1)
	if z.session() != old {
		return nil
	}
	c, err := z.connect(ctx)
	if err != nil {
		return err
	}
	z.forwardEvents(c)
	f := z.queue.Load()
	if f != nil {
		err = cmp.Or(z.checkHistory(ctx, c), c.AddWatch(ctx, z.root, proto.AddWatchRecursive))
	}
	if err != nil {
		z.closeSession(c)
		return err
	}
	z.c.Store(c)
	z.closeSession(old)
	if f != nil {
		f.resync(time.Now())
	}
	return nil
}

// renewPatiently calls renew until it reaches a server, or the reconnect timeout has passed.
func (z *zkStore) renewPatiently(ctx context.Context, old *client.Client) error {
	for deadline := time.Now().Add(z.reconnectTimeout); ; {
		err := z.renew(ctx, old)
		if !errors.Is(err, proto.ErrConnectionLoss) || time.Now().After(deadline) ||
			!sleep.For(ctx, time.Second) {
			return err
		}
	}
}

// do calls f. It calls f again if the session has expired, or if the connection broke before the
// reply. It returns a *nodeError if the server refuses the request, or if the connection breaks
// every time.
func (z *zkStore) do(ctx context.Context, f func(*client.Client) error) error {
	for try := 1; ; try++ {
		c := z.session()
		err := f(c)
		var lost *client.ConnectionError
		var code proto.ErrCode
		var path *client.PathError
		switch {
		case err == nil:
			return nil
		case errors.Is(err, proto.ErrSessionExpired) && z.borrowed:
			return err
		case errors.Is(err, proto.ErrSessionExpired), c != z.session():
			if err := z.renewPatiently(ctx, c); err != nil {
				return err
			}
			try = 0
		case errors.As(err, &lost):
			if !lost.Lost {
				return err
			}
			if try == maxAttempts {
				return &nodeError{
					fmt.Errorf("%w (%d times; larger than jute.maxbuffer?)", err, maxAttempts),
				}
			}
		case errors.As(err, &code), errors.As(err, &path):
			return &nodeError{err}
		default:
			return err
		}
	}
}

func (z *zkStore) begin(ctx context.Context) (int, error) {
	err := z.do(ctx, func(c *client.Client) error { return z.checkHistory(ctx, c) })
	if err != nil && !isNodeError(err) {
		return 0, err
	}
	total := -1
	if z.borrowed { // old servers close the connection at the next request
		return total, nil
	}
	err = z.do(ctx, func(c *client.Client) error {
		n, err := c.Descendants(ctx, z.root)
		if err == nil {
			total = n + 1
		}
		return err
	})
	if isNodeError(err) { // the node does not exist, or the server is older than 3.6
		err = nil
	}
	return total, err
}

func (z *zkStore) read(ctx context.Context, path string, acl bool) (*node, error) {
	abs := join(z.root, path)
	var n *node
	err := z.do(ctx, func(c *client.Client) error {
		n = &node{}
		var both errgroup.Group
		if acl {
			both.Go(func() (err error) {
				n.acl, _, err = c.ACL(ctx, abs)
				return err
			})
		}
		data, stat, err := c.Get(ctx, abs, false)
		aclErr := both.Wait()
		if err == nil && z.queue.Load() != nil {
			z.landmarks.record(int64(lastChange(&stat)), &nodeMark{path: abs, stat: stat})
		}
		n.data, n.ephemeral, n.czxid = data, stat.EphemeralOwner != 0, stat.Czxid
		n.version, n.aclVersion, n.counter = stat.Version, stat.Aversion, counterOf(&stat)
		if err == nil && stat.NumChildren > 0 {
			n.children, _, err = c.Children(ctx, abs, false)
		}
		if err == nil {
			err = aclErr
		}
		return err
	})
	if errors.Is(err, proto.ErrNoNode) {
		return nil, nil
	}
	return n, err
}

// missingParents returns the absolute paths of the missing nodes above the root, from the top.
func (z *zkStore) missingParents(ctx context.Context) (above []string, err error) {
	for path := parent(z.root); path != "/"; path = parent(path) {
		var exists bool
		err := z.do(ctx, func(c *client.Client) error {
			_, err := c.Exists(ctx, path, false)
			exists = err == nil
			if errors.Is(err, proto.ErrNoNode) {
				err = nil
			}
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		if exists {
			break
		}
		above = append(above, path)
	}
	slices.Reverse(above)
	return above, nil
}

func (z *zkStore) prepare(ctx context.Context) error {
	above, err := z.missingParents(ctx)
	for i := 0; i < len(above) && err == nil; i++ {
		err = z.createParent(ctx, client.Create{Path: above[i], ACL: openACL()})
	}
	return err
}

// createParent creates a node above the root, unless it exists.
func (z *zkStore) createParent(ctx context.Context, n client.Create) error {
	err := z.do(ctx, func(c *client.Client) error {
		_, _, err := c.Create(ctx, n)
		return err
	})
	if err != nil && !errors.Is(err, proto.ErrNodeExists) {
		return fmt.Errorf("%s: %w", n.Path, err)
	}
	return nil
}

func (z *zkStore) write(ctx context.Context, changes []change, done outcome) error {
	skipped := map[string]bool{}
	for len(changes) > 0 {
		n := z.batchLength(changes)
		batch, err := z.admit(ctx, changes[:n], skipped, done)
		if err == nil {
			err = z.writeBatch(ctx, batch, done)
		}
		if errors.Is(err, errSplit) {
			continue
		}
		if err != nil {
			return err
		}
		changes = changes[n:]
	}
	return nil
}

// batchLength returns how many changes fit into the next transaction.
func (z *zkStore) batchLength(changes []change) (n int) {
	for size := 0; n < min(len(changes), batchOps); n++ {
		size += len(z.root) + changes[n].size()
		// An import may stop after any batch, which must not leave temporary ACLs on other nodes.
		isAlone := z.guarded && (changes[n].protection != nil || changes[0].protection != nil)
		if n > 0 && (size > z.batch || isAlone) {
			break
		}
	}
	return n
}

// admit checks and protects the nodes of a batch, and returns the changes that may be written. It
// reports the others, and adds their paths to skipped, which omits later changes of these nodes.
func (z *zkStore) admit(
	ctx context.Context, batch []change, skipped map[string]bool, done outcome,
) (admitted []change, err error) {
	errs := make([]error, len(batch))
	var requests sync.WaitGroup
	for i := range batch {
		switch ch := &batch[i]; {
		case skipped[ch.path]:
		case ch.protection != nil:
			requests.Go(func() { errs[i] = z.protect(ctx, ch) })
		case z.guarded && ch.czxid != 0:
			requests.Go(func() { errs[i] = z.checkIdentity(ctx, ch) })
		}
	}
	requests.Wait()
	for i := range batch {
		switch ch := &batch[i]; {
		case skipped[ch.path]:
		case errs[i] == nil:
			admitted = append(admitted, *ch)
		default:
			skipped[ch.path] = true
			if err := done.report(ch, errs[i]); err != nil {
				return nil, err
			}
		}
	}
	return admitted, nil
}

// checkIdentity returns [ErrChanged] if z is guarded, and a client has deleted a node and created
// it again. The version does not show that, and a transaction cannot check the czxid.
func (z *zkStore) checkIdentity(ctx context.Context, ch *change) error {
	if !z.guarded {
		return nil
	}
	return z.do(ctx, func(c *client.Client) error {
		stat, err := c.Exists(ctx, join(z.root, ch.path), false)
		if err == nil && stat.Czxid != ch.czxid {
			return &nodeError{ErrChanged}
		}
		if errors.Is(err, proto.ErrNoNode) {
			return nil
		}
		return err
	})
}

// errSplit reports that a batch must be written again in smaller transactions.
var errSplit = errors.New("the transaction may be larger than jute.maxbuffer")

// writeBatch makes changes in one transaction, or one by one if the server refuses that.
func (z *zkStore) writeBatch(ctx context.Context, batch []change, done outcome) (err error) {
	var ops []client.Op
	size := 0
	for i := range batch {
		size += len(z.root) + batch[i].size()
		if batch[i].kind != setACL {
			ops = append(ops, z.op(&batch[i]))
		}
	}
	if len(ops) > 0 {
		err = z.send(ctx, len(ops), func(c *client.Client) error { return c.Multi(ctx, ops) })
	}
	switch refused := isNodeError(err); {
	case refused && errors.Is(err, proto.ErrConnectionLoss) && len(ops) > 1:
		z.batch = size / 2
		return errSplit
	case refused:
		return z.applyOneByOne(ctx, batch, done)
	case err == nil:
		return z.finishBatch(ctx, batch, done)
	}
	return err
}

// send is like do, for a request with n changes.
func (z *zkStore) send(ctx context.Context, n int, f func(*client.Client) error) error {
	return z.do(ctx, func(c *client.Client) error {
		err := f(c)
		lost, ok := errors.AsType[*client.ConnectionError](err)
		unknown := (ok && lost.Lost) || (err != nil && ctx.Err() != nil)
		if unknown && z.unconfirmed != nil {
			z.unconfirmed(n)
		}
		return err
	})
}

// op converts a change to an operation of a transaction.
func (z *zkStore) op(ch *change) client.Op {
	o := client.Op{
		Op:      proto.OpCreate,
		Path:    join(z.root, ch.path),
		Data:    ch.data,
		ACL:     ch.acl,
		Version: z.expectedVersion(ch),
		Mode:    ch.mode,
		TTL:     ch.ttl,
	}
	switch ch.kind {
	case setData:
		o.Op = proto.OpSetData
	case remove:
		o.Op = proto.OpDelete
	}
	return o
}

func (z *zkStore) expectedVersion(ch *change) int32 {
	if z.guarded {
		return ch.version
	}
	return client.AnyVersion
}

// applyOneByOne makes each change in its own request, after the common transaction has failed.
func (z *zkStore) applyOneByOne(ctx context.Context, changes []change, done outcome) error {
	for i := range changes {
		ch := &changes[i]
		err := z.send(ctx, 1, func(c *client.Client) error { return z.applyChange(ctx, c, ch) })
		if err := done.report(ch, err); err != nil {
			return err
		}
	}
	return nil
}

// applyChange makes a single change. A create overwrites an existing node unless z is guarded, and
// a removal accepts a missing one.
func (z *zkStore) applyChange(ctx context.Context, c *client.Client, ch *change) error {
	abs := join(z.root, ch.path)
	var err error
	switch ch.kind {
	case create:
		_, _, err = c.Create(ctx, ch.request(abs))
		if z.guarded || !errors.Is(err, proto.ErrNodeExists) {
			break
		}
		err = overwrite(ctx, c, abs, ch)
	case setData:
		_, err = c.Set(ctx, abs, ch.data, z.expectedVersion(ch))
	case setACL:
		_, err = c.SetACL(ctx, abs, ch.acl, z.expectedVersion(ch))
	case remove:
		err = c.Delete(ctx, abs, z.expectedVersion(ch))
		if errors.Is(err, proto.ErrNoNode) {
			err = nil
		}
		if errors.Is(err, proto.ErrNotEmpty) {
			err = &nodeError{errNotEmpty}
		}
	}
	if errors.Is(err, proto.ErrNodeExists) || errors.Is(err, proto.ErrBadVersion) {
		return checkApplied(ctx, c, abs, ch)
	}
	return err
}

func (c *change) request(abs string) client.Create {
	return client.Create{Path: abs, Data: c.data, ACL: c.acl, Mode: c.mode, TTL: c.ttl}
}

// checkApplied returns an error unless a node is as a refused change would leave it. That is so if
// only the reply to an earlier attempt was lost.
func checkApplied(ctx context.Context, c *client.Client, abs string, ch *change) error {
	data, _, err := c.Get(ctx, abs, false)
	var acl []proto.ACL
	if err == nil {
		acl, _, err = c.ACL(ctx, abs)
	}
	hasData := ch.kind == setACL || bytes.Equal(data, ch.data)
	hasACL := ch.kind == setData || mayBeSameACL(ch.acl, acl)
	if err == nil && (ch.kind == remove || !hasData || !hasACL) {
		return &nodeError{ErrChanged}
	}
	return err
}

// finishBatch changes the ACLs of a batch whose transaction has succeeded, because a multi cannot
// contain setACL. Then it reports all changes of the batch.
func (z *zkStore) finishBatch(ctx context.Context, batch []change, done outcome) (first error) {
	errs := make([]error, len(batch))
	var requests sync.WaitGroup
	for i := range batch {
		if ch := &batch[i]; ch.kind == setACL {
			requests.Go(func() {
				errs[i] = z.send(ctx, len(batch), func(c *client.Client) error {
					return z.applyChange(ctx, c, ch)
				})
			})
		}
	}
	requests.Wait()
	for i := range batch {
		first = cmp.Or(first, done.report(&batch[i], errs[i]))
	}
	return first
}

func (z *zkStore) watch(ctx context.Context, f *changeQueue) error {
	z.queue.Store(f)
	err := z.do(ctx, func(c *client.Client) error {
		return c.AddWatch(ctx, z.root, proto.AddWatchRecursive)
	})
	if err != nil {
		return fmt.Errorf("set a persistent recursive watch, which needs ZooKeeper 3.6: %w", err)
	}
	return nil
}

func (z *zkStore) reserved(path string) bool {
	return z.session().Root() == "" && isReserved(join(z.root, path))
}

func (z *zkStore) accepts(path string) bool {
	return path == "/" || (!z.reserved(path) && client.CheckPath(path) == nil)
}

// hasQuotas reports whether the server is known to have quotas at or below the root.
func (z *zkStore) hasQuotas(ctx context.Context) bool {
	stat, err := z.syncedStat(ctx, join("/zookeeper/quota", z.root))
	return err == nil && stat.NumChildren > 0
}

// isReserved reports whether a path is /zookeeper or below it.
func isReserved(abs string) bool {
	return abs == "/zookeeper" || strings.HasPrefix(abs, "/zookeeper/")
}

func (z *zkStore) close() {
	z.closeSession(z.session())
	z.eventLoops.Wait()
}
