package replica_test

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/zab"
)

var errTrioIO = errors.New("the operation has failed")

// trioFailingIO fails the first operation of one kind that has something to do.
type trioFailingIO struct {
	nodeIO
	kind   string
	failed bool
	later  int // operations after the failure
}

func (o *trioFailingIO) try(kind string, size int, operation func() error) error {
	if o.failed {
		o.later++
	} else if kind == o.kind && size > 0 {
		o.failed = true
		return errTrioIO
	}
	return operation()
}

func (o *trioFailingIO) Deliver() error { return o.try("Deliver", 1, o.nodeIO.Deliver) }

func (o *trioFailingIO) ServeObservers() error {
	return o.try("ServeObservers", 1, o.nodeIO.ServeObservers)
}

func (o *trioFailingIO) Write(w []zab.Write) error {
	return o.try("Write", len(w), func() error { return o.nodeIO.Write(w) })
}

func (o *trioFailingIO) SendNotifications(m []election.Message) error {
	return o.try("SendNotifications", len(m), func() error { return o.nodeIO.SendNotifications(m) })
}

func (o *trioFailingIO) SendMessages(m []zab.Message) error {
	return o.try("SendMessages", len(m), func() error { return o.nodeIO.SendMessages(m) })
}

func (o *trioFailingIO) CloseLink(d zab.Drop) error {
	return o.try("CloseLink", 1, func() error { return o.nodeIO.CloseLink(d) })
}

func (o *trioFailingIO) QueryLog(q zab.LogQuery) error {
	return o.try("QueryLog", 1, func() error { return o.nodeIO.QueryLog(q) })
}

func (o *trioFailingIO) SetConfig(c *quorum.Config) error {
	return o.try("SetConfig", 1, func() error { return o.nodeIO.SetConfig(c) })
}

func (o *trioFailingIO) SetRole(r *replica.Role) error {
	return o.try("SetRole", 1, func() error { return o.nodeIO.SetRole(r) })
}

func TestMemberStopsAtFirstErrorOfItsIO(t *testing.T) {
	fail := func(n *node, kind string) *trioFailingIO {
		io := &trioFailingIO{nodeIO: nodeIO{n}, kind: kind}
		n.io, n.mayFail = io, true
		return io
	}
	want := func(io *trioFailingIO) {
		t.Helper()
		assert.Equal(t, errTrioIO, io.n.failure, io.kind+": error of Run")
		assert.Equal(t, 0, io.later, io.kind+": operations after the error")
	}
	for _, kind := range []string{
		"Deliver", "ServeObservers", "Write", "SendNotifications", "SendMessages", "SetConfig",
		"SetRole",
	} {
		e := stoppedCluster(t, "vv", func(o *nodeOptions) { o.ObserverCache = 1 << 20 })
		io := fail(e.add(1), kind)
		e.add(2)
		e.settle()
		want(io)
	}
	// The leader asks its log for a new learner, takes an image, and drops it when it is silent.
	for _, kind := range []string{"QueryLog", "Deliver", "CloseLink"} {
		e := stoppedCluster(t, "vvo", func(o *nodeOptions) {
			o.LogSync, o.disk.Log = true, zab.NewCommitLog(1)
		})
		e.add(1)
		leader := e.add(2)
		e.settle()
		for range 3 {
			leader.put()
		}
		io := fail(leader, kind)
		observer := e.add(3)
		e.settle()
		observer.frozen = true
		e.await(7*tickTime, func() bool { return io.failed })
		want(io)
	}
}

func TestMemberStopsAtTransactionThatItCannotApply(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.mayFail = true
	e.filter = func(_, to proto.ServerID, p *proto.QuorumPacket) bool {
		if to == 1 && p.Type == proto.PacketProposal {
			p.Data = p.Data[:33] // a little more than the header
		}
		return true
	}
	e.nodes[3].connect()
	assert.True(t, n.failure != nil, "Run has failed")
}

func TestMemberIgnoresSnapshotAfterItsRole(t *testing.T) {
	n := stoppedCluster(t, "vvv").add(1)
	n.do(func() {
		assert.NoError(t,
			n.SnapshotLoaded(n.NewLoader(), 5),
			"error")
	})
	assert.Zero(t, n.r.Applied(), "applied")
}

func TestIdleMemberDoesNotAllocate(t *testing.T) {
	e := servingCluster(t, "vvv")
	for _, id := range e.ids() {
		n := e.nodes[id]
		run := func() {
			_, err := n.Run(n.io)
			require.NoError(e.t, err)
		}
		assert.Zero(t, testing.AllocsPerRun(100, run), "allocations")
	}
}
