package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
)

// newLearner returns a fixture whose replica forwards writes. It has one session for each name,
// committed by the leader.
func newLearner(t *testing.T, names ...string) (f *fixture, leader *fixture, conns []*Conn) {
	t.Helper()
	leader = newFixture(t)
	f = &fixture{t: t, r: New(leader.r.opt), now: leader.now}
	f.advance(0)
	require.NoError(t, f.r.locked().start(forwarding, 0))
	for _, name := range names {
		c := &Conn{Handle: name}
		f.r.LendBuffer(nil)
		f.r.Connect(c, &proto.ConnectRequest{Timeout: 4000, Passwd: make([]byte, session.PasswordLen)}, 0)
		conns = append(conns, c)
	}
	f.pass(leader)
	f.commitFrom(leader)
	return f, leader, conns
}

// pass passes the learner's forwarded requests to the leader, except those with the given cxids.
func (f *fixture) pass(leader *fixture, except ...int32) {
	f.t.Helper()
	for _, p := range f.r.uplink.packets {
		forwarded, err := proto.DecodeForwardedRequest(p.Data)
		require.NoError(f.t, err)
		skip := forwarded.Op == proto.OpSync
		for _, cxid := range except {
			skip = skip || (forwarded.Cxid == cxid && cxid != 0)
		}
		if skip {
			continue
		}
		require.NoError(f.t, leader.r.planForwarded(-1, &forwarded, p.AuthInfo))
	}
	f.r.uplink.packets = f.r.uplink.packets[:0]
}

// commitFrom applies the leader's planned transactions to both replicas. It returns what the
// learner's clients were sent.
func (f *fixture) commitFrom(leader *fixture) []string {
	f.t.Helper()
	f.r.LendBuffer(nil)
	for _, txn := range leader.log.txns {
		require.NoError(f.t, f.r.Apply(txn))
	}
	leader.commit()
	return f.sent()
}

func TestLearnerMatchesLocalRequests(t *testing.T) {
	f, leader, c := newLearner(t, "a", "b")
	f.submit(c[0], 1, proto.OpCreate, create("/x", 0))
	f.submit(c[1], 1, proto.OpCreate, create("/x", 0))
	f.submit(c[0], 2, proto.OpExists, &proto.PathWatchRequest{Path: "/x"})
	f.pass(leader)
	f.want(f.commitFrom(leader), "a: reply 1 OK 0x3", "a: reply 2 OK 0x3", "b: reply 1 NODEEXISTS 0x4")
}

// TestLeaderSkipsRequest checks what happens if the leader does not answer a request. The
// client's connection must be closed, and other clients must get their answers.
func TestLeaderSkipsRequest(t *testing.T) {
	f, leader, c := newLearner(t, "a", "b")
	f.submit(c[0], 7, proto.OpCreate, create("/lost", 0))
	f.submit(c[1], 1, proto.OpCreate, create("/x", 0))
	f.pass(leader, 7)
	f.want(f.commitFrom(leader), "a: close", "b: reply 1 OK 0x3")
	assert.Zero(t, f.r.conns.Outstanding(), "requests still wait")
}

// TestRefusalOfEarlierConnection lets another server forward a late write of a session that has
// moved here. Its refusal has the cxid of a waiting request, but says nothing about other requests.
func TestRefusalOfEarlierConnection(t *testing.T) {
	const otherLink = -2
	f, leader, c := newLearner(t, "a", "b")
	require.NoError(t, leader.r.planForwarded(otherLink, firstCreate(c[1], "/late"), nil))
	f.submit(c[0], 7, proto.OpCreate, create("/a", 0))
	f.submit(c[1], 1, proto.OpCreate, create("/b", 0))
	f.pass(leader)
	f.want(f.commitFrom(leader), "a: reply 7 OK 0x4", "b: reply 1 OK 0x5")
}

// TestWriteOfLaterConnection lets a session move on, and repeat a cxid there. If that dropped the
// sync before it, the answer to that sync would go to a later one.
func TestWriteOfLaterConnection(t *testing.T) {
	const otherLink = -2
	f, leader, c := newLearner(t, "a", "b")
	f.submit(c[0], 7, proto.OpSync, &proto.PathRequest{Path: "/"})
	f.submit(c[1], 1, proto.OpCreate, create("/old", 0))
	moved := proto.Touch{Session: c[1].Session, Timeout: 4000}
	leader.r.planning.sessions.Move(moved, otherLink, leader.r.now.Mono)
	require.NoError(t, leader.r.planForwarded(otherLink, firstCreate(c[1], "/new"), nil))
	f.want(f.commitFrom(leader))
}

