package server

import (
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/zktest"
)

// faultSession is a ZooKeeper client of a [writeRun]. Like kazoo, it counts its requests from 1 on
// each connection. It retries no write.
type faultSession struct {
	*zktest.Client
	run        *writeRun
	server     *Server
	session    proto.ConnectResponse
	mode       proto.CreateMode // of every second znode; an ephemeral one upgrades a local session
	isGlobal   bool
	isResuming bool      // the response to the handshake has not been read
	heardAt    time.Time // when it sent its last successful ping
	lock       string    // the znode of a lock holder

	xid     int32
	pending []*sentRequest // on the current connection
	creates []*sentRequest // on all connections
}

type sentRequest struct {
	xid     int32
	create  *proto.CreateRequest // nil for other requests
	created string               // the path in the response
}

func (r *writeRun) openSession(s *Server, timeout int32, mode proto.CreateMode) *faultSession {
	c := &faultSession{Client: zktest.Dial(r.t, s), run: r, server: s, mode: mode}
	c.heardAt, c.isGlobal = time.Now(), !s.env.Config.Quorum.LocalSessions
	c.session = c.Connect(timeout)
	return c
}

// openLockHolder opens a short session with an ephemeral znode.
func (r *writeRun) openLockHolder(s *Server) *faultSession {
	c := r.openSession(s, shortSession, proto.Ephemeral)
	c.lock, c.isGlobal = newName(), true
	c.Must(1, proto.OpCreate, zktest.Create(c.lock, c.mode))
	return c
}

// moveTo begins to resume the session at a member. It abandons the old connection without closing
// it, and the results of its requests stay unknown.
func (c *faultSession) moveTo(s *Server) {
	c.Client, c.server = zktest.Dial(c.T, s), s
	c.xid, c.pending, c.isResuming = 0, nil, true
	old := &c.session
	connect := proto.ConnectRequest{
		SessionID: old.SessionID,
		Passwd:    old.Passwd,
		Timeout:   old.Timeout,
	}
	c.Send(connect.Append(nil))
}

func (c *faultSession) send(op proto.OpCode, body zktest.Body) {
	c.xid++
	sent := &sentRequest{xid: c.xid}
	switch op {
	case proto.OpPing:
		sent.xid = proto.XidPing
	case proto.OpCreate:
		sent.create = body.(*proto.CreateRequest)
		c.creates = append(c.creates, sent)
	}
	c.pending = append(c.pending, sent)
	// readReplies notices a closed connection.
	_, _ = c.Conn.Write(zktest.Encode([][]byte{zktest.Request(sent.xid, op, body)}))
}

// write sends two creates, with a sync and a read. They are sequential, so that a second execution
// would leave a second znode.
func (c *faultSession) write() {
	dir := c.run.dir
	c.send(proto.OpCreate, zktest.Create(dir+newName(), proto.PersistentSequential))
	c.send(proto.OpSync, &proto.PathRequest{Path: dir})
	c.send(proto.OpCreate, zktest.Create(dir+newName(), c.mode))
	c.send(proto.OpExists, zktest.Read(dir, false))
}

// readReplies checks that the pending requests succeed in order, until the connection closes.
func (c *faultSession) readReplies() (isConnected bool) {
	pending, name := c.pending, c.run.name
	c.pending = nil
	if c.isResuming {
		c.isResuming = false
		var resp proto.ConnectResponse
		d := proto.NewDecoder(c.Recv())
		resp.Decode(&d)
		if d.Err() != nil || (resp.SessionID == 0 && !c.isGlobal) {
			return false
		}
		require.Equal(c.T, c.session.SessionID, resp.SessionID, "%s: the session has expired", name)
	}
	for _, sent := range pending {
		hdr, body, ok := c.Next()
		if !ok {
			return false
		}
		require.Equal(c.T, proto.ReplyHeader{Xid: sent.xid, Zxid: hdr.Zxid}, hdr, name)
		if sent.create != nil {
			sent.created = string(body[4:])
			c.isGlobal = c.isGlobal || sent.create.Flags == proto.EphemeralSequential
		}
	}
	return true
}

// finish makes a request to a healthy ensemble, if necessary on a new connection. Only a local
// session may have ended with its connection.
func (c *faultSession) finish(op proto.OpCode) {
	c.heardAt = time.Now()
	c.send(op, nil)
	isConnected := c.readReplies()
	if !isConnected && c.isGlobal {
		c.moveTo(c.server)
		c.send(op, nil)
		require.True(c.T, c.readReplies(), "%s: the session cannot be resumed", c.run.name)
	}
}

// compareNodes checks that each create was executed at most once, as its response says, and in the
// order of its session.
func (r *writeRun) compareNodes(s *Server) {
	tree := s.state.RLock().Tree()
	list := tree.AppendChildren(nil, tree.Lookup(r.dir))
	s.state.RUnlock()
	numbers := map[string][]string{} // by the path in the request
	d := proto.NewDecoder(list)
	for range d.Int32() {
		path := r.dir + "/" + string(d.Buf())
		at := len(path) - 10
		numbers[path[:at]] = append(numbers[path[:at]], path[at:])
	}
	for _, c := range r.sessions {
		var order []string
		for _, sent := range c.creates {
			path := sent.create.Path
			require.LessOrEqual(r.t, len(numbers[path]), 1, "%s: executions of %s", r.name, path)
			if sent.created != "" {
				require.Equal(r.t, sent.created, path+strings.Join(numbers[path], ""), r.name)
			}
			order = append(order, numbers[path]...)
		}
		require.True(r.t, slices.IsSorted(order), "%s: executed in the order %v", r.name, order)
	}
}
