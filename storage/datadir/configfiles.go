package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/secondcopy"
	"zebu/quorum"
	"zebu/storage/filenames"
)

// ConfigFiles stores the configurations of the ensemble for the next start. Normally they are next
// to zoo.cfg. If that directory is read-only, as in a Kubernetes pod whose zoo.cfg comes from a
// ConfigMap, the server logs a warning and continues, as ZooKeeper does.
//
// ZooKeeper then loses a reconfiguration at the next start. If all servers start again with the old
// quorums, they can elect a leader that lacks acknowledged writes. Therefore zebu stores the
// configuration in the data directory if its quorums differ from those of zoo.cfg.
//
// Only the log writer calls SaveSeen and Activate.
type ConfigFiles struct {
	configured conf.DynamicFiles
	first      *quorum.Config // the configuration in zoo.cfg
	// unsaved is the committed configuration if no file has it, because it has the quorums of zoo.cfg
	// and that file cannot be written. Otherwise it is nil.
	unsaved *quorum.Config
	// active is the text of the configuration that this process has stored next to zoo.cfg, if it
	// has stored nothing since. Each election activates that again, and writes would wait for it.
	active string
	// keepsOld is false for "zebu etcd", whose files no operator manages.
	keepsOld bool

	// The files in the data directory, if those next to zoo.cfg cannot be written. spareNewest has
	// the newest configuration, proposed or committed. spareCommitted has the committed one, and
	// is used only while a newer one is proposed.
	spareNewest, spareCommitted string

	log           *zap.Logger
	warningLogged bool
}

// NewConfigFiles returns the files of the member that cfg describes.
func NewConfigFiles(cfg *conf.Config, log *zap.Logger) *ConfigFiles {
	return &ConfigFiles{
		configured:     cfg.DynamicFiles(),
		first:          &cfg.Quorum.Config,
		keepsOld:       !cfg.Etcd.Member,
		log:            log,
		spareNewest:    filepath.Join(VersionDir(cfg.DataDir), filenames.LastSeenConfig),
		spareCommitted: filepath.Join(VersionDir(cfg.DataDir), filenames.CommittedConfig),
	}
}

// EtcdClusterFile is the file in which a member of "zebu etcd" describes its cluster.
const EtcdClusterFile = "cluster.json"

// Repair restores the damaged ones of the files that a server writes about its ensemble, and
// returns their paths. It renews the copies of the others. The data directory must be locked.
func (f *ConfigFiles) Repair(cfg *conf.Config) (restored []string) {
	if !cfg.Quorum.Reconfig {
		return nil
	}
	isAbsent := func(path string) bool {
		_, err := os.Stat(path)
		return err != nil
	}
	optional := []string{
		cfg.File + ".dynamic.next",
		cfg.File + ".joining",
		f.spareNewest,
		f.spareCommitted,
	}
	paths := slices.DeleteFunc(optional, isAbsent)
	if cfg.Quorum.DynamicFile != "" {
		paths = append(paths, cfg.Quorum.DynamicFile)
	}
	if cfg.Etcd.Member {
		paths = append(paths, cfg.File,
			filepath.Join(cfg.DataDir, "myid"), filepath.Join(cfg.DataDir, EtcdClusterFile))
	}
	for _, path := range paths {
		wasDamaged, err := secondcopy.Repair(path)
		if err != nil {
			f.log.Warn("cannot restore a file", zap.String("file", path), zap.Error(err))
		} else if wasDamaged {
			restored = append(restored, path)
		}
	}
	f.removeOld(cfg.Quorum.Config.Version) // earlier versions have left them
	return restored
}

// SaveSeen writes the newest proposed configuration to disk. See [conf.DynamicFiles.SaveSeen].
func (f *ConfigFiles) SaveSeen(text []byte) error {
	f.active = ""
	err := f.configured.SaveSeen(text)
	if err == nil {
		return removeSpare(f.spareNewest)
	}
	f.warn(err)
	c, err := quorum.ParseConfig(string(text))
	if err != nil {
		return fmt.Errorf("save a proposed configuration: %w", err)
	}
	if _, err := os.Stat(f.spareNewest); errors.Is(err, fs.ErrNotExist) && sameQuorums(c, f.first) {
		return nil
	}
	// A server whose history lacks the proposal returns to the history's last configuration, if that
	// is newer than the committed one. Without a committed version, that could be members that the
	// operator has replaced in zoo.cfg since.
	if f.unsaved != nil {
		if err := writeSpare(f.spareCommitted, f.unsaved); err != nil {
			return err
		}
		f.unsaved = nil
	}
	return writeSpare(f.spareNewest, c)
}

