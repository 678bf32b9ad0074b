package migrate

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"zebu/cmd/zebu/internal/doctor"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf"
	"zebu/conf/zkreleases"
	"zebu/internal/client/fourletter"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage"
	"zebu/storage/dump"
	"zebu/storage/filenames"
)

const (
	wordsKey = zkreleases.WordsKey
	// words34 is its default, without the commands that show sessions and paths despite ACLs.
	words34 = "conf,crst,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,stmk,wchs"

	trustEmpty = "zookeeper.snapshot.trust.empty=true"
	// trustLines end the file with the options until zebu has written a snapshot. If they stayed,
	// they would hide a later loss of the snapshots.
	trustLines = "# snapshot.trust.empty is only for the first startup.\n-D" + trustEmpty + "\n"
)

func is34(version string) bool { return fourletter.IsBefore(version, 5, 0) }

// adaptToRelease gives zebu the behaviour of the ZooKeeper release that it replaces, or names the
// difference.
func (e *examination) adaptToRelease(m members) (err error) {
	e.Version = statusreport.ShortVersion(m.own().Version)
	e.IsVendorBuild = zkreleases.IsVendorBuild(m.own().Version)
	switch {
	case strings.HasPrefix(e.Version, "3."):
	case serves(m.own()):
		e.note("ZooKeeper does not report a known release, so its behaviour is not preserved: " +
			"see docs/reference/migration.md#differences-by-release")
	default:
		e.refuse("cannot determine ZooKeeper's release, because it is %s: retry when it serves",
			m.own().Role)
	}
	for _, s := range zkreleases.NewerSettings(e.cfg, e.Version) {
		switch {
		case s.Effect == zkreleases.OnTuning:
			e.note("%v", s)
		case e.IsVendorBuild:
			e.refuse("%s: keep it, check that this build does, and migrate by hand", s.ForVendor())
		default:
			e.refuse("%v: remove it, and restart ZooKeeper", s)
		}
	}
	if slices.ContainsFunc(m, func(s statusreport.Server) bool { return is34(s.Version) }) {
		e.note("%s", doctor.Limits34)
	}
	e.keepExists()
	for _, c := range zkreleases.ChangesAfter(e.Version) {
		if c.Name != zkreleases.ExistsChange.Name {
			e.note("unlike in %s, %s", e.Version, c.Text)
		}
	}
	e.keepWords()
	if is34(e.Version) {
		e.checkSnapshotOf34()
	}
	e.cfg, err = e.load()
	return err
}

// isUnset ignores the options that an interrupted run has written, because the plan replaces them.
func (e *examination) isUnset(key string) bool {
	source := e.cfg.SourceOf(key)
	return source.Kind == conf.FromDefault || source.File == e.optionsFile()
}

func (e *examination) keepExists() {
	switch {
	case !zkreleases.ExistsChange.Since.Lacks(e.Version):
	case e.isUnset(zkreleases.ExistsKey):
		e.Define = append(e.Define, zkreleases.ExistsKey+"=true")
		e.note("exists still needs no permission, as in %s (%s)", e.Version, zkreleases.ExistsKey)
	case !e.cfg.Tree.SkipExistsACL:
		e.note("unlike in %s, %s", e.Version, zkreleases.ExistsChange.Text)
	}
}

func (e *examination) keepWords() {
	allowsMost := is34(e.Version) || zkreleases.WordsSince.Lacks(e.Version)
	if allowsMost && e.isUnset(wordsKey) {
		e.Define = append(e.Define, "zookeeper."+wordsKey+"="+words34)
		e.note("the four-letter commands stay allowed, as in %s, except cons, dump, wchc and wchp, "+
			"which bypass ACLs. To keep those, set %s", e.Version, wordsKey)
	}
}

func (e *examination) checkSnapshotOf34() {
	dir, logs := filenames.Dir(e.cfg.DataLogDir), dataFiles(e.cfg.DataLogDir, "log.")
	switch {
	case e.cfg.Snapshot.TrustEmpty && !e.isUnset("snapshot.trust.empty"):
	case len(dataFiles(e.cfg.DataDir, "snapshot.")) > 0:
	case len(logs) == 0, exists(dir + "/log.1"), exists(dir + "/log.100000001"):
		e.LacksSnapshot = true
		e.note("there is no snapshot yet, so zebu's first startup has snapshot.trust.empty=true")
	default:
		e.refuse("there is no snapshot, and the logs may be missing the first transactions. If "+
			"no file was ever deleted, restart ZooKeeper with -D%s. Otherwise keep it running, "+
			"and save its tree with 'zebu copy'", trustEmpty)
	}
}

