package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica/internal/expiry"
	"zebu/replica/internal/requests"
	"zebu/session"
)

// memLog keeps planned transactions in order.
type memLog struct{ txns [][]byte }

func (l *memLog) Begin() []byte                { return nil }
func (l *memLog) End(buf []byte, _ proto.Zxid) { l.txns = append(l.txns, buf) }

// fixture drives a replica step by step. Planned transactions stay in the log until commit.
type fixture struct {
	t   *testing.T
	r   *Replica
	log memLog
	now proto.Millis
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	return standaloneFixture(t, nil)
}

func (f *fixture) advance(d proto.Millis) {
	f.now += d
	f.r.Advance(Clock{Mono: f.now, Wall: 1_700_000_000_000 + f.now})
}

// commit applies everything planned. It returns as text what each connection was sent.
func (f *fixture) commit() []string {
	f.t.Helper()
	f.r.LendBuffer(nil)
	for _, txn := range f.log.txns {
		require.NoError(f.t, f.r.Apply(txn))
	}
	f.log.txns = nil
	f.r.AnswerReadyRequests()
	return f.sent()
}

// sent returns the outputs since LendBuffer as text.
func (f *fixture) sent() []string { return outputTexts(f.r.Outputs()) }

func outputTexts(outs []Output, buf []byte) []string {
	var all []string
	for _, o := range outs {
		name := o.Conn.Handle.(string)
		frames := slices.Clone(buf[o.Start:o.End])
		for _, run := range o.Events {
			frames = append(frames, run.Frames...)
		}
		for len(frames) > 0 {
			d := proto.NewDecoder(frames)
			n := d.Int32()
			all = append(all, name+": "+render(o, frames[4:4+n]))
			frames = frames[4+n:]
		}
		if o.Close {
			all = append(all, name+": close")
		}
	}
	return all
}

func render(o Output, frame []byte) string {
	d := proto.NewDecoder(frame)
	if o.Op == proto.OpCreateSession && o.Reply {
		var resp proto.ConnectResponse
		resp.Decode(&d)
		return fmt.Sprintf("connect timeout=%d session=%t", resp.Timeout, resp.SessionID != 0)
	}
	var hdr proto.ReplyHeader
	hdr.Decode(&d)
	if hdr.Xid == proto.XidWatcherEvent {
		var ev proto.WatcherEvent
		ev.Decode(&d)
		return fmt.Sprintf("event %d %s", ev.Type, ev.Path)
	}
	return fmt.Sprintf("reply %d %s %v", hdr.Xid, hdr.Err.String(), hdr.Zxid)
}

func (f *fixture) connect(name string) *Conn {
	f.t.Helper()
	c := &Conn{Handle: name, IDs: []proto.ID{{Scheme: "ip", ID: "127.0.0.1"}}}
	f.r.LendBuffer(nil)
	f.r.Connect(c, &proto.ConnectRequest{Timeout: 4000, HasReadOnly: true}, f.now)
	f.want(f.commit(), name+": connect timeout=4000 session=true")
	return c
}

func (f *fixture) submit(c *Conn, xid int32, op proto.OpCode, body interface{ Append([]byte) []byte }) {
	req := Request{Xid: xid, Op: op, IDs: c.IDs, At: f.now}
	if body != nil {
		req.Body = body.Append(nil)
	}
	f.r.Submit(c, &req)
}

func (f *fixture) want(got []string, want ...string) {
	f.t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		f.t.Fatalf("got:\n  %s\nwant:\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
}

var openACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}

func create(path string, flags proto.CreateMode) *proto.CreateRequest {
	return &proto.CreateRequest{Path: path, Data: []byte("x"), ACL: openACL, Flags: flags}
}

func TestPipelineKeepsOrder(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, create("/n", 0))
	f.submit(c, 2, proto.OpCreate, create("/n", 0))
	f.submit(c, 3, proto.OpExists, &proto.PathWatchRequest{Path: "/n"})
	f.submit(c, 4, proto.OpSetData, &proto.SetDataRequest{Path: "/n", Version: 0})
	f.submit(c, 5, proto.OpSync, &proto.PathRequest{Path: "/n"})
	f.submit(c, 6, proto.OpPing, nil)
	require.Equal(t, 4, f.r.conns.Outstanding(), "writes and syncs in flight")
	f.want(f.commit(),
		"a: reply 1 OK 0x2", "a: reply 2 NODEEXISTS 0x3", "a: reply 3 OK 0x3", "a: reply 4 OK 0x4", "a: reply 5 OK 0x4", "a: reply -2 OK 0x4")
	require.Zero(t, f.r.conns.Outstanding(), "writes and syncs in flight after the commit")
}