// Activate writes a committed configuration to disk. See [conf.DynamicFiles.Activate]. A newer
// proposal is kept, because the log may contain it.
func (f *ConfigFiles) Activate(c *quorum.Config) error {
	if c.String() == f.active {
		return nil
	}
	f.active = ""
	newest, err := readSpare(f.spareNewest)
	if err != nil {
		return err
	}
	committed, err := readSpare(f.spareCommitted)
	if err != nil {
		return err
	}
	update := removeSpare
	f.unsaved = nil
	if err := f.configured.Activate(c); err != nil {
		f.warn(err)
		if newest == nil && sameQuorums(c, f.first) {
			f.unsaved = c
			return removeSpare(f.spareCommitted)
		}
		update = func(path string) error { return writeSpare(path, c) }
	} else {
		f.active = c.String() // after an error below, the server stops
		f.removeOld(c.Version)
	}
	// committed is only a leftover if the operator has removed the other file since.
	isValid := newest != nil && !isNewer(committed, newest)
	if isValid && isNewer(committed, c) {
		return nil // c comes from a server that is behind
	}
	if !isNewer(newest, c) {
		if err := update(f.spareNewest); err != nil {
			return err
		}
	}
	return update(f.spareCommitted)
}

// Load returns the configurations with which the server starts. It needs quorums of both. lastSeen
// is nil if there is none newer than committed.
//
// If the data directory has only a committed configuration, Load returns that of zoo.cfg and that
// one. If it has a proposal too, Load returns the committed configuration and the proposal.
func (f *ConfigFiles) Load(q *conf.Quorum) (committed, lastSeen *quorum.Config, err error) {
	committed, lastSeen = &q.Config, q.LastSeen
	if !q.Reconfig {
		return committed, lastSeen, nil
	}
	newest, err := readSpare(f.spareNewest)
	if err != nil {
		return nil, nil, err
	}
	if isNewer(newest, committed) && (lastSeen == nil || isNewer(newest, lastSeen)) {
		f.log.Warn("using the configuration in the data directory, which is newer than zoo.cfg; "+
			"use reconfig to change the membership", zap.String("file", f.spareNewest),
			zap.Stringer("configuration", newest))
		lastSeen = newest
	}
	kept, err := readSpare(f.spareCommitted)
	if err != nil {
		return nil, nil, err
	}
	if isNewer(kept, committed) && isNewer(lastSeen, kept) {
		f.log.Warn("starting with a committed configuration from the data directory",
			zap.String("file", f.spareCommitted), zap.Stringer("configuration", kept))
		committed = kept
	}
	return committed, lastSeen, nil
}

// IsCommitted reports whether the data directory has c as the committed configuration. Load returns
// such a configuration as lastSeen.
func (f *ConfigFiles) IsCommitted(c *quorum.Config) (bool, error) {
	if c == nil {
		return false, nil
	}
	kept, err := readSpare(f.spareCommitted)
	return kept != nil && kept.Version == c.Version, err
}

// isNewer reports whether a exists and is newer than b.
func isNewer(a, b *quorum.Config) bool { return a != nil && a.Version > b.Version }

// writeSpare writes c to a file in the data directory.
func writeSpare(path string, c *quorum.Config) error {
	if err := secondcopy.Write(path, []byte(c.String()), 0); err != nil {
		return fmt.Errorf("save configuration %x: %w", int64(c.Version), err)
	}
	return nil
}

// readSpare returns the configuration in a file, or nil if there is no such file.
func readSpare(path string) (*quorum.Config, error) {
	text, err := secondcopy.ReadOptional(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c, err := quorum.ParseConfig(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

func (f *ConfigFiles) warn(err error) {
	if f.warningLogged {
		return
	}
	f.warningLogged = true
	f.log.Warn("cannot write the configuration next to zoo.cfg; writing it to the data directory",
		zap.Error(err))
}

func removeSpare(path string) error {
	if err := secondcopy.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// sameQuorums reports whether a and b have the same quorums.
func sameQuorums(a, b *quorum.Config) bool {
	sameGroup := func(x, y quorum.Group) bool {
		return x.ID == y.ID && slices.Equal(x.Servers, y.Servers)
	}
	return a.Voters().Equal(b.Voters()) && slices.Equal(a.Weights, b.Weights) &&
		slices.EqualFunc(a.Groups, b.Groups, sameGroup)
}
