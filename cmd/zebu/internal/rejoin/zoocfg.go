package rejoin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"zebu/conf"
	"zebu/proto"
	"zebu/quorum"
	"zebu/quorum/recovery"
	"zebu/server/configcheck"
	"zebu/storage/inuse"
	"zebu/storage/repair"
)

// member is a server with a zoo.cfg.
type member struct {
	Options
	cfg *conf.Config
	// self is the line of this server. It is nil while only the ensemble may know it.
	self *quorum.Member
	// lacksID and hasBadLines say which of the server's files could not be read.
	lacksID, hasBadLines bool

	ensemble recovery.Ensemble
	ports    *clientPorts // nil until they are needed
	report   report
}

// ZooCfg is the command for the server of o.Connect.Local.
func ZooCfg(ctx context.Context, o Options) (err error) {
	m := &member{Options: o}
	if err := m.load(); err != nil {
		return err
	}
	m.report = report{Server: m.id(), DryRun: o.DryRun, Membership: listed, configFile: m.cfg.File}
	if running := inuse.Check(m.cfg.DataDir, m.cfg.DataLogDir); running != nil {
		err = m.addRunning(ctx, running)
	} else {
		err = m.rejoinStopped(ctx)
	}
	if err != nil {
		return err
	}
	m.report.setEnsemble(m.ensemble.Config, m.ensemble.Serving)
	m.report.Observer = m.self.Observer
	return m.report.print(o.Results)
}

func (m *member) id() proto.ServerID { return m.cfg.Quorum.ServerID }

func (m *member) isListed() bool { return m.ensemble.Config.Member(m.id()) != nil }

// addRunning adds a server that follows a leader without being a member. running is the error for
// any other one.
func (m *member) addRunning(ctx context.Context, running error) error {
	m.report.Running = true
	ports, err := m.findPorts(ctx, []string{localAddress(m.cfg)})
	if err == nil {
		m.ensemble, err = ports.ensemble(ctx)
	}
	switch {
	case err != nil || !m.ensemble.Serving.Has(m.id()) || m.self == nil:
		return running
	case m.isListed():
		return fmt.Errorf("server %d is a serving member. Nothing was changed. To wipe it, stop "+
			"the server first", m.id())
	}
	if m.openPorts(ctx, m.ensemble.Config) == nil { // only for the report
		m.ensemble.Serving = m.ensemble.Serving.Union(m.ports.serving)
	}
	m.ports = ports
	m.report.NextStep = "check the ensemble with 'zebu status'."
	return m.add(ctx)
}

func (m *member) rejoinStopped(ctx context.Context) (err error) {
	if _, err := repair.Empty(m.cfg, repair.EmptyOptions{DryRun: true}); err != nil {
		return err
	}
	if err := m.findEnsemble(ctx); err != nil {
		return refusal(err, "HOST:PORT")
	}
	lines, err := m.wantedLines()
	if err != nil {
		return err
	}
	o := repair.EmptyOptions{DryRun: m.DryRun, WriteID: m.lacksID}
	m.report.NewConfig = m.needsLines(lines)
	if m.report.NewConfig {
		if err := m.checkWritable(lines); err != nil {
			return err
		}
		o.Configure = func() error { return writeLines(m.cfg, lines) }
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	m.report.DirsOfRoot = repair.NewDirsOfRoot(m.cfg)
	if m.report.OldFiles, err = repair.Empty(m.cfg, o); err != nil {
		return err
	}
	if !m.DryRun {
		if m.cfg, err = configcheck.Load(m.Connect.Local); err != nil {
			return fmt.Errorf("this server has been wiped, but cannot start: %w", err)
		}
	}
	m.report.NextStep = fmt.Sprintf("start server %d.", m.id())
	switch {
	case m.isListed():
		return nil
	case !m.cfg.Quorum.Reconfig:
		m.report.Membership, m.report.NextStep = missing, m.staticSteps(lines)
		return nil
	}
	return m.add(ctx)
}

// findEnsemble asks at the election ports, which need no credentials. The client ports answer also
// if the members refuse a server that they do not know.
func (m *member) findEnsemble(ctx context.Context) error {
	var byElection error
	if len(m.Connect.Servers) == 0 && m.self != nil {
		cfg := *m.cfg
		cfg.Quorum.Config = *withMember(&cfg.Quorum.Config, m.self)
		if len(cfg.Quorum.Config.Members) == 1 {
			return errors.New("its configuration names no other server")
		}
		m.ensemble, byElection = repair.FindByElection(ctx, &cfg)
		if byElection == nil {
			byElection = m.ensemble.CheckRejoin(m.id())
		}
		if byElection == nil {
			return nil
		}
	}
	err := m.openPorts(ctx, &m.cfg.Quorum.Config)
	if err == nil {
		m.ensemble, err = m.ports.ensemble(ctx)
	}
	switch {
	case err != nil:
		return errors.Join(byElection, err)
	case len(m.Connect.Servers) == 0 && !sharesMember(m.ensemble.Config, &m.cfg.Quorum.Config):
		return errors.Join(byElection, errors.New("a different ensemble responded on the client "+
			"ports"))
	}
	return m.ensemble.CheckRejoin(m.id())
}

// staticSteps says how to add this server to an ensemble without reconfigEnabled.
func (m *member) staticSteps(lines *quorum.Config) string {
	steps := "this server is not a member, and reconfigEnabled is not set.\n"
	var absent []proto.ServerID
	for _, other := range lines.Members {
		if other.ID != m.id() && m.ensemble.Config.Member(other.ID) == nil {
			absent = append(absent, other.ID)
		}
	}
	if len(absent) > 0 {
		steps += "If you have not done so, first run 'zebu rejoin' on the other missing " +
			"servers: " + formatIDs(absent) + ".\nIf one will not return, remove its line from " +
			m.cfg.File + ", and run the command again.\n"
	}
	steps += fmt.Sprintf("Replace the server lines in the zoo.cfg of server %s with these, and "+
		"restart it:\n\n%s\n", formatIDs(m.ensemble.Config.Voters().IDs()), indentedLines(lines))
	if !m.cfg.Log.AutoCreateDB {
		steps += "Remove db.autocreate=false from " + m.cfg.File + " until this server has joined.\n"
	}
	return steps + fmt.Sprintf("Then start server %d immediately, because the quorum may need "+
		"it.", m.id())
}

// memberLines returns the lines of a configuration without its version.
func memberLines(c *quorum.Config) string {
	text := c.String()
	return text[:strings.LastIndex(text, "version=")]
}

func indentedLines(c *quorum.Config) (text string) {
	for line := range strings.Lines(memberLines(c)) {
		text += "  " + line
	}
	return text
}
