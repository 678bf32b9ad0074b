package gateway

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/sleep"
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
