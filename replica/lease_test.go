package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestFirstLeaseBeginsWithTheHandshake(t *testing.T) {
	for _, resumes := range []bool{false, true} {
		f := failoverFixture(t, nil)
		old := f.connect("old")
		f.advance(3000)
		began := f.now
		var c *Conn
		if resumes {
			c = f.resume("a", old.Session)
			f.sendKept()
		} else {
			c = f.open("a")
		}
		f.advance(500)
		f.want(f.commit(), "a"+accepted)
		assert.True(f.t, f.r.MayAnswer(c, began+answerTime), "may answer at the end")
		assert.False(f.t, f.r.MayAnswer(c, began+answerTime+1), "may answer after the end")
	}
}

func TestReplyWaitsForTheNextLease(t *testing.T) {
	f := failoverFixture(t, nil)
	a, b := f.connect("a"), f.connect("b")
	f.advance(answerTime + 1)
	f.submit(a, 1, proto.OpCreate, create("/n", 0))
	f.submit(a, 2, proto.OpExists, readOf("/n"))
	f.want(f.commit())
	assert.False(f.t, f.r.MayAnswer(a, 1), "may overtake held output")
	request, askedAt := f.requestLeases(), f.now
	assert.Equal(f.t, []proto.Touch{{Session: a.Session, Timeout: 4000}}, request.Sessions,
		"sessions")
	assert.Equal(f.t, proto.ServerID(1), request.Server, "server")
	f.submit(b, 3, proto.OpExists, readOf("/n"))
	f.want(f.commit())
	f.advance(300)
	f.want(f.grantLeases(proto.Renewal{ID: request.ID - 1}))
	f.want(f.grantLeases(request), "a: reply 1 OK 0x3", "a: reply 2 OK 0x3")
	assert.True(f.t, f.r.MayAnswer(a, askedAt+answerTime), "may answer at the end")
	assert.False(f.t, f.r.MayAnswer(a, askedAt+answerTime+1), "may answer after the end")
	f.want(f.grantLeases(f.requestLeases()), "b: reply 3 OK 0x3")
	assert.Equal(f.t, -1, f.renewalDue(), "next request")
}

func TestReplyToLoginWaitsForTheNextLease(t *testing.T) {
	for _, op := range []proto.OpCode{proto.OpAuth, proto.OpSASL} {
		f := failoverFixture(t, nil)
		c := f.connect("a")
		f.advance(answerTime + 1)
		f.submit(c, 1, op, encoded("token"))
		f.want(f.commit())
		f.want(f.grantLeases(f.requestLeases()), "a: reply 1 OK 0x0")
		assert.Equal(t, encoded("token"), f.lastBody(), "body")
	}
}

func TestLeaseRequestsArePacedUnlessOutputWaits(t *testing.T) {
	f := failoverFixture(t, nil)
	a, b, gone := f.connect("a"), f.connect("b"), f.connect("gone")
	f.advance(answerTime + 1)
	assert.Equal(f.t, -1, f.renewalDue(), "request without activity")
	for _, c := range []*Conn{a, a, gone} {
		f.r.Touch(c, f.now)
	}
	f.r.Disconnect(gone)
	request := f.requestLeases()
	assert.Equal(f.t, []proto.Touch{{Session: a.Session, Timeout: 4000}}, request.Sessions,
		"sessions")
	f.r.Touch(a, f.now)
	assert.Equal(f.t, -1, f.renewalDue(), "request while one is on its way")
	f.grantLeases(request)
	assert.Equal(f.t, 100, f.renewalDue(), "request for an active client")
	f.submit(b, 1, proto.OpExists, watchOf("/n"))
	f.want(f.commit())
	assert.Equal(f.t, 0, f.renewalDue(), "request for a held reply")
	next := f.requestLeases()
	assert.Len(f.t, next.Sessions, 2, "number of sessions")
	f.want(f.grantLeases(request)) // the same millisecond, but another request
	f.want(f.grantLeases(next), "b: reply 1 NONODE 0x3")
	f.r.Touch(a, f.now)
	assert.Equal(f.t, 100, f.renewalDue(), "request after the held reply")
}

