package replica

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
)

func (f *fixture) connectResponse() (resp proto.ConnectResponse) {
	outs, buf := f.r.Outputs()
	d := proto.NewDecoder(buf[outs[0].Start+4 : outs[0].End])
	resp.Decode(&d)
	return resp
}

func TestAnswerToHandshake(t *testing.T) {
	for _, hasFlag := range []bool{false, true} {
		f := newFixture(t)
		c := f.handshake("a", proto.ConnectRequest{Timeout: 1, HasReadOnly: hasFlag})
		f.commit()
		pw := session.Password(c.Session)
		assert.Equal(f.t, proto.ConnectResponse{
			Timeout:     2000,
			SessionID:   c.Session,
			Passwd:      pw[:],
			HasReadOnly: hasFlag,
		}, f.connectResponse(), "answer")
	}
}

func TestHandshakeDependsOnRoleAndHistory(t *testing.T) {
	f := idleFixture(t, withLocalSessions)
	f.open("idle")
	f.want(f.sent(), "idle: close")
	epoch := proto.MakeZxid(3, 0)
	require.NoError(f.t, f.r.locked().start(forwarding, epoch))
	f.handshake("level", proto.ConnectRequest{Timeout: 4000, LastZxidSeen: epoch})
	f.want(f.sent(), "level"+accepted)
	f.handshake("ahead", proto.ConnectRequest{Timeout: 4000, LastZxidSeen: epoch + 1})
	f.want(f.sent(), "ahead: close")
	f.endRole(0)
	require.NoError(f.t, f.r.locked().start(readOnly, 0))
	f.handshake("old epoch", proto.ConnectRequest{ReadOnly: true, LastZxidSeen: epoch})
	f.want(f.sent(), "old epoch: close")
}

func TestReadOnlyServerRefusesWhatNeedsALeader(t *testing.T) {
	f := idleFixture(t, withUpgrades)
	require.NoError(f.t, f.r.locked().start(readOnly, 0))
	f.open("writer")
	f.want(f.sent(), "writer: close")
	req := proto.ConnectRequest{Timeout: 4000, ReadOnly: true, HasReadOnly: true}
	c := f.handshake("a", req)
	assert.True(f.t, f.connectResponse().ReadOnly, "read-only")
	f.submit(c, 1, proto.OpCreate, create("/n", proto.Ephemeral))
	f.submit(c, 2, proto.OpSync, readOf("/"))
	f.submit(c, 3, proto.OpExists, readOf("/"))
	f.submit(c, 4, proto.OpCloseSession, nil)
	f.want(f.commit(), "a: reply 1 NOTREADONLY 0x0", "a: reply 2 NOTREADONLY 0x0",
		"a: reply 3 OK 0x0", "a: reply 4 OK 0x0", "a: close")
	pw := session.Password(77)
	f.handshake("global", proto.ConnectRequest{SessionID: 77, Passwd: pw[:], ReadOnly: true})
	f.want(f.sent(), "global: close")

	f = idleFixture(t, nil)
	require.NoError(f.t, f.r.locked().start(readOnly, 0))
	f.handshake("new", req)
	f.want(f.sent(), "new: reply 0 NOTREADONLY 0x0", "new: close")
	assert.Empty(f.t, slices.Collect(f.r.Conns), "connections")
}

// After a restart with an earlier wall clock, the next ids may belong to sessions that still exist.
func TestNewSessionGetsAnUnusedID(t *testing.T) {
	before := newFixture(t)
	used := []proto.SessionID{before.open("a").Session, before.open("b").Session}
	for _, leads := range []bool{false, true} {
		f := idleFixture(t, nil)
		for _, txn := range before.log.txns {
			require.NoError(f.t, f.r.replay(txn))
		}
		if leads {
			require.NoError(f.t, f.r.Lead())
		} else {
			require.NoError(f.t, f.r.locked().start(forwarding, 0))
		}
		assert.Equal(f.t, used[1]+1, f.open("c").Session, "session")
	}
}

func TestSessionIDsContinueInTheNextRole(t *testing.T) {
	f := leaderFixture(t, nil)
	first := f.open("a").Session
	f.endRole(0)
	f.leadAgain()
	assert.Equal(f.t, first+1, f.open("b").Session, "session")
}

