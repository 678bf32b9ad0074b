package rejoin

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"zebu/conf"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/sys/exit"
	"zebu/internal/sys/secondcopy"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/textfile"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server/configcheck"
)

// load reads zoo.cfg. It accepts errors in the files that the command replaces: myid and the
// dynamic files.
func (m *member) load() error {
	cfg, errs := conf.Inspect(m.Connect.Local)
	q := &cfg.Quorum
	m.cfg, m.lacksID = cfg, q.ServerID < 0
	for _, err := range errs {
		var e *conf.Error
		if !errors.As(err, &e) || cfg.DataDir == "" {
			return configcheck.Invalid(errs)
		}
		isInZooCfg := e.Source.File == cfg.File &&
			e.Key != "dynamicConfigFile" && e.Key != "standaloneEnabled"
		switch {
		case e.Key == "myid", e.Key == "clientPort" && q.Self() == nil && !isInZooCfg:
		case q.DynamicFile == "" || isInZooCfg:
			return configcheck.Invalid(errs)
		default:
			m.hasBadLines = true
		}
	}
	switch {
	case !cfg.Distributed() && !m.hasBadLines:
		return errors.New("this is the configuration of a standalone server, which has no " +
			"ensemble to join. For a member, use the zoo.cfg with the server lines")
	case m.lacksID && m.ID == proto.NoServer:
		return exit.With(exit.Invalid, fmt.Errorf("%s is missing or corrupt: add --id N, "+
			"matching this server's server.N line", filepath.Join(cfg.DataDir, "myid")))
	case m.lacksID:
		q.ServerID = m.ID
	case m.ID != proto.NoServer && m.ID != q.ServerID:
		return exit.With(exit.Invalid, fmt.Errorf("--id %d: the file myid has %d", m.ID, q.ServerID))
	}
	m.self = q.Self()
	if m.self == nil {
		m.self = earlierLine(cfg)
	}
	return nil
}

