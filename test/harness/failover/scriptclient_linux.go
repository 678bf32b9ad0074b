package failover

import (
	"cmp"
	"math/rand/v2"
	"time"

	"zebu/lab"
)

// The times of the lab's clients.
const (
	attemptTimeout = 300 * lab.Millisecond
	retryLimit     = 10 * lab.Second
	retryWait      = 20 * time.Millisecond
)

// scriptClient is a client of a script. It behaves like the lab's.
type scriptClient struct {
	*script
	group lab.Group
	id    int
	conns []client // in the order in which it tries them
	next  int      // an index of conns; script.mu guards it
	// syncer sends a ZooKeeper reader's syncs to its server. On one session, a read would also wait
	// for the syncs of later reads.
	syncer client
}

func (s *script) connectClients() (all []*scriptClient) {
	for _, g := range s.Groups {
		for i := range g.Count {
			c := &scriptClient{script: s, group: g, id: len(all) + 2}
			first, count := cmp.Or(g.Home, i+1)-1, 1
			if (g.Writers && !g.Spread) || g.Read == lab.ReadLeader {
				first = 0
			}
			if g.Writers && !g.Once {
				count = s.Servers
			}
			for k := range count {
				c.conns = append(c.conns, s.open(first+k))
			}
			if s.ZooKeeper && !g.Writers && g.Read != lab.ReadLocal {
				c.syncer = s.open(first)
			}
			all = append(all, c)
		}
	}
	return all
}

// open returns a client that is connected to a server.
func (s *script) open(server int) client {
	conn := s.connect(s.servers[server%s.Servers])
	retry(func() error { return conn.get(probeKeys) })
	return conn
}

func (c *scriptClient) run() {
	g := c.group
	for at := g.From + rand.N(g.Every+1); at < cmp.Or(g.Until, c.Duration); {
		c.sleepUntil(at)
		if g.Every > 0 {
			c.pending.Go(c.request)
			at += g.Every
		} else {
			c.request()
			at = c.now() + g.Think
		}
	}
}

// request sends a write or a read, and records its result.
func (c *scriptClient) request() {
	cmd := lab.Command{Client: c.id, Op: cmp.Or(string(c.group.Read), "write"), Sent: c.now()}
	c.mu.Lock()
	acked, at := c.acked, c.next
	c.mu.Unlock()
	version, ok := c.attempt(c.conns[at])
	for !ok && len(c.conns) > 1 && c.now()-cmd.Sent < retryLimit {
		time.Sleep(retryWait)
		at = (at + 1) % len(c.conns)
		version, ok = c.attempt(c.conns[at])
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	cmd.Done, cmd.OK, c.next = c.now(), ok, at
	if c.group.Writers {
		c.acked = max(c.acked, version)
	} else if ok && version < acked {
		cmd.Stale = 1
	}
	c.commands = append(c.commands, cmd)
}

func (c *scriptClient) attempt(conn client) (version int64, ok bool) {
	var got int64 // an abandoned request may still set it
	err := await(duration(cmp.Or(c.group.Timeout, attemptTimeout)), func() (err error) {
		if c.syncer != nil {
			_, err = c.syncer.(zkClient).Sync(sharedKey)
		}
		if c.group.Writers {
			got, err = conn.write(random(c.Size))
		} else if err == nil {
			got, err = conn.read(c.group.Read)
		}
		return err
	})
	if err != nil {
		return 0, false
	}
	return got, true
}
