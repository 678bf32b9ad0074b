package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/datadir"
)

// members are the rows of 'zebu status'. The first is the server that the command replaces.
type members []statusreport.Server

func (m members) own() *statusreport.Server { return &m[0] }

func serves(s *statusreport.Server) bool {
	switch s.Role {
	case status.Leader, status.Follower, status.Observer, status.Standalone:
		return true
	}
	return false
}

func isZebu(s *statusreport.Server) bool { return strings.Contains(s.Version, "zebu") }

// next returns the ZooKeeper server to replace after this one, or nil. The leader comes last.
func (m members) next() (next *statusreport.Server) {
	for i := 1; i < len(m); i++ {
		isBetter := next == nil || next.Role == status.Leader
		if s := &m[i]; serves(s) && !isZebu(s) && isBetter {
			next = s
		}
	}
	return next
}

// isAlone reports whether no other server could ever serve while this one is stopped.
func isAlone(c *conf.Config) bool { return c.Quorum.Voters() <= 1 && !c.Quorum.Observer }

// wouldLeaveEnsemble reports whether the server is a member now, but would serve alone with c.
func (m members) wouldLeaveEnsemble(c *conf.Config) bool {
	role := m.own().Role
	hasLeader := role == status.Follower || role == status.Observer
	return (hasLeader && isAlone(c)) || (role == status.Leader && !c.Distributed())
}

// checkQuorumOfOthers returns an error unless the other members are seen to be a quorum.
func (m members) checkQuorumOfOthers(c *conf.Config) error {
	q := &c.Quorum
	if isAlone(c) || q.Observer {
		return nil
	}
	var others quorum.Set
	lacksID := false
	for i := range m {
		s := &m[i]
		votes := s.Role == status.Leader || s.Role == status.Follower
		if i > 0 && votes && s.ID == nil {
			lacksID = true
		}
		if votes && s.ID != nil && proto.ServerID(*s.ID) != q.ServerID {
			others.Add(proto.ServerID(*s.ID))
		}
	}
	committed, newest, err := storedConfigs(c)
	if err != nil {
		return err
	}
	if committed.Verifier().HasQuorum(others) && newest.Verifier().HasQuorum(others) {
		return nil
	}
	if lacksID {
		return errors.New("cannot determine whether this server can be stopped safely: other " +
			"members are serving, but do not report their ids. Allow the four-letter command " +
			"conf. If they enforce authentication, use --auth, or SASL " +
			"(docs/reference/shell.md#sasl)")
	}
	return fmt.Errorf("stopping this server would cause quorum loss: only %d of the %d other "+
		"voters are known to be serving. Start the remaining voters or, if they are running, "+
		"specify their client ports with --server", others.Len(), q.Voters()-1)
}

// storedConfigs returns the configurations with which zebu would start. They can be the same.
func storedConfigs(c *conf.Config) (committed, newest *quorum.Config, _ error) {
	committed, proposed, err := datadir.NewConfigFiles(c, zap.NewNop()).Load(&c.Quorum)
	return committed, cmp.Or(proposed, committed), err
}

func hasSameVoters(c *conf.Config, other *quorum.Config) bool {
	return c.Quorum.Config.Voters().Equal(other.Voters())
}

// target returns the server of a plan, followed by those that the user has named.
func (j *job) target(p *plan, c *conf.Config) (*connect.Target, error) {
	o := j.Servers
	o.Local = p.sources()
	own := j.ownAddress(c)
	if own == "" {
		return nil, connect.NoClientPort(c)
	}
	if !c.Distributed() {
		o.Servers = nil // they can only be other names of this server
	}
	if len(o.Servers) > 0 || j.wantsTLS() {
		o.Servers = append([]string{own}, o.Servers...)
	}
	return o.Target()
}

func (j *job) askMembers(ctx context.Context, p *plan) (members, *conf.Config, error) {
	c, err := p.load()
	if err != nil {
		return nil, nil, err
	}
	t, err := j.target(p, c)
	if err != nil {
		return nil, nil, err
	}
	return j.newMembers(c, j.status(ctx, t)), c, nil
}

