package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/audit"
	"zebu/internal/jaas"
	"zebu/internal/metrics"
	"zebu/internal/peerport"
	"zebu/internal/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/status"
	"zebu/storage"
	"zebu/zab"
	"zebu/znode"
)

// standaloneID is the server id in the session ids of a standalone server
// (docs/protocol/sessions.md#session-id-and-password).
const standaloneID proto.ServerID = 1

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
	s.loop = newLoop(s)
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

func storageOptions(cfg *conf.Config, log *zap.Logger) storage.Options {
	opt := storage.DefaultOptions(cfg.DataDir)
	opt.LogDir = cfg.DataLogDir
	opt.FS = vfs.OS
	opt.Log = log
	opt.PreallocBytes = cfg.Log.PreAlloc
	opt.LogSizeLimit = max(0, cfg.Log.SizeLimit)
	opt.NoSync = !cfg.Log.ForceSync
	opt.FsyncWarn = cfg.Log.FsyncWarn
	opt.Compression = cfg.Snapshot.Compression
	opt.WriteDigest = cfg.Tree.Digest
	opt.WriteLastZxid = cfg.Snapshot.LastZxid
	opt.TrustEmpty = cfg.Snapshot.TrustEmpty
	opt.AutoCreateDir = cfg.Log.AutoCreateDirs
	opt.AutoCreateDB = cfg.Log.AutoCreateDB
	return opt
}

func replicaOptions(cfg *conf.Config) replica.Options {
	id := standaloneID
	if cfg.Distributed() {
		id = cfg.Quorum.ServerID
	}
	return replica.Options{
		MaxExpired:        maxExpired,
		Audit:             cfg.Audit,
		ServerID:          id,
		LocalSessions:     cfg.Distributed() && cfg.Quorum.LocalSessions,
		UpgradeLocal:      cfg.Quorum.LocalSessionsUpgrading,
		Tick:              cfg.TickTime,
		MinSessionTimeout: int32(cfg.Session.MinTimeout),
		MaxSessionTimeout: int32(cfg.Session.MaxTimeout),
		MaxNeverUsed:      proto.Millis(cfg.Tree.ContainerMaxNeverUsed.Milliseconds()),
		ReapInterval:      proto.Millis(cfg.Tree.ContainerCheck.Milliseconds()),
		ReapPerCheck:      cfg.Tree.ContainerPerMinute,
		ReapPerMinute:     cfg.Tree.ContainerPerMinute,
		QuorumSync:        cfg.Quorum.SyncQuorum,
		Etcd:              cfg.Etcd.Addr.IsSet(),
		AllEtcd:           cfg.Etcd.Member,
		SyncLimit:         cfg.Quorum.SyncLimit,
		Compact:           replica.Compaction{Period: millis(cfg.Etcd.Period), Keep: cfg.Etcd.Keep},
		Znode: znode.Options{
			ExtendedTypes: cfg.Tree.ExtendedTypes, Emulate353TTL: cfg.Tree.Emulate353TTL, NoDigest: !cfg.Tree.Digest,
			SkipACL: cfg.Tree.SkipACL, Reconfig: cfg.Quorum.Reconfig, EnforceQuota: cfg.Tree.EnforceQuota, EmptyCloseSession: !cfg.Session.CloseTxn,
			NoDigestACL: !cfg.Auth.Digest,
			SASL:        slices.Contains(cfg.Auth.Schemes, "sasl"), LetAnySASLUser: cfg.Auth.LetAnySASLUser, X509SuperUser: cfg.Auth.X509SuperUser,
			X509: slices.Contains(cfg.Auth.Schemes, "x509"),
		},
	}
}

// logSynced records the duration of a sync of the transaction log.
func (s *Server) logSynced(took time.Duration) {
	s.metrics.FsyncTime.Observe(took.Milliseconds())
	if warn := s.cfg.Log.FsyncWarn; warn > 0 && took > warn {
		s.slowSyncs.Add(1)
	}
}