// earlierLine returns the line that a removed server had last, or nil.
func earlierLine(cfg *conf.Config) (self *quorum.Member) {
	dir, static := filepath.Dir(cfg.File), filepath.Base(cfg.File)
	names, _ := fs.Glob(os.DirFS(dir), static+".dynamic*")
	line := regexp.MustCompile(fmt.Sprintf(`(?m)^\s*server\.%d\s*=\s*(\S+)`, cfg.Quorum.ServerID))
	var newest time.Time
	for _, name := range append(names, static+".bak") {
		path := filepath.Join(dir, name)
		info, err := os.Stat(path)
		if err != nil || info.ModTime().Before(newest) || vfs.CheckRead(path) != nil {
			continue
		}
		text, _ := textfile.ReadBytes(path)
		if found := line.FindSubmatch(text); found != nil {
			value := strings.ReplaceAll(string(found[1]), `\`, "")
			if m, err := quorum.ParseMember(cfg.Quorum.ServerID, value); err == nil {
				self, newest = &m, info.ModTime()
			}
		}
	}
	return self
}

// withMember returns a copy of c in which m is added, or replaces the line with its id.
func withMember(c *quorum.Config, m *quorum.Member) *quorum.Config {
	next := *c
	next.Members = slices.DeleteFunc(slices.Clone(c.Members),
		func(other quorum.Member) bool { return other.ID == m.ID })
	next.Members = append(next.Members, *m)
	slices.SortFunc(next.Members, func(a, b quorum.Member) int { return cmp.Compare(a.ID, b.ID) })
	return &next
}

// sharesMember reports whether a server has the same id and port in both configurations. Its host
// may be written in different ways.
func sharesMember(a, b *quorum.Config) bool {
	return slices.ContainsFunc(a.Members, func(m quorum.Member) bool {
		other := b.Member(m.ID)
		return other != nil && other.Addrs[0].Quorum == m.Addrs[0].Quorum
	})
}

// wantedLines returns the configuration with which this server can join the ensemble.
func (m *member) wantedLines() (*quorum.Config, error) {
	lines := m.ensemble.Config
	if m.isListed() && (m.cfg.Quorum.Reconfig || m.self == nil) {
		m.self = lines.Member(m.id())
	}
	if m.self == nil {
		return nil, fmt.Errorf("neither %s nor the ensemble has a line server.%d. Nothing was "+
			"changed. Add this server's line, and run the command again",
			cmp.Or(m.cfg.Quorum.DynamicFile, m.cfg.File), m.id())
	}
	lines = withMember(lines, m.self)
	if !m.cfg.Quorum.Reconfig || !m.isListed() {
		lines.Version = 0 // no leader has committed these lines
	}
	if !m.cfg.Quorum.Reconfig {
		lines = m.withStaticLines(lines)
	}
	return lines, nil
}

// withStaticLines merges this server's own lines into the ensemble's. Each server has its own
// spelling, such as 0.0.0.0 for itself. The servers that a recovery has removed are added together,
// so that one restart is enough. But if a recovery has given a server its vote, it keeps that, and
// the old voters return one by one: they may be lost for good, and would outvote it.
func (m *member) withStaticLines(lines *quorum.Config) *quorum.Config {
	local, voters := &m.cfg.Quorum.Config, m.ensemble.Config.Voters()
	isPromoted := slices.ContainsFunc(voters.IDs(), func(id proto.ServerID) bool {
		own := local.Member(id)
		return own != nil && (own.Observer || local.Verifier().Weight(id) == 0)
	})
	for _, own := range local.Members {
		own.Observer = own.Observer && !voters.Has(own.ID)
		isLostVoter := isPromoted && !own.Observer
		if lines.Member(own.ID) != nil || (!m.isListed() && !isLostVoter) {
			lines = withMember(lines, &own)
		}
	}
	if !m.isListed() && !isPromoted && len(lines.Members) == len(local.Members) {
		lines.Groups, lines.Weights = local.Groups, local.Weights
	}
	return lines
}

// needsLines reports whether the server could not join with the configuration that it has.
func (m *member) needsLines(wanted *quorum.Config) bool {
	q, serving := &m.cfg.Quorum, m.ensemble.Config
	switch {
	case m.hasBadLines, q.Config.Member(m.id()) == nil:
		return true
	case !q.Reconfig:
		return !q.Config.SameMembers(wanted)
	case q.LastSeen != nil:
		return true
	case q.Config.SameMembers(wanted):
		return q.Config.Version > wanted.Version
	case q.DynamicFile != "":
		return true
	}
	// The operator's own lines stay if they reach the voters. The server then adopts the ensemble's.
	isUnknown := func(id proto.ServerID) bool {
		own := q.Config.Member(id)
		return own == nil || !slices.Equal(own.Addrs, serving.Member(id).Addrs)
	}
	return serving.Version == 0 || slices.ContainsFunc(serving.Voters().IDs(), isUnknown)
}

// checkWritable fails before anything has changed if writeLines would fail.
func (m *member) checkWritable(lines *quorum.Config) error {
	text, _ := textfile.ReadBytes(m.cfg.File) // load has read it
	if isStandalone(m.cfg, lines) && !keepsLines(m.cfg, text) {
		return fmt.Errorf("an observer of a single voter needs standaloneEnabled=false. Nothing was "+
			"changed. Add that to %s, and run the command again", m.cfg.File)
	}
	err := cmp.Or(lines.Check(), vfs.CheckDir(filepath.Dir(m.cfg.File)))
	for _, other := range lines.Members {
		if host := other.Addrs[0].Host; other.ID != m.id() && memberinfo.IsWildcard(host) {
			err = fmt.Errorf("the ensemble has no host name for server %d", other.ID)
		}
	}
	if err == nil && !m.DryRun {
		var f *os.File
		if f, err = os.CreateTemp(filepath.Dir(m.cfg.File), ".zebu-rejoin-*"); err == nil {
			err = errors.Join(f.Close(), os.Remove(f.Name()))
		}
	}
	if err != nil {
		return fmt.Errorf("cannot give %s the ensemble's members: %w. Nothing was changed. Replace "+
			"its server lines or its dynamicConfigFile with these, and run the command again:\n%s",
			m.cfg.File, err, strings.TrimSuffix(indentedLines(lines), "\n"))
	}
	return nil
}

// membershipLine matches the lines of a zoo.cfg that name the members.
var membershipLine = regexp.MustCompile(`(?m)^[ \t]*(server\.|group|weight|peerType\b).*\n?`)

var standaloneLine = regexp.MustCompile(`(?m)^[ \t]*standaloneEnabled\b.*\n?`)

// isStandalone reports whether a server would take these lines for a standalone server's.
func isStandalone(cfg *conf.Config, lines *quorum.Config) bool {
	return cfg.Quorum.Standalone && lines.Voters().Len() == 1
}

// keepsLines reports whether the lines go into the text of zoo.cfg itself. They do without
// reconfigEnabled, unless it has continued lines or another encoding, which only package conf
// edits.
func keepsLines(cfg *conf.Config, text []byte) bool {
	isPlain := !regexp.MustCompile(`\\\r?\n|\x00|\r[^\n]`).Match(text)
	return isPlain && !cfg.Quorum.Reconfig && cfg.Quorum.DynamicFile == ""
}

// writeLines stores a configuration.
func writeLines(cfg *conf.Config, lines *quorum.Config) error {
	err := secondcopy.Remove(cfg.File + ".dynamic.next") // it may be of another history
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	info, errStat := os.Stat(cfg.File)
	text, err := textfile.ReadBytes(cfg.File)
	if err := cmp.Or(errStat, err); err != nil {
		return err
	}
	if !keepsLines(cfg, text) {
		return cfg.DynamicFiles().Activate(lines)
	}
	text = bytes.TrimRight(membershipLine.ReplaceAll(text, nil), "\n")
	if isStandalone(cfg, lines) {
		text = append(standaloneLine.ReplaceAll(text, nil), "\nstandaloneEnabled=false"...)
	}
	return vfs.Replace(vfs.Guarded, vfs.Replacement{
		Path:  cfg.File,
		Perm:  info.Mode().Perm(),
		Write: vfs.Content(append(text, "\n"+memberLines(lines)...)),
	})
}
