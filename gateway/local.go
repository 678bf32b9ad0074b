package gateway

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/proxy/grpcproxy/adapter"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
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
	c.Watcher = callersWatcher{clientv3.NewWatchFromWatchClient(watches, c)}
	return c
}

// noKeepAlives is a client for leases that never renews one. Each call of a lock or an election
// starts keepalives for its lease and cancels them at once. clientv3 would sometimes send one all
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

// callersWatcher uses a separate stream for each caller's watches. clientv3 shares a stream between
// all watches with the same outgoing metadata, and such a stream has the permissions of the caller
// that opened it. So Watch adds the caller's credentials to the metadata.
type callersWatcher struct{ clientv3.Watcher }

// Watch implements clientv3.Watcher.
func (w callersWatcher) Watch(
	ctx context.Context, key string, o ...clientv3.OpOption,
) clientv3.WatchChan {
	var credentials []string
	for _, field := range []string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		for _, token := range metadata.ValueFromIncomingContext(ctx, field) {
			credentials = append(credentials, field, token)
		}
	}
	if p, ok := peer.FromContext(ctx); ok && p.AuthInfo != nil {
		// its certificate may identify the user
		credentials = append(credentials, "peer", p.Addr.String())
	}
	return w.Watcher.Watch(metadata.AppendToOutgoingContext(ctx, credentials...), key, o...)
}
