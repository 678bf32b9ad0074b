package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/session"
)

// idleFixture returns a fixture that does not serve yet. change, unless it is nil, sets options.
func idleFixture(t *testing.T, change func(*Options)) *fixture {
	opt := Options{
		ServerID:          1,
		Tick:              1000,
		MinSessionTimeout: 2000,
		MaxSessionTimeout: 20000,
		ReapInterval:      60000,
		ReapPerCheck:      100,
		StrictDigest:      true,
	}
	if change != nil {
		change(&opt)
	}
	f := &fixture{t: t, r: New(opt)}
	f.advance(1)
	f.r.LendLog(&f.log)
	return f
}

// standaloneFixture returns a standalone server that serves.
func standaloneFixture(t *testing.T, change func(*Options)) *fixture {
	t.Helper()
	f := idleFixture(t, change)
	require.NoError(f.t, f.r.Lead())
	return f
}

// leaderFixture returns the leader of an ensemble.
func leaderFixture(t *testing.T, change func(*Options)) *fixture {
	t.Helper()
	f := idleFixture(t, change)
	require.NoError(f.t, f.r.locked().start(leading, 0))
	return f
}

func withAudit(o *Options)         { o.Audit = true }
func withLocalSessions(o *Options) { o.LocalSessions = true }
func withUpgrades(o *Options)      { o.LocalSessions, o.UpgradeLocal = true, true }

// sentDuring returns as text what the connections are sent during a step.
func (f *fixture) sentDuring(step func()) []string {
	f.r.LendBuffer(nil)
	step()
	return f.sent()
}

// handshake passes in the first frame of a new connection, and leaves its outputs in the replica.
func (f *fixture) handshake(name string, req proto.ConnectRequest) *Conn {
	c := &Conn{Handle: name}
	f.r.LendBuffer(nil)
	f.r.Connect(c, &req, f.now)
	return c
}

// open asks for a new session.
func (f *fixture) open(name string) *Conn {
	return f.handshake(name, proto.ConnectRequest{Timeout: 4000})
}

// resume asks to resume a session.
func (f *fixture) resume(name string, s proto.SessionID) *Conn {
	pw := session.Password(s)
	return f.handshake(name, proto.ConnectRequest{Timeout: 4000, SessionID: s, Passwd: pw[:]})
}

// accepted and refused are the texts of the answers to a handshake, after the connection's name.
const (
	accepted = ": connect timeout=4000 session=true"
	refused  = ": connect timeout=0 session=false"
)

// tickUntil ticks every 100 ms up to the given time, and commits nothing.
func (f *fixture) tickUntil(end proto.Millis) []string {
	return f.sentDuring(func() {
		for f.now < end {
			f.advance(min(100, end-f.now))
			f.r.Tick()
		}
	})
}

type encodable interface{ Append([]byte) []byte }

// encoded is a body that is already encoded.
type encoded []byte

func (e encoded) Append(b []byte) []byte { return append(b, e...) }

// joined concatenates records.
func joined(parts ...encodable) (all encoded) {
	for _, p := range parts {
		all = p.Append(all)
	}
	return all
}

func opHeader(op proto.OpCode) encodable { return &proto.MultiHeader{Op: op} }

// multiOf concatenates the headers and records of a multi, and ends it.
func multiOf(parts ...encodable) encoded {
	return joined(joined(parts...), &proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1})
}

func watchOf(path string) encodable   { return &proto.PathWatchRequest{Path: path, Watch: true} }
func readOf(path string) encodable    { return &proto.PathWatchRequest{Path: path} }
func setDataOf(path string) encodable { return &proto.SetDataRequest{Path: path, Version: -1} }

// read runs a read at once, and registers its watch. It returns the body of the reply.
func (f *fixture) read(c *Conn, op proto.OpCode, body encodable) (encoded, Effect) {
	f.t.Helper()
	const earlier = "an earlier reply"
	buf, effect := f.r.Read(c, &Request{Xid: 9, Op: op, Body: body.Append(nil)}, []byte(earlier))
	if effect.Watch.Path != "" {
		f.r.Register(c, effect.Watch)
	}
	d := proto.NewDecoder(buf[len(earlier):])
	assert.Equal(f.t, len(buf)-len(earlier)-4, int(d.Int32()), "length of the frame")
	var hdr proto.ReplyHeader
	hdr.Decode(&d)
	assert.Equal(f.t, int32(9), hdr.Xid, "xid of the reply")
	assert.Equal(f.t, effect.Err, hdr.Err, "error in the reply")
	return d.Rest(), effect
}

// lastBody returns the body of the last reply.
func (f *fixture) lastBody() encoded {
	const header = 20
	outs, buf := f.r.Outputs()
	o := outs[len(outs)-1]
	return buf[o.Start+header : o.End]
}

func (f *fixture) stat(path string) *proto.Stat {
	var st proto.Stat
	f.r.Tree().Stat(f.r.Tree().Lookup(path), &st)
	return &st
}

// createAll commits nodes.
func (f *fixture) createAll(c *Conn, nodes ...*proto.CreateRequest) {
	f.t.Helper()
	for _, n := range nodes {
		f.submit(c, 1, proto.OpCreate, n)
	}
	f.commit()
}

// secretNode returns a node that only a user without a connection may access.
func secretNode(path string) *proto.CreateRequest {
	n := create(path, 0)
	n.ACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: "u:h"}}}
	return n
}

// auditOnlyXids returns the xids of the replies that are only for the audit log.
func (f *fixture) auditOnlyXids() (xids []int32) {
	outs, _ := f.r.Outputs()
	for _, o := range outs {
		if o.Lost {
			xids = append(xids, o.Xid)
		}
	}
	return xids
}

// moveSession gives a session to another owner, as a learner's revalidation does.
func (f *fixture) moveSession(owner session.Owner, t proto.Touch) bool {
	return f.r.planning.sessions.Move(t, owner, f.now)
}
