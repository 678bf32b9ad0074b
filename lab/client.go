package lab

import (
	"cmp"
	"slices"
)

// Timeouts and waits of clients.
const (
	attemptTimeout = 300 * Millisecond // for one attempt
	writeTimeout   = 10 * Second       // for all attempts
	retryWait      = 20 * Millisecond  // after a server has refused a command
)

// client sends writes or reads. It sends the next command when the last one is answered, or at
// regular times.
type client struct {
	w          *world
	id         int
	group      *Group
	home       int // the server that it uses, unless it looks for the leader
	leader     int // the last known leader, 0 if none
	lastServer int // the server that it has sent the last command to
	nextSend   Micros
	unsent     []*Command // see handleUnsent
}

// makeClients creates the scenario's clients. An extra first client sends the writes of bursts and
// of [Session.ClientWrite].
func (w *world) makeClients() {
	groups := append([]Group{{Writers: true, Once: true}}, w.sc.Groups...)
	for i := range groups {
		g := &groups[i]
		for k := range max(g.Count, 1) {
			home := g.Home
			if home == 0 {
				home = (k+w.rotation(w.sc.Servers))%w.sc.Servers + 1
			}
			w.clients = append(w.clients, &client{
				w:     w,
				id:    len(w.clients) + 1,
				group: g,
				home:  home,
			})
		}
	}
}

// start schedules the client's first command.
func (c *client) start() {
	switch {
	case c.group.Count == 0:
	case c.group.Every > 0:
		offset := Micros(c.w.random.client.Int64N(int64(c.group.Every)))
		c.nextSend = c.w.startTime + c.group.From + offset
		c.w.at(c.nextSend, c.sendAtIntervals)
	default:
		c.w.at(c.w.startTime+c.group.From+Micros(c.w.random.client.Int64N(int64(2*Millisecond))),
			c.sendNext)
	}
}

// sendAtIntervals sends commands at regular times, even if the last one has not been answered.
func (c *client) sendAtIntervals() {
	if c.finished() {
		return
	}
	c.sendNext()
	c.nextSend += c.group.Every
	c.w.at(c.nextSend, c.sendAtIntervals)
}

// finished reports whether the client must stop sending commands.
func (c *client) finished() bool {
	t := c.w.now - c.w.startTime
	groupEnded := c.group.Until > 0 && t >= c.group.Until
	return c.w.ended || t >= c.w.sc.Duration || groupEnded
}

// sendNext creates the next command and sends it.
func (c *client) sendNext() {
	if c.finished() {
		return
	}
	cmd := c.w.writes.newCommand(c)
	cmd.minEntries = c.w.ackedEntries
	if c.group.Writers {
		c.w.stats.writeSent(c.w, cmd)
	} else {
		cmd.Op = c.w.protocol.Reads(c.group.Read)
	}
	c.attempt(cmd)
}

// attempt sends a command to a server, and calls retry if there is no answer in time.
func (c *client) attempt(cmd *Command) {
	w := c.w
	cmd.Tries++
	attempt := cmd.Tries
	to := c.home
	writesAtLeader := c.group.Writers && !c.group.Spread
	readsAtLeader := !c.group.Writers && c.group.Read == ReadLeader
	if writesAtLeader || readsAtLeader || c.usesPBFT() {
		to = c.leader
		if to == 0 {
			to = c.nextServer(c.lastServer)
		}
	}
	cmd.Server, c.lastServer = to, to
	sent := Event{Kind: ClientSend, Server: to, Index: -1, Client: c.id, Command: cmd.ID}
	if c.usesPBFT() && attempt > 1 {
		sent.Name = "multicast"
		c.multicast(cmd)
	} else {
		c.send(w.servers[to-1], cmd)
	}
	if c.group.Writers {
		w.record(sent)
	}
	w.after(cmp.Or(c.group.Timeout, attemptTimeout), func() {
		if cmd.Tries == attempt && cmd.Done == 0 {
			c.retry(cmd, 0)
		}
	})
}

// send sends a command to one server. A machine that runs without the process refuses it.
func (c *client) send(s *Server, cmd *Command) {
	w := c.w
	w.after(w.clientLatency(), func() {
		switch {
		case s.up:
			c.arrive(s, cmd)
		case !s.hostDown:
			w.after(w.clientLatency(), func() { c.handleUnsent(cmd, 0) })
		}
	})
}

func (c *client) arrive(s *Server, cmd *Command) {
	s.runOnCPU(recvCost, func() {
		if c.group.Writers {
			s.node.Write(cmd)
		} else {
			s.node.Read(cmd, c.group.Read)
		}
	})
}

// nextServer returns the server that follows id, or the client's own server if id is 0.
func (c *client) nextServer(id int) int {
	if id == 0 {
		return c.home
	}
	return id%c.w.sc.Servers + 1
}

// handleReject handles a server's refusal. The hint is the server that may accept the command, or
// 0.
func (c *client) handleReject(cmd *Command, hint int) {
	if cmd.Done != 0 {
		return
	}
	attempt := cmd.Tries
	c.w.after(retryWait, func() {
		if cmd.Tries == attempt && cmd.Done == 0 {
			c.retry(cmd, hint)
		}
	})
}

