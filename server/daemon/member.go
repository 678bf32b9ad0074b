package daemon

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"zebu/conf/etcdflags"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/sock"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server"
	"zebu/server/etcdmember"
	"zebu/server/gateway"
	"zebu/transport/peerport"
)

const (
	publishInterval      = time.Second
	removalCheckInterval = 200 * time.Millisecond
	// promotionTime is how long a learner can be missing in the configuration while an earlier
	// version makes it the second voter.
	promotionTime = 2 * gateway.DefaultRequestTimeout
)

// EtcdMember has what 'zebu etcd' adds to a server.
type EtcdMember struct {
	// OnReady, if it is set, is called once, when the member has begun to serve clients.
	OnReady func()

	data  *etcdmember.Member
	flags *etcdflags.Flags
	tls   *peerport.TLS
	port  *peerport.Port
	peers []etcdPort
	http  []etcdPort // the client ports of --listen-client-http-urls
}

// setting returns the name by which the user knows a key of zoo.cfg. m may be nil.
func (m *EtcdMember) setting(key string) string {
	if m == nil {
		return key
	}
	return m.flags.Server.Flags[key]
}

// keysObserver returns nil unless etcd could still start here. m may be nil.
func (m *EtcdMember) keysObserver() server.KeysObserver {
	if m == nil || m.data.Retirement == nil {
		return nil
	}
	return m.data.Retirement
}

// servesNoKeys reports whether a client port serves only probes and metrics.
func (m *EtcdMember) servesNoKeys(p etcdPort) bool {
	return !m.flags.JSON && slices.Contains(m.http, p)
}

// listen opens the peer URLs, and returns the open client URLs.
func (m *EtcdMember) listen() (clients []etcdPort, err error) {
	if m.peers, err = listenURLs(m.flags.ListenPeer, "--listen-peer-urls"); err != nil {
		return nil, err
	}
	if clients, err = listenURLs(m.flags.ListenClient, "--listen-client-urls"); err != nil {
		closeEtcdPorts(m.peers)
		return nil, err
	}
	if m.http, err = listenURLs(m.flags.ListenHTTP, "--listen-client-http-urls"); err != nil {
		closeEtcdPorts(slices.Concat(m.peers, clients))
		return nil, err
	}
	return slices.Concat(clients, m.http), nil
}

// listenURLs opens each address once. As in etcd, it can have a URL with TLS and one without.
func listenURLs(urls []url.URL, flag string) (open []etcdPort, err error) {
	opened := map[string]int{}
	for _, u := range urls {
		address := strings.TrimSuffix(u.Scheme, "s") + " " + u.Host + u.Path
		if i, ok := opened[address]; ok && u.Port() != "0" {
			if p := &open[i]; p.secure != etcdflags.UsesTLS(u) {
				p.secure, p.mixed = false, true
			}
			continue
		}
		p, err := listenURL(u, flag)
		if err != nil {
			closeEtcdPorts(open)
			return nil, err
		}
		opened[address] = len(open)
		open = append(open, p)
	}
	return open, nil
}

func listenURL(u url.URL, setting string) (etcdPort, error) {
	network, address := "tcp", u.Host
	if etcdflags.IsUnix(u) {
		network, address = "unix", u.Host+u.Path
		removeStaleSocket(address)
	}
	ln, err := net.Listen(network, address)
	if err != nil {
		return etcdPort{}, sock.ListenError(err, setting)
	}
	return etcdPort{listener: ln, secure: etcdflags.UsesTLS(u)}, nil
}

// removeStaleSocket removes a socket on which no process listens. A killed server leaves one.
func removeStaleSocket(path string) {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return
	}
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
	} else if sock.Is(err, syscall.ECONNREFUSED) {
		_ = os.Remove(path) // otherwise Listen reports the file
	}
}

