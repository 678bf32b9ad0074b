package server

import (
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/proto"
	"zebu/status"
)

func (s *Server) hasProblem(text string) bool {
	return strings.Contains(strings.Join(s.Server().Problems, "\n"), text)
}

// TestLeaderWithHangingDisk first writes little, which the followers commit without the leader's
// disk. Then it writes more than the leader can keep in memory.
func TestLeaderWithHangingDisk(t *testing.T) {
	t.Parallel()
	leader, a, b := startHangingEnsemble(t)
	r := newClient(t, a.Server)
	r.must(1, proto.OpCreate, createReq("/n", proto.Ephemeral))
	await(t, "an idle log", leader.loop.log.idle)
	release := leader.disk.close(t)
	await(t, "a problem", func() bool {
		r.must(2, proto.OpSetData, setReq("/n", nil))
		return leader.hasProblem("transaction log has not finished")
	})
	if st := leader.Server.Server(); !st.Serving || st.Mode != status.Leader {
		t.Errorf("the leader has given up: %+v", st)
	}
	for connected := true; connected; {
		r.send(request(3, proto.OpSetData, setReq("/n", make([]byte, 1_000_000))))
		_, _, connected = r.next()
	}
	await(t, "another leader", func() bool {
		_, id := a.Term()
		return id != proto.NoServer && id != leader.cfg.Quorum.ServerID && b.Server.Server().Serving
	})
	newClient(t, a.Server).must(1, proto.OpSetData, setReq("/n", nil))
	checkUnhealthy(t, leader.Server, "transaction log")
	release()
	awaitHealthy(t, leader.Server)
}

func TestFollowerWithHangingDisk(t *testing.T) {
	t.Parallel()
	leader, follower, _ := startHangingEnsemble(t)
	holder, writer := dialRaw(t, follower.Server), newClient(t, leader.Server)
	holder.connect(6000)
	holder.must(1, proto.OpCreate, createReq("/lock", proto.Ephemeral))
	await(t, "an idle log", follower.loop.log.idle)
	release := follower.disk.close(t)
	holder.must(2, proto.OpSetData, setReq("/lock", nil))
	// The follower stops reading its link, and so reports no sessions any more.
	await(t, "a full log batch", func() bool {
		holder.must(3, proto.OpExists, readReq("/lock", false))
		writer.must(1, proto.OpSetData, setReq("/lock", make([]byte, 1_000_000)))
		return follower.loop.log.full()
	})
	holder.readUntilClosed("/lock")
	if !leader.exists("/lock") {
		t.Error("the client has noticed only after it had lost its lock")
	}
	checkUnhealthy(t, follower.Server, "transaction log")
	release()
	awaitHealthy(t, follower.Server)
}

func TestOnlyMemberWithHangingDisk(t *testing.T) {
	t.Parallel()
	s := startHanging(t, hangingConfigs(t, 1)[0])
	awaitServing(t, s.Server)
	r := newClient(t, s.Server)
	await(t, "an idle log", s.loop.log.idle) // a file is written after the first transaction
	s.disk.close(t)
	r.send(request(1, proto.OpCreate, createReq("/n", proto.Persistent)))
	r.closed()
	checkUnhealthy(t, s.Server, "transaction log")
}

// TestBusyMemberMakesProgress fills the log batch again as soon as the disk has written one.
func TestBusyMemberMakesProgress(t *testing.T) {
	t.Parallel()
	s := startHanging(t, hangingConfigs(t, 1, "tickTime=10000", "forceSync=yes")[0])
	awaitServing(t, s.Server)
	r := newClient(t, s.Server)
	await(t, "an idle log", s.loop.log.idle)
	release := s.syncs.close(t)
	r.send(request(1, proto.OpCreate, createReq("/n", proto.Persistent)))
	await(t, "a sync", func() bool { return s.syncs.waiting.Load() > 0 })
	const large = 20
	for range large {
		r.send(request(2, proto.OpSetData, setReq("/n", make([]byte, 1_000_000))))
	}
	await(t, "a late loop", func() bool {
		return s.inflight.Load() == 1+large && s.progress.late(s.now())
	})
	s.loop.do(func() error {
		if s.ensemble.waitsForDisk(false) {
			t.Error("an iteration that only ends with a full batch is no progress")
		}
		return nil
	})
	before := s.progress.last.Load()
	s.syncs.close(t) // for the next batch
	release()
	r.reply()
	s.loop.do(func() error { return nil }) // waits for the end of the iteration
	if s.progress.last.Load() == before {
		t.Error("a batch has been written, but that is no progress")
	}
}

// auditOutput counts the audit lines for setData.
type auditOutput struct {
	disk  gate
	lines atomic.Int64
}

func (o *auditOutput) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "operation=setData") {
		o.disk.pass()
		o.lines.Add(1)
	}
	return len(line), nil
}

// TestHangingAuditLog checks that writes go on, and that no line is lost.
func TestHangingAuditLog(t *testing.T) {
	t.Parallel()
	out := &auditOutput{}
	encoder := zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig())
	log := zap.New(zapcore.NewCore(encoder, zapcore.AddSync(out), zap.InfoLevel))
	s, stop := startWith(t, Options{Config: hangingConfigs(t, 1, "audit.enable=true")[0], Log: log})
	awaitServing(t, s)
	r := newClient(t, s)
	release := out.disk.close(t)
	const writes = 20
	for range writes {
		r.must(1, proto.OpSetData, setReq("/", nil))
	}
	await(t, "the audit log hangs", func() bool { return out.disk.waiting.Load() > 0 })
	stopped := make(chan error, 1)
	go func() { stopped <- stop() }()
	await(t, "a stop that hangs", func() bool { return s.ending.Load() && s.Hangs() })
	release()
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	if n := out.lines.Load(); n != writes {
		t.Errorf("%d lines for %d writes", n, writes)
	}
}