func TestSyncWithNothingOutstanding(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpSync, &proto.PathRequest{Path: "/"})
	require.True(t, f.r.HasReadyRequests(), "the sync is not pending")
	f.want(f.commit(), "a: reply 1 OK 0x1")
}

func TestSyncInEmptyEpoch(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	require.NoError(t, f.r.locked().start(leading, proto.MakeZxid(1, 0)))
	f.submit(c, 1, proto.OpSync, &proto.PathRequest{Path: "/"})
	require.True(t, f.r.HasReadyRequests(), "the sync is not pending")
	f.want(f.commit(), "a: reply 1 OK 0x1")
}

func TestEventBeforeWriteReply(t *testing.T) {
	f := newFixture(t)
	a, w := f.connect("a"), f.connect("w")
	for _, c := range []*Conn{a, w} {
		_, fx := f.r.Read(c, &Request{Op: proto.OpExists, Body: (&proto.PathWatchRequest{Path: "/n", Watch: true}).Append(nil)}, nil)
		require.Equal(t, proto.ErrNoNode, fx.Err, "exists on a missing node")
		require.Equal(t, "/n", fx.Watch.Path, "exists on a missing node")
		f.r.Register(c, fx.Watch)
	}
	f.submit(a, 1, proto.OpCreate, create("/n", 0))
	f.want(f.commit(), "a: event 1 /n", "w: event 1 /n", "a: reply 1 OK 0x3")
	f.submit(a, 2, proto.OpSetData, &proto.SetDataRequest{Path: "/n", Version: -1})
	f.want(f.commit(), "a: reply 2 OK 0x4")
}

func TestEventsAreForReadersOnly(t *testing.T) {
	f := newFixture(t)
	a, w := f.connect("a"), f.connect("w")
	a.IDs = append(a.IDs, proto.ID{Scheme: "digest", ID: "u:h"})
	_, fx := f.r.Read(w, &Request{Op: proto.OpAddWatch, Body: (&proto.AddWatchRequest{Path: "/", Mode: proto.AddWatchRecursive}).Append(nil)}, nil)
	require.Equal(t, proto.OK, fx.Err)
	secret := create("/secret", 0)
	secret.ACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: "u:h"}}}
	f.submit(a, 1, proto.OpCreate, secret)
	f.submit(a, 2, proto.OpCreate, create("/open", 0))
	f.submit(a, 3, proto.OpDelete, &proto.PathVersion{Path: "/secret", Version: -1})
	f.want(f.commit(), "a: reply 1 OK 0x3", "w: event 1 /open", "a: reply 2 OK 0x4", "a: reply 3 OK 0x5")
}

func TestCloseSessionRemovesEphemeralsAndRejectsWhatFollows(t *testing.T) {
	f := newFixture(t)
	a, w := f.connect("a"), f.connect("w")
	f.submit(a, 1, proto.OpCreate, create("/e", proto.Ephemeral))
	f.want(f.commit(), "a: reply 1 OK 0x3")
	_, fx := f.r.Read(w, &Request{Op: proto.OpGetData, Body: (&proto.PathWatchRequest{Path: "/e", Watch: true}).Append(nil)}, nil)
	f.r.Register(w, fx.Watch)
	// This write is planned but not applied when the close is planned.
	f.submit(a, 2, proto.OpCreate, create("/f", proto.Ephemeral))
	f.submit(a, 3, proto.OpCloseSession, nil)
	f.submit(a, 4, proto.OpCreate, create("/g", proto.Ephemeral))
	f.want(f.commit(), "a: reply 2 OK 0x4", "w: event 2 /e", "a: reply 3 OK 0x5", "a: close")
	for _, p := range []string{"/e", "/f", "/g"} {
		assert.Nil(t, f.r.Tree().Lookup(p), "%s outlived its session", p)
	}
	assert.Equal(t, 1, f.r.Sessions().Len(), "sessions")
}

func TestSessionExpiryClosesConnection(t *testing.T) {
	f := newFixture(t)
	a := f.connect("a")
	w := f.connect("w")
	f.submit(a, 1, proto.OpCreate, create("/e", proto.Ephemeral))
	f.commit()
	for range 10 {
		f.advance(500)
		f.r.Touch(w, f.now)
		f.r.LendBuffer(nil)
		f.r.Tick()
	}
	f.want(f.commit(), "a: close")
	assert.Nil(t, f.r.Tree().Lookup("/e"), "ephemeral outlived its expired session")
	if f.r.Counts().ExpiredSessions != 1 {
		t.Errorf("expired %d sessions, want 1", f.r.Counts().ExpiredSessions)
	}
}

