package treecopy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/sleep"
)

const (
	// etcdOps is the largest number of operations in a transaction. It is etcd's default for
	// --max-txn-ops.
	etcdOps = 128
	// requestTimeout is the timeout of one request.
	requestTimeout = 10 * time.Second
)

// pageSize is the number of keys per request when keys are listed. Tests lower it.
var pageSize int64 = 5000

// etcdStore is a prefix of etcd keys. The path /a/b stands for the key PREFIX/a/b, and the root for
// the key PREFIX.
type etcdStore struct {
	c                *clientv3.Client
	prefix           string
	reconnectTimeout time.Duration
	allKeys          bool         // the prefix is empty, and keys need not begin with a slash
	guarded          bool         // paths are whole keys, and a change fails if its key has changed
	delivered        atomic.Int64 // the revision up to which the watch has reported all events
	landmarks        landmarks[mvccpb.KeyValue]
	stop             context.CancelFunc
	tasks            sync.WaitGroup

	mu    sync.Mutex
	index *index
	rev   int64 // revision of the index
}

// openEtcd connects to an etcd cluster.
func openEtcd(ctx context.Context, l Location, reconnectTimeout time.Duration) (*etcdStore, error) {
	if l.Conn != nil {
		c := clientv3.NewCtxClient(ctx)
		c.KV = clientv3.NewKVFromKVClient(pb.NewKVClient(l.Conn), c)
		c.Watcher = clientv3.NewWatchFromWatchClient(pb.NewWatchClient(l.Conn), c)
		e := &etcdStore{c: c, prefix: l.Root, index: newIndex(), reconnectTimeout: reconnectTimeout}
		return e, nil
	}
	config := clientv3.Config{
		Endpoints:   l.Servers,
		Username:    l.User,
		Password:    l.Password,
		DialTimeout: requestTimeout,
		Logger:      zap.NewNop(),
		// The server has the limit. That of the client would be 2 MiB.
		MaxCallSendMsgSize: math.MaxInt32,
	}
	if l.TLS != nil {
		dialer, err := l.TLS.load()
		if err != nil {
			return nil, &OptionError{fmt.Errorf("%v: %w", l, err)}
		}
		config.TLS = dialer.StandardConfig()
	}
	reached, probeErr := probe(ctx, l.Servers, config.TLS)
	if reached && probeErr != nil {
		return nil, fmt.Errorf("%v: %w", l, probeErr)
	}
	// If no server could be reached, try etcd's client all the same: a server may start meanwhile,
	// and the client supports proxies.
	c, err := clientv3.New(config)
	e := &etcdStore{c: c, prefix: l.Root, index: newIndex()}
	if err == nil {
		if _, err = e.get(ctx, e.key("/"), clientv3.WithCountOnly()); err != nil {
			err = errors.Join(err, c.Close())
		}
	}
	if err != nil && probeErr != nil && Unreachable(err) {
		err = probeErr
	}
	if err != nil {
		return nil, fmt.Errorf("%v: %w", l, err)
	}
	e.reconnectTimeout = reconnectTimeout
	return e, nil
}

// key returns the key of a path. It returns "" if the path is the root and the prefix is empty;
// etcd has no empty key.
func (e *etcdStore) key(path string) string {
	if e.guarded {
		return path
	}
	return e.prefix + suffixOf(path)
}

// below returns the range of the keys below the root.
func (e *etcdStore) below() (from, end string) {
	if e.allKeys {
		return "\x00", "\x00"
	}
	return e.prefix + "/", clientv3.GetPrefixRangeEnd(e.prefix + "/")
}

// do calls f until it succeeds, fails permanently, or the reconnect timeout has passed. All
// requests of a copy can be repeated safely.
func (e *etcdStore) do(ctx context.Context, f func(context.Context) error) error {
	deadline := time.Now().Add(e.reconnectTimeout)
	for {
		once, cancel := context.WithTimeout(ctx, requestTimeout)
		err := f(once)
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
		code := status.Code(err)
		var etcdErr rpctypes.EtcdError
		if errors.As(err, &etcdErr) {
			code = etcdErr.Code()
		}
		switch {
		case code == codes.Unavailable, code == codes.DeadlineExceeded,
			errors.Is(err, context.DeadlineExceeded):
			if time.Now().After(deadline) {
				return err
			}
			if !sleep.For(ctx, 200*time.Millisecond) {
				return err
			}
		case code == codes.Unknown, code == codes.Canceled, code == codes.Unauthenticated:
			return err
		default:
			return &nodeError{err}
		}
	}
}