// newMembers adds a row for this machine's server if the search has not found its client port.
func (j *job) newMembers(c *conf.Config, rows []statusreport.Server) members {
	if len(rows) > 0 && rows[0].Address == j.ownAddress(c) {
		return rows
	}
	own := statusreport.Server{Role: statusreport.Down, Reason: "its client port does not respond"}
	return append(members{own}, rows...)
}

func (j *job) wantsTLS() bool {
	o := j.Servers
	o.OnlyCredentials = true
	t, err := o.Target()
	return err == nil && t.WantsTLS()
}

// ownAddress returns the client port of this machine's server. With the user's own flags for TLS,
// its host must be a name in the server's certificate, so names of this machine are preferred.
func (j *job) ownAddress(c *conf.Config) string {
	addr := connect.LocalAddress(c, j.wantsTLS())
	_, port, err := net.SplitHostPort(addr)
	if err != nil || !j.wantsTLS() {
		return addr
	}
	names := strings.Split(strings.Join(j.Servers.Servers, ","), ",")
	if line := c.Quorum.Config.Member(c.Quorum.ServerID); line != nil {
		names = append(names, net.JoinHostPort(line.Addrs[0].Host, port))
	}
	for _, name := range names {
		host, namedPort, _ := net.SplitHostPort(name)
		if namedPort == port && isLocalName(host, c.Client.SecureAddr.Host) {
			return name
		}
	}
	return addr
}

// isLocalName reports whether host leads to a port of this machine that listens at bound.
func isLocalName(host, bound string) bool {
	addrs, _ := net.LookupHost(host) // an unknown host has none
	if bound != "" && !net.ParseIP(bound).IsUnspecified() {
		return slices.Contains(addrs, bound)
	}
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(addrs, func(addr string) bool {
		isSame := func(a net.Addr) bool { return strings.HasPrefix(a.String(), addr+"/") }
		return net.ParseIP(addr).IsLoopback() || slices.ContainsFunc(own, isSame)
	})
}

const pollInterval = 500 * time.Millisecond

// awaitSync waits until the server of a unit serves and is in sync. A busy leader is always ahead,
// so the server must only reach the zxid that the leader had at the previous poll.
func (j *job) awaitSync(ctx context.Context, p *plan, name string) error {
	deadline := time.Now().Add(j.Wait)
	var before members
	for {
		u, err := j.show(ctx, name)
		if err != nil {
			return err
		}
		if u.hasEnded() {
			log, _ := j.run(ctx, "journalctl", "-q", "-n", "10", "-o", "cat", "-u", name)
			return fmt.Errorf("%s exited. Last log lines:\n%s", name, strings.TrimSpace(log))
		}
		now, c, err := j.askMembers(ctx, p)
		if err != nil {
			return err
		}
		if c.Distributed() && now.own().Role == status.Standalone {
			return errors.Join(fmt.Errorf("%s ran standalone beside the ensemble, so it is being "+
				"stopped. If a client has written to it, resync it with 'zebu rejoin'", name),
				j.stop(ctx, name))
		}
		err = now.checkSync(before, j.isSwitched(p))
		if err == nil && !u.isActive() {
			err = errors.New("systemd has not finished starting it") // an ExecStartPost can fail
		}
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s is not ready after %v (--wait): %w", name, j.Wait, err)
		}
		if !sleep.For(ctx, pollInterval) {
			return ctx.Err()
		}
		before = now
	}
}

func (m members) checkSync(before members, wantsZebu bool) error {
	own := m.own()
	switch {
	case !serves(own):
		return fmt.Errorf("it is %s: %s", own.Role, own.Reason)
	case isZebu(own) != wantsZebu:
		return errors.New("a different server responds on its port")
	case m.isInSync(own), before != nil && before.isInSync(own):
		return nil
	}
	return errors.New("it is behind its leader")
}

// isInSync reports whether a server has all that the leader among m has, if there is one.
func (m members) isInSync(s *statusreport.Server) bool {
	for i := range m {
		if leader := &m[i]; leader.Role == status.Leader {
			lag, isKnown := fourletter.Lag(s.LastZxid, leader.LastZxid)
			return isKnown && lag <= 0
		}
	}
	return true
}
