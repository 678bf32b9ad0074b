package server

import (
	"context"
	"errors"
	"net"
	"sync"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/status"
	"zebu/internal/security/audit"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/server/httpaccess"
	"zebu/server/internal/clients"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/state"
	"zebu/server/internal/visitor"
	"zebu/storage"
	"zebu/storage/inuse"
	"zebu/storage/replicastore"
	"zebu/transport/peerport"
)

// Options are the arguments of [New].
type Options struct {
	Config  *conf.Config
	Log     *zap.Logger // if nil, nothing is logged
	Version status.Version
	FS      vfs.FS // if nil, the file system of the operating system
	// Authority is passed on in [mvcc.Options]. If it is nil, the etcd API has no users.
	Authority func(*mvcc.Store) (mvcc.Authority, error)
	// Keys, if it is set, is the key space of the data directory, already opened with Authority.
	Keys *replicastore.OpenKeys
	// PeerPort, if it is set, replaces the election port and the quorum port.
	PeerPort *peerport.Port
	// BeforeListen, if it is set, is called when the state is restored and no port is open yet.
	BeforeListen func()
	// KeysObserver may be nil.
	KeysObserver KeysObserver
}

// KeysObserver learns of changes of the etcd keys before clients do. A method that has returned
// true is not called again. The two can run concurrently.
type KeysObserver interface {
	// BeforeLog gets each etcd transaction before it is written to the log.
	BeforeLog(mvcc.Record) (isDone bool)
	// Observe gets the keys at startup, and whenever they may have changed.
	Observe(*mvcc.Store) (isDone bool)
}

// Server is a standalone server or a member of an ensemble. It starts and stops the parts. Its
// other methods are those of the embedded types, each of which lists the parts that it can reach.
type Server struct {
	*statusAPI
	*snapshotAPI
	*etcdAPI
	*backupAPI
	*consoleAPI
	*watchdog

	env       *env.Env
	version   status.Version
	store     *storage.Store
	state     *state.State
	progress  *health.Progress
	service   *health.Service
	security  *clients.Security
	clients   *clients.Set
	keys      *keyspace.Service // nil if the etcd API is disabled
	snapshots *snapshotter
	verifier  *verifier
	report    *status.Report
	loop      *loop

	// Exactly one of these is set. It runs the loop.
	standalone *standalone
	ensemble   *ensemble
}

// PortError reports that the client port or the election port could not be opened.
type PortError struct{ Err error }

func (e *PortError) Error() string { return e.Err.Error() }

// Unwrap returns the error of the operating system.
func (e *PortError) Unwrap() error { return e.Err }

// asPortError returns nil if err is nil.
func asPortError(err error) error {
	if err == nil {
		return nil
	}
	return &PortError{err}
}

// New opens the data directory, restores the state and opens the client port. The server handles no
// requests before Run.
func New(opt Options) (*Server, error) {
	if opt.Config == nil {
		return nil, errors.New("server.New: Options.Config is nil")
	}
	if err := inuse.Check(opt.Config.DataDir, opt.Config.DataLogDir); err != nil {
		return nil, err
	}
	e := env.New(opt.Config, opt.Log)
	security, err := clients.LoadSecurity(e.Config, e.Log)
	if err != nil {
		return nil, err
	}
	writer := newLogWriter(e)
	files, recovered, err := openHistory(e, &opt, writer.recordSync)
	if err != nil {
		security.Close()
		return nil, explainFullStart(e.Config, err)
	}
	writer.history = files

	s := &Server{env: e, version: opt.Version, store: files.Store, security: security}
	s.report = status.NewReport(s, reportOptions(e, opt.Version))
	if certificates := security.Certificates(); certificates != nil {
		s.report.TLS.Add(certificates)
	}
	s.makeParts(files, recovered, writer)
	if e.Config.Distributed() {
		s.ensemble, err = newEnsemble(s.loop, ensembleOptions{
			history:      files,
			disk:         recovered.Disk,
			service:      s.service,
			certificates: &s.report.TLS,
			peerPort:     opt.PeerPort,
		})
	} else {
		s.standalone = &standalone{loop: s.loop}
	}
	if opt.BeforeListen != nil {
		opt.BeforeListen()
	}
	if err == nil {
		err = asPortError(s.clients.OpenPorts())
	}
	if err != nil {
		security.Close()
		return nil, errors.Join(err, s.keys.Close(), s.store.Close())
	}
	writer.observer, s.loop.observer = opt.KeysObserver, opt.KeysObserver
	s.loop.showKeys()
	s.makeAPIs()
	e.Journal.Open(vfs.OS, e.Config.DataDir) // the store has locked the directory
	if recovered.Damage != "" {
		recordDamage(e, recovered.Damage)
	} else if recovered.BadKeys != nil {
		recordDamage(e, recovered.BadKeys.Problem)
	}
	if s.ensemble != nil {
		s.ensemble.repairConfigFiles()
	}
	return s, nil
}

