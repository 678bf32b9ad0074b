package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/sock"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/zktest"
)

// goClientOf starts a gateway for a server, and returns etcd's client for it.
func goClientOf(t *testing.T, s *Server) *clientv3.Client {
	t.Helper()
	users := must.Get(etcdauth.New(etcdauth.Options{}))(t)
	g, err := gateway.New(gatewaytest.WithDefaults(gateway.Options{
		Node:          gatewayNode{s},
		Limits:        s.Limits(),
		Admission:     s.Admission(),
		Traffic:       s.Traffic(),
		Authenticator: users.Authenticator(s),
	}))
	require.NoError(t, err)
	t.Cleanup(func() { g.Stop(t.Context()) })
	l, err := sock.Listen(t.Context(), new(net.ListenConfig), "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = g.Serve(l) }()
	config := clientv3.Config{Endpoints: []string{l.Addr().String()}, Logger: zap.NewNop()}
	config.DialOptions = []grpc.DialOption{grpc.WithContextDialer(memnet.Dial)}
	c, err := clientv3.New(config)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	must.Get(c.Get(t.Context(), "k"))(t) // connects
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

// resignRole ends the role of a leader, which takes part in the next election.
func resignRole(l loopState) {
	l.member.ResignForDisk()
	l.member.DelayElection(0)
}

// countedWrite is a transaction that puts its own key and counts in a shared one.
type countedWrite struct {
	key    string
	answer *clientv3.TxnResponse
	err    error
}

// ensembleMode is a configuration in which the faults are tried.
type ensembleMode struct {
	name, lines  string
	losesResults bool // any fault may close connections, and leave the result of a write unknown
	isNear       bool // so the members do not commit early
}

var (
	defaultMode = ensembleMode{name: "default"}
	localMode   = ensembleMode{
		name:   "local sessions",
		lines:  "localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true",
		isNear: true,
	}
	snapshotMode = ensembleMode{
		name:         "snapshots",
		lines:        "forceSnapshotSync=true",
		losesResults: true,
	}
)

// writeRun is an ensemble whose clients of both APIs write during faults, in virtual time.
type writeRun struct {
	t                       *testing.T
	mode                    ensembleMode
	all                     []*hangingServer
	clients                 map[*Server]*clientv3.Client
	bystanders              []*faultSession // only ping, and live through all cases
	leader, follower, third *Server
	lastWriter              *Server

	// These belong to the current case.
	name, dir     string
	firstRevision int64
	writes        []*countedWrite
	open          sync.WaitGroup
	sessions      []*faultSession
}

func startWriteRun(t *testing.T, mode ensembleMode) *writeRun {
	r := &writeRun{t: t, mode: mode, clients: map[*Server]*clientv3.Client{}}
	configs := hangingConfigs(t, 3, "forceSync=yes", "preAllocSize=64", mode.lines)
	if mode.isNear {
		reportRoundTrip(t, configs, nearRoundTrip)
	}
	for _, cfg := range configs {
		r.all = append(r.all, startHanging(t, cfg))
	}
	r.findRoles()
	for _, s := range r.all {
		r.clients[s.Server] = goClientOf(t, s.Server)
		r.bystanders = append(r.bystanders, r.openLockHolder(s.Server))
	}
	r.leader.mustPut(t, "count", "")
	return r
}

// stepUntil advances the clock by one message at a time, until cond holds.
func (r *writeRun) stepUntil(what string, cond func() bool) {
	r.t.Helper()
	synctest.Wait()
	for began := time.Now(); !cond(); memnet.Sleep(memnet.Latency) {
		if time.Since(began) > 3*time.Second {
			r.t.Fatalf("%s: waited 3 s for %s", r.name, what)
		}
	}
}

// findRoles returns as soon as all members serve in one epoch. Retries are still in flight then,
// so the member that has them gets the part of the follower, unless it leads.
func (r *writeRun) findRoles() {
	r.t.Helper()
	var followers []*Server
	memnet.Sleep(memnet.Latency) // the close of a link arrives
	r.stepUntil("a leader with two followers", func() bool {
		followers = nil
		epoch, leader := r.all[0].Term()
		for _, s := range r.all {
			itsEpoch, itsLeader := s.Term()
			if itsEpoch != epoch || itsLeader != leader || !s.loop.role.Load().serving {
				return false
			}
			if s.id() == leader {
				r.leader = s.Server
			} else {
				followers = append(followers, s.Server)
			}
		}
		return len(followers) == 2
	})
	r.follower, r.third = followers[0], followers[1]
	if r.third == r.lastWriter {
		r.follower, r.third = r.third, r.follower
	}
}

const writesInFlight = 2

// write begins writes of both APIs at a member. When it returns, the member has just got them.
func (r *writeRun) write(s *Server) {
	r.lastWriter = s
	for range writesInFlight {
		w := &countedWrite{key: fmt.Sprint(r.name, r.dir, len(r.writes))}
		r.writes = append(r.writes, w)
		r.open.Go(func() {
			ctx, cancel := context.WithTimeout(r.t.Context(), zktest.Timeout)
			defer cancel()
			count := clientv3.OpPut("count", w.key, clientv3.WithPrevKV())
			w.answer, w.err = r.clients[s].Txn(ctx).Then(clientv3.OpPut(w.key, ""), count).Commit()
		})
	}
	for _, c := range r.sessions {
		if c.server == s {
			c.write()
		}
	}
	memnet.Sleep(memnet.Latency)
}

// try runs one case: each fault happens as soon as the members have recovered from the one before.
// Then every member's data must agree with the responses, and all sessions must be alive.
func (r *writeRun) try(faults ...writeFault) {
	r.name, r.dir, r.writes, r.sessions = "", newName(), nil, nil
	for _, s := range r.all {
		r.sessions = append(r.sessions,
			r.openSession(s.Server, zktest.LongSession, proto.EphemeralSequential),
			r.openSession(s.Server, zktest.LongSession, proto.PersistentSequential))
	}
	r.sessions[0].Must(1, proto.OpCreate, zktest.Create(r.dir, proto.Persistent))
	memnet.Sleep(2 * memnet.Latency)
	r.firstRevision = r.leader.Status().Revision
	mayClose := r.mode.losesResults
	for _, f := range faults {
		r.name += "[" + f.name + "]"
		r.t.Log(r.name)
		f.happen(r)
		r.findRoles()
		r.stepUntil("a follower that forwards etcd calls", func() bool {
			return r.follower.loop.ask(r.t.Context(), func(l loopState) bool {
				return l.member.KeyComparison() != replica.KeysUnchecked
			})
		})
		mayClose = mayClose || f.closes
	}
	r.open.Wait()
	for _, c := range r.sessions {
		isConnected := c.readReplies()
		require.True(r.t, isConnected || mayClose, "%s: %d has closed a connection", r.name,
			c.server.id())
	}
	r.findRoles()
	r.leader.mustPut(r.t, "last", "") // no earlier write can be committed after it
	memnet.Sleep(2 * memnet.Latency)
	for _, s := range r.all {
		s.Read(r.compareKeys)
		r.compareNodes(s.Server)
	}
	for _, c := range r.sessions {
		c.finish(proto.OpCloseSession)
		c.Conn.Close()
	}
	for _, c := range r.bystanders {
		if time.Since(c.heardAt) > shortSession*time.Millisecond/4 {
			c.finish(proto.OpPing)
		}
	}
	if r.t.Failed() {
		r.t.FailNow()
	}
}

// compareKeys checks how often each etcd write was executed, and that this fits its response.
func (r *writeRun) compareKeys(store *mvcc.Store) {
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
		isUnknown := r.mode.losesResults && w.err == rpctypes.ErrTimeoutDueToLeaderFail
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
	if got, want := store.Revision(), r.firstRevision+executed+1; got != want {
		r.t.Errorf("%s: got the revision %d, want %d", r.name, got, want)
	}
}
