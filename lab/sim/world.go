package sim

import (
	"fmt"
	"math/rand/v2"

	"zebu/lab/internal/eventqueue"
	"zebu/proto"
	"zebu/quorum"
)

// Options describes an ensemble, its clients and its environment.
type Options struct {
	Voters, Observers, Clients int
	Keys                       int  // number of nodes that clients use
	Pipeline                   int  // maximum number of pending requests of a client
	Think                      Time // average time between the requests of a client
	LogSync                    bool
	EtcdUsers                  int // users of the etcd API; 0: the API is off
	LocalSessions              bool
	Reconfigure                Time // average time between reconfigurations, or 0
	Tick                       proto.Millis
	InitLimit, SyncLimit       int
	MaxNotification            proto.Millis
	SessionTimeout             int32  // in milliseconds
	Latency                    Time   // average latency of a message
	Fsync                      Time   // average time of a sync
	Turn                       Time   // maximum time until a server handles its inputs
	Redial                     Time   // between attempts to connect
	SnapshotEvery              int    // in transactions
	ObserverMasters            bool   // observers can connect to followers
	ReadOnly                   bool   // a client reads from servers without a leader
	Oracle                     bool   // an ensemble of two has an oracle
	Reaping                    bool   // clients use containers and TTL nodes
	Locking                    bool   // clients use a lock
	Following                  bool   // clients use persistent watches
	Groups                     uint64 // if not 0, the seed for groups and weights of voters
	ACLs                       bool   // clients have several users and restrict access to nodes
	LastCounter                uint32 // the last counter of an epoch's zxids; 0: no limit
	SnapSync                   bool   // learners always get a snapshot
	OneSync                    bool   // only one non-voting learner is synchronised at a time
	EpochWait                  proto.Millis
	SendWindow                 int    // as in package zab
	Bandwidth                  int    // bytes per second on a quorum link; 0: no limit
	CongestEvery               int    // a link is congested after so many transactions; 0: never
	LogSize                    int64  // size in bytes at which a new log is started
	Compression                string // snapshots use it; package storage has the names
	SlowFailover               uint64 // bit n: server n has ZooKeeper's timing
	Keeper                     uint64 // bit n: server n has ClickHouse Keeper's dialect
	OwnLogDir                  bool   // logs and snapshots have different directories

	minSilence  proto.Millis // zebu.electionTimeout
	priorities  uint64       // two bits for each server: its zebu.leaderPriority
	earlyCommit uint64       // bit n: server n has zebu.earlyCommit=true
	passwords   passwordKind // of sessions
	allEtcd     bool         // the servers are started with etcd's flags, as by "zebu etcd"
	keepsVoters bool         // reconfigurations leave the first three voters alone, so disks may be lost
	calmThink   Time         // the least time between a client's requests, away from faults
	// The most that a sync or a message is delayed while faults happen; see speed.go.
	slowestDisk, slowestLink Time
	// Writes take as long as on a server: an epoch file needs two syncs, and a sync of the log has
	// only the transactions that were queued when it began.
	exactWrites bool
}

// DefaultOptions returns the options of a small ensemble without special features.
func DefaultOptions() Options {
	return Options{
		Voters:          3,
		Clients:         3,
		Keys:            4,
		Pipeline:        3,
		Think:           20 * Millisecond,
		LogSync:         true,
		Tick:            200,
		InitLimit:       10,
		SyncLimit:       5,
		MaxNotification: 2000,
		SessionTimeout:  2000,
		Latency:         Millisecond,
		Fsync:           2 * Millisecond,
		Turn:            Millisecond,
		Redial:          50 * Millisecond,
		SnapshotEvery:   200,
		SendWindow:      1 << 10,
		LogSize:         32 << 10,
		earlyCommit:     forcedEarlyCommit,
	}
}

