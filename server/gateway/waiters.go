package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// This file has the calls that wait for a lock or an election. Each puts a key under the name, and
// the oldest key wins. A call that fails deletes its key.
//
// The caller may meanwhile have repeated the call with the same lease, and so with the same key. A
// late deletion must not take the lock from it. So every call writes the key, even if it exists,
// and deletes it only if that write is still the last one. To succeed, it must be the last writer
// when the key is the oldest. A later call then succeeds immediately, and so deletes nothing.

// defaultLockTTL is the time to live of the lease for a call that names none, in seconds.
const defaultLockTTL = 60

var errWatchEnded = errors.New("the watch on the previous waiter has ended")

// lockServer is etcd's Lock service.
type lockServer struct {
	v3lockpb.LockServer
	server *Server
}

// Lock implements v3lockpb.LockServer.
func (s lockServer) Lock(
	ctx context.Context, r *v3lockpb.LockRequest,
) (*v3lockpb.LockResponse, error) {
	put := func(key string, lease clientv3.LeaseID) clientv3.Op {
		isNew := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
		create := clientv3.OpPut(key, "", clientv3.WithLease(lease))
		return clientv3.OpTxn([]clientv3.Cmp{isNew}, []clientv3.Op{create}, []clientv3.Op{rewrite(key)})
	}
	kv, header, err := s.server.acquire(ctx, r.Name, r.Lease, put)
	if err != nil {
		return nil, err
	}
	return &v3lockpb.LockResponse{Header: header, Key: kv.Key}, nil
}

// electionServer is etcd's Election service.
type electionServer struct {
	v3electionpb.ElectionServer
	server *Server
}

// Campaign implements v3electionpb.ElectionServer.
func (s electionServer) Campaign(
	ctx context.Context, r *v3electionpb.CampaignRequest,
) (*v3electionpb.CampaignResponse, error) {
	put := func(key string, lease clientv3.LeaseID) clientv3.Op {
		return clientv3.OpPut(key, string(r.Value), clientv3.WithLease(lease))
	}
	kv, header, err := s.server.acquire(ctx, r.Name, r.Lease, put)
	if err != nil {
		return nil, err
	}
	leader := v3electionpb.LeaderKey{
		Name:  r.Name,
		Key:   kv.Key,
		Rev:   kv.CreateRevision,
		Lease: kv.Lease,
	}
	return &v3electionpb.CampaignResponse{Header: header, Leader: &leader}, nil
}

// acquire waits until the lease's key is the oldest under name. put returns the write of that key.
func (s *Server) acquire(
	ctx context.Context, name []byte, lease int64, put func(string, clientv3.LeaseID) clientv3.Op,
) (*mvccpb.KeyValue, *pb.ResponseHeader, error) {
	id := clientv3.LeaseID(lease)
	if id == clientv3.NoLease {
		granted, err := s.local.Grant(ctx, defaultLockTTL)
		if err != nil {
			return nil, nil, s.orStopped(err)
		}
		id = granted.ID
	}
	prefix := string(name) + "/"
	key := fmt.Sprintf("%s%x", prefix, id)
	oldest := clientv3.OpGet(prefix, clientv3.WithFirstCreate()...)
	queued, err := s.local.Txn(ctx).Then(put(key, id), clientv3.OpGet(key), oldest).Commit()
	if err != nil {
		return nil, nil, s.orStopped(err)
	}
	kv := queued.Responses[1].GetResponseRange().Kvs[0]
	if string(queued.Responses[2].GetResponseRange().Kvs[0].Key) == key {
		return kv, queued.Header, nil
	}
	var header *pb.ResponseHeader
	if err = s.awaitTurn(ctx, prefix, kv); err == nil {
		header, err = s.confirm(ctx, kv)
	}
	if err != nil {
		s.withdraw(ctx, kv)
		return nil, nil, s.orStopped(err)
	}
	return kv, header, nil
}

// confirm checks that kv still exists. If another call has written it since, confirm writes it too.
func (s *Server) confirm(ctx context.Context, kv *mvccpb.KeyValue) (*pb.ResponseHeader, error) {
	key := string(kv.Key)
	now, err := s.local.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	if len(now.Kvs) == 0 {
		return nil, concurrency.ErrSessionExpired
	}
	if now.Kvs[0].ModRevision == kv.ModRevision {
		return now.Header, nil
	}
	isSame := clientv3.Compare(clientv3.CreateRevision(key), "=", kv.CreateRevision)
	written, err := s.local.Txn(ctx).If(isSame).Then(rewrite(key)).Commit()
	if err != nil {
		return nil, err
	}
	if !written.Succeeded {
		return nil, concurrency.ErrSessionExpired
	}
	return written.Header, nil
}

func rewrite(key string) clientv3.Op {
	return clientv3.OpPut(key, "", clientv3.WithIgnoreValue(), clientv3.WithIgnoreLease())
}

// awaitTurn waits until no key under prefix is older than kv. A stop of the server ends it. If a
// stop interrupted the put instead, the key could stay.
func (s *Server) awaitTurn(ctx context.Context, prefix string, kv *mvccpb.KeyValue) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	previous := append(clientv3.WithLastCreate(), clientv3.WithMaxCreateRev(kv.CreateRevision-1))
	for {
		ahead, err := s.local.Get(ctx, prefix, previous...)
		if err != nil || len(ahead.Kvs) == 0 {
			return err
		}
		if err := s.awaitDeletion(ctx, string(ahead.Kvs[0].Key), ahead.Header.Revision); err != nil {
			return err
		}
	}
}

func (s *Server) awaitDeletion(ctx context.Context, key string, since int64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	isDeletion := func(e *clientv3.Event) bool { return e.Type == mvccpb.DELETE }
	var err error
	for r := range s.local.Watch(ctx, key, clientv3.WithRev(since)) {
		if slices.ContainsFunc(r.Events, isDeletion) {
			return nil
		}
		err = r.Err()
	}
	return cmp.Or(err, ctx.Err(), errWatchEnded)
}

// withdraw deletes a failed call's key with the caller's permissions, unless it has been written
// since. Only the end of a stop interrupts it. If it fails, the key stays until its lease ends.
func (s *Server) withdraw(ctx context.Context, kv *mvccpb.KeyValue) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(s.local.Ctx(), cancel)()
	key := string(kv.Key)
	isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", kv.ModRevision)
	_, _ = s.local.Txn(ctx).If(isUnchanged).Then(clientv3.OpDelete(key)).Commit() // see above
}

// orStopped replaces err during a stop, so that the caller continues at another member.
func (s *Server) orStopped(err error) error {
	if s.stopping.Err() != nil {
		return errStopped
	}
	return err
}