// restore opens the store and restores the state up to the last transaction in the log.
func (s *Server) restore(fsys vfs.FS) (disk replica.Disk, err error) {
	start := time.Now()
	opt := storageOptions(s.cfg, s.log)
	opt.OnFsync = s.logSynced
	if fsys != nil {
		opt.FS = fsys
	}
	if s.store, err = storage.Open(opt); err != nil {
		return disk, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.etcd.closeUnused(), s.store.Close())
		}
	}()
	seen := proto.Zxid(0)
	if s.etcd != nil {
		seen = s.etcd.openCurrent()
	}
	member := s.cfg.Distributed()
	info, err := s.readHistory(&disk, seen)
	if reason, damaged := storage.CorruptionReason(err); damaged && member {
		info, err = s.withoutHistory(&disk, reason)
	} else if err != nil && !member {
		err = withHint(err)
	}
	if err != nil {
		return disk, err
	}
	lost, err := s.restoreEtcd(info)
	if err != nil {
		return disk, err
	}
	if member {
		if !disk.Lost {
			disk.AcceptedEpoch, disk.CurrentEpoch, err = readEpochs(s.store, s.cfg.DataDir, s.rep.Applied().Epoch())
		}
		if err != nil {
			return disk, err
		}
		disk.Lost = disk.Lost || lost || info.LastZxid < 0
	} else if err := s.rep.Lead(); err != nil {
		return disk, err
	}
	// Write no snapshot while etcd transactions wait to be confirmed: they are only in the log.
	if s.rep.EtcdWaiting() == 0 && !info.HasSnapshot && info.LastZxid >= 0 || s.rep.Counts().Orphans > 0 {
		// At the next start, a log without a snapshot would be refused, because the rest of the
		// directory might have been lost. If Lead has removed ephemeral nodes of unknown sessions,
		// the snapshot is needed because no transaction records that.
		if _, err := s.store.WriteSnapshot(s.rep.Image()); err != nil {
			return disk, err
		}
	}
	s.metrics.DBInitTime.Observe(time.Since(start).Milliseconds())
	if info.Txns > 0 {
		s.metrics.StartupTxnsLoaded.Observe(int64(info.Txns))
	}
	s.reportDigestMismatches()
	s.warnAboutTTL()
	s.log.Info("state restored", zap.Stringer("zxid", s.rep.Applied()), zap.Stringer("snapshot", info.SnapshotZxid),
		zap.Int("transactions", info.Txns), zap.Int("znodes", s.rep.Tree().NodeCount()),
		zap.Int("sessions", s.rep.Sessions().Len()), zap.Duration("took", time.Since(start)))
	return disk, nil
}

// warnAboutTTL logs a warning if there are TTL nodes that this server does not recognise because of
// its settings. The nodes do not expire until the settings are changed.
func (s *Server) warnAboutTTL() {
	nodes := 0
	for owner, n := range s.rep.Tree().EphemeralOwners() {
		if _, exists := s.rep.Sessions().Timeout(owner); !exists && znode.EncodesTTL(owner) {
			nodes += n
		}
	}
	if nodes == 0 {
		return
	}
	setting := "extendedTypesEnabled"
	if s.cfg.Tree.ExtendedTypes {
		setting = "emulate353TTLNodes" // these nodes were created by ZooKeeper 3.5.3
	}
	s.log.Warn("TTL nodes do not expire: set "+setting+"=true on all servers",
		zap.Int("nodes", nodes))
}

// readHistory creates a replica and restores its state up to the last transaction in the log. It
// also fills disk.Log. etcdSeen is the zxid of the last transaction that the etcd key space
// contains.
func (s *Server) readHistory(disk *replica.Disk, etcdSeen proto.Zxid) (storage.Restored, error) {
	s.rep = replica.New(replicaOptions(s.cfg))
	s.rep.Advance(s.clock())
	s.rep.EtcdSeen(etcdSeen)
	disk.Log = zab.NewCommitLog(s.cfg.Quorum.CommitLogCount)
	member := s.cfg.Distributed()
	info, err := s.store.Restore(s.rep.Loader(), func(hdr *proto.TxnHeader, txn, body []byte) error {
		if member {
			if err := disk.Log.Append(zab.Txn{Zxid: hdr.Zxid, Data: slices.Clone(txn)}); err != nil {
				return err
			}
		}
		s.replayBytes += int64(len(txn))
		return s.rep.Replay(hdr, body)
	})
	if err == nil {
		err = s.rep.DigestError()
	}
	return info, err
}

// restoreEtcd brings the etcd key space to the same transaction as the replica. If a member has
// lost its key space, restoreEtcd returns true, and the leader sends a new one.
func (s *Server) restoreEtcd(info storage.Restored) (lost bool, err error) {
	if s.etcd == nil {
		return false, nil
	}
	err = s.etcd.restore(info)
	switch {
	case errors.Is(err, errSpaceLost) && s.cfg.Distributed():
		s.log.Error("this server does not vote until it has received the leader's state",
			zap.Error(err))
		return true, nil
	case errors.Is(err, errSpaceLost):
		return false, s.etcd.addRepairHint(err)
	case err != nil || s.cfg.Distributed():
		return false, err
	}
	return false, s.etcd.applyCommitted()
}

// readEpochs reads the epoch files. If they do not exist, both epochs are that of the last
// transaction (docs/protocol/zab.md#durability).
func readEpochs(store *storage.Store, dataDir string, last proto.Epoch) (accepted, current proto.Epoch, err error) {
	if accepted, err = orEpoch(store.AcceptedEpoch, last); err != nil {
		return 0, 0, err
	}
	if current, err = orEpoch(store.CurrentEpoch, last); err != nil {
		return 0, 0, err
	}
	// The history of an epoch becomes durable before the epoch file does.
	current = max(current, last)
	if accepted < current {
		return 0, 0, fmt.Errorf("%s: acceptedEpoch is %d, but must be at least currentEpoch, %d: "+
			"the directory is damaged or contains files of several servers", versionDir(dataDir),
			accepted, current)
	}
	return accepted, current, nil
}

func orEpoch(read func() (proto.Epoch, error), otherwise proto.Epoch) (proto.Epoch, error) {
	e, err := read()
	if errors.Is(err, fs.ErrNotExist) {
		return otherwise, nil
	}
	return e, err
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