// makeParts creates the parts that every server has.
func (s *Server) makeParts(
	files *replicastore.History, r *replicastore.Recovered, writer *logWriter,
) {
	handle := newLoopHandle(s.env)
	writer.turns = handle.turns
	r.Replica.KeepEndings(journal.MaxNames)
	s.state = state.New(r.Replica)
	s.progress = health.NewProgress(s.env, tickInterval(s.env.Config.TickTime))
	s.state.Stalled = s.progress.ConfirmStall
	s.service = health.NewService(!s.env.Config.Distributed())
	if files.Keys != nil {
		s.keys = keyspace.New(s.env, s.state, files.Keys, r)
		files.SyncKeys = s.keys.Sync
	}
	s.snapshots = newSnapshotter(s.env, files, r)
	s.verifier = &verifier{
		env:       s.env,
		store:     s.store,
		snapshots: s.snapshots,
		interval:  verifyInterval,
	}
	s.clients = clients.New(clients.Options{
		Env:       s.env,
		State:     s.state,
		Inbox:     handle.in,
		Admission: handle.turns,
		Progress:  s.progress,
		Service:   s.service,
		Security:  s.security,
		Report:    s.report,
	})
	s.loop = &loop{
		loopHandle: handle,
		env:        s.env,
		replica:    r.Replica,
		state:      s.state,
		log:        writer.queue,
		writer:     writer,
		clients:    s.clients,
		audit:      s.security.Audit,
		keys:       s.keys,
		snapshots:  s.snapshots,
		progress:   s.progress,
		mismatches: r.Replica.Counts().DigestMismatches,
	}
	registerQuotas(s.env.Metrics, s.state)
	s.env.Metrics.Registry.HidesNamespaces = s.hidesNamespaces
}

// makeAPIs creates the embedded types.
func (s *Server) makeAPIs() {
	s.watchdog = &watchdog{
		env:      s.env,
		state:    s.state,
		progress: s.progress,
		clients:  s.clients,
		audit:    s.security.Audit,
		keys:     s.keys,
		log:      s.loop.log,
	}
	s.etcdAPI = &etcdAPI{
		env:      s.env,
		state:    s.state,
		progress: s.progress,
		service:  s.service,
		keys:     s.keys,
		loop:     s.loop.loopHandle,
	}
	s.statusAPI = &statusAPI{
		env:       s.env,
		store:     s.store,
		state:     s.state,
		progress:  s.progress,
		clients:   s.clients,
		keys:      s.keys,
		loop:      s.loop.loopHandle,
		watchdog:  s.watchdog,
		etcd:      s.etcdAPI,
		slowSyncs: &s.loop.writer.slowSyncs,
	}
	if s.ensemble != nil {
		s.statusAPI.links = s.ensemble.links.Report()
		s.watchdog.beats = s.ensemble.links.Heartbeats()
	}
	s.snapshotAPI = &snapshotAPI{
		env:       s.env,
		state:     s.state,
		snapshots: s.snapshots,
		loop:      s.loop.loopHandle,
		etcd:      s.etcdAPI,
	}
	s.backupAPI = &backupAPI{
		env:   s.env,
		store: s.store,
		state: s.state,
		keys:  s.keys,
		loop:  s.loop.loopHandle,

		snapshots: s.snapshots,
	}
	s.consoleAPI = &consoleAPI{
		state:   s.state,
		clients: s.clients,
		loop:    s.loop.loopHandle,
	}
}