// handleUnsent handles a command that found no connection. The client libraries of the systems keep
// it until they have one, so even a client that does not retry waits for its timeout.
func (c *client) handleUnsent(cmd *Command, hint int) {
	w, g := c.w, c.group
	retries := cmd.alwaysRetry || g.Read == ReadLeader || (g.Writers && !g.Once)
	if retries || !w.runsSystem() {
		c.handleReject(cmd, hint)
		return
	}
	c.unsent = append(c.unsent, cmd)
	if len(c.unsent) == 1 {
		w.after(retryWait, c.reconnect)
	}
}

// reconnect sends the unsent commands if the client's server, or the next one, accepts connections.
func (c *client) reconnect() {
	c.unsent = slices.DeleteFunc(c.unsent, func(cmd *Command) bool { return cmd.Done != 0 })
	if len(c.unsent) == 0 {
		return
	}
	if c.group.Writers && !c.group.Spread {
		c.lastServer = c.nextServer(c.lastServer)
	}
	s := c.w.servers[c.lastServer-1]
	if n, ok := s.node.(sessionServer); !s.up || (ok && !n.acceptsClients()) {
		c.w.after(retryWait, c.reconnect)
		return
	}
	for _, cmd := range c.unsent {
		cmd.Server = s.id
		c.send(s, cmd)
	}
	c.unsent = nil
}

// sessionServer is a node that refuses connections at times, as while it has no leader.
type sessionServer interface{ acceptsClients() bool }

// retry sends the command to another server, or gives up.
func (c *client) retry(cmd *Command, hint int) {
	w := c.w
	repeatRead := (c.group.Read == ReadLeader || c.usesPBFT()) && cmd.Tries < 3
	mayRepeat := c.group.Writers || repeatRead
	onlyOnce := c.group.Once && !cmd.alwaysRetry
	if onlyOnce && c.group.Count > 0 && (c.leader == cmd.Server || c.leader == 0) {
		c.leader = hint // for the next write
	}
	if !mayRepeat || onlyOnce || w.now-cmd.sent >= writeTimeout {
		c.fail(cmd)
		return
	}
	if c.leader == cmd.Server || c.leader == 0 {
		c.leader = hint
	}
	if c.group.Spread {
		c.home = c.nextServer(cmd.Server)
	}
	c.attempt(cmd)
}

func (c *client) fail(cmd *Command) {
	cmd.Done = c.w.now - c.w.startTime
	if c.group.Writers {
		c.w.stats.writeFailed(c.w, c, cmd)
		c.w.record(Event{
			Kind:    ClientFail,
			Server:  cmd.Server,
			Index:   -1,
			Client:  c.id,
			Command: cmd.ID,
		})
	} else {
		c.w.stats.readsFailed++
	}
	c.scheduleNext()
}

// scheduleNext sends the next command of a client that waits for answers.
func (c *client) scheduleNext() {
	if c.group.Count > 0 && c.group.Every == 0 {
		c.w.after(c.group.Think, c.sendNext)
	}
}

// handleWriteReply handles the answer to a write. position is the write's position in the committed
// history.
func (c *client) handleWriteReply(cmd *Command, position int) {
	w := c.w
	h := &w.history[position]
	if h.ackedAt == 0 {
		h.ackedAt = w.now
		w.ackedEntries = max(w.ackedEntries, position+1)
	}
	if cmd.Done != 0 {
		return
	}
	cmd.Done, cmd.OK, c.leader = w.now-w.startTime, true, cmd.Server
	w.stats.writeAcked(w, cmd)
	w.record(Event{
		Kind:    ClientAck,
		Dur:     w.now - cmd.sent,
		Server:  cmd.Server,
		Epoch:   h.epoch,
		Index:   h.index,
		Client:  c.id,
		Command: cmd.ID,
	})
	c.scheduleNext()
}

// handleReadReply handles the answer to a read. entries is the number of committed entries that the
// answer is based on.
func (c *client) handleReadReply(cmd *Command, server, entries int) {
	w := c.w
	if cmd.Done != 0 {
		return
	}
	cmd.Done, cmd.OK, cmd.Server = w.now-w.startTime, true, server
	kind := ClientRead
	for i := entries; i < cmd.minEntries; i++ {
		if at := w.history[i].ackedAt; at != 0 && at <= cmd.sent {
			cmd.Stale++
		}
	}
	if cmd.Stale > 0 {
		kind = StaleRead
		if w.protocol.Linearizable(c.group.Read) {
			w.reportViolation("%s read %d of server %d misses %d acknowledged writes", cmd.Op,
				cmd.ID, server, cmd.Stale)
		}
	}
	w.stats.recordRead(w, w.now-cmd.sent, cmd.Stale > 0)
	index, epoch := int64(-1), int64(0)
	if entries > 0 && entries <= len(w.history) {
		index, epoch = w.history[entries-1].index, w.history[entries-1].epoch
	}
	cmd.Index, cmd.Epoch = index, epoch
	w.record(Event{
		Kind:    kind,
		Dur:     w.now - cmd.sent,
		Server:  server,
		Epoch:   epoch,
		Index:   index,
		Name:    cmd.Op,
		Client:  c.id,
		Command: cmd.ID,
	})
	c.scheduleNext()
}

// sendBurst sends n writes to the leader at the same time. They are not repeated.
func (w *world) sendBurst(n int) {
	c := w.clients[0]
	c.leader = w.leaderID()
	for range n {
		c.sendNext()
	}
}
