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
	"zebu/internal/sys/vfs"
	"zebu/quorum"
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
	// the file in the data directory, if the one next to zoo.cfg cannot be written
	spare         string
	log           *zap.Logger
	warningLogged bool
}

// NewConfigFiles returns the files of the member that cfg describes.
func NewConfigFiles(cfg *conf.Config, log *zap.Logger) *ConfigFiles {
	return &ConfigFiles{
		configured: cfg.DynamicFiles(),
		first:      &cfg.Quorum.Config,
		log:        log,
		spare:      filepath.Join(VersionDir(cfg.DataDir), "lastSeenConfig"),
	}
}

// SaveSeen writes the newest proposed configuration to disk. See [conf.DynamicFiles.SaveSeen].
func (f *ConfigFiles) SaveSeen(text []byte) error {
	err := f.configured.SaveSeen(text)
	if err == nil {
		return f.removeSpare()
	}
	f.warn(err)
	c, err := quorum.ParseConfig(string(text))
	if err != nil {
		return fmt.Errorf("save a proposed configuration: %w", err)
	}
	if _, err := os.Stat(f.spare); errors.Is(err, fs.ErrNotExist) && sameQuorums(c, f.first) {
		return nil
	}
	if err := vfs.ReplaceFile(vfs.OS, f.spare, text); err != nil {
		return fmt.Errorf("save proposed configuration %x: %w", int64(c.Version), err)
	}
	return nil
}

// Activate makes c the configuration with which the server starts next time. See
// [conf.DynamicFiles.Activate]. A newer proposal is kept, because the log may contain it.
func (f *ConfigFiles) Activate(c *quorum.Config) error {
	kept, err := f.readSpare()
	if err != nil {
		return err
	}
	err = f.configured.Activate(c)
	if err != nil {
		f.warn(err)
	}
	switch {
	case kept != nil && kept.Version > c.Version:
		return nil
	case err != nil:
		return f.SaveSeen([]byte(c.String()))
	}
	return f.removeSpare()
}

// LastSeen returns the newest configuration that was proposed before this start. It returns nil if
// that is the committed one.
func (f *ConfigFiles) LastSeen(q *conf.Quorum) (*quorum.Config, error) {
	if !q.Reconfig {
		return q.LastSeen, nil
	}
	kept, err := f.readSpare()
	switch {
	case err != nil:
		return nil, err
	case kept == nil:
		return q.LastSeen, nil
	case kept.Version <= q.Config.Version, q.LastSeen != nil && kept.Version <= q.LastSeen.Version:
		return q.LastSeen, nil // the files next to zoo.cfg are newer
	}
	f.log.Warn("the data directory has a newer configuration than zoo.cfg; to use zoo.cfg "+
		"instead, remove the file", zap.String("file", f.spare),
		zap.Stringer("configuration", kept))
	return kept, nil
}

// readSpare returns the configuration in the data directory, or nil if there is none.
func (f *ConfigFiles) readSpare() (*quorum.Config, error) {
	text, err := os.ReadFile(f.spare)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	c, err := quorum.ParseConfig(string(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.spare, err)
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

func (f *ConfigFiles) removeSpare() error {
	if err := os.Remove(f.spare); err != nil && !errors.Is(err, fs.ErrNotExist) {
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