// firstCreate returns a request with the cxid 1 of the session of c.
func firstCreate(c *Conn, path string) *proto.ForwardedRequest {
	body := create(path, 0).Append(nil)
	return &proto.ForwardedRequest{Session: c.Session, Cxid: 1, Op: proto.OpCreate, Body: body}
}

func TestSyncSkipsRequest(t *testing.T) {
	f, _, c := newLearner(t, "a", "b")
	f.submit(c[0], 7, proto.OpCreate, create("/lost", 0))
	f.submit(c[1], 1, proto.OpSync, &proto.PathRequest{Path: "/"})
	f.r.LendBuffer(nil)
	f.r.locked().conns.AnswerSync()
	f.want(f.sent(), "a: close", "b: reply 1 OK 0x2")
	f.r.LendBuffer(nil)
	f.r.locked().conns.AnswerSync() // one SYNC too many
	f.want(f.sent())
}

// TestForwardedNonWrite forwards an operation that is not a write. ZooKeeper's followers
// do that; zebu's followers answer it themselves.
func TestForwardedNonWrite(t *testing.T) {
	f, leader, c := newLearner(t, "a")
	for _, op := range []proto.OpCode{proto.OpCheck, proto.OpDeleteContainer, proto.OpCode(12345)} {
		forwarded := proto.ForwardedRequest{Session: c[0].Session, Cxid: 1, Op: op}
		require.NoError(t, leader.r.planForwarded(-1, &forwarded, nil), "%v", op)
	}
	before := leader.r.Counts().FailedTxns
	f.commitFrom(leader)
	assert.EqualValues(t, 3, leader.r.Counts().FailedTxns-before, "failed")
}

// TestSnapshotIsVerifiedByLaterDigest loads a snapshot whose digest lacks the last changes, as
// ZooKeeper may write it.
func TestSnapshotIsVerifiedByLaterDigest(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, create("/x", 0))
	f.commit()
	img := f.r.Image()
	digest, _ := img.Digest()
	f.submit(c, 2, proto.OpSetData, &proto.SetDataRequest{Path: "/x", Data: []byte("y"), Version: -1})
	next := f.log.txns[0]

	load := func(whole bool) (*Replica, error) {
		r := New(Options{})
		l := r.Loader()
		l.Whole = whole
		fill(t, l, img)
		l.SetDigest(img.Zxid(), proto.DigestVersion, digest+1)
		return r, l.Finish(img.Zxid())
	}
	_, err := load(true)
	assert.Error(t, err, "a whole snapshot with a wrong digest is accepted")
	r, err := load(false)
	require.NoError(t, err)
	require.Error(t, r.DigestError())
	err = r.replay(next)
	require.NoError(t, err)
	assert.NoError(t, r.DigestError())
}

// fill loads an image.
func fill(t *testing.T, l *Loader, img *Image) {
	t.Helper()
	for id, timeout := range img.Sessions {
		require.NoError(t, l.AddSession(id, timeout))
	}
	for id, acl := range img.ACLs {
		require.NoError(t, l.AddACL(id, acl))
	}
	img.Nodes(func(path string, data []byte, aclID int64, st *proto.StatPersisted) bool {
		require.NoError(t, l.AddNode(path, data, aclID, st))
		return true
	})
}

func TestLearnerReportsEachActiveSessionOnce(t *testing.T) {
	f, _, c := newLearner(t, "a", "b")
	touch := func(c *Conn) proto.Touch { return proto.Touch{Session: c.Session, Timeout: 4000} }
	assert.Equal(f.t, proto.AppendTouches(nil, touch(c[0]), touch(c[1])),
		f.r.conns.TakeActiveSessions(), "new sessions")
	assert.Equal(f.t, []byte{}, f.r.conns.TakeActiveSessions(), "no activity")
	f.r.Touch(c[1], f.now)
	f.r.Touch(c[1], f.now)
	assert.Equal(f.t, proto.AppendTouches(nil, touch(c[1])),
		f.r.conns.TakeActiveSessions(), "activity")
	f.resume("again", c[0].Session)
	f.r.locked().handleRevalidation(proto.Revalidation{Session: c[0].Session, Valid: true})
	assert.Equal(f.t, proto.AppendTouches(nil, touch(c[0])),
		f.r.conns.TakeActiveSessions(), "resumed session")
}

func TestKeptClientIsReportedToTheNextLeaderIfItNeedsThat(t *testing.T) {
	f, leader := failoverLearner(t)
	c, _ := f.open("a"), f.open("silent")
	f.pass(leader)
	f.commitFrom(leader)
	f.r.Touch(c, f.now) // it now waits for a lease
	f.endRole(0)
	require.NoError(f.t, f.r.locked().start(forwarding, proto.MakeZxid(1, 0)))
	f.r.locked().endSuspension()
	want := proto.AppendTouches(nil, proto.Touch{Session: c.Session, Timeout: 4000})
	assert.Equal(f.t, want, f.r.conns.TakeActiveSessions(), "active sessions")
}

