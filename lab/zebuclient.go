package lab

import (
	"maps"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/replica"
)

const sessionTimeout = 30_000 // ms

// A command is a setData of the root. payloadAt is where the data begins in its transaction: after
// the header, the path and a length.
const payloadAt = 32 + 5 + 4

func zebuCommand(txn []byte) int {
	var header proto.TxnHeader
	d := proto.NewDecoder(txn)
	header.Decode(&d)
	if header.Type != proto.OpSetData {
		return 0
	}
	return commandOf(txn[payloadAt:])
}

func setData(data []byte) []byte {
	return (&proto.SetDataRequest{Path: "/", Data: data, Version: -1}).Append(nil)
}

// zebuSession is a client session and its connection.
type zebuSession struct {
	conn      *replica.Conn // nil if there is none
	connected bool
	// pending has the function that takes each request's result, by xid.
	pending map[int32]func(proto.ErrCode)
}

// acceptsClients is false while the disk hangs, because the server then sends its clients away.
func (n *zebuNode) acceptsClients() bool {
	isOpening := func(s *zebuSession) bool { return !s.connected }
	return !slices.ContainsFunc(n.sessions, isOpening) && !n.m.DiskHangs()
}

func (n *zebuNode) Write(c *Command) {
	n.request(n.sessions[0], c, proto.OpSetData, setData(c.payload))
}

func (n *zebuNode) Read(c *Command, how Strategy) {
	session := n.readers[how]
	switch root := proto.AppendStr(nil, "/"); {
	case how != ReadLocal:
		n.request(session, c, proto.OpSync, root)
	case n.acceptsClients() && n.r.MayAnswer(session.conn, n.now()):
		n.s.AnswerRead(c, len(n.applied))
	default:
		n.request(session, c, proto.OpExists, append(root, 0))
	}
}

func (n *zebuNode) Change(voters []int) {
	refuse := n.s.w.refusal()
	if !n.acceptsClients() {
		refuse("the leader accepts no clients")
		return
	}
	servers, _, _ := strings.Cut(zabConfig(voters).String(), "\nversion")
	r := proto.ReconfigRequest{CurConfigID: -1}
	r.NewMembers = []byte(strings.ReplaceAll(servers, "\n", ","))
	n.submit(n.sessions[0], proto.OpReconfig, r.Append(nil), func(code proto.ErrCode) {
		if code != proto.OK && code != proto.ErrConnectionLoss {
			refuse(reconfigError(code))
		}
	})
}

// request submits a client's command.
func (n *zebuNode) request(s *zebuSession, c *Command, op proto.OpCode, body []byte) {
	if !n.acceptsClients() {
		n.s.refuseConnection(c, n.leaderHint())
		return
	}
	n.submit(s, op, body, func(code proto.ErrCode) { n.respond(c, code) })
}

func (n *zebuNode) submit(s *zebuSession, op proto.OpCode, body []byte, done func(proto.ErrCode)) {
	n.xid++
	s.pending[n.xid] = done
	n.step(func() { n.m.Submit(s.conn, &replica.Request{Xid: n.xid, Op: op, Body: body}) })
}

// serveClients passes on the replica's responses, and opens the sessions that are missing.
func (n *zebuNode) serveClients() {
	if n.r.HasReadyRequests() {
		n.r.AnswerReadyRequests()
	}
	outputs, buf := n.r.Outputs()
	for _, o := range outputs {
		for _, s := range n.sessions {
			switch done := s.pending[o.Xid]; {
			case o.Conn != s.conn:
			case o.Close:
				n.r.Disconnect(s.conn)
				for _, xid := range slices.Sorted(maps.Keys(s.pending)) {
					s.pending[xid](proto.ErrConnectionLoss)
				}
				*s = zebuSession{}
			case o.Op == proto.OpCreateSession:
				s.connected = true
			case done != nil:
				delete(s.pending, o.Xid)
				done(o.Err)
			}
		}
	}
	n.r.LendBuffer(buf[:0])
	for _, s := range n.sessions {
		if s.conn == nil && n.serving && !n.m.WaitsForQuorum() {
			s.conn, s.pending = &replica.Conn{}, map[int32]func(proto.ErrCode){}
			request := proto.ConnectRequest{Timeout: sessionTimeout}
			n.step(func() { n.r.Connect(s.conn, &request, n.now()) })
		}
	}
}

func (n *zebuNode) respond(c *Command, code proto.ErrCode) {
	if code != proto.OK {
		n.s.Refuse(c, n.leaderHint())
		return
	}
	n.recordCommits() // the role may have ended since the last one
	if c.Op != "write" {
		n.s.AnswerRead(c, len(n.applied))
		return
	}
	for position, t := range slices.Backward(n.applied) {
		if zebuCommand(t.Data) == c.ID {
			n.s.Answer(c, position)
			return
		}
	}
	n.s.w.reportViolation("server %d acknowledged command %d without applying it", n.s.ID(), c.ID)
}
