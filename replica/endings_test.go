package replica

import (
	"testing"

	"zebu/proto"
)

func TestEndingsTellExpiryFromClosing(t *testing.T) {
	f, leader, c := newLearner(t, "expires", "closes")
	f.r.KeepEndings(1)
	leader.r.KeepEndings(1)
	f.submit(c[0], 1, proto.OpCreate, create("/a", proto.Ephemeral))
	f.submit(c[0], 2, proto.OpCreate, create("/b", proto.Ephemeral))
	f.submit(c[1], 1, proto.OpCloseSession, nil)
	f.submit(c[1], 2, proto.OpCloseSession, nil)
	f.pass(leader)
	f.commitFrom(leader)
	closed := []Ending{{Session: c[1].Session}}
	f.equal("closed, on the learner", f.r.TakeEndings(), closed)
	f.equal("closed, on the leader", leader.r.TakeEndings(), closed)
	leader.tickUntil(5000)
	names, _ := leader.r.Tree().SomeEphemerals(c[0].Session, 1)
	f.commitFrom(leader)
	expired := []Ending{
		{Session: c[0].Session, Expired: true, Timeout: 4000, Names: names, Total: 2},
	}
	f.equal("expired, on the learner", f.r.TakeEndings(), expired)
	expired[0].Decided = true
	f.equal("expired, on the leader", leader.r.TakeEndings(), expired)

	own := leader.connect("own")
	leader.submit(own, 0, proto.OpCloseSession, nil)
	leader.commit()
	f.equal("closed with cxid 0", leader.r.TakeEndings(), []Ending{{Session: own.Session}})
}

func TestEndingsAreKeptOnlyOnRequest(t *testing.T) {
	for _, change := range []func(*Options){nil, withLocalSessions} {
		f := standaloneFixture(t, change)
		f.open("a")
		f.tickUntil(5000)
		f.commit()
		f.equal("expired sessions", f.r.Counts().ExpiredSessions, int64(1))
		f.equal("endings", len(f.r.TakeEndings()), 0)
	}
}
