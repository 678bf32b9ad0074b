package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"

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
	assert.Equal(f.t, closed, f.r.TakeEndings(), "closed, on the learner")
	assert.Equal(f.t, closed, leader.r.TakeEndings(), "closed, on the leader")
	leader.tickUntil(5000)
	names, _ := leader.r.Tree().SomeEphemerals(c[0].Session, 1)
	f.commitFrom(leader)
	expired := []Ending{
		{Session: c[0].Session, Expired: true, Timeout: 4000, Names: names, Total: 2},
	}
	assert.Equal(f.t, expired, f.r.TakeEndings(), "expired, on the learner")
	expired[0].Decided = true
	assert.Equal(f.t, expired, leader.r.TakeEndings(), "expired, on the leader")

	own := leader.connect("own")
	leader.submit(own, 0, proto.OpCloseSession, nil)
	leader.commit()
	assert.Equal(f.t, []Ending{{Session: own.Session}}, leader.r.TakeEndings(),
		"closed with cxid 0")
}

func TestEndingsAreKeptOnlyOnRequest(t *testing.T) {
	for _, change := range []func(*Options){nil, withLocalSessions} {
		f := standaloneFixture(t, change)
		f.open("a")
		f.tickUntil(5000)
		f.commit()
		assert.Equal(f.t, int64(1), f.r.Counts().ExpiredSessions, "expired sessions")
		assert.Empty(f.t, f.r.TakeEndings(), "endings")
	}
}
