package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/access/jaas"
	"zebu/internal/etcd/peerport"
	"zebu/internal/security/audit"
	"zebu/internal/sys/metrics"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/status"
	"zebu/storage"
)

// Options are the arguments of [New].
type Options struct {
	Config  *conf.Config
	Log     *zap.Logger
	Metrics *metrics.Server // if nil, New creates them
	Version status.Version
	FS      vfs.FS // if nil, the file system of the operating system
	// Authority is passed on in [mvcc.Options]. If it is nil, the etcd API has no users.
	Authority func(*mvcc.Store) (mvcc.Authority, error)
	// PeerPort, if it is set, replaces the election port and the quorum port.
	PeerPort *peerport.Port
}

// Server is a standalone server or a member of an ensemble.
type Server struct {
	cfg     *conf.Config
	log     *zap.Logger
	metrics *metrics.Server
	start   time.Time // zero of the monotonic clock

	store *storage.Store
	etcd  *etcd      // nil if the etcd API is disabled
	fatal chan error // an error of the etcd key space that stops the server
	loop  *loop
	auth  authenticator
	sasl  *saslServer   // nil if SASL is not offered
	audit *audit.Logger // nil if there is no audit log

	auditUser string

	// Exactly one of these is set. It runs the loop.
	standalone *standalone
	ensemble   *ensemble

	exclusiveMu    sync.Mutex    // see conn.withWriteLock
	setWatchesTime time.Duration // since the last pause; guarded by exclusiveMu
	state          sync.RWMutex
	rep            *replica.Replica
	watchMu        sync.Mutex

	treeWatch *TreeWatch // nil if discovery is disabled

	role     atomic.Pointer[roleState] // nil on a standalone server
	problems problems
	service  *service
	progress *progress

	dirSizes diskQuery[status.Dirs]
	etcdSize diskQuery[int64]

	replayBytes int64 // size of the transactions that the start has read from the log
	mismatches  int64 // number of digest mismatches already reported; used only by the loop

	plain, secure *clientPort
	peerPort      *peerport.Port
	tls           *clientTLS // nil if no client can use TLS
	addrs         *addressLimit
	throttle      *connThrottle
	report        *status.Report
	enforce       bool // clients must authenticate before they send other requests

	// outstanding is this server's part of globalOutstandingLimit. There is no limit if it is not
	// positive.
	outstanding atomic.Int64
	// batchLimit is the largest number of requests that a connection passes to the loop at once.
	// Without it, a single batch could exceed the limits on requests in flight.
	batchLimit atomic.Int64
	// closeTimeout is how long a client may take to accept its last replies before the connection
	// is closed.
	closeTimeout time.Duration

	inflight   atomic.Int64
	largeBytes atomic.Int64 // size of the large requests in flight
	authFailed atomic.Int64
	// plainLocal and plainRemote count connections without TLS, from this machine and from others.
	plainLocal, plainRemote atomic.Int64
	// proposed is a copy of the last proposed zxid. The loop plans without the state lock.
	proposed atomic.Int64
	// leases counts the leases of the etcd API. The loop updates it.
	leases atomic.Pointer[replica.LeaseCounts]
	// slowSyncs counts the syncs of the log that took longer than fsync.warningthresholdms.
	slowSyncs   atomic.Int64
	roomMu      sync.Mutex
	room        sync.Cond
	roomWaiters atomic.Int64

	connMu sync.Mutex
	conns  map[*conn]struct{}
	past   packetStats // statistics of closed connections

	tasks      sync.WaitGroup
	snapshotMu sync.Mutex // held while a snapshot is written
	ending     atomic.Bool
	stopped    chan struct{}

	flushRequests chan *conn // see flushInBackground
	idleFlushers  atomic.Int32
}

// PortError reports that the client port or the election port could not be opened.
type PortError struct{ Err error }

