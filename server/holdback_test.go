package server

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// kindClient is a client for one kind of request, which has its own nodes.
type kindClient struct {
	*zktest.Client
	zktest.Kind
}

// startKeeperEnsemble starts three members that take every kind of request.
func startKeeperEnsemble(t *testing.T) (leader, a, b *hangingServer) {
	return startHangingEnsemble(t, "zebu.keeper=true", "extendedTypesEnabled=true",
		"maxClientCnxns=0")
}

// connectKinds connects a client for each kind of request.
func connectKinds(t *testing.T, s *Server, name string, timeout int32) (all []kindClient) {
	t.Helper()
	owner := keeperClient{newClient(t, s)}
	var kinds []zktest.Kind
	for i := range zktest.Kinds("") {
		dir := fmt.Sprint("/", name, i)
		owner.create(dir, dir+"/old")
		kinds = append(kinds, zktest.Kinds(dir)[i])
	}
	for _, k := range kinds {
		c := zktest.Dial(t, s)
		c.Connect(timeout)
		if k.Keeper {
			c.Must(1, proto.OpGetData, zktest.Read(proto.KeeperFlagsPath, false))
		}
		all = append(all, kindClient{c, k})
	}
	return all
}

// sendAll sends the requests, and checks that the server keeps them without an answer.
func sendAll(t *testing.T, s *Server, all []kindClient) {
	t.Helper()
	for _, c := range all {
		c.Send(c.Frame())
	}
	memnet.Sleep(10 * memnet.Latency)
	// Reads with answers of unknown size cost 1 MiB each, so some wait for admission.
	inFlight := s.inFlight() + s.loop.turns.Waiting()/mebibyte
	require.GreaterOrEqual(t, int(inFlight), len(all), "requests in flight")
	for _, c := range all {
		_ = c.Conn.SetReadDeadline(time.Now().Add(time.Microsecond))
		n, err := c.Conn.Read(make([]byte, 1))
		require.True(t, zktest.IsTimeout(err), "%v: got %d bytes and %v, want silence", c.Op, n,
			err)
	}
}

func checkReplies(t *testing.T, all []kindClient) {
	t.Helper()
	for _, c := range all {
		hdr, _, ok := c.Next()
		if !ok || hdr.Xid != c.Xid() || hdr.Err != c.Code {
			t.Errorf("%v: got %+v, connected: %t; want the code %v", c.Op, hdr, ok, c.Code)
		}
	}
}

// The election cannot end, because no member can write its next epoch.
func TestEachKindWaitsForAnElection(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startKeeperEnsemble(t)
		members := []*hangingServer{leader, a, b}
		var clients [][]kindClient
		for i, s := range members {
			clients = append(clients,
				connectKinds(t, s.Server, fmt.Sprint(i, "-"), zktest.LongSession))
		}
		var releases []func()
		last := leader.Status().Applied
		for _, s := range members {
			wait.Until(t, "an idle log", func() bool {
				return s.Status().Applied >= last && s.loop.log.idle()
			})
			releases = append(releases, s.syncs.Close(t))
		}
		wait.Until(t, "the end of the leader's role", func() bool {
			transfer := &replica.Call{Transfer: &replica.Transfer{To: a.id()}}
			leader.loop.do(func(l loopState) { l.member.Call(transfer) })
			return !leader.loop.role.Load().serving
		})
		for i, s := range members {
			wait.Until(t, "the end of service", func() bool { return !s.loop.role.Load().serving })
			sendAll(t, s.Server, clients[i])
		}
		for _, release := range releases {
			release()
		}
		for _, all := range clients {
			checkReplies(t, all)
		}
	})
}

// The clients have been idle, and the member cannot renew their leases because the others hang.
func TestEachKindWaitsForASessionLease(t *testing.T) {
	t.Parallel()
	for _, leads := range []bool{true, false} {
		memnet.Run(t, fmt.Sprint("leads ", leads), func(t *testing.T) {
			const timeout = shortSession
			s, a, b := startKeeperEnsemble(t)
			if !leads {
				s, a = a, s
			}
			all := connectKinds(t, s.Server, "k", timeout)
			all = slices.DeleteFunc(all, func(c kindClient) bool {
				return c.Code == proto.ErrUnimplemented // the end of a connection needs no lease
			})
			wait.Until(t, "old leases", func() bool {
				return s.loop.ask(t.Context(), func(l loopState) bool {
					for c := range l.replica.Conns {
						if c.Timeout == timeout && l.replica.MayAnswer(c, s.env.Now()) {
							return false
						}
					}
					return true
				})
			})
			resumeA, resumeB := a.hangLoop(t, false), b.hangLoop(t, false)
			sendAll(t, s.Server, all)
			resumeA()
			resumeB()
			checkReplies(t, all)
		})
	}
}

func TestWhichKindsAReadOnlyMemberServes(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := hangingConfigs(t, 3, "zebu.keeper=true", "maxClientCnxns=0",
			"localSessionsEnabled=true")[0]
		cfg.ReadOnlyMode = true
		s, _ := startServer(t, cfg)
		wait.Until(t, "read-only mode", func() bool { return word(t, s, "isro") == "ro" })
		before := s.Status().Proposed
		for _, k := range zktest.Kinds("/zookeeper") {
			c := zktest.Dial(t, s)
			connect := proto.ConnectRequest{Timeout: zktest.LongSession, Passwd: make([]byte, 16)}
			connect.HasReadOnly, connect.ReadOnly = true, true
			c.Send(connect.Append(nil))
			c.Recv()
			if k.Keeper {
				c.Must(1, proto.OpGetData, zktest.Read(proto.KeeperFlagsPath, false))
			}
			c.Send(k.Frame())
			want := k.Code
			if k.Op.IsKeeperWrite() { // this member does not know that its leaders have them
				want = proto.ErrUnimplemented
			} else if k.Class == zktest.Writes || k.Class == zktest.Syncs {
				want = proto.ErrNotReadOnly
			}
			hdr, _ := c.Reply()
			assert.Equal(t, want, hdr.Err, "%v", k.Op)
		}
		assert.Equal(t, before, s.Status().Proposed, "the zxid")
	})
}

// A member without the etcd API could not apply an etcd transaction, like a ZooKeeper server.
func TestWhichCallsAMixedEnsembleRefuses(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3)
		configs[0].Etcd = conf.Etcd{}
		var all []*hangingServer
		for _, cfg := range configs {
			all = append(all, startHanging(t, cfg))
		}
		for _, s := range all {
			awaitServing(t, s.Server)
		}
		for _, s := range all[1:] {
			for _, r := range []mvcc.Message{
				&pb.PutRequest{Key: []byte("k")}, &pb.DeleteRangeRequest{Key: []byte("k")},
				&pb.TxnRequest{}, &pb.CompactionRequest{}, &pb.LeaseGrantRequest{TTL: 60},
				&pb.LeaseRevokeRequest{ID: 1}, &pb.AlarmRequest{},
				&pb.AuthRoleAddRequest{Name: "r"},
			} {
				if _, err := propose(t.Context(), s,
					mvcc.NewRecord(r)); err != mvcc.ErrMixedEnsemble {
					t.Errorf("%T at member %d: got %v, want %v", r, s.id(), err,
						mvcc.ErrMixedEnsemble)
				}
			}
			s.Read(func(store *mvcc.Store) {
				if z := store.Applied(); !store.Empty() {
					t.Errorf("member %d has applied the etcd transaction %v, want none", s.id(), z)
				}
			})
		}
	})
}