func TestUnknownSessionIsRefusedOnlyAfterAConfirmation(t *testing.T) {
	f := leaderFixture(t, nil)
	for _, s := range []proto.SessionID{7, 8, 9} {
		f.resume("a", s)
		f.want(f.sent())
	}
	waiting := f.r.planning.unconfirmedResumes
	f.r.Disconnect(waiting[0].Conn)
	created := proto.ForwardedRequest{Session: 9, Op: proto.OpCreateSession}
	created.Body = proto.AppendInt32(nil, 4000)
	require.NoError(f.t, f.r.planForwarded(-1, &created, nil))
	for i, want := range [][]string{nil, {"a" + refused, "a: close"}, {"a" + accepted}} {
		f.want(f.sentDuring(func() { f.r.locked().finishResume(waiting[i]) }), want...)
	}
}

func TestResumedSessionGetsItsNewTimeoutAndOwner(t *testing.T) {
	for _, change := range []func(*Options){nil, withLocalSessions} {
		f := standaloneFixture(t, change)
		old := f.handshake("old", proto.ConnectRequest{Timeout: 20000})
		f.commit()
		f.moveSession(-1, proto.Touch{Session: old.Session, Timeout: 20000})
		f.tickUntil(1500)
		c := f.resume("a", old.Session)
		f.want(f.sent(), "old: close", "a"+accepted)
		f.r.Disconnect(old)
		f.submit(c, 1, proto.OpSetData, setDataOf("/"))
		assert.Len(f.t, f.commit(), 1, "outputs of a write")
		f.want(f.tickUntil(5900))
		f.r.Touch(old, f.now)
		f.want(f.commit())
		f.want(append(f.tickUntil(6000), f.commit()...), "a: close")
	}
}

func TestResumedSessionGetsNoLongerTimeout(t *testing.T) {
	f := standaloneFixture(t, nil)
	s := f.connect("old").Session
	pw := session.Password(s)
	f.handshake("a", proto.ConnectRequest{Timeout: 20000, SessionID: s, Passwd: pw[:]})
	f.want(f.sent(), "old: close", "a"+accepted)
	f.want(append(f.tickUntil(5000), f.commit()...), "a: close")
}

func TestClosingSessionCannotBeResumed(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCloseSession, nil)
	f.resume("b", c.Session)
	f.want(f.sent(), "b"+refused, "b: close")
	f.commit()
	assert.Equal(f.t, 0, f.r.Tracker().Len(), "tracked sessions")
}

func TestConnectionsAreListedBySlot(t *testing.T) {
	f := newFixture(t)
	a, b, c := f.connect("a"), f.connect("b"), f.connect("c")
	f.r.Disconnect(a)
	f.r.Disconnect(a)
	assert.Equal(f.t, []*Conn{b, c}, slices.Collect(f.r.Conns), "connections")
	for first := range f.r.Conns {
		assert.Equal(f.t, b, first, "first connection")
		break
	}
	assert.Equal(f.t, c, f.r.ConnOf(c.ID), "last slot")
	assert.Equal(f.t, (*Conn)(nil), f.r.ConnOf(c.ID+1), "slot after the last")
	d, e := f.connect("d"), f.connect("e")
	assert.Equal(f.t, []*Conn{d, b, c, e}, slices.Collect(f.r.Conns), "connections later")
}

func TestLocalSessionEndsWithoutATransaction(t *testing.T) {
	f := leaderFixture(t, withLocalSessions)
	c := f.open("a")
	f.want(f.sent(), "a"+accepted)
	assert.Equal(f.t, 1, f.r.LocalSessions(), "local sessions")
	f.submit(c, 1, proto.OpCreate, create("/e", proto.Ephemeral))
	f.submit(c, 2, proto.OpCreate, create("/n", 0))
	f.submit(c, 3, proto.OpCloseSession, nil)
	f.want(f.commit(), "a: reply 1 "+proto.ErrEphemeralOnLocalSession.String()+" 0x0",
		"a: reply 2 OK 0x1", "a: reply 3 OK 0x1", "a: close")
	assert.Equal(f.t, 0, f.r.LocalSessions(), "local sessions afterwards")
	assert.Empty(f.t, slices.Collect(f.r.Conns), "connections")
	other := f.open("b")
	f.submit(other, 1, 999, nil)
	f.commit()
	assert.Equal(f.t, 1, f.r.LocalSessions(), "local sessions after a closed connection")
}