// Unreachable reports whether err means that an etcd cluster could not be reached.
func Unreachable(err error) bool {
	var connectErr *ConnectError
	return errors.As(err, &connectErr) || status.Code(err) == codes.Unavailable ||
		errors.Is(err, context.DeadlineExceeded)
}

func (e *etcdStore) get(
	ctx context.Context, key string, o ...clientv3.OpOption,
) (*clientv3.GetResponse, error) {
	if key == "" {
		key = "\x00"
	}
	e.mu.Lock()
	seen := e.rev
	e.mu.Unlock()
	var r *clientv3.GetResponse
	err := e.do(ctx, func(ctx context.Context) (err error) {
		r, err = e.c.Get(ctx, key, o...)
		return err
	})
	if err == nil && r.Header.Revision < seen {
		return nil, ErrWentBack
	}
	return r, err
}

// begin lists all keys at one revision.
func (e *etcdStore) begin(ctx context.Context) (int, error) {
	if err := e.check(ctx); err != nil {
		return 0, err
	}
	for {
		x, rev, err := e.list(ctx)
		if errors.Is(err, rpctypes.ErrCompacted) {
			continue
		}
		if err != nil {
			return 0, err
		}
		e.mu.Lock()
		if rev >= e.rev { // otherwise the watch has newer data
			e.index, e.rev = x, rev
		}
		e.mu.Unlock()
		return x.count(), nil
	}
}

func (e *etcdStore) list(ctx context.Context) (x *index, rev int64, err error) {
	x = newIndex()
	add := func(kv *mvccpb.KeyValue) {
		x.add(pathOf(string(kv.Key[len(e.prefix):])))
		e.landmarks.record(kv.ModRevision, kv)
	}
	if e.prefix != "" {
		err = e.scan(ctx, e.prefix, "", &rev, add)
	}
	if err == nil {
		from, end := e.below()
		err = e.scan(ctx, from, end, &rev, add)
	}
	return x, rev, err
}

// scan calls f for the keys of a range, without their values. If rev is not nil, all pages are read
// at that revision, which the first page sets if it is 0.
func (e *etcdStore) scan(
	ctx context.Context, from, end string, rev *int64, f func(*mvccpb.KeyValue),
) error {
	var at int64
	for more := true; more; {
		if rev != nil {
			at = *rev
		}
		r, err := e.get(ctx, from, clientv3.WithRange(end), clientv3.WithKeysOnly(),
			clientv3.WithLimit(pageSize), clientv3.WithRev(at))
		if err != nil {
			return err
		}
		if rev != nil && at == 0 {
			*rev = r.Header.Revision
		}
		for _, kv := range r.Kvs {
			f(kv)
			from = string(kv.Key) + "\x00"
		}
		more = r.More && len(r.Kvs) > 0
	}
	return nil
}

func (e *etcdStore) currentIndex() *index {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.index
}

func (e *etcdStore) read(ctx context.Context, path string, _ bool) (*node, error) {
	key, children := e.currentIndex().lookup(path)
	n := &node{children: children, noKey: true}
	if key {
		r, err := e.get(ctx, e.key(path))
		if err != nil {
			return nil, err
		}
		if len(r.Kvs) > 0 {
			n.data, n.ephemeral, n.noKey = r.Kvs[0].Value, r.Kvs[0].Lease != 0, false
		}
	}
	if n.noKey && len(children) == 0 && path != "/" {
		return nil, nil
	}
	return n, nil
}

func (e *etcdStore) counter(context.Context, string) (int32, error) { return 0, nil }

// prepare does nothing: an etcd key needs no parents.
func (e *etcdStore) prepare(context.Context) error { return nil }

func (e *etcdStore) write(ctx context.Context, changes []change, done outcome) error {
	for len(changes) > 0 {
		seen := map[string]bool{} // etcd accepts each key once in a transaction
		size, n := 0, 0
		for ; n < min(len(changes), etcdOps); n++ {
			ch := &changes[n]
			size += len(e.key(ch.path)) + ch.size()
			if n > 0 && (size > batchBytes || seen[ch.path]) {
				break
			}
			seen[ch.path] = true
		}
		if err := e.writeBatch(ctx, changes[:n], done); err != nil {
			return err
		}
		changes = changes[n:]
	}
	return nil
}

