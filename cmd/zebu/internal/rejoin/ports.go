package rejoin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
)

// clientPorts are those of the servers that have a leader.
type clientPorts struct {
	target  *connect.Target
	addrs   []string
	serving quorum.Set
}

func localAddress(cfg *conf.Config) string { return connect.LocalAddress(cfg, false) }

// openPorts sets m.ports to the ensemble of --server, or else of the other servers in c.
func (m *member) openPorts(ctx context.Context, c *quorum.Config) (err error) {
	if m.ports != nil {
		return nil
	}
	names := m.Connect.Servers
	for i := 0; i < len(c.Members) && len(m.Connect.Servers) == 0; i++ {
		if addr := m.guessClientPort(&c.Members[i]); addr != "" && c.Members[i].ID != m.id() {
			names = append(names, addr)
		}
	}
	if len(names) == 0 {
		return errors.New("no client port of another server is known")
	}
	m.ports, err = m.findPorts(ctx, names)
	return err
}

// guessClientPort returns a client port in the line of a server, or else this server's port on its
// host.
func (m *member) guessClientPort(other *quorum.Member) string {
	host, own := other.Addrs[0].Host, &m.cfg.Client
	inLine := func(a proto.HostPort) string {
		return memberinfo.Locate(a.String(), host, memberinfo.IsLoopback(host))
	}
	asHere := func(a conf.HostPort) string {
		if !a.IsSet() || memberinfo.IsWildcard(host) || memberinfo.IsLoopback(host) {
			return ""
		}
		return net.JoinHostPort(host, strconv.Itoa(a.Port))
	}
	return cmp.Or(inLine(other.SecureClient), asHere(own.SecureAddr), inLine(other.Client),
		asHere(own.Addr))
}

// findPorts finds the members of the named servers that have a leader. It fails if there are none.
func (m *member) findPorts(ctx context.Context, names []string) (*clientPorts, error) {
	o := m.Connect
	o.Servers = names
	target, err := o.Target()
	if err != nil {
		return nil, err
	}
	p := &clientPorts{target: target}
	var failures []error
	for _, found := range target.Find(ctx) {
		if m.report.Running && found.Client == localAddress(m.cfg) {
			found.ID = m.id() // a server that is no member does not list itself
		}
		if err := p.checkServing(ctx, &found); err == nil {
			p.addrs = append(p.addrs, found.Client)
			p.serving.Add(found.ID)
		} else if found.ID != m.id() {
			failures = append(failures, fmt.Errorf("%s: %w", found.Name(), err))
		}
	}
	if len(p.addrs) == 0 {
		return nil, cmp.Or(errors.Join(failures...), errors.New("no other server responded"))
	}
	return p, nil
}

func (p *clientPorts) checkServing(ctx context.Context, m *connect.Member) error {
	if m.Client == "" || m.Failure != "" {
		return errors.New(cmp.Or(m.Failure, m.NoClient, "it has no client port"))
	}
	ctx, cancel := context.WithTimeout(ctx, p.target.Timeout)
	defer cancel()
	text, err := fourletter.Ask(ctx, p.target.Dial, m.Client, "srvr")
	if errors.Is(err, fourletter.ErrNotServing) {
		return errors.New("it is not serving")
	}
	if err != nil {
		return err
	}
	summary, err := fourletter.ParseSummary(text)
	switch mode := summary.Mode; {
	case err != nil:
		return err
	case mode != status.Leader && mode != status.Follower && mode != status.Observer:
		return fmt.Errorf("its mode is %v", mode)
	case m.ID == proto.NoServer:
		return errors.New("it does not report its id")
	}
	return nil
}

// withSession calls f with a new session. A reconfiguration may end the connection of an old one.
func (p *clientPorts) withSession(
	ctx context.Context, f func(context.Context, *client.Client) error,
) error {
	session, err := p.target.Connect(ctx, p.addrs...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, p.target.Timeout)
	defer cancel()
	err = f(ctx, session)
	_ = session.Close(ctx) // otherwise the session expires
	return err
}

// ensemble reads the configuration through the leader.
func (p *clientPorts) ensemble(ctx context.Context) (e recovery.Ensemble, err error) {
	e.Serving = p.serving
	err = p.withSession(ctx, func(ctx context.Context, c *client.Client) error {
		e.Config, err = readConfig(ctx, c)
		return err
	})
	return e, err
}

func readConfig(ctx context.Context, c *client.Client) (*quorum.Config, error) {
	if err := c.Sync(ctx, proto.ConfigPath); err != nil {
		return nil, err
	}
	text, _, err := c.Config(ctx, false)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", proto.ConfigPath, err)
	}
	return quorum.ParseConfig(string(text))
}
