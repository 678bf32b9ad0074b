package server

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func (s *Server) id() proto.ServerID { return s.env.Config.Quorum.ServerID }

// awaitLeaderAmong returns the one of the servers that leads, once all of them serve.
func awaitLeaderAmong(t *testing.T, servers ...*hangingServer) (leader *hangingServer) {
	t.Helper()
	wait.Until(t, "a leader", func() bool {
		leader = nil
		for _, s := range servers {
			if _, id := s.Term(); id == proto.NoServer {
				return false
			} else if id == s.id() {
				leader = s
			}
		}
		return leader != nil
	})
	return leader
}

func TestHandOverSkipsStoppingFollower(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t)
		// Without a write, a server that was synchronised by a snapshot has the best vote.
		newClient(t, a.Server).Must(1, proto.OpSetData, zktest.Set("/", nil))
		b.HandOver(t.Context()) // it has the greater id
		leader.HandOver(t.Context())
		if awaitLeaderAmong(t, a, b) != a {
			t.Error("a server that stops has become the leader")
		}
		a.HandOver(t.Context()) // there is no successor
		if awaitLeaderAmong(t, a, b) != a {
			t.Error("the leadership has moved again")
		}
	})
}

func TestHandOverDoesNotWaitForDisk(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t)
		leader.disk.Close(t)
		newClient(t, a.Server).Must(1, proto.OpSetData, zktest.Set("/", nil))
		leader.HandOver(t.Context())
		assert.False(t, leader.Server.Server().Serving, "the server still leads")
		awaitLeaderAmong(t, a, b)
	})
}

func TestHandOverDoesNotWaitForLoop(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, hangingConfigs(t, 1)[0])
		s.hangLoop(t, false)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		s.HandOver(ctx)
	})
}

func TestDrainAnswersRequests(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		for _, patient := range []bool{true, false} {
			s := startHanging(t, hangingConfigs(t, 1)[0])
			awaitServing(t, s.Server)
			idle, busy := newClient(t, s.Server), newClient(t, s.Server)
			awaitIdleLog(t, s.loop)
			release := s.disk.Close(t)
			busy.Send(zktest.Request(1, proto.OpSetData, zktest.Set("/", nil)))
			wait.Until(t, "a request in flight", func() bool { return s.inFlight() == 1 })
			ctx, cancel := context.WithCancel(t.Context())
			drained := make(chan struct{})
			go func() { s.Drain(ctx); close(drained) }()
			idle.Closed()
			if c, err := memnet.Dial(t.Context(), s.Addr().String()); err == nil {
				c.Close()
				t.Error("the port is open")
			}
			if patient {
				release()
				busy.Reply()
			}
			cancel()
			busy.Closed()
			<-drained
		}
	})
}

// TestDrainEndsBusyConnection has a client that never pauses. Every write that is applied must have
// been answered.
func TestDrainEndsBusyConnection(t *testing.T) {
	t.Parallel()
	s := startHanging(t, hangingConfigs(t, 1)[0])
	awaitServing(t, s.Server)
	r := newClient(t, s.Server)
	r.Must(1, proto.OpSetData, zktest.Set("/", nil))
	before := s.Server.Server().Zxid
	go func() {
		frame := zktest.Encode([][]byte{zktest.Request(1, proto.OpSetData, zktest.Set("/", make([]byte, 20_000)))})
		for {
			if _, err := r.Conn.Write(frame); err != nil {
				return
			}
		}
	}()
	r.Reply()
	go s.Drain(t.Context())
	answered := 1
	for r.Recv() != nil {
		answered++
	}
	_, _ = io.Copy(io.Discard, r.Conn)
	awaitIdleLog(t, s.loop)
	if applied := int(s.Server.Server().Zxid - before); applied != answered {
		t.Errorf("%d writes were applied, and %d answered", applied, answered)
	}
}

// TestFullLeaderHandsOver fills the log batch of a leader whose disk hangs.
func TestFullLeaderHandsOver(t *testing.T) {
	t.Parallel()
	memnet.Run(t, "in an append", func(t *testing.T) { testFullLeaderHandsOver(t, false) })
	memnet.Run(t, "in another write", func(t *testing.T) { testFullLeaderHandsOver(t, true) })
}

func testFullLeaderHandsOver(t *testing.T, inOtherWrite bool) {
	leader, a, b := startHangingEnsemble(t)
	began := time.Now()
	own, writer := newClient(t, leader.Server), newClient(t, a.Server)
	release := leader.disk.Close(t)
	if inOtherWrite {
		leader.ensemble.save(func() error {
			leader.disk.Pass()
			return nil
		})
	}
	writer.Must(1, proto.OpSetData, zktest.Set("/", nil))
	for range 12 {
		writer.Send(zktest.Request(2, proto.OpSetData, zktest.Set("/", make([]byte, 1_000_000))))
	}
	own.Closed()
	awaitLeaderAmong(t, a, b)
	assert.Less(t, time.Since(began), 2*time.Second, "a longer timeout has ended the role")
	newClient(t, b.Server).Must(1, proto.OpSetData, zktest.Set("/", nil))
	assert.True(t, leader.DiskHangs(), "the old leader takes clients")
	release()
	awaitHealthy(t, leader.Server)
	newClient(t, leader.Server).Must(1, proto.OpSetData, zktest.Set("/", nil))
}

func TestLeaderWithHangingKeysHandsOver(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t)
		var disk zktest.Gate
		disk.Close(t)
		leader.state.Lock()
		leader.keys.CommitThen(nil, disk.Pass)
		leader.state.Unlock()
		awaitLeaderAmong(t, a, b)
	})
}

func TestTransferLeadership(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		for _, line := range []string{"zebu.fastFailover=true", "zebu.fastFailover=false"} {
			var all []*hangingServer
			for _, cfg := range hangingConfigs(t, 3, line) {
				cfg.Etcd.Addr = conf.HostPort{} // without the etcd API
				all = append(all, startHanging(t, cfg))
			}
			leader := awaitLeaderAmong(t, all...)
			other := all[int(leader.id())%3]
			// Without a write, a server that was synchronised by a snapshot has the best vote.
			newClient(t, other.Server).Must(1, proto.OpSetData, zktest.Set("/", nil))
			got, err := other.TransferLeadership(t.Context(), other.id())
			assert.ErrorIs(t, err, status.ErrNotLeader, "on a follower")
			assert.Equal(t, leader.id(), got, "on a follower")
			_, err = leader.TransferLeadership(t.Context(), 7)
			assert.Error(t, err, "a server that is no member leads")
			got, err = leader.TransferLeadership(t.Context(), other.id())
			require.NoError(t, err)
			require.Equal(t, other.id(), got)
			wait.Until(t, "two followers", func() bool {
				return other.loop.role.Load().learners.SyncedFollowers == 2
			})
			got, err = other.TransferLeadership(t.Context(), proto.NoServer)
			require.NoError(t, err, "to any server")
			assert.NotEqual(t, other.id(), got, "to any server")

			leader, _ = awaitRoles(t, all)
			require.NoError(t, other.stop())
			memnet.Sleep(time.Second)
			got, err = leader.TransferLeadership(t.Context(), other.id())
			assert.ErrorContains(t, err, "is not in sync", "to a stopped server")
			assert.Equal(t, leader.id(), got, "to a stopped server")
		}
	})
}