// World is a simulated ensemble with its clients.
type World struct {
	o             Options
	seed          uint64
	rng           *rand.Rand
	now           Time
	queue         eventqueue.Queue[Time]
	hosts         []*Host
	clients       []*client
	electionConns []*electionConn
	cut           [][]bool
	slow          [][]Time // factors for latencies; 0 counts as 1
	slowUntil     Time     // the last slow message or write is done at this time
	stuck         []*endpoint
	config        *quorum.Config
	configuredAt  Time // when a server has last put a configuration into force

	paths               []string // by key
	check               checker
	etcd                etcdChecker
	users               []*etcdUser
	failure             string
	recovery            Time // how long the recovery took at the end
	hash                uint64
	steps               int
	trace               func(format string, args ...any) // nil: no trace
	hooks               hooks
	crashNewRolesUntil  Time      // until when servers crash after a change of role
	failRecoveriesUntil Time      // until when the power fails during recoveries
	repaired            bool      // there are no more faults
	disaster            *disaster // nil if there is none
	lastingFault        *random   // chooses it; nil if there is none
	waiting             []waitingFault
	clockJumped         bool // a wall clock has been set
	busyUntil           Time // until when clients work at their full rate
	dismissed           bool // the clients have left
	// The server that the oracle has allowed to continue alone, until another server has the same
	// history.
	oracleGrantedTo proto.ServerID
	readOnlyClient  *readOnlyClient // nil if there is none
	keysMayDiffer   bool            // a scenario makes the etcd key spaces differ
	treesMayDiffer  bool            // likewise, for the znodes and sessions
	awaitsCommit    bool            // clients go straight to the leader
}

// hooks are functions that scenarios and faults can set.
type hooks struct {
	role func(h *Host) // a server has changed its role
	// a server is about to receive a packet from a leader or learner
	packet  func(h *Host, p *proto.QuorumPacket)
	sending func(h *Host, p *proto.QuorumPacket) // a server is about to send one
}

// NewWorld makes an ensemble. Its servers and clients are not started yet.
func NewWorld(seed uint64, o Options) *World {
	w := &World{
		o:    o,
		seed: seed,
		rng:  rand.New(rand.NewPCG(seed, 0x7a656275)),
		hash: 14695981039346656037,
	}
	for k := range o.paths() {
		w.paths = append(w.paths, o.path(k))
	}
	w.paths = append(w.paths, "/")
	w.check.init(w)
	n := o.Voters + o.Observers + o.Clients + 1
	w.cut, w.slow = make([][]bool, n), make([][]Time, n)
	for i := range n {
		w.cut[i], w.slow[i] = make([]bool, n), make([]Time, n)
	}
	w.config = &quorum.Config{}
	for i := range o.Voters + o.Observers {
		if i < o.Voters || !o.hasSpares() {
			w.config.Members = append(w.config.Members, w.newMember(i))
		}
	}
	if o.Groups != 0 {
		setGroups(newRandom(o.Groups, 0), w.config)
	}
	if err := w.config.Check(); err != nil {
		w.recordFailure("configuration: %v", err)
	}
	w.check.config = w.config
	for i := range o.Voters + o.Observers {
		w.hosts = append(w.hosts, newHost(w, i))
	}
	w.electionConns = make([]*electionConn, len(w.hosts)*len(w.hosts))
	for i, a := range w.hosts {
		for _, b := range w.hosts[i+1:] {
			conn := &electionConn{w: w, host: [2]*Host{a, b}}
			w.electionConns[a.index*len(w.hosts)+b.index] = conn
		}
	}
	for i := range o.Clients {
		w.clients = append(w.clients, newClient(w, i))
	}
	w.etcd.init(w)
	for i := range o.EtcdUsers {
		w.users = append(w.users, &etcdUser{w: w, id: i})
		w.etcd.watchers = append(w.etcd.watchers, newEtcdWatcher(w, i))
	}
	if o.ReadOnly {
		w.readOnlyClient = &readOnlyClient{w: w, node: n - 1}
	}
	return w
}

// newMember returns the first line in the configuration for the server with an index.
func (w *World) newMember(i int) quorum.Member {
	return quorum.Member{
		ID:       proto.ServerID(i + 1),
		Addrs:    []quorum.PeerAddr{{Host: fmt.Sprintf("h%d", i+1), Quorum: 2888, Election: 3888}},
		Observer: i >= w.o.Voters,
		Client:   proto.HostPort{Host: fmt.Sprintf("10.0.0.%d", i+1), Port: 2181},
	}
}