// checkRelease refuses a rollback if the old release could not be a member again. It may then run
// standalone, and accept writes that the ensemble never sees.
func (p *plan) checkRelease(c *conf.Config) error {
	var lines []string
	for _, s := range zkreleases.NewerSettings(c, p.Version) {
		if s.Effect == zkreleases.OnMembership {
			lines = append(lines, fmt.Sprintf("%s (%v)", s.Key, s.Source))
		}
	}
	hasClientAddr := func(m quorum.Member) bool { return m.Client != proto.HostPort{} }
	hasSecureAddr := func(m quorum.Member) bool { return m.SecureClient != proto.HostPort{} }
	switch {
	case lines != nil && p.IsVendorBuild:
		return fmt.Errorf("only some vendors' builds of ZooKeeper %s apply %s: check that this "+
			"one does, and roll back by hand", p.Version, strings.Join(lines, " and "))
	case is34(p.Version) && c.Quorum.DynamicFile != "":
		return fmt.Errorf("ZooKeeper %s does not read %s, and would run standalone: copy its "+
			"server lines into %s without the part after ';', set clientPort, and remove %s",
			p.Version, c.Quorum.DynamicFile, p.Config, strings.Join(lines, " and "))
	case lines != nil:
		return fmt.Errorf("ZooKeeper %s ignores %s, so it may be unable to join: remove that on "+
			"all members with a rolling restart first", p.Version, strings.Join(lines, " and "))
	case is34(p.Version) && slices.ContainsFunc(c.Quorum.Config.Members, hasClientAddr):
		return fmt.Errorf("ZooKeeper %s cannot read the server lines in %s: remove the part "+
			"after ';', and set clientPort", p.Version, p.Config)
	case fourletter.IsBefore(p.Version, 10, 0) &&
		slices.ContainsFunc(c.Quorum.Config.Members, hasSecureAddr):
		return fmt.Errorf("ZooKeeper %s cannot read a server line with a secure client address: "+
			"remove the part after the second ';', and set secureClientPort", p.Version)
	}
	snapshots := storage.SortByZxid(dataFiles(c.DataDir, "snapshot."))
	if n := len(snapshots); n > 0 && fourletter.IsBefore(p.Version, 6, 0) {
		if ext := filepath.Ext(snapshots[n-1]); ext == ".gz" || ext == ".snappy" {
			return fmt.Errorf("ZooKeeper %s cannot read the compressed %s. See "+
				"docs/reference/migration.md#converting-the-data-for-zookeeper",
				p.Version, snapshots[n-1])
		}
	}
	return p.checkDataFor34(c)
}

// passwordsNote is printed even with that setting, because only the operator knows whether every
// member has been restarted with it.
const passwordsNote = "ZooKeeper will expire the sessions that were opened after the migration, " +
	"unless all members have first been restarted with zebu.session.derivedPasswords=true. See " +
	"docs/replace-zookeeper.md#rolling-back"

// rollbackNotes returns what ZooKeeper will not take over from zebu.
func (p *plan) rollbackNotes() (notes []string) {
	if p.hasEditedOptions() {
		notes = append(notes,
			"ZooKeeper will not use your changes to "+p.optionsFile()+", which is kept")
	}
	if c, err := p.load(); err == nil {
		for _, s := range zkreleases.NewerSettings(c, p.Version) {
			if s.Effect == zkreleases.OnAccess && s.Source.File == p.Config {
				notes = append(notes, s.String())
			}
		}
		if p.loadsProvider(c) {
			notes = append(notes, providerKey+needsProvider+
				". Remove it, unless this ZooKeeper has run with it")
		}
		if hasNetty(c) || c.QuorumTLS() {
			notes = append(notes, needsCodec)
		}
		snapshots, logs := dataFiles(c.DataDir, "snapshot."), dataFiles(c.DataLogDir, "log.")
		if dump.HasSecretPasswords(snapshots, logs) {
			notes = append(notes, passwordsNote)
		}
	}
	return notes
}

// checkDataFor34 refuses a rollback after clients have used what ZooKeeper 3.4 lacks.
func (p *plan) checkDataFor34(c *conf.Config) error {
	if !is34(p.Version) {
		return nil
	}
	err := dump.CheckFor34(dataFiles(c.DataDir, "snapshot."), dataFiles(c.DataLogDir, "log."))
	if err != nil {
		return fmt.Errorf("ZooKeeper %s cannot read the data: %w. See "+
			"docs/reference/migration.md#zookeeper-34", p.Version, err)
	}
	return nil
}

// dataFiles returns the files with a prefix in the version-2 of dir.
func dataFiles(dir, prefix string) (names []string) {
	entries, _ := os.ReadDir(filenames.Dir(dir)) // checkStart reports errors
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			names = append(names, filepath.Join(filenames.Dir(dir), entry.Name()))
		}
	}
	return names
}

// removeTrustLines truncates the file, so that it belongs to the server's user at every moment.
func (p *plan) removeTrustLines() error {
	if !p.LacksSnapshot {
		return nil
	}
	dir, err := os.OpenRoot(filepath.Dir(p.optionsFile())) // no link leads out of it
	if err != nil {
		return err
	}
	defer dir.Close()
	f, err := dir.OpenFile(filepath.Base(p.optionsFile()), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	if err != nil {
		return err
	}
	if err := f.Truncate(int64(len(strings.TrimSuffix(string(text), trustLines)))); err != nil {
		return err
	}
	p.LacksSnapshot = false
	return f.Sync()
}
