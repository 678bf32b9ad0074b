package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"go.uber.org/zap"

	"zebu/gateway"
	"zebu/internal/etcdflags"
	"zebu/internal/etcdmember"
	"zebu/internal/peerport"
	"zebu/internal/sleep"
	"zebu/internal/sock"
	"zebu/proto"
	"zebu/server"
)

const (
	publishInterval      = time.Second
	removalCheckInterval = 200 * time.Millisecond
	// promotionTime is how long a learner can be missing in the configuration while it becomes the
	// second voter.
	promotionTime = 2 * gateway.DefaultRequestTimeout
)

// etcdMember has what 'zebu etcd' adds to a server.
type etcdMember struct {
	*etcdmember.Member
	flags *etcdflags.Flags
	tls   *peerport.TLS
	port  *peerport.Port
	peers []etcdPort
}

// peerPort returns nil if m is nil.
func (m *etcdMember) peerPort() *peerport.Port {
	if m == nil {
		return nil
	}
	return m.port
}

// listen opens the peer URLs, and returns the open client URLs.
func (m *etcdMember) listen() (clients []etcdPort, err error) {
	if m.peers, err = listenURLs(m.flags.ListenPeer, "--listen-peer-urls"); err != nil {
		return nil, err
	}
	if clients, err = listenURLs(m.flags.ListenClient, "--listen-client-urls"); err != nil {
		closeEtcdPorts(m.peers)
	}
	return clients, err
}

func listenURLs(urls []url.URL, flag string) (open []etcdPort, err error) {
	for _, u := range urls {
		network, address := "tcp", u.Host
		if etcdflags.IsUnix(u) {
			network, address = "unix", u.Host+u.Path
			removeStaleSocket(address)
		}
		ln, err := net.Listen(network, address)
		if err != nil {
			closeEtcdPorts(open)
			return nil, sock.ListenError(err, flag)
		}
		open = append(open, etcdPort{ln, etcdflags.UsesTLS(u)})
	}
	return open, nil
}

// removeStaleSocket removes a socket on which no process listens. A killed server leaves one.
func removeStaleSocket(path string) {
	if info, err := os.Lstat(path); err != nil || info.Mode().Type() != fs.ModeSocket {
		return
	}
	if c, err := net.Dial("unix", path); err == nil {
		_ = c.Close()
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		_ = os.Remove(path) // otherwise Listen reports the file
	}
}

// configure applies the flags that have no key in zoo.cfg.
func (m *etcdMember) configure(s *server.Server, o *gateway.Options) {
	f := m.flags
	o.Membership, o.MaxConcurrentStreams = m.Member, f.MaxStreams
	o.KeepaliveMinTime, o.KeepaliveInterval = f.KeepaliveMinTime, f.KeepaliveInterval
	o.KeepaliveTimeout = f.KeepaliveTimeout
	o.ClientURLs = func(ctx context.Context) (map[proto.ServerID]string, error) {
		announcements, err := s.EtcdURLs(ctx)
		m.Remember(announcements)
		return announcements, err
	}
	s.SetEtcdURL(m.EncodeAttributes())
	m.tls.Register(&s.Report().TLS)
}

// run serves the peer URLs until ctx ends or this member is removed from the cluster.
func (m *etcdMember) run(ctx context.Context, s *server.Server, log *zap.Logger) error {
	if m == nil {
		return nil
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, p := range m.peers {
		tasks.Go(func() { m.port.Serve(ctx, p.listener, s.Members) })
	}
	tasks.Go(func() { m.followMembers(ctx, s, log) })
	learner, lastListed := m.Config.Quorum.Observer, time.Now()
	for sleep.For(ctx, removalCheckInterval) {
		c := s.Members()
		if self := c.Member(m.Config.Quorum.ServerID); self != nil {
			learner, lastListed = self.Observer, time.Now()
		} else if !learner || c.Voters().Len() > 1 || time.Since(lastListed) > promotionTime {
			return etcdmember.ErrRemoved
		}
	}
	return nil
}

// followMembers keeps the names and client URLs of the members up to date. The first answer of a
// leader shows that this member is ready.
func (m *etcdMember) followMembers(ctx context.Context, s *server.Server, log *zap.Logger) {
	var ready sync.Once
	for {
		if announcements, err := s.EtcdURLs(ctx); err == nil {
			m.Remember(announcements)
			ready.Do(func() { m.reportReady(log) })
		}
		if !sleep.For(ctx, publishInterval) {
			return
		}
	}
}

// reportReady logs etcd's message, for which test harnesses wait, and notifies systemd.
func (m *etcdMember) reportReady(log *zap.Logger) {
	log.Info("ready to serve client requests", zap.String("name", m.flags.Name),
		zap.String("member", fmt.Sprintf("%x", int64(m.Config.Quorum.ServerID))),
		zap.Stringer("clientURLs", m.flags.AdvertiseClient),
		zap.String("dataDir", absolute(m.Config.DataDir)), zap.String("zebu", version))
	if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
		log.Warn("cannot notify systemd", zap.Error(err))
	}
}