// Start starts all servers and clients.
func (w *World) Start() {
	w.drawSpeeds()
	for _, h := range w.hosts {
		if h.isSpare {
			h.awaitAddition()
		}
		w.after(Time(w.intn(int(500*Millisecond))), h.start)
	}
	for _, p := range w.electionConns {
		if p != nil {
			p.dial()
		}
	}
	for _, c := range w.clients {
		c.start()
	}
	for _, u := range w.users {
		u.start()
	}
	for _, x := range w.etcd.watchers {
		w.after(Time(w.intn(int(Second))), x.step)
	}
	if w.readOnlyClient != nil {
		w.readOnlyClient.scheduleConnect()
	}
}

// electionConn returns the election connection of two servers, and the side of h.
func (w *World) electionConn(h, o *Host) (*electionConn, int) {
	if h.index < o.index {
		return w.electionConns[h.index*len(w.hosts)+o.index], 0
	}
	return w.electionConns[o.index*len(w.hosts)+h.index], 1
}

// userAt returns the user of the client at a node.
func (w *World) userAt(node int) user {
	if i := node - len(w.hosts); i < len(w.clients) {
		return w.clients[i].user
	}
	return super
}

func (w *World) host(id proto.ServerID) *Host { return w.hosts[id-1] }

func (w *World) intn(n int) int {
	if n <= 0 {
		return 0
	}
	return w.rng.IntN(n)
}

// chance returns true with probability 1/n.
func (w *World) chance(n int) bool { return w.intn(n) == 0 }

func (w *World) at(t Time, do func()) {
	w.queue.Add(max(t, w.now), do)
}

func (w *World) after(d Time, do func()) { w.at(w.now+d, do) }

// addToHash adds numbers to the hash of the run.
func (w *World) addToHash(vs ...uint64) {
	for _, v := range vs {
		w.hash = (w.hash ^ v) * 1099511628211
		w.hash ^= w.hash >> 29
	}
}

// Now returns the virtual time.
func (w *World) Now() Time { return w.now }

// Err returns the first violation that a checker has found, or nil.
func (w *World) Err() error {
	if w.failure == "" {
		return nil
	}
	return fmt.Errorf("seed %d, at %v: %s", w.seed, w.now, w.failure)
}

func (w *World) recordFailure(format string, args ...any) {
	if w.failure == "" {
		w.failure = fmt.Sprintf(format, args...)
		w.tracef("FAILURE: %s", w.failure)
	}
}

// String formats a time in seconds.
func (t Time) String() string { return fmt.Sprintf("%d.%06ds", t/Second, t%Second) }

func (w *World) tracef(format string, args ...any) {
	if w.trace != nil {
		w.trace("%11s  %s", w.now, fmt.Sprintf(format, args...))
	}
}

func (w *World) name(node int) string {
	switch {
	case node < len(w.hosts):
		return fmt.Sprintf("server %d", node+1)
	case node == len(w.hosts)+len(w.clients):
		return "read-only client"
	}
	return fmt.Sprintf("client %d", node-len(w.hosts))
}

// Step runs the next event. It returns false if a check has failed or there are no more events.
func (w *World) Step() bool {
	if _, ok := w.queue.Next(); !ok || w.failure != "" {
		return false
	}
	e := w.queue.Pop()
	w.now = e.At
	w.steps++
	w.addToHash(uint64(e.At), e.Seq)
	e.Do()
	return w.failure == ""
}

// RunUntil runs all events up to time t. It returns false if a check has failed.
func (w *World) RunUntil(t Time) bool {
	for w.queue.Due(t) {
		if !w.Step() {
			return false
		}
	}
	w.now = max(w.now, t)
	return w.failure == ""
}

// Await runs events until cond returns true, for at most the time bound. It reports whether cond
// has returned true.
func (w *World) Await(bound Time, cond func() bool) bool {
	limit := w.now + bound
	for !cond() {
		if !w.queue.Due(limit) || !w.Step() {
			return false
		}
	}
	return true
}
