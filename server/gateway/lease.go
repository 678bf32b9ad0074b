package gateway

import (
	"context"
	"errors"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

// leaseServer is etcd's Lease service.
type leaseServer struct{ *Server }

// LeaseGrant implements pb.LeaseServer.
func (s *leaseServer) LeaseGrant(
	ctx context.Context, r *pb.LeaseGrantRequest,
) (*pb.LeaseGrantResponse, error) {
	if err := s.checkQuota(ctx, r); err != nil {
		return nil, err
	}
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	result, err := s.propose(ctx, r)
	if err != nil {
		return nil, err
	}
	resp := result.Response.(*pb.LeaseGrantResponse)
	s.fill(resp.Header)
	return resp, nil
}

// LeaseRevoke implements pb.LeaseServer.
func (s *leaseServer) LeaseRevoke(
	ctx context.Context, r *pb.LeaseRevokeRequest,
) (*pb.LeaseRevokeResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	result, err := s.propose(ctx, r)
	if err != nil {
		return nil, err
	}
	resp := result.Response.(*pb.LeaseRevokeResponse)
	s.fill(resp.Header)
	return resp, nil
}

// maxRenewals is how many keepalives of one stream may be in progress. Each waits for a round trip
// to a quorum, so one at a time would be too slow for a client with many leases.
const maxRenewals = 128

// errStreamCanceled is how most streams of keepalives end. It saves the conversions to a status.
var errStreamCanceled = status.FromContextError(context.Canceled).Err()

// LeaseKeepAlive implements pb.LeaseServer. It answers requests in their order, as in etcd. For a
// lease that does not exist it returns TTL 0.
func (s *leaseServer) LeaseKeepAlive(stream pb.Lease_LeaseKeepAliveServer) error {
	ended := make(chan error, 1)
	end := func(err error) {
		select {
		case ended <- err:
		default: // the first reason counts
		}
	}
	// This is a separate goroutine because it may still wait for the client when the server ends
	// the stream.
	go func() { end(s.keepAlive(stream, end)) }()
	select {
	case <-stream.Context().Done():
		if err := context.Cause(stream.Context()); err != context.Canceled {
			return err
		}
		return errStreamCanceled
	case err := <-ended:
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
}

// keepAlive answers requests, and returns why there are no more. Many clients open a stream for
// each keepalive, so it answers the first request without the cost of overlapRenewals.
func (s *leaseServer) keepAlive(stream pb.Lease_LeaseKeepAliveServer, end func(error)) error {
	ctx := stream.Context()
	first, err := s.nextKeepAlive(ctx, stream)
	if err != nil {
		return err
	}
	if err := s.renew(ctx, first); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := stream.Send(first); err != nil {
		return err
	}
	second, err := s.nextKeepAlive(ctx, stream)
	if err != nil {
		return err
	}
	return s.overlapRenewals(stream, second, end)
}

// nextKeepAlive receives a request, checks the permission, and returns the answer without its TTL.
func (s *leaseServer) nextKeepAlive(
	ctx context.Context, stream pb.Lease_LeaseKeepAliveServer,
) (*pb.LeaseKeepAliveResponse, error) {
	r, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	if err := s.outlastStall(false, func() error { return s.permit(ctx, r) }); err != nil {
		return nil, err
	}
	// The header has the revision from before the renewal. With a later one, the lease could seem
	// to be alive at a revision at which it had been revoked.
	return &pb.LeaseKeepAliveResponse{Header: s.header(), ID: r.ID}, nil
}

// renew renews the lease of an answer, and sets its TTL.
func (s *leaseServer) renew(ctx context.Context, resp *pb.LeaseKeepAliveResponse) error {
	attempt := func() (err error) {
		resp.TTL, err = s.Node.Renew(ctx, mvcc.LeaseID(resp.ID))
		return err
	}
	return s.outlastStall(false, func() error { return s.retryRefused(ctx, attempt) })
}

// overlapRenewals starts a renewal for next and for each further request. A renewal that fails
// calls end. overlapRenewals returns why there are no more requests, after all renewals have ended.
func (s *leaseServer) overlapRenewals(
	stream pb.Lease_LeaseKeepAliveServer, next *pb.LeaseKeepAliveResponse, end func(error),
) (err error) {
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	var renewals errgroup.Group
	renewals.SetLimit(maxRenewals)
	defer func() { _ = renewals.Wait() }()
	last := make(chan struct{}) // closed when the last request has been answered
	close(last)
	for ctx.Err() == nil {
		resp, previous, own := next, last, make(chan struct{})
		last = own
		renewals.Go(func() error {
			defer close(own)
			err := s.renew(ctx, resp)
			<-previous
			if err == nil && ctx.Err() == nil {
				err = stream.Send(resp)
			}
			if err != nil {
				end(err)
				cancel()
			}
			return nil
		})
		next, err = s.nextKeepAlive(ctx, stream)
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// LeaseTimeToLive implements pb.LeaseServer. For a lease that does not exist it returns TTL -1.
func (s *leaseServer) LeaseTimeToLive(
	ctx context.Context, r *pb.LeaseTimeToLiveRequest,
) (*pb.LeaseTimeToLiveResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	if err := s.readIndex(ctx); err != nil {
		return nil, err
	}
	id := mvcc.LeaseID(r.ID)
	var left int64
	err := s.callBounded(ctx, func(bounded context.Context) (err error) {
		left, err = s.Node.Remaining(bounded, id)
		return err
	})
	if err != nil {
		return nil, err
	}
	return readLeases(ctx, s.Server, r, func(state *mvcc.Store) *pb.LeaseTimeToLiveResponse {
		header := &pb.ResponseHeader{Revision: state.Revision()}
		resp := &pb.LeaseTimeToLiveResponse{Header: header, ID: r.ID, TTL: -1}
		lease, ok := state.Lease(id)
		if !ok || left < 0 {
			return resp
		}
		resp.TTL, resp.GrantedTTL = left, lease.TTL
		if r.Keys {
			for _, key := range state.LeaseKeys(id) {
				resp.Keys = append(resp.Keys, []byte(key))
			}
		}
		return resp
	})
}

// LeaseLeases implements pb.LeaseServer.
func (s *leaseServer) LeaseLeases(
	ctx context.Context, r *pb.LeaseLeasesRequest,
) (*pb.LeaseLeasesResponse, error) {
	return readLeases(ctx, s.Server, r, func(state *mvcc.Store) *pb.LeaseLeasesResponse {
		resp := &pb.LeaseLeasesResponse{Header: &pb.ResponseHeader{Revision: state.Revision()}}
		for _, lease := range state.Leases() {
			resp.Leases = append(resp.Leases, &pb.LeaseStatus{ID: int64(lease.ID)})
		}
		return resp
	})
}

// leaseList is a response that can list many keys or leases.
type leaseList interface {
	Size() int
	GetHeader() *pb.ResponseHeader
}

// readLeases makes such a response. It does not keep one while it waits for memory.
func readLeases[T leaseList](
	ctx context.Context, s *Server, r mvcc.Message, read func(*mvcc.Store) T,
) (T, error) {
	return makeAnswer(ctx, s, func(grow func(int) error) (resp T, err error) {
		err = s.read(ctx, r, func(state *mvcc.Store) error {
			resp = read(state)
			return nil
		})
		if err != nil {
			return resp, err
		}
		s.fill(resp.GetHeader())
		return resp, grow(resp.Size())
	})
}
