package rejoin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"zebu/internal/client"
	"zebu/internal/sys/sleep"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server/configcheck"
)

const (
	// joinTimeout is how long a server may take to get the leader's state. A server that needs
	// longer can be added while it runs.
	joinTimeout   = 10 * time.Minute
	retryInterval = 200 * time.Millisecond
)

// add adds this server to the ensemble. If the command may not, it reports that step instead.
func (m *member) add(ctx context.Context) error {
	line := withClientPort(*m.self, m.cfg)
	if err := m.checkMayAdd(ctx); err != nil {
		m.report.Membership = missing
		m.report.NextStep = fmt.Sprintf("this server is not a member, and the command cannot add "+
			"it: %v.\n%s", err, m.addSteps(line))
		return ctx.Err()
	}
	m.report.Membership = added
	next := withMember(m.ensemble.Config, line)
	if !next.Verifier().HasQuorum(m.ensemble.Serving) && !m.report.Running {
		m.report.StartAtOnce = true
		m.report.NextStep = fmt.Sprintf("start server %d IMMEDIATELY. The ensemble now needs its "+
			"vote, and is unavailable until it is running.", m.id())
	}
	if m.DryRun {
		return nil
	}
	var err error
	if m.report.StartAtOnce {
		err = m.runAndAdd(ctx, line)
	} else {
		err = m.reconfigure(ctx, line, 6*m.Connect.Timeout)
	}
	if err != nil { // the change may have been proposed, so the server must be started in any case
		return fmt.Errorf("cannot add this server to the ensemble: %s\n%s", err.Error(),
			m.addSteps(line))
	}
	return nil
}

// addSteps says how the operator adds this server.
func (m *member) addSteps(line *quorum.Member) string {
	steps := "Start this server. When it follows the leader, add it as an administrator:"
	if m.report.Running {
		steps = "Add it as an administrator:"
	}
	steps += "\n\n  zebu rejoin --config " + terminal.ShellWord(ui.AbsPath(m.cfg.File)) +
		" --auth digest:super:PASSWORD\n\n"
	if m.refusesStrangers() && !m.report.Running {
		steps += "If the members refuse hosts that have no server line, run that command before the " +
			"start.\n"
	}
	return steps + "In 'zebu cli', that is: reconfig -add \"" + serverLine(line) + `"`
}

// checkMayAdd returns why the command cannot change the configuration.
func (m *member) checkMayAdd(ctx context.Context) error {
	switch {
	case !m.cfg.Quorum.Reconfig:
		return errors.New("reconfigEnabled is not set")
	case m.ensemble.Config.Hierarchical():
		return errors.New("the ensemble has groups or weights, which need 'reconfig -members'")
	}
	if err := m.openPorts(ctx, m.ensemble.Config); err != nil {
		return fmt.Errorf("%w; specify a member with --server HOST:PORT", err)
	}
	return m.ports.withSession(ctx, func(ctx context.Context, c *client.Client) error {
		now, err := readConfig(ctx, c)
		if err != nil {
			return err
		}
		if !sharesMember(now, m.ensemble.Config) {
			return errors.New("a different ensemble responded; specify a member with --server " +
				"HOST:PORT")
		}
		// A reconfiguration checks the quorum before the permission. This write needs the same
		// permission, and then fails because of its version.
		_, err = c.Set(ctx, proto.ConfigPath, nil, math.MaxInt32)
		if errors.Is(err, proto.ErrNoAuth) {
			return errors.New("admin permissions are required")
		}
		return nil
	})
}

// reconfigure adds a line, and removes this server's placeholder. It tries again while the leader
// cannot make the change yet, or the answer is lost.
func (m *member) reconfigure(ctx context.Context, line *quorum.Member, limit time.Duration) error {
	try := func(ctx context.Context, c *client.Client) error {
		now, err := readConfig(ctx, c)
		if err != nil || now.Member(line.ID) != nil {
			return err
		}
		change := client.Reconfig{Joining: serverLine(line), Version: -1}
		if p := m.placeholder(); isPlaceholder(now.Member(p.ID), p) {
			change.Leaving = strconv.FormatInt(int64(p.ID), 10)
		}
		_, _, err = c.Reconfig(ctx, change)
		return err
	}
	lasting := []error{
		proto.ErrNoAuth, proto.ErrBadArguments, proto.ErrMarshalling, proto.ErrReconfigDisabled,
		proto.ErrUnimplemented,
	}
	for end := time.Now().Add(limit); ; {
		err := m.ports.withSession(ctx, try)
		isLasting := slices.ContainsFunc(lasting, func(e error) bool { return errors.Is(err, e) })
		if err == nil || isLasting || time.Now().After(end) {
			return err
		}
		if !sleep.For(ctx, retryInterval) {
			return context.Cause(ctx)
		}
	}
}

// refusesStrangers reports whether the members may refuse a host that has no server line. They are
// assumed to have this server's settings.
func (m *member) refusesStrangers() bool {
	cfg := m.cfg
	return (cfg.QuorumTLS() && cfg.QuorumSSL.HostnameVerification) || cfg.Quorum.SASLServerRequired
}

// placeholder returns an observer that never runs. Its line makes this server's host known.
func (m *member) placeholder() *quorum.Member {
	const idOffset = 1_000_000
	host := m.self.Addrs[0].Host
	return &quorum.Member{
		ID:       m.id()%idOffset + idOffset,
		Addrs:    []quorum.PeerAddr{{Host: host, Quorum: 1, Election: 2}},
		Observer: true,
		Client:   proto.HostPort{Host: "127.0.0.1", Port: 3},
	}
}

func isPlaceholder(m, placeholder *quorum.Member) bool {
	return m != nil && m.Observer && slices.Equal(m.Addrs, placeholder.Addrs)
}

// runAndAdd runs the server until it is added. A leader accepts a new configuration only if a
// quorum of that is in sync, and the second voter is a part of each such quorum.
func (m *member) runAndAdd(ctx context.Context, line *quorum.Member) error {
	if m.refusesStrangers() {
		if err := m.reconfigure(ctx, m.placeholder(), 6*m.Connect.Timeout); err != nil {
			return err
		}
	}
	fmt.Fprintf(m.Progress, "Running server %d until it has synced with the leader and is added.\n",
		m.id())
	running, stop, err := runServer(ctx, m.cfg, m.Connect.Local)
	if err != nil {
		return err
	}
	err = m.reconfigure(running, line, joinTimeout)
	if err == nil {
		m.awaitStored(running)
	}
	if log := stop(); err != nil {
		return fmt.Errorf("%w. The server's log ends with:\n%s", cmp.Or(ctx.Err(), err), log)
	}
	return nil
}

// awaitStored gives the server the time to store the new configuration. If it does not, it still
// has that as a proposal.
func (m *member) awaitStored(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, m.Connect.Timeout)
	defer cancel()
	for {
		cfg, err := configcheck.Load(m.Connect.Local)
		if err == nil && cfg.Quorum.Config.Version > m.ensemble.Config.Version &&
			cfg.Quorum.Config.Member(m.id()) != nil {
			return
		}
		if !sleep.For(ctx, retryInterval/10) {
			return
		}
	}
}
