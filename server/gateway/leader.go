package gateway

import (
	"context"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/sys/sleep"
	"zebu/proto"
)

// leaderRetry is the pause between two attempts if the node reports at once that there is no
// leader.
const leaderRetry = 10 * time.Millisecond

// maxWithoutLeader is the number of election timeouts without a leader after which the server ends
// the streams of clients that require one, as in etcd.
const maxWithoutLeader = 3

// errNotJoined is the error of a server that has had no leader since it started. Its text is not
// "no leader", because that makes clientv3 end a watch for good. After any other Unavailable error
// clientv3 continues at the next server. An etcd server does not answer at all before it has joined
// its cluster, which has the same effect.
var errNotJoined = status.Error(codes.Unavailable,
	"etcdserver: server has not joined the cluster yet")

// hasLeader reports whether this server knows a leader now.
func (s *Server) hasLeader() bool {
	_, leader := s.Node.Term()
	if leader == proto.NoServer {
		return false
	}
	if !s.joined.Load() {
		s.joined.Store(true)
	}
	if s.leaderless.Load() != 0 {
		s.leaderless.Store(0)
	}
	return true
}

// awaitLeader waits for a leader for up to the election timeout. It returns earlier if the client
// cancels the call or the server stops.
//
// A follower of zebu knows at once that its leader has failed. A follower of etcd detects it only
// after the election timeout, and until then accepts calls that require a leader. Clients rely on
// that: when the leader fails, their watches move to another server during the election. Later,
// etcd refuses at once, so that clients have the time to try another server.
func (s *Server) awaitLeader(ctx context.Context) error {
	if s.hasLeader() {
		return nil
	}
	if s.joined.Load() && s.leaderless.Load() > 1 {
		return s.noLeaderError()
	}
	bounded, cancel := context.WithTimeout(ctx, s.ElectionTimeout)
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	for {
		if s.Node.ReadIndex(bounded) == nil || s.hasLeader() {
			return nil
		}
		if !sleep.For(bounded, leaderRetry) {
			break
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if s.stopping.Err() != nil {
		return errStopped
	}
	return s.noLeaderError()
}

// noLeaderError returns the error for clients that require a leader when there is none.
func (s *Server) noLeaderError() error {
	if s.joined.Load() {
		return rpctypes.ErrGRPCNoLeader
	}
	return errNotJoined
}

// watchLeader ends the streams of clients that require a leader when there has been none for
// maxWithoutLeader election timeouts. It also ends streams while the node is stalled.
func (s *Server) watchLeader(ctx context.Context) {
	ticker := time.NewTicker(s.ElectionTimeout)
	defer ticker.Stop()
	var stalledFor time.Duration
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if s.Node.Stalled() {
			s.endStalledStreams(stalledFor)
			stalledFor += s.ElectionTimeout
		} else {
			stalledFor = 0
		}
		if s.hasLeader() {
			continue
		}
		without := s.leaderless.Add(1)
		if without >= maxWithoutLeader {
			s.streams.end(s.noLeaderError(), true)
		}
	}
}
