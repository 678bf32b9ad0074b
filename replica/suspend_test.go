package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// closingSession returns a leader that has planned the end of a session with the node /lock.
func closingSession(t *testing.T, keepsClients bool) *fixture {
	f := idleFixture(t, withAudit)
	f.r.KeepEndings(1)
	if keepsClients {
		f.r.conns.KeepClients()
	}
	require.NoError(f.t, f.r.locked().start(leading, 0))
	c := f.connect("a")
	f.createAll(c, create("/lock", proto.Ephemeral))
	f.r.TakeTriggeredWatches()
	f.submit(c, 2, proto.OpCloseSession, nil)
	return f
}

// reported returns the numbers of changes, of deleted ephemeral nodes and of endings.
func (f *fixture) reported() []int {
	return []int{len(f.r.TakeTriggeredWatches()), len(f.r.TakeDeletedEphemerals()),
		len(f.r.TakeEndings())}
}

// Discovery, the audit log and the journal must get a transaction that is in flight at the end of
// a role, but only when it is known to be committed.
func TestSessionEndInElectionIsReportedLater(t *testing.T) {
	for _, keepsClients := range []bool{false, true} {
		f := closingSession(t, keepsClients)
		f.endRole(1)
		assert.Equal(f.t, []int{0, 0, 0}, f.reported(), "reports without a leader")
		f.leadAgain()
		assert.Equal(f.t, []int{2, 1, 1}, f.reported(), "reports under the next leader")
	}
}

func TestTruncatedSessionEndIsNotAudited(t *testing.T) {
	f := closingSession(t, true)
	before := f.r.Applied()
	f.endRole(1)
	f.r.locked().replaceState(New(f.r.opt), before)
	f.r.locked().conns.CloseMarked()
	f.leadAgain()
	assert.Equal(f.t, []int{2, 0, 0}, f.reported(), "reports")
}

// Readers use the tree while the member has no leader.
func TestNoReadSeesAnUncommittedTransaction(t *testing.T) {
	for _, f := range []*fixture{leaderFixture(t, nil), failoverFixture(t, nil)} {
		writer, reader := f.connect("writer"), f.connect("reader")
		f.submit(writer, 1, proto.OpCreate, create("/x", 0))
		f.endRole(1)
		reply, _ := f.r.Read(reader, &Request{Op: proto.OpExists, Body: readOf("/x").Append(nil)},
			nil)
		if f.r.MayAnswer(reader, f.now) && len(reply) > 0 {
			t.Errorf("got the reply %x, want none before the next leader has committed /x", reply)
		}
	}
}

func TestUncommittedWriteOfClosedConnectionIsNotAudited(t *testing.T) {
	f := leaderFixture(t, withAudit)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, create("/n", 0))
	f.r.Disconnect(c)
	f.endRole(1)
	assert.Equal(f.t, []int32(nil), f.auditOnlyXids(), "writes for the audit log")
}

// The leader reuses the memory for the bodies of writes, while it sends earlier ones again.
func TestResentWritesKeepTheirBodies(t *testing.T) {
	f := failoverFixture(t, nil)
	a, b := f.connect("a"), f.connect("b")
	f.submit(b, 1, proto.OpCreate, create("/b", 0))
	f.submit(a, 1, proto.OpCreate, create("/a", 0))
	f.endRole(0)
	f.leadAgain()
	f.want(f.commit(), "a: reply 1 OK 0x100000001", "b: reply 1 OK 0x100000002")
}
