package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
)

// The times of a lease, for the timeout of the fixture's sessions.
var (
	answerTime = session.AnswerTime(4000)
	closeTime  = session.CloseTime(4000)
	moveTime   = session.MoveTime(4000)
)

// failoverFixture returns a leader that keeps its clients between roles, and grants leases. The
// methods below call the replica as a Member does.
func failoverFixture(t *testing.T, change func(*Options)) *fixture {
	t.Helper()
	f := idleFixture(t, change)
	f.r.conns.KeepClients()
	f.r.conns.StartLeases(true)
	require.NoError(f.t, f.r.locked().start(leading, 0))
	return f
}

// failoverLearner is like failoverFixture, for a learner.
func failoverLearner(t *testing.T) (f, leader *fixture) {
	t.Helper()
	f = idleFixture(t, func(o *Options) { o.ServerID = 2 })
	f.r.conns.KeepClients()
	f.r.conns.StartLeases(true)
	require.NoError(f.t, f.r.locked().start(forwarding, 0))
	return f, leaderFixture(t, nil)
}

// endRole ends the role. Of the planned transactions, the first ones stay in the history, and the
// others are lost.
func (f *fixture) endRole(surviving int) []string {
	f.t.Helper()
	f.r.LendBuffer(nil)
	f.r.locked().stop(nil)
	for _, txn := range f.log.txns[:surviving] {
		require.NoError(f.t, f.r.locked().apply(txn, false))
	}
	f.log.txns = nil
	require.NoError(f.t, f.r.checkInvariants())
	return f.sent()
}

// leadAgain makes the replica lead the next epoch, and plans the kept requests.
func (f *fixture) leadAgain() []string {
	f.t.Helper()
	f.r.LendBuffer(nil)
	f.r.conns.StartLeases(f.r.conns.KeepsClients())
	require.NoError(f.t, f.r.locked().start(leading, proto.MakeZxid(f.r.Applied().Epoch()+1, 0)))
	if f.r.conns.Suspended() {
		f.r.locked().endSuspension()
	}
	f.sendKept()
	require.NoError(f.t, f.r.checkInvariants())
	return f.sent()
}

// confirmSyncs does what follows a quorum's confirmation of this leader.
func (f *fixture) confirmSyncs() []string {
	last, _ := f.r.conns.TakeNewSyncs()
	f.r.conns.ConfirmSyncs(last)
	return f.sentDuring(f.r.AnswerReadyRequests)
}

func (f *fixture) sendKept() { f.r.conns.Resend(f.r.write) }

// requestLeases makes the next request for leases, which must be waiting.
func (f *fixture) requestLeases() proto.Renewal {
	f.t.Helper()
	if _, ok := f.r.conns.NextRenewal(); !ok {
		f.t.Fatal("got no request for leases, want one")
	}
	return f.r.conns.RequestLeases(f.r.now.Wall)
}

// grantLeases answers a request. The sessions of the given connections are not renewed.
func (f *fixture) grantLeases(request proto.Renewal, except ...*Conn) []string {
	answer := proto.Renewal{Server: request.Server, ID: request.ID}
	for _, c := range except {
		answer.Sessions = append(answer.Sessions, proto.Touch{Session: c.Session})
	}
	f.r.conns.SetLeaseAnswer(answer)
	return f.sentDuring(f.r.locked().conns.ApplyLeaseAnswer)
}

// renewalDue returns how long the next request for leases waits, or -1 if there is none.
func (f *fixture) renewalDue() int {
	at, ok := f.r.conns.NextRenewal()
	if !ok {
		return -1
	}
	return int(max(0, at-f.now))
}

// checkAt checks at the given time whether clients have waited too long.
func (f *fixture) checkAt(at proto.Millis) []string {
	f.advance(at - f.now)
	return f.sentDuring(func() { f.r.locked().conns.CloseOverdue(0) })
}