func TestMaxExpired(t *testing.T) {
	f := newFixture(t)
	f.r.opt.MaxExpired = 2
	for _, name := range []string{"a", "b", "c"} {
		f.connect(name)
	}
	for i := 0; i < 10 && f.r.Counts().ExpiredSessions == 0; i++ {
		f.advance(500)
		f.r.LendBuffer(nil)
		f.r.Tick()
	}
	f.want(f.commit(), "a: close", "b: close")
	f.r.Tick()
	f.want(f.commit(), "c: close")
}

func TestServerPauseExpiresNoSession(t *testing.T) {
	f := newFixture(t)
	alive := f.connect("alive")
	f.connect("dead")
	f.r.Tick()
	// The process was suspended. What alive has sent meanwhile waits in its socket.
	f.advance(60_000)
	f.r.LendBuffer(nil)
	f.r.Tick()
	f.want(f.commit())
	f.r.Touch(alive, f.now)
	for range 2 {
		f.advance(500)
		f.r.LendBuffer(nil)
		f.r.Tick()
	}
	f.want(f.commit(), "dead: close")
}

func TestUnblockedReadsRunBeforeNextWrite(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpExists, &proto.PathWatchRequest{Path: "/n", Watch: true})
	f.submit(c, 2, proto.OpSync, &proto.PathRequest{Path: "/n"})
	f.submit(c, 3, proto.OpExists, &proto.PathWatchRequest{Path: "/n"})
	f.submit(c, 4, proto.OpCreate, create("/n", 0))
	f.submit(c, 5, proto.OpExists, &proto.PathWatchRequest{Path: "/n"})
	f.want(f.commit(), "a: reply 1 NONODE 0x1", "a: reply 2 OK 0x1", "a: reply 3 NONODE 0x1", "a: event 1 /n", "a: reply 4 OK 0x2", "a: reply 5 OK 0x2")
}

func TestMultiReadIsBounded(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, &proto.CreateRequest{Path: "/n", Data: make([]byte, 1<<20), ACL: openACL})
	f.commit()
	for n, want := range map[int]proto.ErrCode{60: proto.OK, 70: proto.ErrMarshalling} {
		var body []byte
		for range n {
			body = (&proto.PathWatchRequest{Path: "/n"}).Append((&proto.MultiHeader{Op: proto.OpGetData, Err: -1}).Append(body))
		}
		body = (&proto.MultiHeader{Op: -1, Done: true, Err: -1}).Append(body)
		buf, fx := f.r.Read(c, &Request{Op: proto.OpMultiRead, Body: body}, nil)
		if fx.Err != want || (want != proto.OK && len(buf) != 20) {
			t.Errorf("%d times a megabyte: %v, %d bytes; want %v, and 20 bytes with an error",
				n, fx.Err, len(buf), want)
		}
	}
}

func TestWallClockJumpExpiresNoSession(t *testing.T) {
	f := newFixture(t)
	f.connect("a")
	for _, wall := range []proto.Millis{1 << 41, 0, 1 << 60, -1 << 60} {
		f.r.Advance(Clock{Mono: f.now, Wall: wall})
		f.r.LendBuffer(nil)
		f.r.Tick()
		f.r.Advance(Clock{Mono: f.now - 100_000, Wall: wall}) // a monotonic clock never does this
		f.r.Tick()
		f.want(f.commit())
	}
	assert.Equal(t, 1, f.r.Sessions().Len(), "the session expired")
}

func TestResume(t *testing.T) {
	f := newFixture(t)
	a := f.connect("a")
	pw := session.Password(a.Session)
	again := func(name string, id proto.SessionID, passwd []byte, seen proto.Zxid) []string {
		f.r.LendBuffer(nil)
		c := &Conn{Handle: name}
		f.r.Connect(c, &proto.ConnectRequest{SessionID: id, Passwd: passwd, Timeout: 3000, LastZxidSeen: seen}, f.now)
		return f.sent()
	}
	f.want(again("wrong", a.Session, make([]byte, 16), 0), "wrong: connect timeout=0 session=false", "wrong: close")
	f.want(again("unknown", 77, pw[:], 0), "unknown: connect timeout=0 session=false", "unknown: close")
	f.want(again("ahead", a.Session, pw[:], 99), "ahead: close")
	f.want(again("b", a.Session, pw[:], 1), "a: close", "b: connect timeout=3000 session=true")
}

