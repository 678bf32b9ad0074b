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
	"zebu/internal/client/fourletter"
	"zebu/internal/dump"
)

const (
	wordsKey = "4lw.commands.whitelist"
	// words34 is its default from 3.4.10 on. Earlier releases allow all commands.
	words34 = "conf,cons,crst,dump,envi,gtmk,isro,mntr,ruok,srst,srvr,stat,stmk,wchs"

	trustEmpty = "zookeeper.snapshot.trust.empty=true"
	// trustLines end the file with the options until zebu has written a snapshot. If they stayed,
	// they would hide a later loss of the snapshots.
	trustLines = "# snapshot.trust.empty is only for the first startup.\n-D" + trustEmpty + "\n"
)

func is34(version string) bool { return fourletter.IsBefore(version, 5, 0) }

// adaptToRelease gives zebu the defaults of the ZooKeeper release that it replaces.
func (e *examination) adaptToRelease(m members) (err error) {
	e.Version = statusreport.ShortVersion(m.own().Version)
	if slices.ContainsFunc(m, func(s statusreport.Server) bool { return is34(s.Version) }) {
		e.note("%s", doctor.Limits34)
	}
	if !is34(e.Version) {
		return nil
	}
	if e.cfg.SourceOf(wordsKey).Kind == conf.FromDefault {
		words := words34
		if fourletter.IsBefore(e.Version, 4, 10) {
			words = "*"
		}
		e.Define = append(e.Define, "zookeeper."+wordsKey+"="+words)
		e.note("ruok and the other four-letter commands stay allowed, as in ZooKeeper 3.4")
	}
	dir, logs := versionDir(e.cfg.DataLogDir), dataFiles(e.cfg.DataLogDir, "log.")
	switch {
	case e.cfg.Snapshot.TrustEmpty, len(dataFiles(e.cfg.DataDir, "snapshot.")) > 0:
	case len(logs) == 0, exists(dir + "/log.1"), exists(dir + "/log.100000001"):
		e.LacksSnapshot = true
		e.note("there is no snapshot yet, so zebu's first startup has snapshot.trust.empty=true")
	default:
		e.refuse("there is no snapshot, and the logs may be missing the first transactions. If "+
			"no file was ever deleted, restart ZooKeeper with -D%s. Otherwise keep it running, "+
			"and save its tree with 'zebu copy'", trustEmpty)
	}
	e.cfg, err = e.load()
	return err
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
	entries, _ := os.ReadDir(versionDir(dir)) // checkStart reports errors
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			names = append(names, filepath.Join(versionDir(dir), entry.Name()))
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