func TestLocalSessionExpires(t *testing.T) {
	f := idleFixture(t, withLocalSessions)
	require.NoError(f.t, f.r.locked().start(forwarding, 0))
	f.r.KeepEndings(1)
	a, gone, alive := f.open("a"), f.open("gone"), f.open("alive")
	f.r.Disconnect(gone)
	f.want(f.tickUntil(4900))
	f.r.Touch(alive, f.now)
	f.want(f.tickUntil(8000), "a: close")
	assert.Equal(f.t, int64(2), f.r.Counts().ExpiredSessions, "expired")
	assert.Equal(f.t, 1, f.r.LocalSessions(), "local sessions")
	assert.Equal(f.t, []Ending{
		{Session: a.Session, Expired: true, Decided: true},
		{Session: gone.Session, Expired: true, Decided: true},
	}, f.r.TakeEndings(), "endings")
}

func TestEphemeralNodeUpgradesLocalSession(t *testing.T) {
	node, root := create("/e", proto.Ephemeral), &proto.PathVersion{Path: "/", Version: -1}
	after := func(op proto.OpCode, body encodable) encoded {
		return multiOf(opHeader(op), body, opHeader(proto.OpCreate2), node)
	}
	for _, tt := range []struct {
		op       proto.OpCode
		body     encodable
		upgrades bool
	}{
		{proto.OpCreate, node, true},
		{proto.OpCreate2, node, true},
		{proto.OpCreate, create("/n", 0), false},
		{proto.OpCreate, joined(node)[:10], false},
		{proto.OpSetData, node, false},
		{proto.OpMulti, multiOf(opHeader(proto.OpCreate), create("/n", 0)), false},
		{proto.OpMulti, joined(multiOf(), opHeader(proto.OpCreate), node), false},
		{proto.OpMulti, after(proto.OpCreate, create("/n", 0)), true},
		{proto.OpMulti, after(proto.OpCreateContainer, create("/n", proto.Container)), true},
		{proto.OpMulti, after(proto.OpCreateTTL, &proto.CreateTTLRequest{Path: "/n"}), true},
		{proto.OpMulti, after(proto.OpCheck, root), true},
		{proto.OpMulti, after(proto.OpCheckStat, joined(root, &proto.Stat{})), true},
		{proto.OpMulti, after(proto.OpDelete, root), true},
		{proto.OpMulti, after(proto.OpSetData, setDataOf("/")), true},
		{proto.OpMulti, after(999, encoded{}), false},
	} {
		f := leaderFixture(t, withUpgrades)
		c := f.open("a")
		f.submit(c, 1, tt.op, tt.body)
		assert.Len(f.t, f.commit(), 1, "number of outputs")
		_, global := f.r.Sessions().Timeout(c.Session)
		if local := f.r.LocalSessions() == 1; global != tt.upgrades || local == tt.upgrades {
			t.Errorf("%v %+v: got global=%t local=%t, want global=%t",
				tt.op, tt.body, global, local, tt.upgrades)
		}
	}
}

func TestUpgradedSessionEndsWithATransaction(t *testing.T) {
	f := leaderFixture(t, withUpgrades)
	c := f.open("a")
	f.submit(c, 1, proto.OpCreate, create("/e", proto.Ephemeral))
	f.submit(c, 2, proto.OpCloseSession, nil)
	f.want(f.commit(), "a: reply 1 OK 0x2", "a: reply 2 OK 0x3", "a: close")
}

func TestLeaderKnowsItsOwnLocalSessions(t *testing.T) {
	for _, tt := range []struct {
		local   bool
		session proto.SessionID
		failed  int64
	}{{true, 1 << 56, 1}, {true, 2 << 56, 0}, {false, 2 << 56, 1}} {
		f := leaderFixture(t, func(o *Options) { o.LocalSessions = tt.local })
		req := proto.ForwardedRequest{Session: tt.session, Op: proto.OpSetData}
		req.Body = setDataOf("/").Append(nil)
		require.NoError(f.t, f.r.planForwarded(-1, &req, nil))
		f.commit()
		assert.Equal(f.t, tt.failed, f.r.Counts().FailedTxns,
			"failed writes of "+tt.session.String())
	}
}

func TestServerWithoutSessionIDsTakesNoRole(t *testing.T) {
	forward := func(r *Replica) error { return r.locked().start(forwarding, 0) }
	serveReads := func(r *Replica) error { return r.locked().start(readOnly, 0) }
	roles := []func(*Replica) error{(*Replica).Lead, forward, serveReads}
	for _, start := range roles {
		f := idleFixture(t, func(o *Options) { o.ServerID = -1 })
		assert.True(f.t, start(f.r) != nil, "fails")
		f.open("a")
		f.want(f.sent(), "a: close")
	}
}
