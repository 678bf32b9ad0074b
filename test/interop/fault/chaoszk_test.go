package fault

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/proto"
	"zebu/test/harness/peertest"
)

const (
	sessionTimeout = 3 * time.Second
	// maxPipeline is the largest number of calls that a client sends at once.
	maxPipeline = 24
)

// pipeliner is a ZooKeeper client of a chaos run. It sends many requests at once, moves its session
// with writes in flight, and sometimes leaves the session to expire. If the members have local
// sessions, half of its sessions stay local.
type pipeliner struct {
	*record
	settings
	addrs []string
	rand  *rand.Rand
	// number stands for all its sessions in the history. Each global session begins with a write,
	// and after the end of the previous one, so together they must keep the order of one session.
	number int64

	session    *chaosSession       // nil if it needs a new one
	conn       *peertest.RawClient // nil if it needs a new one
	addr       string              // of the connection
	connection int64
	lastRound  int64 // when the last complete round on this connection was sent
	abandoned  []*chaosSession
}

type chaosSession struct {
	resume    proto.ConnectRequest
	localAt   string // the address of the only member that has it; "" if it is global
	ephemeral string // only a global session has one
	abandonAt int64
	watches   watchState
	listed    []string            // the ephemeral nodes that it saw last
	silent    *peertest.RawClient // its connection, if it was abandoned with an open one
}

// request is a frame, and what to do with its reply.
type request struct {
	op     proto.OpCode
	body   peertest.Record
	handle func(d *proto.Decoder) // may be nil
}

var syncRequest = request{op: proto.OpSync, body: &proto.PathRequest{Path: "/"}}

// round sends requests and reads their replies. It reports whether all have come.
func (p *pipeliner) round() bool {
	if p.conn == nil && p.connect() != nil {
		p.disconnect()
		return false
	}
	calls, requests := p.draw()
	sent := p.now()
	first, err := p.send(requests)
	// Now and then the client moves without waiting for the replies.
	moves := p.rand.IntN(60) == 0
	if err == nil && !moves {
		err = p.receive(first, requests)
	}
	for _, c := range calls {
		p.add(*c)
	}
	if err != nil || moves {
		p.disconnect()
		return false
	}
	if p.leases && p.session.localAt == "" {
		// A lease that arrives late still releases the replies that wait for it. So only the
		// next round shows that the session had two thirds of its timeout left.
		p.promise(p.session.ephemeral, max(sent, p.lastRound+int64(p.timeout()*2/3)))
	}
	p.lastRound = sent
	if sent > p.session.abandonAt {
		p.abandon()
	}
	return true
}

func (p *pipeliner) timeout() time.Duration {
	return time.Duration(p.conn.ConnectResponse.Timeout) * time.Millisecond
}

func (p *pipeliner) disconnect() {
	if p.conn == nil {
		return
	}
	if p.session != nil {
		seen := &p.session.resume.LastZxidSeen
		*seen = max(*seen, p.conn.LastZxid)
	}
	p.conn.Close()
	p.conn = nil
}

// abandon leaves the session to expire. Its connection stays open, as that of a client that hangs.
func (p *pipeliner) abandon() {
	if p.session != nil {
		p.session.silent = p.conn
		p.abandoned = append(p.abandoned, p.session)
	}
	p.session, p.conn = nil, nil
}

// connect resumes the session at any member, or opens one. Then it sets the watches.
func (p *pipeliner) connect() (err error) {
	hello := newSessionRequest()
	if p.session != nil {
		hello = &p.session.resume
	}
	sent := p.now()
	p.addr = p.addrs[p.rand.IntN(len(p.addrs))]
	if p.conn, err = peertest.ConnectRawWithin(p.addr, hello, sessionTimeout*2/3); err != nil {
		return err
	}
	if err := checkHandshake(p.session, p.addr, p.conn.ConnectResponse); err != nil {
		p.report("%v at %s: %v", hello.SessionID, p.addr, err)
	}
	if p.timeout() == 0 {
		if p.session != nil && p.session.localAt == "" {
			p.sawEnd(p.session.ephemeral)
		}
		p.session = nil
		return proto.ErrSessionExpired
	}
	p.connection, p.lastRound = p.numbers.Add(1), sent
	if p.session == nil {
		if err := p.beginSession(sent); err != nil {
			return err
		}
	}
	p.session.resume.Passwd = p.conn.ConnectResponse.Passwd // as all client libraries do
	p.session.watches.counting = false
	var requests []request
	if p.session.watches.armed {
		// This comes first, because any other reply would raise the last zxid past a missed change.
		again := &proto.SetWatches{
			RelativeZxid: p.session.resume.LastZxidSeen,
			DataWatches:  []string{registerPath(oneShotRegister)},
		}
		requests = append(requests, request{op: proto.OpSetWatches, body: again})
	}
	persistent := &proto.AddWatchRequest{Path: registerPath(persistentRegister)}
	requests = append(requests, request{op: proto.OpAddWatch, body: persistent})
	first, err := p.send(requests)
	if err != nil {
		return err
	}
	return p.receive(first, requests)
}

