package clients

import (
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"zebu/conf"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/server/admission"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/inbox"
	"zebu/server/internal/state"
)

// Options are the arguments of [New].
type Options struct {
	Env       *env.Env
	State     *state.State
	Inbox     *inbox.Inbox
	Admission *admission.Scheduler
	Progress  *health.Progress
	Service   *health.Service
	Security  *Security
	Report    *status.Report // answers four-letter words
}

// Set has the client ports and connections of a server.
type Set struct {
	env      *env.Env
	state    *state.State
	inbox    *inbox.Inbox
	turns    *admission.Scheduler
	progress *health.Progress
	service  *health.Service
	security *Security
	report   *status.Report
	ops      *opCounters
	isMember bool // the server is a member of an ensemble

	plain, secure *port
	capacity      *capacity
	sender        *sender
	counts        counts
	active        activeConns
	pauses        pauses
	backlogBytes  atomic.Int64
	lists         *sharedLists

	role       atomic.Int32 // the proto.PeerState of a member
	usesLeases atomic.Bool

	// Only the loop uses these.
	toFlush        flushLists
	nextEventCheck proto.Millis // see [Set.enforceEventBudget]

	sessions sessionClients
	refusals refusals

	mu    sync.Mutex
	conns map[*conn]struct{}
	past  packetStats // the statistics of closed connections
}

// New returns a set whose ports are closed.
func New(o Options) *Set {
	s := &Set{
		env:      o.Env,
		state:    o.State,
		inbox:    o.Inbox,
		turns:    o.Admission,
		progress: o.Progress,
		service:  o.Service,
		security: o.Security,
		report:   o.Report,
		isMember: o.Env.Config.Distributed(),
		capacity: newCapacity(o.Env),
		ops:      newOpCounters(&o.Env.Metrics.Registry),
		conns:    map[*conn]struct{}{},
		past:     newPacketStats(),
		lists:    new(sharedLists),
	}
	s.state.Lock().ShareReplies(s.lists)
	s.state.Unlock()
	s.active.on = s.isMember && o.Env.Config.Quorum.FastFailover
	s.sender = newSender(o.Env, s.capacity)
	s.plain, s.secure = newPorts(o.Env, s.startConn)
	return s
}

// OpenPorts opens the client ports of the configuration.
func (s *Set) OpenPorts() error {
	if err := s.plain.open(s.env.Config.Client.Addr); err != nil {
		return err
	}
	if err := s.secure.open(s.env.Config.Client.SecureAddr); err != nil {
		return errors.Join(err, s.plain.close())
	}
	return nil
}

// ClosePorts closes the client ports. Connections stay open.
func (s *Set) ClosePorts() error { return errors.Join(s.plain.close(), s.secure.close()) }

// Addrs returns the addresses of the ports for plain text and for TLS. Each is nil if its port has
// never been open.
func (s *Set) Addrs() (plain, secure net.Addr) { return s.plain.addr(), s.secure.addr() }

// MovePorts follows a reconfiguration that has changed the line of this server. A port that the new
// line lacks is closed, unless the line has no client port at all.
func (s *Set) MovePorts(from, to *quorum.Member) {
	var none proto.HostPort
	if to.Client == none && to.SecureClient == none {
		return
	}
	if to.SecureClient != from.SecureClient {
		s.secure.moveTo(to.SecureClient)
	}
	if to.Client != from.Client {
		s.plain.moveTo(to.Client)
	}
}

// Start begins to accept clients.
func (s *Set) Start() {
	isRestart := s.state.RLock().LastLogged() != 0
	s.state.RUnlock()
	s.plain.run()
	s.secure.run()
	s.env.Go(func() { s.report.Traffic.Run(s.env.Stopped(), s.env.Journal, isRestart) })
}

// Stop closes the ports and ends all connections. It must follow [env.Env.Stop].
func (s *Set) Stop() {
	_ = s.ClosePorts()
	s.capacity.signalRoom()
	s.each((*conn).closeLocked)
}

// SetRole records the role of a member. Only the loop calls it.
func (s *Set) SetRole(role proto.PeerState) { s.role.Store(int32(role)) }

// LimitRequests sets the limits on requests in flight for a member with this role.
func (s *Set) LimitRequests(role proto.PeerState, voters int) {
	s.capacity.limitRequests(role, voters)
}

// startConn starts to serve a connection, or closes it if there are too many.
func (s *Set) startConn(p *port, nc net.Conn) {
	if t, ok := nc.(*net.TCPConn); ok {
		_ = t.SetKeepAlive(s.env.Config.Client.KeepAlive)
	}
	c := s.newConn(p, nc)
	err := s.add(c)
	if errors.Is(err, errAddressFull) || errors.Is(err, errServerFull) {
		c.noteError(err)
		s.env.Metrics.ConnectionRejected.Inc()
	}
	if err != nil {
		nc.Close()
	}
}

// DialLocal opens a connection inside the process, which has exactly the identities ids. Limits,
// statistics and the audit log treat it as a connection from remote.
func (s *Set) DialLocal(remote netip.AddrPort, ids []proto.ID) (net.Conn, error) {
	clientEnd, serverEnd := net.Pipe()
	c := s.newConn(s.plain, serverEnd)
	c.remote, c.rc.IDs = remote, nil
	c.addIDs(ids)
	if s.env.Config.Admin.Anonymous == conf.AnonymousAllow {
		c.identity.authenticated = true
	}
	if err := s.add(c); err != nil {
		return nil, err
	}
	return clientEnd, nil
}

// add starts the reader of a new connection.
func (s *Set) add(c *conn) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.env.Stopping() {
		return env.ErrStopping
	}
	if err := s.capacity.addresses.acquire(c.origin()); err != nil {
		return err
	}
	s.conns[c] = struct{}{}
	s.env.Go(c.serve)
	return nil
}

// remove removes a connection after its reader has finished.
func (s *Set) remove(c *conn) {
	s.mu.Lock()
	delete(s.conns, c)
	c.mu.Lock()
	s.past.add(&c.total)
	if !c.word {
		s.env.Metrics.ConnectionDropCount.Inc()
	}
	c.mu.Unlock()
	s.mu.Unlock()
	s.capacity.addresses.release(c.origin())
}

// each calls f for each connection, with its lock held.
func (s *Set) each(f func(*conn)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.eachLocked(f)
}

// eachLocked is each for a caller that holds s.mu.
func (s *Set) eachLocked(f func(*conn)) {
	for c := range s.conns {
		c.mu.Lock()
		f(c)
		c.mu.Unlock()
	}
}

// Shed ends each connection with a probability in percent, and returns their number. The sessions
// stay.
func (s *Set) Shed(percentage int) (closed int) {
	s.each(func(c *conn) {
		if !c.word && !c.dead && rand.IntN(100) < percentage {
			c.noteCause(errSentAway)
			c.cutOff()
			closed++
		}
	})
	return closed
}

// Abort ends a connection at once.
func Abort(rc *replica.Conn) { connOf(rc).abort() }

// Refuse ends a connection whose ConnectRequest the loop does not pass to the replica.
func Refuse(rc *replica.Conn) {
	c := connOf(rc)
	c.mu.Lock()
	c.noteCause(errNotServing)
	c.closeLocked()
	c.mu.Unlock()
	c.connected <- false
}

// Forget stops counting the requests of a closed connection, because they will not be answered.
func Forget(rc *replica.Conn) {
	c := connOf(rc)
	c.traceEnd()
	c.releaseInFlight()
}
