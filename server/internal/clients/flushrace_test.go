package clients_test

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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/test/harness/level"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// bufferedConn reads ahead, which saves system calls.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(b []byte) (int, error) { return c.in.Read(b) }

// subscriber is a client with a recursive watch on /e, where one node is created after the other.
type subscriber struct {
	*zktest.Client
	seen int // number of events
}

func eventPath(n, padding int) string {
	return fmt.Sprintf("/e/%06d%s", n, strings.Repeat("x", padding))
}

func subscribe(r *zktest.Client) *subscriber {
	r.Connect(zktest.LongSession)
	r.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/e", Mode: 1})
	r.Conn = bufferedConn{r.Conn, bufio.NewReader(r.Conn)}
	return &subscriber{Client: r}
}

// dialPipe returns a connection whose writes block, as with TLS. So goroutines flush it.
func dialPipe(t *testing.T, s *testServer) *zktest.Client {
	nc, err := s.DialLocal(netip.MustParseAddrPort("127.0.0.1:1"), nil)
	require.NoError(t, err)
	t.Cleanup(func() { nc.Close() })
	return &zktest.Client{T: t, Conn: nc}
}

// receive reads until it has the events for all nodes. Each must come once, in order and whole. If
// ask is true, it asks for the number of nodes meanwhile. That must equal the number of events
// before the reply.
func (c *subscriber) receive(nodes, padding int, ask bool) error {
	for asked := false; c.seen < nodes || asked; {
		if ask && !asked {
			frame := zktest.Encode([][]byte{zktest.Request(2, proto.OpExists, zktest.Read("/e", false))})
			if _, err := c.Conn.Write(frame); err != nil {
				return err
			}
			asked = true
		}
		hdr, body, ok := c.Next()
		d := proto.NewDecoder(body)
		switch {
		case !ok:
			return fmt.Errorf("only %d of %d events", c.seen, nodes)
		case hdr.Xid == proto.XidWatcherEvent:
			var ev proto.WatcherEvent
			ev.Decode(&d)
			if ev.Path != eventPath(c.seen, padding) {
				return fmt.Errorf("event %d is for %.20q", c.seen, ev.Path)
			}
			c.seen++
		default:
			var st proto.Stat
			st.Decode(&d)
			if !asked || int(st.NumChildren) != c.seen {
				return fmt.Errorf("a reply shows %d nodes after %d events", st.NumChildren, c.seen)
			}
			asked = false
		}
	}
	return nil
}

// startPublisher starts a server with the node /e.
func startPublisher(t *testing.T) (*testServer, *zktest.Client) {
	cfg := zktest.Config(t)
	cfg.Limits.MaxClientCnxns, cfg.Log.ForceSync = 0, false
	s, _ := startServer(t, cfg)
	writer := newClient(t, s)
	writer.Must(1, proto.OpCreate, zktest.Create("/e", proto.Persistent))
	return s, writer
}

// TestEventsRaceWithFlushes writes in bursts, so that the loop fills outboxes while other
// goroutines still flush them. Most clients send nothing, and no write follows a burst until all
// have its events. So nothing hides a flush that was lost.
func TestEventsRaceWithFlushes(t *testing.T) {
	for name, c := range map[string]struct {
		clients, bursts, writes, padding int
	}{
		"flushed by the loop":      {clients.MaxInlineConns - 2, 40, 3, 0},
		"flushed by goroutines":    {3*clients.MaxInlineConns + 1, 40, 4, 0},
		"replies before events":    {clients.ManyOutputs + 1, 8, 3, 0},
		"sockets that become full": {8, 3, 60, 30_000},
	} {
		t.Run(name, func(t *testing.T) {
			if level.Short() {
				c.bursts = max(1, c.bursts/8)
			}
			s, writer := startPublisher(t)
			subscribers := make([]*subscriber, c.clients)
			for i := range subscribers {
				subscribers[i] = newSubscriber(t, s, i%4 == 3)
			}
			for nodes := c.writes; nodes <= c.bursts*c.writes && !t.Failed(); nodes += c.writes {
				var reading sync.WaitGroup
				for i, client := range subscribers {
					reading.Go(func() {
						asks := i%4 == 0 && i < 16
						assert.NoError(t, client.receive(nodes, c.padding, asks), "client %d", i)
					})
				}
				for n := nodes - c.writes; n < nodes; n++ {
					path := eventPath(n, c.padding)
					writer.Must(2, proto.OpCreate, zktest.Create(path, proto.Persistent))
				}
				reading.Wait()
			}
			for _, client := range subscribers {
				client.Must(3, proto.OpExists, zktest.Read("/e", false))
				require.Empty(t, client.Events, "further events")
			}
			awaitEmptyOutboxes(t, connOf(t, s, writer).Set())
		})
	}
}