func newSessionRequest() *proto.ConnectRequest {
	return &proto.ConnectRequest{
		Timeout:     int32(sessionTimeout.Milliseconds()),
		Passwd:      make([]byte, 16),
		HasReadOnly: true,
	}
}

// checkHandshake checks the answer to a client that accepts no read-only server. session is nil if
// it has asked for a new one.
func checkHandshake(session *chaosSession, addr string, got proto.ConnectResponse) error {
	switch {
	case got.Timeout == 0:
	case got.ReadOnly:
		return errors.New("got a read-only server, want a closed connection")
	case session != nil && session.localAt != "" && session.localAt != addr:
		return fmt.Errorf("got the local session of %s, want a refusal", session.localAt)
	}
	return nil
}

// resumeRequest returns the request that resumes the session of a connection.
func resumeRequest(c *peertest.RawClient) proto.ConnectRequest {
	resume := *newSessionRequest()
	resume.SessionID, resume.Passwd = c.ConnectResponse.SessionID, c.ConnectResponse.Passwd
	return resume
}

// createEphemeral returns the name of the new node. It also makes a local session global.
func (r *record) createEphemeral(c *peertest.RawClient) (string, error) {
	name := r.newName()
	_, err := c.Create(ephemeralDir+"/"+name, "", proto.Ephemeral, peertest.OpenACL)
	return name, err
}

func (p *pipeliner) beginSession(opened int64) error {
	session := &chaosSession{
		resume:    resumeRequest(p.conn),
		abandonAt: opened + p.rand.Int64N(int64(3*sessionTimeout)),
	}
	if p.local && p.rand.IntN(2) == 0 {
		session.localAt = p.addr
	} else {
		name, err := p.createEphemeral(p.conn)
		if err != nil {
			return err
		}
		session.ephemeral, session.listed = name, []string{name}
		p.promise(name, opened+int64(p.timeout()))
	}
	p.session = session
	return nil
}

// newCall returns a call for a random register on the current connection.
func (p *pipeliner) newCall(kind callKind) *call {
	return &call{
		kind:       kind,
		register:   p.rand.IntN(registers),
		session:    p.number,
		connection: p.connection,
		local:      p.session.localAt != "",
		sent:       p.now(),
		answered:   never,
	}
}

// draw returns the calls of a round, and the requests that fill in their results.
func (p *pipeliner) draw() (calls []*call, requests []request) {
	for range 1 + p.rand.IntN(maxPipeline) {
		c := p.newCall(write)
		calls = append(calls, c)
		switch p.rand.IntN(10) {
		case 0, 1:
			requests = append(requests, p.setRegister(c))
		case 2, 3:
			requests = append(requests, p.addToJournal(c))
		case 4:
			c.kind = failingWrite
			requests = append(requests, p.setRegister(c))
		case 5, 6:
			c.kind = freshRead
			requests = append(requests, syncRequest, p.readRegister(c))
		default:
			c.kind = staleRead
			requests = append(requests, p.readRegister(c))
		}
	}
	if p.leases && p.session.localAt == "" {
		requests = append(requests, p.findOwnEphemeral())
	}
	return calls, append(requests, p.listEphemerals())
}

func journalRequest(value string) *proto.CreateRequest {
	return &proto.CreateRequest{
		Path:  logDir + "/" + value + "-",
		ACL:   peertest.OpenACL,
		Flags: proto.PersistentSequential,
	}
}

// parseEntry parses the name of a node of the journal. A wrong name gives a wrong entry.
func parseEntry(name string) entry {
	value, sequence, _ := strings.Cut(name, "-")
	n, _ := strconv.ParseInt(sequence, 10, 64)
	return entry{value, n + 1}
}

func (p *pipeliner) acknowledge(c *call, path string) {
	e := parseEntry(strings.TrimPrefix(path, logDir+"/"))
	if e.value != c.value {
		p.report("write %s got the reply %q", c.value, path)
	}
	c.answered, c.position = p.now(), e.position
}

func (p *pipeliner) addToJournal(c *call) request {
	c.register, c.value = noRegister, p.newName()
	return request{proto.OpCreate, journalRequest(c.value), func(d *proto.Decoder) {
		p.acknowledge(c, d.Str())
	}}
}

