package server

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/keyspace"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
)

// splitKeyMembers returns the leader and the followers.
func splitKeyMembers(all ...*keyMember) (leader *keyMember, followers []*keyMember) {
	for _, m := range all {
		if m.s.loop.role.Load().state == proto.Leading {
			leader = m
		} else {
			followers = append(followers, m)
		}
	}
	return leader, followers
}

// TestEtcdCallsSurviveTheLeader stops the leader while clients of the other members write, read and
// keep a lease alive. No call may fail, and each put must have been executed once.
func TestEtcdCallsSurviveTheLeader(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, followers := splitKeyMembers(startKeyMembers(t, false))
		_, err := propose(t.Context(), leader.s,
			mvcc.NewRecord(&pb.LeaseGrantRequest{ID: 1, TTL: 60}))
		require.NoError(t, err)
		var puts atomic.Int64
		var clients sync.WaitGroup
		running, stop := context.WithCancel(t.Context())
		defer clients.Wait()
		defer stop()
		for i := range 8 {
			s := followers[i%2].s
			clients.Go(func() {
				for running.Err() == nil {
					res, err := propose(t.Context(), s,
						mvcc.NewRecord(&pb.PutRequest{Key: []byte("n")}))
					if err != nil || res.Response == nil {
						t.Errorf("put: %+v, %v; want a response", res, err)
					}
					puts.Add(1)
					if i >= 2 {
						continue
					}
					ttl, err := s.Renew(t.Context(), 1)
					assert.EqualValues(t, 60, ttl, "keepalive")
					assert.NoError(t, err, "keepalive")
					assert.NoError(t, s.ReadIndex(t.Context()), "read")
				}
			})
		}
		awaitPuts := func() {
			goal := puts.Load() + 50
			wait.Until(t, "puts", func() bool { return puts.Load() > goal })
		}
		awaitPuts()
		stopKeyMembers(leader)
		awaitPuts()
		stop()
		clients.Wait()
		require.NoError(t, followers[0].s.ReadIndex(t.Context()))
		followers[0].s.Read(func(store *mvcc.Store) {
			resp, err := store.Range(&pb.RangeRequest{Key: []byte("n")})
			if err != nil || resp.Kvs[0].Version != puts.Load() {
				t.Errorf("after %d puts: %v, %v; want as many versions", puts.Load(), resp, err)
			}
		})
	})
}

// TestEtcdCallsOfLonelyMember checks that a member without a leader ends its calls before their
// timeout, with an error after which clients may repeat a write.
func TestEtcdCallsOfLonelyMember(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, followers := splitKeyMembers(startKeyMembers(t, false))
		stopKeyMembers(leader, followers[1])
		s := followers[0].s
		wait.Until(t, "the end of service", func() bool { return !s.loop.role.Load().serving })
		if _, err := propose(t.Context(), s,
			mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")})); err != keyspace.ErrTryElsewhere {
			t.Errorf("put: %v, want ErrTryElsewhere", err)
		}
		if err := s.ReadIndex(t.Context()); err != keyspace.ErrTryElsewhere {
			t.Errorf("read: %v, want ErrTryElsewhere", err)
		}
	})
}

// TestIdleObserverKeepsItsLeader checks that an observer does not count the time between two pings
// as silence. It gets them only twice a tick.
func TestIdleObserverKeepsItsLeader(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		observer := startMembers(t)[4]
		heard := proto.Millis(0)
		wait.Until(t, "the observer's service", func() bool {
			return observer.loop.ask(t.Context(), func(l loopState) bool {
				heard = l.member.LeaderHeard()
				return l.member.Serving()
			})
		})
		if heard != replica.NeverSilent {
			t.Errorf("the leader counts as silent since %d", heard)
		}
	})
}