// newSubscriber connects through a pipe, or through a socket that accepts little at once.
func newSubscriber(t *testing.T, s *testServer, pipe bool) *subscriber {
	if pipe {
		return subscribe(dialPipe(t, s))
	}
	c := subscribe(zktest.Dial(t, s))
	require.NoError(t, connOf(t, s, c.Client).Socket().SetWriteBuffer(64<<10))
	return c
}

// TestEventDuringFlush stops the flush of each connection in its system call, and adds an event
// meanwhile. A test under load seldom hits that moment.
func TestEventDuringFlush(t *testing.T) {
	s, writer := startPublisher(t)
	subscribers := make([]*subscriber, clients.MaxInlineConns+1) // too many for the loop to flush
	var sockets zktest.Gate
	release := sockets.Close(t)
	var conns []*clients.Conn
	for i := range subscribers {
		subscribers[i] = newSubscriber(t, s, false)
		conns = append(conns, connOf(t, s, subscribers[i].Client))
	}
	awaitEmptyOutboxes(t, connOf(t, s, writer).Set())
	for _, c := range conns {
		socket, err := c.Socket().SyscallConn()
		require.NoError(t, err)
		// Other writers wait meanwhile.
		go func() { _ = socket.Write(func(uintptr) bool { sockets.Pass(); return true }) }()
	}
	wait.Until(t, "blocked sockets", func() bool { return int(sockets.Waiting.Load()) == len(conns) })
	writer.Must(2, proto.OpCreate, zktest.Create(eventPath(0, 0), proto.Persistent))
	wait.Until(t, "a flush", func() (found bool) {
		for _, c := range conns {
			o := c.Outbox()
			if o.Sending && o.FlushQueued {
				t.Error("an event just after this flush would wait for a flush that never comes")
			}
			found = found || o.Sending
		}
		return found
	})
	// The loop itself may block in the second flush, so the test cannot wait for the reply.
	writer.Send(zktest.Request(3, proto.OpCreate, zktest.Create(eventPath(1, 0), proto.Persistent)))
	wait.Until(t, "the second node", func() bool { return s.exists(eventPath(1, 0)) })
	wait.Until(t, "the second flush", func() bool {
		for _, c := range conns {
			o := c.Outbox()
			if o.Sending && !o.FlushQueued && o.Buffered > 0 { // it has left the event to the first flush
				return true
			}
		}
		return false
	})
	release()
	for i, c := range subscribers {
		require.NoError(t, c.receive(2, 0, false), "client %d", i)
	}
	awaitEmptyOutboxes(t, connOf(t, s, writer).Set())
}

// TestConcurrentFlushes lets several goroutines flush one outbox into a socket that is often full,
// while the outbox grows.
func TestConcurrentFlushes(t *testing.T) {
	const frames, size = 4000, 5000
	s, _ := startPublisher(t)
	client := newSubscriber(t, s, false)
	c := connOf(t, s, client.Client)
	var next int32 // guarded by the lock of the outbox
	var flushing sync.WaitGroup
	defer flushing.Wait()
	defer c.Abort()
	for range 4 {
		flushing.Go(func() {
			for range frames / 4 {
				c.AddAndFlush(func() []byte {
					next++
					return zktest.Encode([][]byte{proto.AppendInt32(make([]byte, size), next-1)})
				})
			}
		})
	}
	for i := range int32(frames) {
		want := zktest.Encode([][]byte{proto.AppendInt32(make([]byte, size), i)})
		got := make([]byte, len(want))
		if _, err := io.ReadFull(client.Conn, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("frame %d is wrong: %v", i, err)
		}
	}
}

// awaitEmptyOutboxes waits until every connection is ready for the next event.
func awaitEmptyOutboxes(t *testing.T, set *clients.Set) {
	wait.Until(t, "empty outboxes", func() bool {
		return set.All(func(c *clients.Conn) bool { return c.Outbox() == clients.OutboxState{} })
	})
}