// configure applies the flags that have no key in zoo.cfg.
func (m *EtcdMember) configure(s *server.Server, o *gateway.Options) {
	f := m.flags
	o.Membership, o.MaxConcurrentStreams = m.data, f.MaxStreams
	o.KeepaliveMinTime, o.KeepaliveInterval = f.KeepaliveMinTime, f.KeepaliveInterval
	o.KeepaliveTimeout, o.SettingNames = f.KeepaliveTimeout, f.Server.Flags
	o.RequestTimeout = max(f.RequestTimeout, gateway.DefaultRequestTimeout)
	o.Restrictions = gateway.Restrictions{
		NoJSON:             !f.JSON,
		Hosts:              f.HostWhitelist,
		MetricsClientCerts: true,
		MaxLearners:        f.MaxLearners,
	}
	for _, p := range m.http {
		o.Restrictions.HTTPOnly = append(o.Restrictions.HTTPOnly, p.listener.Addr())
	}
	o.ClientURLs = func(ctx context.Context) (map[proto.ServerID]string, error) {
		announcements, err := s.EtcdURLs(ctx)
		m.data.Remember(announcements)
		return announcements, err
	}
	s.SetEtcdURL(m.data.EncodeAttributes())
	m.tls.Register(&s.Report().TLS)
}

// run serves the peer URLs until ctx ends or this member must stop.
func (m *EtcdMember) run(ctx context.Context, s *server.Server, log *zap.Logger) error {
	callers := make(chan quorum.PeerAddr, 1)
	state := func() peerport.State {
		state := peerport.State{Members: s.Members(), HasLeader: hasLeader(s)}
		state.Self, state.Describe = m.data.Config.Quorum.ServerID, m.data.Describe
		state.Remains = func() *memberinfo.RecoveryReport { return s.Roster().Remains }
		if m.data.ExpectsNoCallers(state.Members) {
			state.Callers = callers
		}
		return state
	}
	tasks, ctx := errgroup.WithContext(ctx)
	for _, p := range m.peers {
		tasks.Go(func() error { m.port.Serve(ctx, p.listener, state); return nil })
	}
	tasks.Go(func() error { m.followMembers(ctx, s, log); return nil })
	tasks.Go(func() error { return m.awaitRemoval(ctx, s) })
	tasks.Go(func() error {
		hasWrites := func() bool { return !hasLeader(s) || s.Status().Revision > 1 }
		if err := m.data.WatchCallers(ctx, callers, hasWrites); err != nil {
			return exit.With(exit.DataDir, err)
		}
		return nil
	})
	return tasks.Wait()
}

func hasLeader(s *server.Server) bool {
	_, leader := s.Term()
	return leader != proto.NoServer
}

// awaitRemoval returns an error when this member has been removed, or nil when ctx ends.
func (m *EtcdMember) awaitRemoval(ctx context.Context, s *server.Server) error {
	learner, lastListed := m.data.Config.Quorum.Observer, time.Now()
	for sleep.For(ctx, removalCheckInterval) {
		c := s.Members()
		if self := c.Member(m.data.Config.Quorum.ServerID); self != nil {
			learner, lastListed = self.Observer, time.Now()
			continue
		}
		mayReturn := learner && c.Voters().Len() == 1 && hasLeader(s)
		if !mayReturn || time.Since(lastListed) > promotionTime {
			return m.data.RemovedError()
		}
	}
	return nil
}

// followMembers keeps the names and client URLs of the members up to date. The first answer of a
// leader shows that this member is ready.
func (m *EtcdMember) followMembers(ctx context.Context, s *server.Server, log *zap.Logger) {
	var ready sync.Once
	for {
		if announcements, err := s.EtcdURLs(ctx); err == nil {
			m.data.Remember(announcements)
			ready.Do(func() { m.reportReady(log) })
		}
		interval := publishInterval
		if !m.data.KnowsAll(s.Members()) {
			interval /= 10 // clients keep an incomplete list for minutes
		}
		if !sleep.For(ctx, interval) {
			return
		}
	}
}

// reportReady logs etcd's message, for which test harnesses wait, and calls OnReady.
func (m *EtcdMember) reportReady(log *zap.Logger) {
	log.Info("ready to serve client requests", zap.String("name", m.flags.Name),
		zap.String("member", fmt.Sprintf("%x", int64(m.data.Config.Quorum.ServerID))),
		zap.Stringer("clientURLs", m.flags.AdvertiseClient),
		zap.String("dataDir", ui.AbsPath(m.data.Config.DataDir)), zap.String("zebu", Version))
	if m.OnReady != nil {
		m.OnReady()
	}
}