func TestAnswerForEarlierProcessGrantsNoLease(t *testing.T) {
	var requests []proto.Renewal
	for _, start := range []proto.Millis{0, 5000} {
		f := failoverFixture(t, nil)
		f.advance(start)
		c := f.connect("a")
		f.advance(answerTime + 1)
		f.submit(c, 1, proto.OpPing, nil)
		f.commit()
		requests = append(requests, f.requestLeases())
		assert.Equal(f.t, 2-len(requests), len(f.grantLeases(requests[0])), "replies")
	}
}

func TestRefusedLeaseIsRequestedAgain(t *testing.T) {
	f := failoverFixture(t, nil)
	a, b := f.connect("a"), f.connect("b")
	f.advance(answerTime + 1)
	f.submit(a, 1, proto.OpExists, readOf("/"))
	f.submit(b, 2, proto.OpExists, readOf("/"))
	f.want(f.commit())
	f.want(f.grantLeases(f.requestLeases(), a), "b: reply 2 OK 0x2")
	f.want(f.grantLeases(f.requestLeases()), "a: reply 1 OK 0x2")
}

// The client would count on its session for longer than the late lease lasts.
func TestReplyIsNotSentUnderALateLease(t *testing.T) {
	for delay, want := range map[proto.Millis]string{
		answerTime:     "a: reply 1 OK 0x1",
		answerTime + 1: "a: close",
	} {
		f := failoverFixture(t, nil)
		a := f.connect("a")
		grantAfter := func(delay proto.Millis) []string {
			request := f.requestLeases()
			f.advance(delay)
			return append(f.grantLeases(request), f.checkAt(f.now)...)
		}
		f.advance(answerTime + 1)
		f.submit(a, 1, proto.OpExists, readOf("/"))
		f.want(f.commit())
		f.want(grantAfter(answerTime + 1))
		f.want(grantAfter(delay), want)
	}
}

func TestActiveClientWithoutLeaseIsSentAway(t *testing.T) {
	for _, tt := range []struct {
		name     string
		active   []proto.Millis
		closesAt proto.Millis
	}{
		{"active early", []proto.Millis{100}, 1 + closeTime},
		{"active late", []proto.Millis{3500}, 3500 + moveTime},
		{"active again", []proto.Millis{100, 3400}, 1 + closeTime},
	} {
		for _, at := range []proto.Millis{tt.closesAt - 1, tt.closesAt} {
			f := failoverFixture(t, nil)
			gone, c := f.connect("gone"), f.connect("a")
			f.connect("silent")
			f.r.Disconnect(gone)
			for i, active := range tt.active {
				f.advance(active - f.now)
				f.r.Touch(c, f.now)
				if i == 0 {
					f.requestLeases()
				}
			}
			var want []string
			if at == tt.closesAt {
				want = []string{"a: close"}
			}
			assert.Equal(f.t, want, f.checkAt(at), tt.name)
		}
	}
}

func TestGrantedLeaseEndsTheWaitOfEarlierActivityOnly(t *testing.T) {
	f := failoverFixture(t, nil)
	quiet, busy := f.connect("quiet"), f.connect("busy")
	f.advance(999)
	f.r.Touch(quiet, f.now)
	f.r.Touch(busy, f.now)
	request := f.requestLeases()
	f.r.Touch(busy, f.now)
	f.grantLeases(request)
	f.want(f.checkAt(900 + closeTime))
	f.want(f.checkAt(1000+closeTime), "busy: close")
}