// SetEtcdURL sets the client URL of the etcd API, which the other servers learn. It must be called
// before [Server.Run].
func (s *Server) SetEtcdURL(url string) {
	if s.ensemble != nil {
		s.ensemble.member.SetClientURL(url)
	}
}

// Run serves until ctx ends. It also ends if the log cannot be written or the state can no longer
// be trusted.
func (s *Server) Run(ctx context.Context) error {
	s.recordStart()
	s.snapshots.takeReserves()
	auditLog := s.security.Audit
	defer s.security.Close()
	auditLog.LogServer(audit.ServerStart, audit.Success)
	defer auditLog.LogServer(audit.ServerStop, audit.Invoked)

	var writers sync.WaitGroup
	writers.Go(s.loop.writer.run)
	writers.Go(func() { auditLog.Run(s.loop.ended, s.loop.in.Wake) })
	s.progress.Record(s.env.Now())
	s.env.Delays.WatchForPauses(s.progress.LateLimit, s.env.Now())
	s.env.Go(s.watchdog.run)
	s.clients.Start()
	s.env.Go(s.snapshots.purge)
	s.env.Go(func() { s.snapshots.watchSpace(s.writeIfPutsAreRefused) })
	s.env.Go(s.loop.writer.syncMark)
	s.env.Go(s.verifier.run)
	if s.keys != nil {
		s.keys.Start()
	}

	serve := s.standalone.serve
	if s.ensemble != nil {
		serve = s.ensemble.serve
	}
	err := s.loop.run(ctx, serve)

	s.env.Delays.WatchForPauses(0, s.env.Now())
	s.env.Stop()
	s.clients.Stop()
	writers.Wait()
	s.env.Wait()
	err = s.snapshots.stop(err) // closing the keys needs the space that this frees
	err = errors.Join(err, s.keys.Close())
	s.recordStop(err) // while the store still locks the directory
	return errors.Join(err, s.store.Close())
}

// Close releases the resources of a server that will not be run.
func (s *Server) Close() error {
	defer s.security.Close()
	s.env.Journal.Close()
	return errors.Join(s.clients.ClosePorts(), s.keys.Close(), s.store.Close())
}

// Stopped returns a channel that is closed when Run stops serving clients. After that, Run waits
// for all readers of the etcd key space.
func (s *Server) Stopped() <-chan struct{} { return s.env.Stopped() }

// Addr returns the address of the client port. If only the port for TLS is open, it returns the
// address of that one. If neither is open, it returns nil.
func (s *Server) Addr() net.Addr { return clientAddr(s.clients) }

func clientAddr(c *clients.Set) net.Addr {
	plain, secure := c.Addrs()
	if plain != nil {
		return plain
	}
	return secure
}

// SecureAddr returns the address of the client port for TLS, or nil if there is none.
func (s *Server) SecureAddr() net.Addr {
	_, secure := s.clients.Addrs()
	return secure
}

// Report returns the status report, which answers four-letter words and AdminServer commands.
func (s *Server) Report() *status.Report { return s.report }

// AuditLog returns the audit log, or nil if there is none.
func (s *Server) AuditLog() *audit.Logger { return s.security.Audit.Logger() }

// NewGuard returns the guard of the AdminServer. etcdPorts are the open ports of the etcd API. If
// it is nil, the configuration determines them.
func (s *Server) NewGuard(etcdPorts []httpaccess.Port) *httpaccess.Guard {
	return visitor.NewGuard(visitor.Inspector{
		Config:       s.env.Config,
		State:        s.state,
		Progress:     s.progress,
		Clients:      s.clients,
		Security:     s.security,
		Keys:         s.keys,
		Certificates: &s.report.TLS,
		EtcdPorts:    etcdPorts,
		Members:      s,
	})
}

var _ status.Source = (*Server)(nil)
