package server

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/internal/monitor/status"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/server/internal/inbox"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func (s *Server) hasProblem(text string) bool {
	return strings.Contains(strings.Join(s.Server().Problems, "\n"), text)
}

// TestLeaderWithHangingDisk first writes little, which the followers commit without the leader's
// disk. Then it writes more than the leader can keep in memory.
func TestLeaderWithHangingDisk(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t, "zebu.fastFailover=false")
		r := newClient(t, a.Server)
		r.Must(1, proto.OpCreate, zktest.Create("/n", proto.Ephemeral))
		awaitIdleLog(t, leader.loop)
		release := leader.disk.Close(t)
		wait.Until(t, "a problem", func() bool {
			r.Must(2, proto.OpSetData, zktest.Set("/n", nil))
			return leader.hasProblem("transaction log has not finished")
		})
		st := leader.Server.Server()
		assert.True(t, st.Serving, "the leader has given up")
		assert.Equal(t, status.Leader, st.Mode, "the leader has given up")
		for connected := true; connected; {
			r.Send(zktest.Request(3, proto.OpSetData, zktest.Set("/n", make([]byte, 1_000_000))))
			_, _, connected = r.Next()
		}
		wait.Until(t, "another leader", func() bool {
			_, id := a.Term()
			return id != proto.NoServer && id != leader.env.Config.Quorum.ServerID &&
				b.Server.Server().Serving
		})
		newClient(t, a.Server).Must(1, proto.OpSetData, zktest.Set("/n", nil))
		checkUnhealthy(t, leader.Server, "transaction log")
		release()
		awaitHealthy(t, leader.Server)
	})
}

// After a power failure, the leader must know which servers may have its history.
func TestNewLearnerWaitsForTheLeadersRecord(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 4)
		for _, c := range configs[:3] {
			c.Quorum.Config = quorum.Config{Members: c.Quorum.Config.Members[:3]}
		}
		afterFirstStart(t, configs[:3]...)
		leader := startHanging(t, configs[2])
		awaitServing(t, startHanging(t, configs[1]).Server)
		awaitServing(t, startHanging(t, configs[0]).Server)
		newClient(t, leader.Server).Must(1, proto.OpCreate, zktest.Create("/n", proto.Persistent))
		awaitIdleLog(t, leader.loop)
		release := leader.syncs.Close(t)
		added := startHanging(t, configs[3])
		wait.Until(t, "the record", func() bool { return leader.syncs.Waiting.Load() > 0 })
		memnet.Sleep(time.Second)
		assert.False(t, added.exists("/n"), "the learner has the history")
		release()
		awaitServing(t, added.Server)
		assert.True(t, added.exists("/n"))
	})
}

func TestFollowerWithHangingDisk(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, follower, _ := startHangingEnsemble(t, "zebu.fastFailover=false")
		holder, writer := zktest.Dial(t, follower.Server), newClient(t, leader.Server)
		holder.Connect(6000)
		holder.Must(1, proto.OpCreate, zktest.Create("/lock", proto.Ephemeral))
		awaitIdleLog(t, follower.loop)
		release := follower.disk.Close(t)
		holder.Must(2, proto.OpSetData, zktest.Set("/lock", nil))
		// The follower stops reading its link, and so reports no sessions any more.
		wait.Until(t, "a full log batch", func() bool {
			holder.Must(3, proto.OpExists, zktest.Read("/lock", false))
			writer.Must(1, proto.OpSetData, zktest.Set("/lock", make([]byte, 1_000_000)))
			return follower.loop.log.full()
		})
		readUntilClosed(holder, "/lock")
		assert.True(t, leader.exists("/lock"),
			"the client has noticed only after it had lost its lock")
		checkUnhealthy(t, follower.Server, "transaction log")
		release()
		awaitHealthy(t, follower.Server)
	})
}

func TestOnlyMemberWithHangingDisk(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, hangingConfigs(t, 1)[0])
		awaitServing(t, s.Server)
		r := newClient(t, s.Server)
		awaitIdleLog(t, s.loop)
		s.disk.Close(t)
		r.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/n", proto.Persistent)))
		r.Closed()
		checkUnhealthy(t, s.Server, "transaction log")
	})
}

// TestBusyMemberMakesProgress fills the log batch again as soon as the disk has written one.
func TestBusyMemberMakesProgress(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, hangingConfigs(t, 1, "forceSync=yes")[0])
		awaitServing(t, s.Server)
		r := newClient(t, s.Server)
		awaitIdleLog(t, s.loop)
		release := s.syncs.Close(t)
		r.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/n", proto.Persistent)))
		wait.Until(t, "a sync", func() bool { return s.syncs.Waiting.Load() > 0 })
		request := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
		put, err := mvcc.NewRecord(request).Encode()
		require.NoError(t, err)
		fillBatch := func() { // one client would have to wait for its turn
			for range maxBatchBytes>>20 + 1 {
				call := &replica.Call{Kind: replica.Propose, Record: put}
				s.loop.in.Push([]inbox.Item{{Kind: inbox.Call, Call: call}})
			}
		}
		fillBatch()
		wait.Until(t, "a full batch", s.loop.log.full)
		fillBatch()
		wait.Until(t, "a late loop", func() bool { return s.progress.Late(s.env.Now()) })
		s.loop.doOrStop(func(loopState) error {
			assert.False(t, s.ensemble.waitsForDisk(false),
				"an iteration that only ends with a full batch is no progress")
			return nil
		})
		now := s.env.Now()
		before := s.progress.Gap(now)
		s.syncs.Close(t) // for the next batch
		release()
		r.Reply()
		s.loop.doOrStop(func(loopState) error { return nil }) // waits for the end of the iteration
		assert.NotEqual(t, before, s.progress.Gap(now),
			"a batch has been written, but that is no progress")
	})
}

// auditOutput counts the audit lines for setData.
type auditOutput struct {
	disk  zktest.Gate
	lines atomic.Int64
}

func (o *auditOutput) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "operation=setData") {
		o.disk.Pass()
		o.lines.Add(1)
	}
	return len(line), nil
}

// TestHangingAuditLog checks that writes go on, and that no line is lost.
func TestHangingAuditLog(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		out := &auditOutput{}
		encoder := zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig())
		log := zap.New(zapcore.NewCore(encoder, zapcore.AddSync(out), zap.InfoLevel))
		s, stop := startWith(t,
			Options{Config: hangingConfigs(t, 1, "audit.enable=true")[0], Log: log})
		awaitServing(t, s)
		r := newClient(t, s)
		wait.Until(t, "a server that does not hang", func() bool { return !s.Hangs() })
		release := out.disk.Close(t)
		const writes = 20
		for range writes {
			r.Must(1, proto.OpSetData, zktest.Set("/", nil))
		}
		wait.Until(t, "the audit log hangs", func() bool { return out.disk.Waiting.Load() > 0 })
		stopped := make(chan error, 1)
		go func() { stopped <- stop() }()
		wait.Until(t, "a stop that hangs", func() bool { return s.env.Stopping() && s.Hangs() })
		release()
		require.NoError(t, <-stopped)
		n := out.lines.Load()
		assert.EqualValues(t, writes, n, "lines for the writes")
	})
}

// awaitIdleLog waits until a server has nothing to write. It looks between two iterations, because
// the one that sends the first reply queues the record of the voters afterwards.
func awaitIdleLog(t *testing.T, l *loop) {
	t.Helper()
	wait.Until(t, "an idle log", func() bool {
		return l.ask(t.Context(), func(loopState) bool { return l.log.idle() })
	})
}