func TestSilentClientGetsEventsWhileItsLeaseLasts(t *testing.T) {
	f := failoverFixture(t, nil)
	silent, active, late := f.connect("silent"), f.connect("active"), f.connect("late")
	f.connect("idle")
	f.read(silent, proto.OpExists, watchOf("/n"))
	f.read(active, proto.OpExists, watchOf("/n"))
	f.read(late, proto.OpExists, watchOf("/late"))
	f.advance(2500)
	w := f.connect("w")
	f.submit(w, 1, proto.OpCreate, create("/n", 0))
	f.want(f.commit(), "w: reply 1 OK 0x6")
	assert.Equal(f.t, -1, f.renewalDue(), "request for events")
	f.r.Touch(active, f.now)
	f.want(f.checkAt(f.now), "silent: event 1 /n")
	f.want(f.grantLeases(f.requestLeases()), "active: event 1 /n")
	f.advance(1 + closeTime - f.now)
	f.submit(w, 2, proto.OpCreate, create("/late", 0))
	f.want(f.commit(), "w: reply 2 OK 0x7")
	// Only the client that has got an event without a lease counts on its session for too long.
	f.want(f.checkAt(f.now), "silent: close")
}

func TestSomeSessionsNeedNoLease(t *testing.T) {
	local, ungranted := failoverFixture(t, withLocalSessions), failoverFixture(t, nil)
	ungranted.r.conns.StartLeases(false)
	for _, f := range []*fixture{local, ungranted} {
		c := f.open("a")
		f.commit()
		f.r.Touch(c, f.now)
		f.want(f.checkAt(10_000))
		assert.True(f.t, f.r.MayAnswer(c, f.now), "may answer")
		assert.Equal(f.t, -1, f.renewalDue(), "request")
	}
}

func TestClosingNeedsNoLease(t *testing.T) {
	for _, tt := range []struct {
		name string
		end  func(f *fixture, c *Conn) []string
		want []string
	}{
		{"closeSession", func(f *fixture, c *Conn) []string {
			f.submit(c, 2, proto.OpCloseSession, nil)
			return f.commit()
		}, []string{"a: reply 1 OK 0x1", "a: reply 2 OK 0x2", "a: close"}},
		{"expiry", func(f *fixture, _ *Conn) []string {
			f.tickUntil(5000)
			return f.commit()
		}, []string{"a: close"}},
		{"disconnect", func(f *fixture, c *Conn) []string {
			request := f.requestLeases()
			return append(f.sentDuring(func() { f.r.Disconnect(c) }), f.grantLeases(request)...)
		}, nil},
	} {
		f := failoverFixture(t, nil)
		c := f.connect("a")
		f.advance(answerTime + 1)
		f.submit(c, 1, proto.OpExists, readOf("/"))
		f.want(f.commit())
		assert.Equal(f.t, tt.want, tt.end(f, c), tt.name)
		f.want(f.checkAt(f.now))
	}
}

func TestLeaderKeepsSessionForItsWholeLease(t *testing.T) {
	f := failoverFixture(t, nil)
	f.advance(899)
	f.connect("a") // its timeout ends at 4900, its lease after the tick at 5000
	f.tickUntil(5999)
	f.want(f.commit())
	f.tickUntil(6000)
	f.want(f.commit(), "a: close")
}

func TestClientsAreCheckedOnceInAnInterval(t *testing.T) {
	f := failoverFixture(t, nil)
	f.r.Touch(f.connect("a"), f.now)
	f.want(f.checkAt(closeTime))
	f.want(f.checkAt(closeTime + 99))
	f.want(f.checkAt(closeTime+100), "a: close")
}

func TestHeldEventDoesNotDelayTheLeaseForAReply(t *testing.T) {
	f := failoverFixture(t, nil)
	a, silent := f.connect("a"), f.connect("silent")
	f.read(silent, proto.OpExists, watchOf("/n"))
	f.advance(answerTime + 1)
	w := f.connect("w")
	f.r.Touch(w, f.now)
	f.grantLeases(f.requestLeases())
	f.submit(a, 1, proto.OpPing, nil)
	f.submit(w, 2, proto.OpCreate, create("/n", 0))
	f.want(f.commit(), "w: reply 2 OK 0x4")
	assert.Equal(f.t, 0, f.renewalDue(), "next request")
}