// writeBatch makes changes in one transaction, or one by one if that fails.
func (e *etcdStore) writeBatch(ctx context.Context, batch []change, done outcome) error {
	result := e.transact(ctx, batch)
	for i := range batch {
		var err error
		switch ch := &batch[i]; {
		case len(batch) > 1 && isNodeError(result):
			err = e.writeBatch(ctx, batch[i:i+1], done)
		case result != nil, e.guarded:
			err = done.report(ch, result)
		default:
			e.currentIndex().update(ch.path, ch.kind != remove)
			err = done(ch, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// transact makes changes in one transaction.
func (e *etcdStore) transact(ctx context.Context, batch []change) error {
	var unchanged []clientv3.Cmp
	ops := make([]clientv3.Op, len(batch))
	for i, ch := range batch {
		key := e.key(ch.path)
		ops[i] = clientv3.OpPut(key, string(ch.data))
		if ch.kind == remove {
			ops[i] = clientv3.OpDelete(key)
		}
		if e.guarded {
			unchanged = append(unchanged, clientv3.Compare(clientv3.ModRevision(key), "=", ch.revision))
		}
	}
	var r *clientv3.TxnResponse
	err := e.do(ctx, func(ctx context.Context) (err error) {
		r, err = e.c.Txn(ctx).If(unchanged...).Then(ops...).Commit()
		return err
	})
	if err != nil || r.Succeeded {
		return err
	}
	if ch := batch[0]; len(batch) == 1 { // perhaps only the reply to an earlier attempt was lost
		now, err := e.get(ctx, ch.path)
		if err != nil {
			return err
		}
		written := ch.kind != remove && now.Count > 0 && bytes.Equal(now.Kvs[0].Value, ch.data)
		if written || (ch.kind == remove && now.Count == 0) {
			return nil
		}
	}
	return &nodeError{ErrChanged}
}

// watch reports events from the revision of the listing on. If the watch breaks, for example
// because etcd has compacted the revision, watch lists the keys again and requests a comparison of
// everything.
func (e *etcdStore) watch(ctx context.Context, f *changeQueue) error {
	if _, err := e.begin(ctx); err != nil {
		return err
	}
	ctx, e.stop = context.WithCancel(ctx)
	e.tasks.Go(func() {
		for ctx.Err() == nil {
			e.follow(ctx, f)
			if !sleep.For(ctx, time.Second) {
				return
			}
			if _, err := e.begin(ctx); err == nil {
				f.resync(time.Now())
			}
		}
	})
	return nil
}

// follow reports events until the watch breaks.
func (e *etcdStore) follow(ctx context.Context, f *changeQueue) {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	e.mu.Lock()
	rev := e.rev
	e.mu.Unlock()
	e.delivered.Store(rev)
	from, end := e.below()
	if e.prefix != "" {
		from = e.prefix
	}
	for r := range e.c.Watch(ctx, from, clientv3.WithRange(end), clientv3.WithRev(rev+1)) {
		if r.Err() != nil {
			return
		}
		for _, ev := range r.Events {
			suffix := string(ev.Kv.Key[len(e.prefix):])
			if suffix != "" && suffix[0] != '/' && !e.allKeys {
				continue // sorts between the prefix and the keys below it
			}
			e.handleEvent(ev, pathOf(suffix), f)
		}
		if n := len(r.Events); n > 0 {
			e.delivered.Store(r.Events[n-1].Kv.ModRevision)
		} else if r.IsProgressNotify() {
			e.delivered.Store(r.Header.Revision)
		}
	}
}

// handleEvent updates the index and reports the paths that changed.
//
// The index may come from a listing that is newer than the event. It is then wrong for this key
// until the later event of the same key arrives.
func (e *etcdStore) handleEvent(ev *clientv3.Event, path string, f *changeQueue) {
	e.mu.Lock()
	x := e.index
	e.rev = max(e.rev, ev.Kv.ModRevision)
	e.mu.Unlock()
	if ev.Type == mvccpb.PUT {
		e.landmarks.record(ev.Kv.ModRevision, ev.Kv)
	}
	for _, p := range x.update(path, ev.Type == mvccpb.PUT) {
		f.add(p)
	}
}

func (e *etcdStore) reserved(string) bool { return false }

// accepts refuses the empty key, and keys that would be outside the prefix.
func (e *etcdStore) accepts(path string) bool {
	return e.key(path) != "" && (e.allKeys || !isBare(path))
}

func (e *etcdStore) close() {
	if e.stop != nil {
		e.stop()
	}
	_ = e.c.Close() // all writes have been acknowledged
	e.tasks.Wait()
}
