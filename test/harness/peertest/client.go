package peertest

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"

	"zebu/test/harness/peers"
)

// WorldACL grants all permissions to everyone.
var WorldACL = zk.WorldACL(zk.PermAll)

// Client is a go-zookeeper client that records whether its session has expired.
type Client struct {
	*zk.Conn
	T *testing.T

	mu             sync.Mutex
	sessionExpired bool
}

// Connect opens a client for the given addresses. It closes the client at the end of the test.
func Connect(t *testing.T, timeout time.Duration, addrs ...string) *Client {
	t.Helper()
	c := &Client{T: t}
	conn, events, err := zk.Connect(addrs, timeout, zk.WithLogger(QuietLogger{}))
	if err != nil {
		t.Fatal(err)
	}
	c.Conn = conn
	first := make(chan struct{})
	var once sync.Once
	go func() {
		for e := range events {
			if e.State == zk.StateExpired {
				c.mu.Lock()
				c.sessionExpired = true
				c.mu.Unlock()
			}
			if e.State == zk.StateHasSession {
				once.Do(func() { close(first) })
			}
		}
	}()
	t.Cleanup(conn.Close)
	select {
	case <-first:
	case <-time.After(StepTimeout):
		t.Fatalf("no session at %v", addrs)
	}
	return c
}

// Expired reports whether the session has expired.
func (c *Client) Expired() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sessionExpired
}

// MustCreate creates a node and returns its path.
func (c *Client) MustCreate(path, data string, flags int32) string {
	c.T.Helper()
	p, err := c.Create(path, []byte(data), flags, WorldACL)
	if err != nil {
		c.T.Fatalf("create %s: %v", path, err)
	}
	return p
}

// MustSync makes the next reads return everything that was acknowledged before.
//
// Apache ZooKeeper's leader answers a sync from its own clients too early, because its
// CommitProcessor has matchSyncs=false. So for such a leader MustSync also sends a write, which
// fails.
func (c *Client) MustSync() {
	c.T.Helper()
	if _, err := c.Sync("/"); err != nil {
		c.T.Fatalf("sync: %v", err)
	}
	text, err := peers.FourLetterWord(c.Server(), "mntr")
	isZebu := strings.Contains(Field(text, "zk_version"), "zebu")
	if err == nil && Field(text, "zk_server_state") == "leader" && !isZebu {
		c.RequireError("a delete of a missing node", c.Delete("/none", -1), zk.ErrNoNode)
	}
}

// RequireError fails the test unless got is the wanted error.
func (c *Client) RequireError(what string, got, want error) {
	c.T.Helper()
	if !errors.Is(got, want) {
		c.T.Errorf("%s through %s: %v, want %v", what, c.Server(), got, want)
	}
}

// AwaitEvent waits for an event of a watch and compares it.
func (c *Client) AwaitEvent(watch <-chan zk.Event, kind zk.EventType, path string) {
	c.T.Helper()
	select {
	case e := <-watch:
		if e.Type != kind || e.Path != path {
			c.T.Errorf("event %v %s (%v), want %v %s", e.Type, e.Path, e.Err, kind, path)
		}
	case <-time.After(StepTimeout):
		c.T.Errorf("no event %v %s through %s", kind, path, c.Server())
	}
}

// Connect opens one client for each running member.
func (e *Ensemble) Connect(timeout time.Duration) (all []*Client) {
	e.T.Helper()
	for _, id := range e.Running() {
		all = append(all, Connect(e.T, timeout, e.Member(id).Addr()))
	}
	return all
}

// RequireSameNode checks that all clients see the same node after a sync.
func RequireSameNode(t *testing.T, clients []*Client, path string) {
	t.Helper()
	want := ""
	for i, c := range clients {
		c.MustSync()
		b, st, err := c.Get(path)
		got := fmt.Sprintf("%q %s %v", b, StatText(st), err)
		if i == 0 {
			want = got
		} else if got != want {
			t.Errorf("%s through %s: %s, want %s", path, c.Server(), got, want)
		}
	}
}

// CreateNodes creates n nodes below a new node, through all clients at once.
func CreateNodes(t *testing.T, clients []*Client, parent string, n int) {
	t.Helper()
	clients[0].MustCreate(parent, "", 0)
	var writing sync.WaitGroup
	const writers = 8 // concurrent writes of each client
	for i, c := range clients {
		c.MustSync()
		for writer := range writers {
			writing.Go(func() {
				for k := i*writers + writer; k < n; k += len(clients) * writers {
					path := fmt.Sprintf("%s/%05d", parent, k)
					data := []byte(strings.Repeat("x", k%50))
					if _, err := c.Create(path, data, 0, WorldACL); err != nil {
						t.Errorf("create %s through %s: %v", path, c.Server(), err)
						return
					}
				}
			})
		}
	}
	writing.Wait()
	t.Logf("%s loaded %s", time.Now().UTC().Format(LogTimeFormat), parent)
}

// QuietLogger discards what go-zookeeper logs.
type QuietLogger struct{}

// Printf implements zk.Logger.
func (QuietLogger) Printf(string, ...any) {}

// StatText prints all fields of a node's stat.
func StatText(s *zk.Stat) string {
	if s == nil {
		return "none"
	}
	return fmt.Sprintf("%d/%d/%d/%d/%d/%d/%d/%x/%d/%d/%d",
		s.Czxid, s.Mzxid, s.Ctime, s.Mtime, s.Version, s.Cversion,
		s.Aversion, uint64(s.EphemeralOwner), s.DataLength, s.NumChildren, s.Pzxid)
}
