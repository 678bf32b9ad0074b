package fault

import (
	"context"
	"errors"
	"fmt"
	"time"

	"zebu/proto"
	"zebu/test/harness/peertest"
)

// resident is a ZooKeeper client of a chaos run that stays with one member, and accepts it as a
// read-only server. Otherwise it only pings in a global session. It has no writes that would block
// it, so it sees for how long a member answers that is cut off.
type resident struct {
	*record
	addr   string
	leases bool

	last        proto.ConnectRequest // resumes its last session
	wasReadOnly bool                 // a read-only server has opened that session
}

func (c *resident) connect(hello proto.ConnectRequest) (*peertest.RawClient, error) {
	hello.ReadOnly = true
	return peertest.ConnectRawWithin(c.addr, &hello, sessionTimeout*2/3)
}

// visit opens a session, and uses it until its connection breaks or ctx ends.
func (c *resident) visit(ctx context.Context) {
	conn, err := c.connect(*newSessionRequest())
	if err != nil {
		return
	}
	defer conn.Close()
	readOnly := conn.ConnectResponse.ReadOnly
	if c.last.SessionID != 0 && c.wasReadOnly != readOnly {
		c.tryLastSession()
	}
	c.last, c.wasReadOnly = resumeRequest(conn), readOnly
	if readOnly {
		untilError(ctx, func() error { return c.readAndWrite(conn) })
	} else {
		c.keepAlive(ctx, conn)
	}
}

func untilError(ctx context.Context, round func() error) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	repeat(ctx, 5*pace, func() {
		if round() != nil {
			end()
		}
	})
}

func (c *resident) keepAlive(ctx context.Context, conn *peertest.RawClient) {
	ephemeral, err := c.createEphemeral(conn)
	if err != nil {
		return
	}
	timeout := time.Duration(conn.ConnectResponse.Timeout) * time.Millisecond
	var previous int64
	untilError(ctx, func() error {
		sent := c.now()
		if err := ping(conn); err != nil {
			return err
		}
		// A lease that arrives late still releases the reply that waits for it. So an answer only
		// shows that the session had a lease when the previous ping was sent.
		if c.leases && previous != 0 {
			c.noteLease(ephemeral, previous, timeout)
		}
		previous = sent
		return nil
	})
}

func (c *resident) noteLease(ephemeral string, at int64, timeout time.Duration) {
	c.promise(ephemeral, at+int64(timeout*2/3))
	if since, ok := c.cutOff.Load(c.addr); ok {
		if err := checkCutOff(time.Duration(at-since.(int64)), timeout); err != nil {
			c.report("%v at %s: %v", c.last.SessionID, c.addr, err)
		}
	}
}

func ping(conn *peertest.RawClient) error {
	if err := conn.SendFrame(peertest.EncodeRequest(proto.XidPing, proto.OpPing, nil)); err != nil {
		return err
	}
	_, err := conn.ReadReply()
	return err
}

func (c *resident) tryLastSession() {
	conn, err := c.connect(c.last)
	if err != nil {
		return // that is how a read-only server refuses
	}
	defer conn.Close()
	if err := checkSameMode(conn.ConnectResponse, c.wasReadOnly); err != nil {
		c.report("%v at %s: %v", c.last.SessionID, c.addr, err)
	}
}

// checkSameMode checks the answer to a client that resumes a session. A read-only server resumes no
// global session, and its own sessions end when it finds a leader.
func checkSameMode(got proto.ConnectResponse, wasReadOnly bool) error {
	if got.Timeout != 0 && got.ReadOnly != wasReadOnly {
		return fmt.Errorf("got the session with read-only %t, want a refusal", got.ReadOnly)
	}
	return nil
}

// readAndWrite is a round at a read-only server. Its write is not recorded, so the history fails if
// the write ever takes effect.
func (c *resident) readAndWrite(conn *peertest.RawClient) error {
	_, syncErr := c.call(conn, proto.OpSync, &proto.PathRequest{Path: "/"})
	_, writeErr := c.call(conn, proto.OpCreate, journalRequest("readonly"))
	if err := errors.Join(syncErr, writeErr); err != nil {
		return err
	}
	for r := range registers {
		reply, err := c.call(conn, proto.OpGetData, &proto.PathWatchRequest{Path: registerPath(r)})
		if err != nil {
			return err
		}
		d := proto.NewDecoder(reply.Body)
		c.add(call{kind: dirtyRead, register: r, value: d.Str(), answered: c.now()})
	}
	return nil
}

func (c *resident) call(
	conn *peertest.RawClient, op proto.OpCode, body peertest.Record,
) (peertest.Reply, error) {
	reply, err := conn.Call(op, body)
	if err != nil {
		return reply, err
	}
	if err := checkReadOnlyReply(op, reply.Err); err != nil {
		c.report("%v at %s, which is read-only: %v", op, c.addr, err)
	}
	return reply, nil
}

func checkReadOnlyReply(op proto.OpCode, got proto.ErrCode) error {
	want := proto.ErrNotReadOnly
	if op == proto.OpGetData {
		want = proto.OK
		if got == proto.ErrNoNode { // the data can be older than the node
			return nil
		}
	}
	if got != want {
		return fmt.Errorf("got %w, want %w", got, want)
	}
	return nil
}
