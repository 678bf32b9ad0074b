package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/sock"
	"zebu/storage/datadir"
	"zebu/storage/etcddir"
	"zebu/storage/inuse"
)

// reservation holds the ports that a server needs while it reads and repairs its files. If one is
// in use, the server that this one replaces may still be writing to these files.
//
// It maps each address to the function that releases it.
type reservation map[string]func()

// take reserves the ports of a server. Its errors carry the code for [exit.Code].
func (r reservation) take(o *Options) error {
	if err := inuse.CheckLocks(o.Config.DataDir, o.Config.DataLogDir); err != nil {
		return exit.With(exit.DataDir, err) // that says more than a port in use
	}
	err := r.takeClientPorts(o.Config)
	if err == nil && o.member != nil {
		err = r.takeURLs(o.member.flags)
	}
	if err == nil && o.PeerPort == nil && o.Config.Distributed() {
		err = r.takeElectionPort(o)
	}
	if err != nil {
		return exit.With(exit.Port, err)
	}
	return nil
}

func (r reservation) release() {
	for _, release := range r {
		release()
	}
	clear(r)
}

// hold fails only if the address is in use. The code that opens the port reports other problems.
func (r reservation) hold(name, address, setting string) error {
	if address == "" || r[address] != nil {
		return nil
	}
	release, err := sock.Hold(address)
	if sock.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s: %w", name, sock.ListenError(err, setting))
	}
	if err == nil {
		r[address] = release
	}
	return nil
}

func (r reservation) takeClientPorts(c *conf.Config) error {
	plainKey, secureKey := "clientPort", "secureClientPort"
	if self := c.Quorum.Self(); self != nil && c.Distributed() {
		line := fmt.Sprintf("server.%d", self.ID)
		if self.Client.Port != 0 {
			plainKey = line
		}
		if self.SecureClient.Port != 0 {
			secureKey = line
		}
	}
	err := cmp.Or(
		r.hold("client port", c.Client.Addr.String(), plainKey),
		r.hold("secure client port", c.Client.SecureAddr.String(), secureKey),
		r.hold("discovery's HTTP port", c.Discovery.HTTP.String(), "discovery.httpPort"),
		r.hold("discovery's DNS port", c.Discovery.DNS.String(), "discovery.dnsPort"))
	if err != nil || c.Etcd.Member {
		return err
	}
	return r.hold("etcd API", c.Etcd.Addr.String(), "etcd.clientPort")
}

func (r reservation) takeURLs(f *etcdflags.Flags) error {
	take := func(urls []url.URL, flag string) (err error) {
		for _, u := range urls {
			if err == nil && !etcdflags.IsUnix(u) {
				err = r.hold("etcd API", u.Host, flag)
			}
		}
		return err
	}
	return cmp.Or(
		take(f.ListenPeer, "--listen-peer-urls"),
		take(f.ListenClient, "--listen-client-urls"),
		take(f.ListenHTTP, "--listen-client-http-urls"))
}

// takeElectionPort tries as often as electionPortBindRetry says. One address is enough.
func (r reservation) takeElectionPort(o *Options) error {
	q, addresses := &o.Config.Quorum, electionAddresses(o.Config)
	setting := fmt.Sprintf("server.%d, or correct the myid file if this is another server",
		q.ServerID)
	before := len(r)
	for try := 1; ; try++ {
		var err error
		for _, address := range addresses {
			err = errors.Join(err, r.hold("election port", address, setting))
		}
		if err == nil || len(r) > before {
			return nil
		}
		o.Log.Error("cannot listen", zap.Int("try", try), zap.Error(err))
		if try == q.BindRetries {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-o.Interrupt:
			return err
		}
	}
}

// electionAddresses returns those of the configuration with which a member starts.
func electionAddresses(c *conf.Config) (addresses []string) {
	q := &c.Quorum
	self := q.Self()
	if committed, _, err := datadir.NewConfigFiles(c, zap.NewNop()).Load(q); err == nil {
		self = cmp.Or(committed.Member(q.ServerID), self)
	}
	if self == nil {
		return nil // the server reports that
	}
	for _, a := range self.Addrs {
		if q.ListenOnAllIPs {
			a.Host = ""
		}
		addresses = append(addresses, conf.Address(a.Host, a.Election).String())
	}
	return addresses
}

// checkNoOtherServer returns an error if the directory or a port of 'zebu etcd' is in use. It does
// not keep the ports, because a first start listens for other members.
func checkNoOtherServer(f *etcdflags.Flags) error {
	old, err := etcddir.Open(f.DataDir, f.WALDir) // it waits for an etcd that is stopping
	_ = old.Close()
	if errors.Is(err, etcddir.ErrRunning) {
		return exit.With(exit.DataDir, err)
	}
	if err := inuse.Check(f.Server.DataDir); err != nil {
		return exit.With(exit.DataDir, err)
	}
	cfg, err := conf.LoadEtcdMember(f.Server)
	ports := reservation{}
	defer ports.release()
	taken := ports.takeURLs(f)
	if taken == nil && err == nil { // checkFlags reports err
		taken = ports.takeClientPorts(cfg)
	}
	if taken != nil {
		return exit.With(exit.Port, taken)
	}
	return nil
}
