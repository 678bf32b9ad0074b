package server

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// TestLightClientPassesAFlood stops the leader while a client of a follower sends large writes.
func TestLightClientPassesAFlood(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, follower, _ := startHangingEnsemble(t, "zebu.fastFailover=false")
		s := follower.Server
		flood, light, leaving := newClient(t, s), newClient(t, s), newClient(t, s)
		flood.Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
		resume := leader.hangLoop(t, false)
		const writes = 6
		var sender sync.WaitGroup
		defer sender.Wait()
		sender.Go(func() {
			for xid := range int32(writes) {
				large := zktest.Set("/n", make([]byte, 1_000_000))
				flood.Send(zktest.Request(xid, proto.OpSetData, large))
			}
			flood.Send(zktest.Request(writes, proto.OpCloseSession, nil))
		})
		wait.Until(t, "a write that waits for its turn", func() bool {
			return s.loop.turns.Waiting() > 0 && s.inFlight() == 1
		})
		light.Send(zktest.Request(1, proto.OpSetData, zktest.Set("/n", nil)))
		leaving.Send(zktest.Request(1, proto.OpCloseSession, nil))
		wait.Until(t, "the other requests", func() bool { return s.inFlight() == 3 })
		resume()
		passed, _ := light.Reply()
		for xid := range int32(writes + 1) {
			hdr, _ := flood.Reply()
			if hdr.Xid != xid || hdr.Err != proto.OK || (xid > 0 && hdr.Zxid < passed.Zxid) {
				t.Errorf("reply %d is %+v; the light client has got %+v; "+
					"want that xid, OK and no earlier zxid", xid, hdr, passed)
			}
		}
	})
}

// TestAbandonedPutStaysInFlight checks that short deadlines are no way around the window.
func TestAbandonedPutStaysInFlight(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, etcdConfig(t))
	s.mustPut(t, "k", "v")
	resume := s.hangLoop(t, false)
	put := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := propose(ctx, s, put)
	require.ErrorIs(t, err, context.Canceled)
	hasRoom := func() bool {
		w, ok := s.loop.turns.TryWrite(new(admission.Client), 1<<20)
		s.loop.turns.EndWrite(w, false)
		return ok
	}
	assert.False(t, hasRoom(), "the put does not count any more")
	resume()
	wait.Until(t, "room in the window", hasRoom)
}

// TestSlowFollowerKeepsItsLink writes until a follower must be fed from the log.
func TestSlowFollowerKeepsItsLink(t *testing.T) {
	level.NeedAll(t)
	memnet.Test(t, func(t *testing.T) {
		leader, slow, _ := startHangingEnsemble(t, "zebu.fastFailover=false", "snapCount=10")
		writer := newClient(t, leader.Server)
		writer.Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
		elections := slow.env.Metrics.LookingCount.Count()
		resume := slow.hangLoop(t, false)
		value := zktest.Set("/n", make([]byte, 1_000_000))
		for n, isBehind := 0, false; !isBehind; n++ {
			require.LessOrEqual(t, n, 120, "everything waits in memory")
			writer.Must(2, proto.OpSetData, value)
			leader.loop.do(func(s loopState) { _, isBehind = s.member.NeededLog() })
		}
		for range 50 { // several snapshots follow the transactions that it needs
			writer.Must(2, proto.OpSetData, zktest.Set("/n", nil))
			memnet.Sleep(20 * time.Millisecond)
		}
		leader.loop.snapshots.purgeOnce()
		writer.Must(3, proto.OpCreate, zktest.Create("/last", proto.Persistent))
		resume()
		wait.Until(t, "the last write", func() bool { return slow.exists("/last") })
		assert.Equal(t, elections, slow.env.Metrics.LookingCount.Count(), "the follower has left")
	})
}

// Writing the leader's snapshot takes longer than initLimit, but the disk keeps advancing.
func TestFollowerWithASlowDiskFinishesItsSync(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3, "initLimit=2", "zebu.fastFailover=false")
		for _, cfg := range configs { // the leader sends a snapshot
			cfg.Quorum.CommitLogCount, cfg.Quorum.SnapshotSizeFactor = 1, 0
		}
		leader, _ := startHangingMembers(t, afterFirstStart(t, configs[1:]...))
		c := newClient(t, leader.Server)
		for range 8 {
			create := zktest.Create("/n", proto.PersistentSequential)
			create.Data = make([]byte, 80_000)
			c.Must(1, proto.OpCreate, create)
		}
		began := time.Now()
		slow := startWatched(t, configs[0], func(op vfs.Op, name string) {
			if op == vfs.OpWrite && strings.Contains(name, "tree.") {
				memnet.Sleep(time.Second)
			}
		})
		wait.Until(t, "service", func() bool { return slow.Server.Server().Serving })
		assert.Greater(t, time.Since(began), 6*time.Second)
		assert.EqualValues(t, 1, slow.env.Metrics.LookingCount.Count(), "elections")
	})
}

func TestRemoteWrites(t *testing.T) {
	s := admission.New(2)
	var r remoteWrites
	for i, step := range []struct {
		count    int64
		hasLight bool
	}{{0, false}, {1, true}, {10_000, false}} {
		r.update(s, step.count, proto.Millis(i+1)*remoteInterval)
		if s.HasLightClient() != step.hasLight {
			t.Errorf("after %d writes: tight is not %t", step.count, step.hasLight)
		}
	}
}

func TestEphemeralFloodIsSlowed(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, etcdConfig(t))
	create := func(c *zktest.Client, n int) {
		s.loop.turns.Served(new(admission.Client))
		frame := zktest.Request(1, proto.OpCreate,
			zktest.Create("/n", proto.EphemeralSequential))
		c.Send(slices.Repeat([][]byte{frame}, n)...)
		for range n {
			c.Reply()
		}
	}
	first, second := newClient(t, s), newClient(t, s)
	create(first, 8000)
	create(second, 2100)
	first.Must(2, proto.OpCloseSession, nil)
	create(second, 100)
	start := time.Now()
	for range 10 {
		create(second, 50)
	}
	took := time.Since(start)
	assert.GreaterOrEqual(t, took, 200*time.Millisecond)
}
