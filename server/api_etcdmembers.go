package server

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/server/internal/keyspace"
	"zebu/zab"
)

// Members returns the committed configuration of the ensemble.
func (a *etcdAPI) Members() *quorum.Config {
	if p := a.loop.role.Load(); p != nil && p.config != nil {
		return p.config
	}
	return &a.env.Config.Quorum.Config
}

// EtcdURLs asks the leader for the client URLs of the etcd API. The result contains the servers
// that have sent theirs to the leader.
func (a *etcdAPI) EtcdURLs(ctx context.Context) (map[proto.ServerID]string, error) {
	if !a.loop.isMember() {
		return nil, nil
	}
	c, err := a.call(ctx, replica.Call{Kind: replica.ClientURLs})
	return c.URLs, err
}

// Reconfigure changes the members of the ensemble. The arguments have the format of ZooKeeper's
// reconfig. It returns the new configuration.
func (a *etcdAPI) Reconfigure(ctx context.Context, joining, leaving string) (string, error) {
	if !a.loop.isMember() {
		return "", grpcstatus.Error(codes.Unimplemented,
			"zebu: a standalone server cannot be reconfigured")
	}
	c := &replica.Reconfiguration{Joining: joining, Leaving: leaving}
	if _, err := a.call(ctx, replica.Call{Reconfig: c}); err != nil {
		return "", err
	}
	switch c.Code {
	case proto.OK:
		return c.Config, nil
	case proto.ErrReconfigDisabled:
		return "", grpcstatus.Error(codes.FailedPrecondition,
			"zebu: reconfigEnabled is false on the leader")
	case proto.ErrNewConfigNoQuorum:
		return "", rpctypes.ErrGRPCUnhealthy
	case proto.ErrReconfigInProgress:
		return "", grpcstatus.Error(codes.Unavailable,
			"zebu: another reconfiguration is in progress")
	}
	return "", grpcstatus.Errorf(codes.InvalidArgument, "zebu: reconfig: %v", c.Code)
}

// MoveLeader transfers leadership to another voter. This server must be the leader. MoveLeader
// returns when this server follows the new leader.
func (a *etcdAPI) MoveLeader(ctx context.Context, to proto.ServerID) error {
	if !a.loop.isMember() {
		return rpctypes.ErrGRPCBadLeaderTransferee
	}
	before, _ := a.Term()
	err := a.transfer(ctx, to)
	switch {
	case err == nil:
	case errors.Is(err, mvcc.ErrNoLeader), errors.Is(err, zab.ErrEnded):
		return rpctypes.ErrGRPCNotLeader
	case errors.Is(err, replica.ErrTransferAborted):
		return rpctypes.ErrGRPCTimeout
	case errors.Is(err, zab.ErrBadSuccessor):
		return grpcstatus.Errorf(codes.Unavailable,
			"zebu: server %d is not in sync with the leader", to)
	case errors.Is(err, zab.ErrTransferInProgress):
		return grpcstatus.Error(codes.Unavailable,
			"zebu: another leadership transfer is in progress")
	case errors.Is(err, zab.ErrReconfigPending):
		return grpcstatus.Error(codes.Unavailable, "zebu: a reconfiguration is in progress")
	default:
		return err
	}
	return a.awaitLeader(ctx, before, to)
}

// awaitLeader waits until a leader has been elected in an epoch after before. It returns an error
// if that is not the server want.
func (a *etcdAPI) awaitLeader(ctx context.Context, before proto.Epoch, want proto.ServerID) error {
	for {
		epoch, leader := a.Term()
		switch {
		case epoch <= before || leader == proto.NoServer:
		case leader == want:
			return nil
		default:
			return grpcstatus.Errorf(codes.Aborted,
				"zebu: server %d was elected instead of server %d", leader, want)
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return ctx.Err()
		case <-a.env.Stopped():
			return keyspace.ErrStopped
		}
	}
}