func TestSetWatchesSendsWhatWasMissed(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpCreate, create("/old", 0))
	f.submit(c, 2, proto.OpCreate, create("/new", 0))
	f.submit(c, 3, proto.OpCreate, create("/old/kid", 0))
	f.commit()
	body := &proto.SetWatches{
		RelativeZxid: 2,
		DataWatches:  []string{"/old", "/new", "/gone"},
		ExistWatches: []string{"/new", "/later"},
		ChildWatches: []string{"/old", "/new"},
	}
	buf, fx := f.r.Read(c, &Request{Xid: proto.XidSetWatches, Op: proto.OpSetWatches, Body: body.Append(nil)}, nil)
	require.Equal(t, proto.OK, fx.Err)
	f.want(outputTexts([]Output{{Conn: c, End: len(buf)}}, buf), "a: event 3 /new", "a: event 2 /gone", "a: event 1 /new", "a: event 4 /old", "a: event 4 /new", "a: reply -8 OK 0x4")
	f.submit(c, 4, proto.OpSetData, &proto.SetDataRequest{Path: "/old", Version: -1})
	f.submit(c, 5, proto.OpCreate, create("/later", 0))
	f.submit(c, 6, proto.OpSetData, &proto.SetDataRequest{Path: "/new", Version: -1})
	f.want(f.commit(), "a: event 3 /old", "a: reply 4 OK 0x5", "a: event 1 /later", "a: reply 5 OK 0x6", "a: reply 6 OK 0x7")
}

func TestUnknownOperationClosesConnection(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	for _, op := range []proto.OpCode{0, 10, 20, -10, -1, proto.OpCheck, 999} {
		buf, fx := f.r.Read(c, &Request{Xid: 5, Op: op}, nil)
		d := proto.NewDecoder(buf[4:])
		var hdr proto.ReplyHeader
		hdr.Decode(&d)
		assert.True(t, fx.Close, "op %d", op)
		assert.Equal(t, proto.ErrUnimplemented, hdr.Err, "op %d", op)
		assert.EqualValues(t, -1, hdr.Zxid, "op %d", op)
	}
}

func TestReadOnClosedConnectionLeavesNoState(t *testing.T) {
	f := newFixture(t)
	old := f.connect("old")
	pw := session.Password(old.Session)
	f.submit(old, 1, proto.OpCreate, create("/n", 0))
	f.commit()
	f.r.LendBuffer(nil)
	next := &Conn{Handle: "next"}
	f.r.Connect(next, &proto.ConnectRequest{SessionID: old.Session, Passwd: pw[:], Timeout: 4000}, f.now)
	if next.ID != old.ID {
		t.Fatalf("slots %d and %d: the test wants the slot used again", old.ID, next.ID)
	}
	for _, req := range []*Request{
		{Op: proto.OpGetData, Body: (&proto.PathWatchRequest{Path: "/n", Watch: true}).Append(nil)},
		{Op: proto.OpAddWatch, Body: (&proto.AddWatchRequest{Path: "/n", Mode: proto.AddWatchRecursive}).Append(nil)},
		{Op: proto.OpSetWatches, Body: (&proto.SetWatches{DataWatches: []string{"/n"}}).Append(nil)},
	} {
		buf, fx := f.r.Read(old, req, nil)
		assert.Empty(t, buf, "op %d", req.Op)
		assert.True(t, fx.Close, "op %d", req.Op)
		assert.Empty(t, fx.Watch.Path, "op %d", req.Op)
	}
	f.r.Disconnect(next)
	f.submit(f.connect("w"), 1, proto.OpSetData, &proto.SetDataRequest{Path: "/n", Version: -1})
	f.want(f.commit(), "w: reply 1 OK 0x4")
	st := f.r.Watches().Stats()
	assert.Zero(t, st.Data.Watches)
}

// TestMovedSessionIsDisconnected lets a client use two servers at once. The server that has lost
// the session must close its connection, also after a multi.
func TestMovedSessionIsDisconnected(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.r.Tracker().SetOwner(c.Session, 99)
	h, end := proto.MultiHeader{Op: proto.OpDelete, Err: -1}, proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}
	body := proto.PathVersion{Path: "/n", Version: -1}
	f.r.Submit(c, &Request{Xid: 1, Op: proto.OpMulti, IDs: c.IDs, Body: end.Append(body.Append(h.Append(nil)))})
	f.want(f.commit(), "a: close")
}

// TestClosedSessionIsNotLocal moves a global session to another server and closes it there. A late
// request from the first server must be refused. It must not be taken for one of a local session.
func TestClosedSessionIsNotLocal(t *testing.T) {
	f := standaloneFixture(t, withLocalSessions)
	const elsewhere proto.SessionID = 7 << 56
	checkLate := func() proto.ErrCode {
		from := expiry.RequestSource{Session: elsewhere, Owner: 5}
		return f.r.planning.sessions.CheckRequest(from, &requests.Request{Op: proto.OpDelete})
	}
	f.r.planning.sessions.Create(proto.Touch{Session: elsewhere, Timeout: 4000}, 6, 0)
	assert.Equal(f.t, proto.ErrSessionMoved, checkLate(), "request of a session that has moved")
	f.r.plan(nil, 6, elsewhere, &requests.Request{Op: proto.OpCloseSession})
	f.commit()
	assert.Equal(f.t, proto.ErrSessionExpired, checkLate(), "request of a session that has ended")
}
