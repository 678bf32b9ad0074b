package gateway

import (
	"context"

	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

// This file ends the calls that wait for a lock or an election when the server stops.
//
// Such a call has put a key, and watches the one before it. If it is cancelled, it tries to delete
// its key through the local client. That must be over before the caller gets its answer. The caller
// may repeat the call at another member, find the key and get the lock, and a late deletion would
// then give the lock to a second client. So the local client is closed only after these calls, or
// when the time for the stop is over.
//
// A stop cancels a call only while it watches. If it did so during the put, the key would stay.

// lockServer is etcd's Lock service.
type lockServer struct {
	v3lockpb.LockServer
	stopping context.Context
}

// Lock implements v3lockpb.LockServer.
func (s lockServer) Lock(
	ctx context.Context, r *v3lockpb.LockRequest,
) (*v3lockpb.LockResponse, error) {
	return waitUntilStop(ctx, s.stopping, s.LockServer.Lock, r)
}

// electionServer is etcd's Election service.
type electionServer struct {
	v3electionpb.ElectionServer
	stopping context.Context
}

// Campaign implements v3electionpb.ElectionServer.
func (s electionServer) Campaign(
	ctx context.Context, r *v3electionpb.CampaignRequest,
) (*v3electionpb.CampaignResponse, error) {
	return waitUntilStop(ctx, s.stopping, s.ElectionServer.Campaign, r)
}

// cancelKey is the key of the function that cancels a waiting call, in the call's context.
type cancelKey struct{}

// waitUntilStop makes a call that its watches can cancel with cancelAtStop.
func waitUntilStop[Request, Response any](
	ctx, stopping context.Context, call func(context.Context, Request) (Response, error), r Request,
) (Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	resp, err := call(context.WithValue(ctx, cancelKey{}, cancel), r)
	if err != nil && stopping.Err() != nil {
		err = errStopped
	}
	return resp, err
}

// cancelAtStop cancels the call of waitUntilStop to which ctx belongs when the server stops, unless
// forget is called before. It does nothing for other calls.
func cancelAtStop(ctx, stopping context.Context) (forget func() bool) {
	cancel, ok := ctx.Value(cancelKey{}).(context.CancelFunc)
	if !ok {
		return func() bool { return false }
	}
	return context.AfterFunc(stopping, cancel)
}
