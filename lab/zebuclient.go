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

func (n *zebuNode) acceptsClients() bool { return n.connected }

func (n *zebuNode) Write(c *Command) { n.submit(c, proto.OpSetData, setData(c.payload)) }

// Read confirms a quorum read with an empty write, as zebu.sync.quorum does.
func (n *zebuNode) Read(c *Command, how Strategy) {
	switch root := proto.AppendStr(nil, "/"); {
	case how == ReadQuorum:
		n.submit(c, proto.OpSetData, setData(noCommand[:]))
	case how == ReadLeader:
		n.submit(c, proto.OpSync, root)
	case n.connected && n.r.MayAnswer(n.conn, n.now()):
		n.s.AnswerRead(c, len(n.applied))
	default:
		n.submit(c, proto.OpExists, append(root, 0))
	}
}

func (n *zebuNode) Change(voters []int) {
	servers, _, _ := strings.Cut(zabConfig(voters, 0).String(), "\nversion")
	r := proto.ReconfigRequest{CurConfigID: -1}
	r.NewMembers = []byte(strings.ReplaceAll(servers, "\n", ","))
	n.submit(nil, proto.OpReconfig, r.Append(nil))
}

// submit sends a request on the session. c is nil if no client waits for the response.
func (n *zebuNode) submit(c *Command, op proto.OpCode, body []byte) {
	if !n.connected {
		if c != nil {
			n.s.refuseConnection(c, n.leaderHint())
		}
		return
	}
	n.xid++
	if c != nil {
		n.requests[n.xid] = c
	}
	n.step(func() { n.m.Submit(n.conn, &replica.Request{Xid: n.xid, Op: op, Body: body}) })
}

func (n *zebuNode) refuseAll() {
	for _, xid := range slices.Sorted(maps.Keys(n.requests)) {
		n.s.Refuse(n.requests[xid], n.leaderHint())
	}
	clear(n.requests)
}

// serveClients passes on the replica's responses, and opens a session if there is none.
func (n *zebuNode) serveClients() {
	if n.r.HasReadyRequests() {
		n.r.AnswerReadyRequests()
	}
	outputs, buf := n.r.Outputs()
	for _, o := range outputs {
		switch c := n.requests[o.Xid]; {
		case o.Conn != n.conn:
		case o.Close:
			n.r.Disconnect(n.conn)
			n.conn, n.connected = nil, false
			n.refuseAll()
		case o.Op == proto.OpCreateSession:
			n.connected = true
		case c != nil:
			delete(n.requests, o.Xid)
			n.respond(c, o.Err)
		}
	}
	n.r.LendBuffer(buf[:0])
	if n.conn == nil && n.serving && !n.m.WaitsForQuorum() {
		n.conn = &replica.Conn{}
		request := proto.ConnectRequest{Timeout: sessionTimeout}
		n.step(func() { n.r.Connect(n.conn, &request, n.now()) })
	}
}

func (n *zebuNode) respond(c *Command, code proto.ErrCode) {
	if code != proto.OK {
		n.s.Refuse(c, 0)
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