func (p *pipeliner) setRegister(c *call) request {
	c.value = p.newName()
	set := &proto.SetDataRequest{Path: registerPath(c.register), Data: []byte(c.value), Version: -1}
	if c.kind == failingWrite {
		set.Version = 1 << 30
	}
	multi := peertest.EncodeMulti(
		peertest.EncodeMultiOp(proto.OpCreate, journalRequest(c.value)),
		peertest.EncodeMultiOp(proto.OpSetData, set))
	return request{proto.OpMulti, multi, func(d *proto.Decoder) {
		var h proto.MultiHeader
		h.Decode(d)
		failed := h.Op == proto.OpError
		if want := c.kind == failingWrite; failed != want {
			p.report("write %s: got failure %t, want %t", c.value, failed, want)
		} else if !failed {
			p.acknowledge(c, d.Str())
			var stat proto.Stat
			h.Decode(d)
			stat.Decode(d)
			c.zxid = stat.Mzxid
		}
	}}
}

func (p *pipeliner) readRegister(c *call) request {
	get := &proto.PathWatchRequest{
		Path:  registerPath(c.register),
		Watch: c.register == oneShotRegister,
	}
	return request{proto.OpGetData, get, func(d *proto.Decoder) {
		var node proto.GetDataResponse
		node.Decode(d)
		c.answered, c.value, c.version = p.now(), string(node.Data), int64(node.Stat.Version)
		c.zxid = node.Stat.Mzxid
		if err := p.session.watches.read(c.register, c.version); err != nil {
			p.report("%v at %v: %v", p.session.resume.SessionID, p.conn.RemoteAddr(), err)
		}
	}}
}

// findOwnEphemeral must succeed, because a member with leases closes a connection before it deletes
// the session's ephemeral nodes.
func (p *pipeliner) findOwnEphemeral() request {
	exists := &proto.PathWatchRequest{Path: ephemeralDir + "/" + p.session.ephemeral}
	return request{proto.OpExists, exists, func(d *proto.Decoder) {
		var stat proto.Stat
		stat.Decode(d)
		if err := checkOwner(stat, p.session.resume.SessionID); err != nil {
			p.report("%s at %v: %v", exists.Path, p.conn.RemoteAddr(), err)
		}
	}}
}

// listEphemerals notices the sessions that have ended since this session last looked.
func (p *pipeliner) listEphemerals() request {
	list := &proto.PathWatchRequest{Path: ephemeralDir}
	return request{proto.OpGetChildren, list, func(d *proto.Decoder) {
		var children proto.StringsResponse
		children.Decode(d)
		for _, name := range p.session.listed {
			if !slices.Contains(children.Strings, name) {
				p.sawEnd(name)
			}
		}
		p.session.listed = children.Strings
	}}
}

// send sends the requests in one write, and returns the first xid.
func (p *pipeliner) send(requests []request) (first int32, err error) {
	first = p.conn.Xid + 1
	var frames []byte
	for _, r := range requests {
		p.conn.Xid++
		frames = proto.AppendBuf(frames, peertest.EncodeRequest(p.conn.Xid, r.op, r.body))
	}
	return first, p.conn.SendBytes(frames)
}

func (p *pipeliner) receive(xid int32, requests []request) error {
	for len(requests) > 0 {
		reply, err := p.conn.ReadReply()
		if err != nil {
			return err
		}
		d := proto.NewDecoder(reply.Body)
		if reply.Xid == proto.XidWatcherEvent {
			p.handleEvent(&d)
			continue
		}
		if err := checkReply(reply.ReplyHeader, xid); err != nil {
			if !errors.Is(err, errSessionLost) {
				p.report("%v at %v: %v", requests[0].op, p.conn.RemoteAddr(), err)
			}
			return err
		}
		if requests[0].handle != nil {
			requests[0].handle(&d)
		}
		xid, requests = xid+1, requests[1:]
	}
	return nil
}

var errSessionLost = errors.New("the session has moved or expired")

// checkReply checks that a reply is the next one, and that it is no error.
func checkReply(reply proto.ReplyHeader, xid int32) error {
	switch {
	case reply.Xid != xid:
		return fmt.Errorf("got the reply to xid %d, want %d", reply.Xid, xid)
	case reply.Err == proto.ErrSessionExpired || reply.Err == proto.ErrSessionMoved:
		return errSessionLost
	case reply.Err != proto.OK:
		return fmt.Errorf("got %w, want no error", reply.Err)
	}
	return nil
}

func (p *pipeliner) handleEvent(d *proto.Decoder) {
	var event proto.WatcherEvent
	event.Decode(d)
	register := noRegister
	for r := range registers {
		if event.Path == registerPath(r) && event.Type == proto.EventNodeDataChanged {
			register = r
		}
	}
	if err := p.session.watches.event(register); err != nil {
		p.report("%v at %v: %+v: %v", p.session.resume.SessionID, p.conn.RemoteAddr(), event, err)
	}
}
