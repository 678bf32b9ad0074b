// Package daemon wires a whole server together: package server, the etcd API, the AdminServer with
// its console, the local sockets, the metrics ports and discovery.
//
// A [Daemon] changes nothing that belongs to the process, so one process can run several. Signals,
// the settings of the Go runtime and standard error are in package process.
package daemon

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"zebu/conf"
	"zebu/internal/sys/exit"
	"zebu/server"
	"zebu/server/admin"
	"zebu/server/configcheck"
	"zebu/server/discovery"
	"zebu/server/etcdmember"
	"zebu/storage/replicastore"
	"zebu/transport/peerport"
)

// Options are the arguments of [Open].
type Options struct {
	Config *conf.Config
	Log    *zap.Logger
	// Level is the level of Log, for the AdminServer's command log_level. It may be nil.
	Level *zap.AtomicLevel
	// Out gets the text that tells the user how to connect. If it is nil, Log gets the addresses.
	Out io.Writer
	// PeerPort, if it is set, replaces the election port and the quorum port.
	PeerPort *peerport.Port
	// Interrupt ends the wait for an election port that is in use, when it is closed. It may be nil.
	Interrupt <-chan struct{}

	member *EtcdMember // see [EtcdMember.Options]
}

// Daemon is a server with all its ports.
type Daemon struct {
	cfg    *conf.Config
	log    *zap.Logger
	server *server.Server

	// These parts are nil if they are not configured.
	member    *EtcdMember
	etcd      *etcdAPI
	discovery *discovery.Server
	httpPorts []*admin.Server
	adminAddr net.Addr
	sockets   *localSockets

	passwordFile string // has the password of super, if the server has made it
}

// Open reserves the ports, restores the state, and then opens the ports. The caller must then call
// [Daemon.Run].
//
// The errors of Open and Run carry the code for [exit.Code].
func Open(o Options) (*Daemon, error) {
	d := &Daemon{cfg: o.Config, log: o.Log, member: o.member}
	if err := configcheck.CheckEtcdTLS(d.cfg); err != nil {
		return nil, exit.With(exit.Invalid, err)
	}
	keeper, err := newAuthKeeper(d.cfg, d.member, d.log)
	if err != nil {
		return nil, exit.With(exit.Invalid, err)
	}
	var keys *replicastore.OpenKeys
	if m := d.member; m != nil && m.data.Keys != nil {
		keeper, keys, m.data.Keys = m.data.Users, m.data.Keys, nil
	}
	ports := reservation{}
	defer ports.release()
	if err := ports.take(&o); err != nil {
		return nil, err
	}
	d.server, err = server.New(server.Options{
		Config:       d.cfg,
		Log:          d.log,
		Version:      reportedVersion(),
		Authority:    keeper.Authority,
		Keys:         keys,
		PeerPort:     o.PeerPort,
		BeforeListen: ports.release,
		KeysObserver: d.member.keysObserver(),
	})
	if err != nil {
		return nil, serverError(err, exit.DataDir)
	}
	if d.discovery, err = d.openDiscovery(); err != nil {
		return nil, d.abandon(err)
	}
	if d.etcd, err = d.openEtcd(keeper); err != nil {
		return nil, d.abandon(err)
	}
	d.ensurePassword()
	d.openHTTPPorts(o.Level)
	d.server.AnnouncePorts(d.ports())
	d.sockets = d.openSockets(o.Level)
	if o.Out == nil {
		d.logAddresses()
	} else {
		d.printAddresses(o.Out)
	}
	return d, nil
}

// abandon closes what Open has opened before a port failed with err.
func (d *Daemon) abandon(err error) error {
	if d.discovery != nil {
		d.discovery.Close()
	}
	return exit.With(exit.Port, errors.Join(err, d.server.Close()))
}

// serverError gives an error of package server its exit code, which is code unless a port failed.
func serverError(err error, code int) error {
	var port *server.PortError
	if errors.As(err, &port) {
		code = exit.Port
	}
	return exit.With(code, err)
}