func (e *PortError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the operating system.
func (e *PortError) Unwrap() error { return e.Err }

// New opens the data directory, restores the state and opens the client port. The server handles no
// requests before Run.
func New(opt Options) (*Server, error) {
	s := &Server{
		cfg: opt.Config, log: opt.Log, metrics: opt.Metrics, start: time.Now(), conns: map[*conn]struct{}{}, past: newPacketStats(),
		auth: newAuthenticator(&opt.Config.Auth), enforce: enforcesAuth(&opt.Config.Auth),
		stopped: make(chan struct{}), flushRequests: make(chan *conn),
		addrs: newAddressLimit(opt.Config.Limits), closeTimeout: 5 * time.Second,
	}
	s.plain, s.secure = newPorts(s)
	s.peerPort = opt.PeerPort
	s.room.L = &s.roomMu
	s.leases.Store(&replica.LeaseCounts{})
	s.limitRequests(proto.Looking, 0)
	if s.metrics == nil {
		s.metrics = metrics.New()
	}
	s.throttle = newConnThrottle(s.cfg.Throttle, s.cfg.Distributed() && s.cfg.Quorum.LocalSessions, s.metrics, s.start)
	s.registerQuotas()
	if err := s.openAudit(); err != nil {
		return nil, err
	}
	s.report = status.NewReport(s, reportOptions(opt, s.metrics))
	login, err := jaas.ClientLoginOf(s.cfg)
	if err != nil {
		return nil, err
	}
	s.sasl = newSASLServer(login, s.cfg.Auth.RemoveHost, s.cfg.Auth.RemoveRealm, s.log)
	if login != nil && login.Principal != "" {
		s.auditUser = login.Principal
	}
	if s.tls, err = newClientTLS(s.cfg, s.log); err != nil {
		return nil, err
	}
	if s.tls != nil {
		s.report.TLS.Add(s.tls.source)
	}
	if s.cfg.Etcd.Addr.IsSet() {
		s.etcd = newEtcd(s, opt.Authority)
		s.fatal = s.etcd.committer.failed
	}
	disk, err := s.restore(opt.FS)
	if err != nil {
		return nil, err
	}
	s.loop, s.progress = newLoop(s), newProgress(s.cfg.TickTime, s.now())
	s.service = newService(!s.cfg.Distributed())
	if s.cfg.Distributed() {
		if s.ensemble, err = newEnsemble(s.loop, disk); err != nil {
			return nil, errors.Join(err, s.closeEtcd(), s.store.Close())
		}
		s.role.Store(&roleState{leader: proto.NoServer})
	} else {
		s.standalone = &standalone{loop: s.loop}
	}
	if err := s.openPorts(); err != nil {
		return nil, errors.Join(err, s.closeEtcd(), s.store.Close())
	}
	return s, nil
}

// now returns the monotonic clock of the server in milliseconds.
func (s *Server) now() proto.Millis { return proto.Millis(time.Since(s.start) / time.Millisecond) }

func (s *Server) clock() replica.Clock {
	t := time.Now()
	return replica.Clock{Mono: proto.Millis(t.Sub(s.start) / time.Millisecond), Wall: proto.Millis(t.UnixMilli())}
}

// logSynced records the duration of a sync of the transaction log.
func (s *Server) logSynced(took time.Duration) {
	s.metrics.FsyncTime.Observe(took.Milliseconds())
	if warn := s.cfg.Log.FsyncWarn; warn > 0 && took > warn {
		s.slowSyncs.Add(1)
	}
}

// reportDigestMismatches reports transactions whose digest differs from that of the tree. zebu then
// continues, as ZooKeeper does. A wrong digest shows that replicas or software versions differ, but
// not which one is right.
func (s *Server) reportDigestMismatches() {
	n := s.rep.Counts().DigestMismatches - s.mismatches
	if n == 0 {
		return
	}
	s.mismatches += n
	s.metrics.DigestMismatchesCount.Add(n)
	s.log.Error("the digest of the tree differs from that in transactions; see docs/operations.md",
		zap.Int64("transactions", n), zap.Stringer("zxid", s.rep.Applied()))
}

// Run serves until ctx ends. It also ends if the log cannot be written or the state can no longer
// be trusted.
func (s *Server) Run(ctx context.Context) error {
	defer s.audit.Close()
	s.auditSelf(audit.ServerStart, audit.Success)
	defer s.auditSelf(audit.ServerStop, audit.Invoked)
	var logDone sync.WaitGroup
	logDone.Go(s.loop.runLog)
	logDone.Go(s.loop.runAudit)
	s.progress.record(s.now())
	s.tasks.Go(s.watchLoop)
	s.plain.run()
	s.secure.run()
	s.tasks.Go(s.purge)
	if s.etcd != nil {
		s.etcd.run()
	}
	serve := s.standalone.serve
	if s.ensemble != nil {
		serve = s.ensemble.serve
	}
	err := s.loop.run(ctx, serve)
	s.stop()
	logDone.Wait()
	s.tasks.Wait()
	return errors.Join(err, s.closeEtcd(), s.store.Close())
}

// Close releases the resources of a server that will not be run.
func (s *Server) Close() error {
	return errors.Join(s.plain.close(), s.secure.close(), s.closeEtcd(), s.store.Close())
}

func (s *Server) closeEtcd() error {
	if s.etcd == nil {
		return nil
	}
	return s.etcd.close()
}

// Stopped returns a channel that is closed when Run stops serving clients. After that, Run waits
// for all readers of the etcd key space.
func (s *Server) Stopped() <-chan struct{} { return s.stopped }

// stop ends all connections and all goroutines except the log writer.
func (s *Server) stop() {
	s.ending.Store(true)
	close(s.stopped)
	_ = s.plain.close()
	_ = s.secure.close()
	s.roomMu.Lock()
	s.room.Broadcast()
	s.roomMu.Unlock()
	s.connMu.Lock()
	defer s.connMu.Unlock()
	for c := range s.conns {
		c.abort()
	}
}

// removeConn removes a connection after its reader has finished.
func (s *Server) removeConn(c *conn) {
	s.connMu.Lock()
	delete(s.conns, c)
	c.mu.Lock()
	s.past.add(&c.total)
	if !c.word {
		s.metrics.ConnectionDropCount.Inc()
	}
	c.mu.Unlock()
	s.connMu.Unlock()
	s.addrs.release(c.origin())
}

var _ storage.Builder = (*replica.Loader)(nil)

var _ storage.Image = (*replica.Image)(nil)
