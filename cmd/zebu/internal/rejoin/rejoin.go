// Package rejoin is 'zebu rejoin'. It finds the ensemble that serves without a member, lets package
// repair empty that member, and adds it to the configuration if that lacks it.
package rejoin

import (
	"fmt"
	"io"
	"strings"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/quorum"
)

// Options are the flags of the command.
type Options struct {
	DryRun bool
	// Connect has --server and the credentials. For a zoo.cfg, its Local selects that file.
	Connect  connect.Options
	ID       proto.ServerID // --id, or [proto.NoServer]
	PeerURLs []string
	Results  ui.Results
	Progress io.Writer
}

// The values of [report].Membership.
const (
	listed  = "listed"  // the configuration had the member already
	added   = "added"   // the command adds it
	missing = "missing" // the operator must add it
)

// report is the result of the command.
type report struct {
	Server     proto.ServerID   `json:"server"` // -1 if the cluster has not chosen the id yet
	DryRun     bool             `json:"dryRun"`
	Running    bool             `json:"running"` // the member runs, so it is not emptied
	Voters     []proto.ServerID `json:"voters"`  // before the command
	Serving    []proto.ServerID `json:"serving"`
	OldFiles   []string         `json:"oldFiles"`
	NewConfig  bool             `json:"newConfig"`
	Membership string           `json:"membership"`
	Observer   bool             `json:"observer"`
	// StartAtOnce says that the ensemble has no quorum until the member is started.
	StartAtOnce bool   `json:"startAtOnce"`
	NextStep    string `json:"nextStep"`
	// DirsOfRoot need another owner, unless the server runs as root.
	DirsOfRoot []string `json:"dirsOfRoot,omitempty"`

	configFile string // names the new configuration in the text
}

func (r *report) setEnsemble(c *quorum.Config, serving quorum.Set) {
	r.Voters, r.Serving = c.Voters().IDs(), append([]proto.ServerID{}, serving.IDs()...)
}

func formatIDs(ids []proto.ServerID) string {
	var names []string
	for _, id := range ids {
		names = append(names, journal.ServerName(id))
	}
	return strings.Join(names, " ")
}

func (r *report) print(out ui.Results) error {
	r.OldFiles = append([]string{}, r.OldFiles...)
	var b strings.Builder
	say := func(done, planned string, args ...any) {
		if r.DryRun {
			done = planned
		}
		fmt.Fprintf(&b, done+"\n", args...)
	}
	fmt.Fprintf(&b, "Ensemble:   voters %s, serving %s\n\n", formatIDs(r.Voters), formatIDs(r.Serving))
	switch {
	case r.Running:
		b.WriteString("This server is following the leader, so it keeps its data.\n")
	case len(r.OldFiles) == 0:
		b.WriteString("This server is empty. It does not vote until it has resynced.\n")
	default:
		say("This server has been wiped. Its old files are in %s.",
			"This server would be wiped. Its old files would be in %s.",
			strings.Join(r.OldFiles, " and "))
		b.WriteString("Writes that only this server had are not in the ensemble.\n")
	}
	if r.NewConfig {
		say("%s now has the ensemble's members.", "%s would get the ensemble's members.", r.configFile)
	}
	if r.Membership == added {
		role := "a voter"
		if r.Observer {
			role = "an observer"
		}
		say("It has been added to the ensemble as %s.", "It would be added to the ensemble as %s.", role)
	}
	for _, dir := range r.DirsOfRoot {
		fmt.Fprintf(&b, "%[1]s belongs to root. Unless the server runs as root, run 'chown -R USER: "+
			"%[1]s' before you start it.\n", terminal.ShellWord(dir))
	}
	switch {
	case r.DryRun && r.Membership == missing:
		fmt.Fprintf(&b, "\nAfterwards: %s\n", r.NextStep)
		fallthrough
	case r.DryRun:
		b.WriteString("\nNothing was changed. To rejoin, run the command without --dry-run.\n")
	case r.Membership == missing:
		fmt.Fprintf(&b, "\nNot done yet: %s\n", r.NextStep)
	default:
		fmt.Fprintf(&b, "\nDone: %s\n", r.NextStep)
	}
	return out.Print(r, b.String())
}

// refusal is the error if no quorum is known to serve without the member. ifElsewhere says how to
// name the ensemble.
func refusal(why error, ifElsewhere string) error {
	return fmt.Errorf("found no serving quorum without this server: %w\nNothing was changed. "+
		"Start the other servers, and this one too if they need its vote. If they are already "+
		"serving, specify one with --server %s. After quorum loss, see 'zebu "+
		"recover'", why, ifElsewhere)
}

// serverLine returns a member as in zoo.cfg.
func serverLine(m *quorum.Member) string { return fmt.Sprintf("server.%d=%v", m.ID, m) }

// isSet reports whether a server line has an address.
func isSet(a proto.HostPort) bool { return a != proto.HostPort{} }

// withClientPort returns a line that a reconfiguration accepts, which needs a client port.
func withClientPort(m quorum.Member, cfg *conf.Config) *quorum.Member {
	inLine := func(a conf.HostPort) proto.HostPort {
		if a.Host == "" {
			a.Host = "0.0.0.0"
		}
		return proto.HostPort{Host: a.Host, Port: a.Port}
	}
	switch c := &cfg.Client; {
	case isSet(m.Client) || isSet(m.SecureClient):
	case c.Addr.IsSet():
		m.Client = inLine(c.Addr)
	case c.SecureAddr.IsSet():
		m.SecureClient = inLine(c.SecureAddr)
	}
	return &m
}