// Server returns the part that has the state and serves ZooKeeper's clients.
func (d *Daemon) Server() *server.Server { return d.server }

// Run serves until stop ends or the server fails. In the first case, a leader hands over and the
// requests in flight are answered. Run returns when all parts have stopped, unless the server
// hangs.
func (d *Daemon) Run(stop context.Context) error {
	running, cancel := context.WithCancel(context.WithoutCancel(stop))
	defer cancel()
	group, ctx := errgroup.WithContext(running)
	group.Go(func() error {
		select {
		case <-stop.Done():
			d.prepareStop(ctx, group)
			cancel()
		case <-ctx.Done():
		}
		return nil
	})
	if d.etcd != nil {
		group.Go(func() error { return d.etcd.run(ctx, d.server.Stopped()) })
	}
	if d.member != nil {
		group.Go(func() error { return d.member.run(ctx, d.server, d.log) })
	}
	if d.discovery != nil {
		group.Go(func() error { d.runDiscovery(ctx); return nil })
	}
	for _, port := range d.httpPorts {
		group.Go(func() error { d.runHTTPPort(ctx, port); return nil })
	}
	if d.sockets != nil {
		group.Go(func() error { d.sockets.run(ctx); return nil })
	}
	group.Go(func() error { d.server.Report().TLS.Run(ctx); return nil })
	group.Go(func() error { d.warnOfLoopback(ctx); return nil })
	wait := goServer(group, func() error { return d.runServer(ctx) })
	return d.saveRemoval(awaitStop(ctx, wait, d.server.Hangs))
}

// saveRemoval writes the members of a server that has stopped with [etcdmember.ErrRemoved]. A stop
// drops the writes that wait for a slow disk, and the next start must know of the removal.
func (d *Daemon) saveRemoval(err error) error {
	c := d.server.Members()
	if !errors.Is(err, etcdmember.ErrRemoved) || c.Member(d.cfg.Quorum.ServerID) != nil {
		return err
	}
	return errors.Join(err, d.cfg.DynamicFiles().Activate(c))
}

// warnOfLoopback looks up names, for which the start must not wait.
func (d *Daemon) warnOfLoopback(ctx context.Context) {
	for _, w := range configcheck.LoopbackWarnings(ctx, d.cfg) {
		d.log.Warn("configuration: "+w.Message,
			zap.String("key", w.Key), zap.Stringer("source", w.Source))
	}
}

// goServer runs the server in a group, and returns a function that waits for the group. The
// server's error comes before an earlier one of another part, which may only be the reason for an
// orderly stop, such as the removal of this member.
func goServer(group *errgroup.Group, run func() error) (wait func() error) {
	var serverErr error
	group.Go(func() error {
		serverErr = run()
		return serverErr
	})
	return func() error {
		firstErr := group.Wait()
		return cmp.Or(serverErr, firstErr)
	}
}

func (d *Daemon) runServer(ctx context.Context) error {
	if d.etcd != nil {
		defer d.etcd.stop() // the API must not read a state that is closed
	}
	if err := d.server.Run(ctx); err != nil {
		return serverError(err, exit.TxnLog)
	}
	return nil
}

var errStopHangs = errors.New("cannot shut down cleanly, because the server is stalled: check " +
	"its disks. No acknowledged write is lost")

// awaitStop returns the result of wait. Once ctx has ended, it does not wait for a server that
// hangs.
func awaitStop(ctx context.Context, wait func() error, hangs func() bool) error {
	done := make(chan error, 1)
	go func() { done <- wait() }()
	<-ctx.Done()
	check := time.NewTicker(time.Second)
	defer check.Stop()
	for {
		select {
		case err := <-done:
			return err
		case <-check.C:
			if hangs() {
				return exit.With(exit.TxnLog, errStopHangs)
			}
		}
	}
}
