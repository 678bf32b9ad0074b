package gateway

import (
	"context"
	"errors"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/sleep"
	"zebu/quorum"
	"zebu/server/internal/optional"
)

// A quorum of the new voters must acknowledge a reconfiguration. So the second voter of a cluster
// must already follow the leader when it gets its vote. It is added as a learner, and the learners
// of a single voter connect as followers.

const promotePause = 100 * time.Millisecond

// errPendingChange is the answer of [Node.Reconfigure] while another change is not committed.
var errPendingChange = status.Error(codes.Unavailable,
	"zebu: another reconfiguration is in progress")

// afterPendingChange repeats a change of members while another one is in its way. Clients cannot
// avoid that, because the leader promotes the second member by itself.
func afterPendingChange[Request, Response any](ctx context.Context, s *clusterServer,
	change func(context.Context, Request) (Response, error), r Request,
) (Response, error) {
	waiting, cancel := context.WithTimeout(ctx, s.RequestTimeout)
	defer cancel()
	for {
		response, err := change(ctx, r)
		if !errors.Is(err, errPendingChange) || !sleep.For(waiting, promotePause) {
			return response, err
		}
	}
}

// hasOneVoter reports whether the next voter is the second. It is false for servers with a zoo.cfg,
// which can follow the leader before they are added.
func (s *clusterServer) hasOneVoter() bool {
	_, hasZooCfg := s.Membership.(serverLines)
	config := s.Node.Status().Config
	return !hasZooCfg && config != nil && config.Voters().Len() == 1
}

// promoteObserver promotes the second voter if it runs an earlier version, which connects as a
// follower only while it is no member. So it removes the learner and adds it as a voter. If that
// fails, it adds it as a learner again. It continues if the client disconnects.
func (s *clusterServer) promoteObserver(m quorum.Member) ([]*pb.Member, error) {
	versions, ok := s.Membership.(optional.VersionedMembership)
	if ok && versions.FollowsSingleVoter(m.ID) {
		return nil, rpctypes.ErrGRPCLearnerNotReady
	}
	ctx, cancel := context.WithTimeout(s.stopping, s.RequestTimeout)
	defer cancel()
	// If this fails, the removal may have been committed nevertheless.
	_, _ = s.reconfigure(ctx, "", strconv.FormatInt(int64(m.ID), 10))
	for sleep.For(ctx, promotePause) {
		if members, err := s.reconfigure(ctx, serverLine(&m), ""); err == nil {
			return members, nil
		}
	}
	m.Observer = true
	if _, err := s.reconfigure(s.stopping, serverLine(&m), ""); err != nil {
		return nil, err
	}
	return nil, rpctypes.ErrGRPCLearnerNotReady
}
