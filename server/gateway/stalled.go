package gateway

import (
	"context"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// errStalled makes clients continue at another server.
var errStalled = status.Error(codes.Unavailable, "etcdserver: server makes no progress")

// hasPeers reports whether clients may have another server to go to.
func (s *Server) hasPeers() bool {
	config := s.Node.Status().Config
	return config != nil && len(config.Members) > 1
}

// maxHang is how long a stalled member keeps the streams of clients that may never restore them.
const maxHang = time.Minute

// endlessMethods are the streams that wait for the node. Downloads and health checks do not.
var endlessMethods = []string{
	"/etcdserverpb.Watch/Watch",
	"/etcdserverpb.Lease/LeaseKeepAlive",
	"/v3electionpb.Election/Observe",
}

// endStalledStreams is called while the node is stalled, with the time that has passed. It ends the
// streams of etcd's Go client, which restores them, and those that require a leader. The others
// continue after the stall, unless it lasts for maxHang and there are other servers.
func (s *Server) endStalledStreams(stalledFor time.Duration) {
	all := stalledFor >= maxHang && s.hasPeers()
	s.streams.mu.Lock()
	defer s.streams.mu.Unlock()
	for o := range s.streams.open {
		method, _ := grpc.Method(o.ctx)
		if slices.Contains(endlessMethods, method) && (all || o.needsLeader || isGoClient(o.ctx)) {
			o.cancel(errStalled)
		}
	}
}

// outlastStall calls attempt, a request on a stream, again while a stall makes it time out. An
// error would end the stream, which helps only a client with another server and no watches to lose.
func (s *Server) outlastStall(hasWatches bool, attempt func() error) error {
	for {
		err := attempt()
		if err != rpctypes.ErrGRPCTimeout || !s.Node.Stalled() || (!hasWatches && s.hasPeers()) {
			return err
		}
	}
}

// checkProgress must precede every health check.
func (s *Server) checkProgress() error {
	if !s.Node.Responsive() {
		return errStalled
	}
	return nil
}

// healthServer is gRPC's Health service. It reports NOT_SERVING while the node hangs.
type healthServer struct {
	*health.Server
	s *Server
}

func (s *Server) newHealthServer() *healthServer { return &healthServer{health.NewServer(), s} }

func (h *healthServer) update() {
	serving := healthpb.HealthCheckResponse_SERVING
	if h.s.checkProgress() != nil {
		serving = healthpb.HealthCheckResponse_NOT_SERVING
	}
	h.SetServingStatus("", serving)
}

// Check implements healthpb.HealthServer.
func (h *healthServer) Check(
	ctx context.Context, r *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	h.update()
	return h.Server.Check(ctx, r)
}

// List implements healthpb.HealthServer.
func (h *healthServer) List(
	ctx context.Context, r *healthpb.HealthListRequest,
) (*healthpb.HealthListResponse, error) {
	h.update()
	return h.Server.List(ctx, r)
}

// Watch implements healthpb.HealthServer. It updates the status once in each election timeout.
func (h *healthServer) Watch(
	r *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer,
) error {
	h.update()
	ended := make(chan error, 1)
	go func() { ended <- h.Server.Watch(r, stream) }()
	ticker := time.NewTicker(h.s.ElectionTimeout)
	defer ticker.Stop()
	for {
		select {
		case err := <-ended:
			return err
		case <-ticker.C:
			h.update()
		}
	}
}
