package server

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"zebu/proto"
)

// bufferedConn reads ahead, which saves system calls.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.in.Read(b) }

// subscriber is a client with a recursive watch on /e, where one node is created after the other.
type subscriber struct {
	*raw
	seen int // number of events
}

func eventPath(n, padding int) string {
	return fmt.Sprintf("/e/%06d%s", n, strings.Repeat("x", padding))
}

func subscribe(r *raw) *subscriber {
	r.connect(longSession)
	r.must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/e", Mode: 1})
	r.nc = bufferedConn{r.nc, bufio.NewReader(r.nc)}
	return &subscriber{raw: r}
}

// dialPipe returns a connection whose writes block, as with TLS. So goroutines flush it.
func dialPipe(t *testing.T, s *Server) *raw {
	nc, err := s.DialLocal(netip.MustParseAddrPort("127.0.0.1:1"), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	return &raw{t: t, nc: nc}
}

// receive reads until it has the events for all nodes. Each must come once, in order and whole. If
// ask is true, it asks for the number of nodes meanwhile. That must equal the number of events
// before the reply.
func (c *subscriber) receive(nodes, padding int, ask bool) error {
	for asked := false; c.seen < nodes || asked; {
		if ask && !asked {
			frame := encode([][]byte{request(2, proto.OpExists, readReq("/e", false))})
			if _, err := c.nc.Write(frame); err != nil {
				return err
			}
			asked = true
		}
		hdr, body, ok := c.next()
		d := proto.NewDecoder(body)
		switch {
		case !ok:
			return fmt.Errorf("only %d of %d events", c.seen, nodes)
		case hdr.Xid == proto.XidWatcherEvent:
			var ev proto.WatcherEvent
			if ev.Decode(&d); ev.Path != eventPath(c.seen, padding) {
				return fmt.Errorf("event %d is for %.20q", c.seen, ev.Path)
			}
			c.seen++
		default:
			var st proto.Stat
			if st.Decode(&d); !asked || int(st.NumChildren) != c.seen {
				return fmt.Errorf("a reply shows %d nodes after %d events", st.NumChildren, c.seen)
			}
			asked = false
		}
	}
	return nil
}

// startPublisher starts a server with the node /e.
func startPublisher(t *testing.T) (*Server, *raw) {
	cfg := testConfig(t)
	cfg.Limits.MaxClientCnxns, cfg.Log.ForceSync = 0, false
	s, _ := startServer(t, cfg)
	writer := newClient(t, s)
	writer.must(1, proto.OpCreate, createReq("/e", proto.Persistent))
	return s, writer
}

// TestEventsRaceWithFlushes writes in bursts, so that the loop fills outboxes while other
// goroutines still flush them. Most clients send nothing, and no write follows a burst until all
// have its events. So nothing hides a flush that was lost.
func TestEventsRaceWithFlushes(t *testing.T) {
	for name, c := range map[string]struct {
		clients, bursts, writes, padding int
	}{
		"flushed by the loop":      {maxInlineConns - 2, 40, 3, 0},
		"flushed by goroutines":    {3*maxInlineConns + 1, 40, 4, 0},
		"replies before events":    {manyOutputs + 1, 8, 3, 0},
		"sockets that become full": {8, 3, 60, 30_000},
	} {
		t.Run(name, func(t *testing.T) {
			s, writer := startPublisher(t)
			clients := make([]*subscriber, c.clients)
			for i := range clients {
				clients[i] = newSubscriber(t, s, i%4 == 3)
			}
			for nodes := c.writes; nodes <= c.bursts*c.writes && !t.Failed(); nodes += c.writes {
				var reading sync.WaitGroup
				for i, client := range clients {
					reading.Go(func() {
						asks := i%4 == 0 && i < 16
						if err := client.receive(nodes, c.padding, asks); err != nil {
							t.Errorf("client %d: %v", i, err)
						}
					})
				}
				for n := nodes - c.writes; n < nodes; n++ {
					path := eventPath(n, c.padding)
					writer.must(2, proto.OpCreate, createReq(path, proto.Persistent))
				}
				reading.Wait()
			}
			for _, client := range clients {
				client.must(3, proto.OpExists, readReq("/e", false))
				if len(client.events) > 0 {
					t.Fatalf("further events: %.100v", client.events)
				}
			}
			awaitEmptyOutboxes(t, s)
		})
	}
}

// newSubscriber connects through a pipe, or through a socket that accepts little at once.
func newSubscriber(t *testing.T, s *Server, pipe bool) *subscriber {
	if pipe {
		return subscribe(dialPipe(t, s))
	}
	c := subscribe(dialRaw(t, s))
	if err := connOf(t, s, c.raw).raw.(*net.TCPConn).SetWriteBuffer(64 << 10); err != nil {
		t.Fatal(err)
	}
	return c
}

// awaitEmptyOutboxes waits until every connection is ready for the next event.
func awaitEmptyOutboxes(t *testing.T, s *Server) {
	await(t, "empty outboxes", func() bool {
		s.connMu.Lock()
		defer s.connMu.Unlock()
		empty := true
		for c := range s.conns {
			c.mu.Lock()
			empty = empty && c.pendingBytes == 0 && !c.sending && !c.flushQueued
			c.mu.Unlock()
		}
		return empty
	})
}

// TestEventDuringFlush stops the flush of each connection in its system call, and adds an event
// meanwhile. A test under load seldom hits that moment.
func TestEventDuringFlush(t *testing.T) {
	s, writer := startPublisher(t)
	clients := make([]*subscriber, maxInlineConns+1) // too many for the loop to flush
	var sockets gate
	release := sockets.close(t)
	var conns []*conn
	for i := range clients {
		clients[i] = newSubscriber(t, s, false)
		conns = append(conns, connOf(t, s, clients[i].raw))
	}
	awaitEmptyOutboxes(t, s)
	for _, c := range conns {
		socket, err := c.raw.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		// Other writers wait meanwhile.
		go func() { _ = socket.Write(func(uintptr) bool { sockets.pass(); return true }) }()
	}
	await(t, "blocked sockets", func() bool { return int(sockets.waiting.Load()) == len(conns) })
	writer.must(2, proto.OpCreate, createReq(eventPath(0, 0), proto.Persistent))
	await(t, "a flush", func() (found bool) {
		for _, c := range conns {
			c.mu.Lock()
			if c.sending && c.flushQueued {
				t.Error("an event just after this flush would wait for a flush that never comes")
			}
			found = found || c.sending
			c.mu.Unlock()
		}
		return found
	})
	// The loop itself may block in the second flush, so the test cannot wait for the reply.
	writer.send(request(3, proto.OpCreate, createReq(eventPath(1, 0), proto.Persistent)))
	await(t, "the second node", func() bool { return s.exists(eventPath(1, 0)) })
	await(t, "the second flush", func() bool {
		for _, c := range conns {
			c.mu.Lock()
			skipped := c.sending && !c.flushQueued && len(c.out) > 0
			c.mu.Unlock()
			if skipped { // it has left the event to the first flush
				return true
			}
		}
		return false
	})
	release()
	for i, c := range clients {
		if err := c.receive(2, 0, false); err != nil {
			t.Fatalf("client %d: %v", i, err)
		}
	}
	awaitEmptyOutboxes(t, s)
}

// TestConcurrentFlushes lets several goroutines flush one outbox into a socket that is often full,
// while the outbox grows.
func TestConcurrentFlushes(t *testing.T) {
	const frames, size = 4000, 5000
	s, _ := startPublisher(t)
	client := newSubscriber(t, s, false)
	c := connOf(t, s, client.raw)
	var next int32 // guarded by c.mu
	var flushing sync.WaitGroup
	defer flushing.Wait()
	defer c.abort()
	for range 4 {
		flushing.Go(func() {
			for range frames / 4 {
				c.mu.Lock()
				frame := encode([][]byte{proto.AppendInt32(make([]byte, size), next)})
				next++
				c.out, c.pendingBytes = append(c.out, frame...), c.pendingBytes+len(frame)
				for c.sending && c.pendingBytes > readHighWater && !c.dead {
					c.drained.Wait()
				}
				c.mu.Unlock()
				c.flushOrDefer()
			}
		})
	}
	for i := range int32(frames) {
		want := encode([][]byte{proto.AppendInt32(make([]byte, size), i)})
		got := make([]byte, len(want))
		if _, err := io.ReadFull(client.nc, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("frame %d is wrong: %v", i, err)
		}
	}
}
