package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/internal/sys/sleep"
	"zebu/proto"
)

// each calls f for all connections, at most limit at a time. A negative limit means none.
func (p *pool) each(limit int, f func(i int, c *conn) error) error {
	var g errgroup.Group
	g.SetLimit(limit)
	for i, c := range p.conns {
		g.Go(func() error { return f(i, c) })
	}
	return g.Wait()
}

// pipeline sends n requests, with depth of them in flight. Like Java's client, it writes each one
// separately. All must succeed.
func (c *conn) pipeline(n, depth int, op proto.OpCode, request func(i int) record) error {
	for sent, done := 0, 0; done < n; done++ {
		for ; sent < min(n, done+depth); sent++ {
			if err := c.send(op, request(sent)); err != nil {
				return err
			}
		}
		frame, err := c.await()
		if err != nil {
			return err
		}
		if code, isReply, err := c.checkReply(frame); !isReply || code != proto.OK {
			return errors.Join(fmt.Errorf("%v: unexpected response with code %v", op, code), err)
		}
	}
	return nil
}

// multi is the body of a multi request.
type multi []struct {
	op   proto.OpCode
	body record
}

func (m multi) Append(b []byte) []byte {
	for _, part := range m {
		b = part.body.Append((&proto.MultiHeader{Op: part.op, Err: -1}).Append(b))
	}
	return (&proto.MultiHeader{Op: -1, Done: true, Err: -1}).Append(b)
}

// skim is like await, but drops the middle of a frame that exceeds the buffer. So thousands of
// clients can read large replies with little memory.
func (c *conn) skim() ([]byte, error) {
	const head, tail = 4 + replyHeader, statSize
	for {
		if body, err := c.frame(); body != nil || err != nil {
			return body, err
		}
		c.r, c.w = 0, copy(c.in, c.in[c.r:c.w])
		if dropped := c.w - head - tail; dropped > len(c.in)/2 {
			binary.BigEndian.PutUint32(c.in, binary.BigEndian.Uint32(c.in)-uint32(dropped))
			c.w = head + copy(c.in[head:], c.in[c.w-tail:c.w])
		}
		n, err := c.nc.Read(c.in[c.w:])
		if err != nil {
			return nil, err
		}
		c.w += n
	}
}

const statSize = 68

// relist awaits n watch events, and lists and watches the path of each, one at a time. It waits for
// delay before it reads a list, which must have the given number of children.
func (c *conn) relist(n, children int, delay time.Duration) error {
	var paths []string // the first one is being listed
	err := c.nc.SetDeadline(time.Now().Add(callTimeout))
	for n > 0 && err == nil {
		var frame []byte
		if frame, err = c.skim(); err != nil {
			return err
		}
		code, isReply, orderErr := c.checkReply(frame)
		switch {
		case orderErr != nil || code != proto.OK:
			return errors.Join(orderErr, code)
		case isReply:
			// The Stat ends with the number of children and the pzxid.
			if got := int(binary.BigEndian.Uint32(frame[len(frame)-12:])); got != children {
				return fmt.Errorf("%s has %d children, expected %d", paths[0], got, children)
			}
			paths, n = paths[1:], n-1
		default: // the type, the state and a length precede the path
			paths = append(paths, string(frame[replyHeader+12:]))
		}
		if len(paths) == 1 || (isReply && len(paths) > 1) {
			err = c.send(proto.OpGetChildren2, &proto.PathWatchRequest{Path: paths[0], Watch: true})
			time.Sleep(delay)
		}
	}
	return err
}

// watchChildren sets watches as a client does after it has reconnected, in requests of 128 kB.
func (c *conn) watchChildren(paths []string) error {
	parts := slices.Collect(slices.Chunk(paths, 2400))
	return c.pipeline(len(parts), len(parts), proto.OpSetWatches, func(i int) record {
		req := &proto.SetWatches{RelativeZxid: 1 << 62, ChildWatches: parts[i]}
		req.DataWatches, req.ExistWatches = []string{}, []string{} // ZooKeeper rejects null
		return req
	})
}

func (c *conn) sync() error { return c.do(proto.OpSync, &proto.PathRequest{Path: "/"}) }

// awaitService resumes the session at random members until a sync succeeds.
func (c *conn) awaitService(ctx context.Context, addrs, watches []string) error {
	err := c.sync()
	for at := slices.Index(addrs, c.nc.RemoteAddr().String()); err != nil; {
		c.drop()
		if !sleep.For(ctx, rand.N(time.Second)) {
			return err
		}
		at = (at + 1 + rand.N(len(addrs)-1)) % len(addrs)
		var nc net.Conn
		if nc, err = net.DialTimeout("tcp", addrs[at], dialTimeout); err != nil {
			continue
		}
		c.nc, c.r, c.w, c.lastReply, c.out = nc, 0, 0, c.xid, c.out[:0]
		if err = c.handshake(); err == nil {
			err = errors.Join(c.watchChildren(watches), c.sync())
		}
	}
	return nil
}