func TestRevalidationAnswersTheOldestHandshakeOfItsSession(t *testing.T) {
	f, _, c := newLearner(t, "old")
	s := c[0].Session
	f.resume("unknown", 77)
	f.r.Disconnect(f.resume("left", s))
	f.resume("a", s)
	f.want(f.sent())
	for _, tt := range []struct {
		answer proto.Revalidation
		want   []string
	}{
		{proto.Revalidation{Session: s, Valid: true}, nil},
		{proto.Revalidation{Session: s, Valid: true}, []string{"old: close", "a" + accepted}},
		{proto.Revalidation{Session: s, Valid: true}, nil},
		{proto.Revalidation{Session: 77}, []string{"unknown" + refused, "unknown: close"}},
	} {
		f.want(f.sentDuring(func() { f.r.locked().handleRevalidation(tt.answer) }), tt.want...)
	}
}

func TestLeaderKeepsSessionsOfLearnersAlive(t *testing.T) {
	_, f, c := newLearner(t, "touched", "moved", "silent")
	f.tickUntil(3000)
	require.NoError(f.t, new(leaderRole).touchSessions(f.r, proto.AppendTouches(nil, proto.Touch{Session: c[0].Session, Timeout: 4000})))
	assert.True(f.t, f.moveSession(-2, proto.Touch{Session: c[1].Session, Timeout: 4000}), "moves")
	f.tickUntil(7900)
	assert.Equal(f.t, int64(1), f.r.Counts().ExpiredSessions, "expired")
	assert.False(f.t, f.moveSession(-2, proto.Touch{Session: c[2].Session}), "moves late")
	assert.False(f.t, f.moveSession(-2, proto.Touch{Session: 77}), "unknown one moves")
}

func TestSessionBelongsToTheServerThatCreatedIt(t *testing.T) {
	_, f, c := newLearner(t, "remote")
	for _, s := range []proto.SessionID{c[0].Session, f.connect("own").Session} {
		req := proto.ForwardedRequest{Session: s, Op: proto.OpSetData, Body: joined(setDataOf("/"))}
		require.NoError(f.t, f.r.planForwarded(-2, &req, nil))
	}
	f.commit()
	assert.Equal(f.t, int64(2), f.r.Counts().FailedTxns, "refused writes")
	short := proto.ForwardedRequest{Session: 77, Op: proto.OpCreateSession, Body: []byte{0}}
	assert.True(f.t, f.r.planForwarded(-2, &short, nil) != nil, "short createSession fails")
}

func TestExpiryIsNotTakenForAForwardedWrite(t *testing.T) {
	f, leader, c := newLearner(t, "a")
	f.submit(c[0], 0, proto.OpSetData, setDataOf("/"))
	leader.tickUntil(5000)
	f.want(f.commitFrom(leader), "a: close")
}

func TestLeaderSkipsSeveralRequests(t *testing.T) {
	f, leader, c := newLearner(t, "a", "b")
	f.submit(c[0], 7, proto.OpCreate, create("/lost", 0))
	f.submit(c[0], 8, proto.OpCreate, create("/lost", 0))
	f.submit(c[1], 1, proto.OpCreate, create("/x", 0))
	f.pass(leader, 7, 8)
	f.want(f.commitFrom(leader), "a: close", "b: reply 1 OK 0x3")
}

func TestLearnerIgnoresWritesOfOtherServers(t *testing.T) {
	f, leader, c := newLearner(t, "a")
	f.submit(c[0], 1, proto.OpCreate, create("/x", 0))
	leader.submit(leader.open("other"), 1, proto.OpCreate, create("/x", 0))
	f.want(f.commitFrom(leader))
	f.pass(leader)
	f.want(f.commitFrom(leader), "a: reply 1 NODEEXISTS 0x4")
}

func TestLearnerCannotForwardTheLeadersOwnOperations(t *testing.T) {
	f := reapFixture(t, 1, 500, 0)
	f.advance(10)
	req := proto.ForwardedRequest{Session: f.connect("a").Session, Op: proto.OpDeleteContainer}
	req.Body = joined(&proto.PathRequest{Path: "/c0"})
	f.moveSession(-1, proto.Touch{Session: req.Session, Timeout: 4000})
	require.NoError(f.t, f.r.planForwarded(-1, &req, nil))
	f.commit()
	assert.True(f.t, f.r.Tree().Lookup("/c0") != nil, "the container exists")
}
