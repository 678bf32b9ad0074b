package gateway

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
)

// localClient returns a client that calls the services of this server directly. etcd's services for
// locks and elections need it, because they are written as clients. They pass on the context of the
// original call, so their requests have the permissions of its user.
func (s *Server) localClient() *clientv3.Client {
	c := clientv3.NewCtxClient(context.Background(), clientv3.WithZapLogger(s.Log))
	c.KV = clientv3.NewKVFromKVClient(adapter.KvServerToKvClient(&kvServer{s}), c)
	leases := adapter.LeaseServerToLeaseClient(&leaseServer{s})
	c.Lease = noKeepAlives{clientv3.NewLeaseFromLeaseClient(leases, c, time.Second)}
	watches := adapter.WatchServerToWatchClient(&watchServer{Server: s})
	open := func() clientv3.Watcher { return clientv3.NewWatchFromWatchClient(watches, c) }
	c.Watcher = callersWatcher{Watcher: open(), open: open}
	return c
}

// noKeepAlives is a client for leases that never renews one. The calls of etcd's Election service
// start keepalives for their lease and cancel them at once. clientv3 would sometimes send one all
// the same. It would also start goroutines, and Close can wait for ever if it comes at that moment.
type noKeepAlives struct{ clientv3.Lease }

// KeepAlive implements clientv3.Lease.
func (noKeepAlives) KeepAlive(
	context.Context, clientv3.LeaseID,
) (<-chan *clientv3.LeaseKeepAliveResponse, error) {
	ended := make(chan *clientv3.LeaseKeepAliveResponse)
	close(ended)
	return ended, nil
}

// callersWatcher opens a stream for each watch, and closes it when the watch's context ends.
//
// clientv3 would share one stream. It would have the permissions of the caller that opened it. And
// it would hang if many watches were cancelled at once, because a local stream has no buffers: both
// ends would wait until the other one reads.
type callersWatcher struct {
	clientv3.Watcher // for the other methods, which etcd's services do not call
	open             func() clientv3.Watcher
}

// Watch implements clientv3.Watcher.
func (w callersWatcher) Watch(
	ctx context.Context, key string, o ...clientv3.OpOption,
) clientv3.WatchChan {
	own := w.open()
	context.AfterFunc(ctx, func() { _ = own.Close() })
	return own.Watch(ctx, key, o...)
}
