package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/gateway"
	"zebu/internal/dev/level"
	"zebu/internal/dev/wait"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/zktest"
)

// goClientOf starts a gateway for a server, and returns etcd's client for it.
func goClientOf(t *testing.T, s *Server) *clientv3.Client {
	t.Helper()
	g, err := gateway.New(gateway.Options{Node: gatewayNode{s}, Log: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { g.Stop(t.Context()) })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = g.Serve(l) }()
	config := clientv3.Config{Endpoints: []string{l.Addr().String()}, Logger: zap.NewNop()}
	c, err := clientv3.New(config)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// pauseLoop stops the loop. resume lets it continue, after the steps. It has read no input then.
func (s *Server) pauseLoop(t *testing.T) (resume func(steps ...func(loopState))) {
	paused, next := make(chan struct{}), make(chan []func(loopState))
	go s.loop.do(func(l loopState) {
		close(paused)
		select {
		case steps := <-next:
			for _, step := range steps {
				step(l)
			}
		case <-t.Context().Done():
		}
	})
	<-paused
	return func(steps ...func(loopState)) {
		next <- steps
		s.loop.do(func(loopState) {})
	}
}

// loseLinkTo breaks a link, with the packets that the loop has not handled.
func loseLinkTo(other *Server) func(loopState) {
	return func(l loopState) {
		broken := errors.New("the test breaks the link")
		l.links.Drop(other.id(), broken)
		l.member.LinkDown(other.id(), broken)
	}
}

func resignRole(l loopState) { l.member.ResignForDisk() }

// countedWrite is a transaction that puts its own key and counts in a shared one.
type countedWrite struct {
	key        string
	mayBeLost  bool // its client may be told that the result is unknown
	answer     *clientv3.TxnResponse
	err        error
	isTimedOut bool
}

// writeRun is an ensemble whose clients write during faults.
type writeRun struct {
	t                       *testing.T
	all                     []*hangingServer
	clients                 map[*Server]*clientv3.Client
	leader, follower, third *Server

	fault     string // for the next writes
	mayBeLost bool
	writes    []*countedWrite
	open      atomic.Int64
}

const writesInFlight = 4

// write begins writes at a member, and waits until its loop has passed them on.
func (r *writeRun) write(s *Server) {
	taken := s.env.Metrics.PrepProcessorQueued
	goal := taken.Count() + writesInFlight
	for range writesInFlight {
		w := &countedWrite{key: fmt.Sprint(r.fault, "/", len(r.writes)), mayBeLost: r.mayBeLost}
		r.writes = append(r.writes, w)
		r.open.Add(1)
		go func() {
			defer r.open.Add(-1)
			ctx, cancel := context.WithTimeout(r.t.Context(), zktest.Timeout)
			defer cancel()
			began := time.Now()
			count := clientv3.OpPut("count", w.key, clientv3.WithPrevKV())
			w.answer, w.err = r.clients[s].Txn(ctx).Then(clientv3.OpPut(w.key, ""), count).Commit()
			tookLong := time.Since(began) > keyspace.RequestTimeout/2
			w.isTimedOut = w.err == rpctypes.ErrTimeout && tookLong
		}()
	}
	r.await("writes in flight", func() bool { return taken.Count() >= goal })
	s.loop.do(func(loopState) {})
}

// await also returns when all writes have ended. On a slow machine, the members may have taken a
// pause for a failure, and events have had another order.
func (r *writeRun) await(what string, cond func() bool) {
	wait.Until(r.t, what, func() bool { return cond() || r.open.Load() == 0 })
}

// commitUnseen lets the leader commit writes of the follower, whose loop is paused meanwhile.
func (r *writeRun) commitUnseen() (resumeFollower func(...func(loopState))) {
	goal := r.leader.Status().Revision + writesInFlight
	resumeLeader := r.leader.pauseLoop(r.t)
	r.write(r.follower)
	resumeFollower = r.follower.pauseLoop(r.t)
	resumeLeader()
	r.await("the commit", func() bool { return r.leader.Status().Revision >= goal })
	return resumeFollower
}

// writeFault interrupts writes in flight.
type writeFault struct {
	name      string
	mayBeLost bool // even without a snapshot
	happen    func(r *writeRun)
}

var writeFaults = []writeFault{
	{"the same leader has committed them", false, func(r *writeRun) {
		r.commitUnseen()(loseLinkTo(r.leader))
	}},
	{"an earlier leader has committed them", false, func(r *writeRun) {
		resumeFollower := r.commitUnseen()
		r.leader.loop.do(resignRole)
		resumeFollower(loseLinkTo(r.leader))
	}},
	{"the same leader has not committed them yet", false, func(r *writeRun) {
		for _, s := range r.all {
			if s.Server != r.follower {
				defer s.syncs.Close(r.t)()
			}
		}
		proposed := r.leader.Status().Proposed + writesInFlight
		r.write(r.follower)
		r.await("proposals", func() bool { return r.leader.Status().Proposed >= proposed })
		elections := r.follower.env.Metrics.LookingCount
		before := elections.Count()
		r.follower.loop.do(loseLinkTo(r.leader))
		r.await("the follower's return", func() bool {
			return elections.Count() > before && r.follower.loop.role.Load().serving
		})
	}},
	{"the same leader has not got them", true, func(r *writeRun) {
		resume := r.leader.pauseLoop(r.t)
		r.write(r.follower)
		resume(loseLinkTo(r.follower))
	}},
	{"the same leader gets them late", true, func(r *writeRun) {
		resume := r.leader.pauseLoop(r.t)
		r.write(r.follower)
		r.follower.loop.do(loseLinkTo(r.leader))
		resume()
	}},
	{"an earlier leader has not got them", false, func(r *writeRun) {
		resume := r.leader.pauseLoop(r.t)
		r.write(r.follower)
		resume(resignRole)
	}},
	{"only their own leader has logged them", false, func(r *writeRun) {
		resumeFollower, resumeThird := r.follower.pauseLoop(r.t), r.third.pauseLoop(r.t)
		r.write(r.leader)
		resumeLeader := r.leader.pauseLoop(r.t)
		resumeFollower(loseLinkTo(r.leader))
		resumeThird(loseLinkTo(r.leader))
		r.await("another leader", func() bool {
			_, id := r.follower.Term()
			return id != proto.NoServer && id != r.leader.id()
		})
		resumeLeader()
	}},
	{"the leader hands over", false, func(r *writeRun) {
		resumeFollower, resumeThird := r.follower.pauseLoop(r.t), r.third.pauseLoop(r.t)
		r.write(r.leader)
		transfer := &replica.Call{Kind: replica.TransferLeadership, To: r.third.id()}
		r.leader.loop.do(func(l loopState) { l.member.Call(transfer) })
		r.write(r.leader)
		resumeFollower()
		resumeThird()
	}},
}

// findRoles waits until all members serve in one epoch.
func (r *writeRun) findRoles() {
	wait.Until(r.t, "a leader with two followers", func() bool {
		var followers []*Server
		epoch, leader := r.all[0].Term()
		for _, s := range r.all {
			itsEpoch, itsLeader := s.Term()
			if itsEpoch != epoch || itsLeader != leader || s.ReadPoint(r.t.Context()) != nil {
				return false
			}
			if s.id() == leader {
				r.leader = s.Server
			} else {
				followers = append(followers, s.Server)
			}
		}
		r.follower, r.third = followers[0], followers[1]
		return len(followers) == 2
	})
}

// etcd's client writes through the gateways of three members, while links break, leaders change
// and snapshots are sent. Each fault happens twice in a row. In the end, the keys of every member
// show how often each write was executed, and must agree with its answer.
func TestWritesThroughFaultsAreExecutedOnce(t *testing.T) {
	t.Parallel()
	for _, snapshots := range []bool{false, true} {
		faults := writeFaults
		if snapshots && level.Short() {
			faults = faults[1:2]
		}
		t.Run(fmt.Sprint("snapshots ", snapshots), func(t *testing.T) {
			t.Parallel()
			r := &writeRun{t: t, clients: map[*Server]*clientv3.Client{}}
			for _, cfg := range hangingConfigs(t, 3) {
				cfg.Log.ForceSync, cfg.Quorum.ForceSnapshotSync = true, snapshots
				s := startHanging(t, cfg)
				r.all, r.clients[s.Server] = append(r.all, s), goClientOf(t, s.Server)
			}
			r.findRoles()
			r.leader.mustPut(t, "count", "")
			for _, f := range faults {
				for range 2 {
					r.fault, r.mayBeLost = f.name, f.mayBeLost || snapshots
					f.happen(r)
					r.await("the answers", func() bool { return false })
					r.findRoles()
				}
			}
			r.leader.mustPut(t, "last", "") // no earlier write can be committed after it
			r.findRoles()
			for _, s := range r.all {
				s.Read(r.compare)
			}
		})
	}
}

func (r *writeRun) compare(store *mvcc.Store) {
	get := func(key string, revision int64) (kv mvccpb.KeyValue) {
		resp, err := store.Range(&pb.RangeRequest{Key: []byte(key), Revision: revision})
		if err != nil {
			r.t.Errorf("%s at revision %d: %v", key, revision, err)
		} else if len(resp.Kvs) > 0 {
			kv = *resp.Kvs[0]
		}
		return kv
	}
	executed := int64(0)
	for _, w := range r.writes {
		kv := get(w.key, 0)
		executed += kv.Version
		isUnknown := w.isTimedOut || (w.mayBeLost && w.err == rpctypes.ErrTimeoutDueToLeaderFail)
		switch {
		case kv.Version > 1:
			r.t.Errorf("%q was executed %d times; its error is %v", w.key, kv.Version, w.err)
		case isUnknown:
		case w.err != nil:
			r.t.Errorf("%q: got %v and %d executions, want a result", w.key, w.err, kv.Version)
		default:
			revision := w.answer.Header.Revision
			previous := w.answer.Responses[1].GetResponsePut().PrevKv
			want := get("count", revision-1)
			if kv.ModRevision != revision || previous.String() != want.String() {
				r.t.Errorf("%q: got revision %d after %v, want %d after %v",
					w.key, revision, previous, kv.ModRevision, &want)
			}
		}
	}
	got := []int64{get("count", 0).Version, store.Revision()}
	if want := []int64{1 + executed, 3 + executed}; !slices.Equal(got, want) {
		r.t.Errorf("got the count and the revision %v, want %v", got, want)
	}
}
