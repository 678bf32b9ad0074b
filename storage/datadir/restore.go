package datadir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strconv"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage"
	"zebu/storage/historyend"
	"zebu/storage/newensemble"
	"zebu/storage/replicastore"
)

// CheckUnused returns an error if a server has used the data directories of cfg.
func CheckUnused(cfg *conf.Config) error { return checkUnused(cfg, cfg.DataDir) }

// WriteRestored creates the data directory of cfg with a state from a backup. No server may have
// used the directory.
func WriteRestored(ctx context.Context, cfg *conf.Config, r *newensemble.State) (err error) {
	if err := CheckUnused(cfg); err != nil {
		return err
	}
	if err := vfs.CheckDir(VersionDir(cfg.DataLogDir)); err != nil {
		return err
	}
	if err := vfs.MkdirAllDurably(vfs.Guarded, cfg.DataDir, 0o750); err != nil {
		return err
	}
	// The directory gets its final name last, so that an incomplete one is never used.
	tmp, err := os.MkdirTemp(cfg.DataDir, ".restore.*")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, vfs.RemoveAll(tmp)) }()
	if err := WriteRestoredTo(ctx, cfg, r, tmp); err != nil {
		return err
	}
	if err := inheritOwner(VersionDir(tmp), cfg.DataDir); err != nil {
		return err
	}
	return moveIntoPlace(vfs.Guarded, cfg, tmp, cfg.DataDir)
}

// intSize is a variable for tests.
var intSize = strconv.IntSize

// WriteRestoredTo writes the version-2 that the server of cfg needs into the empty directory dir.
func WriteRestoredTo(
	ctx context.Context, cfg *conf.Config, r *newensemble.State, dir string,
) error {
	own := *cfg
	own.DataDir, own.DataLogDir = dir, dir
	if err := writeRestoredTree(&own, r); err != nil {
		return err
	}
	// A 32-bit build cannot write keys. A server creates an unused key space itself.
	if cfg.Etcd.Addr.IsSet() && (intSize == 64 || r.Revision > 1) {
		if err := writeRestoredKeys(ctx, &own, r); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// moveIntoPlace moves the new history in tmp to dir, which has passed checkUnused.
func moveIntoPlace(fsys vfs.FS, cfg *conf.Config, tmp, dir string) error {
	// An operator who has cleared dataLogDir may have left the mark of the old history there.
	// If dataDir has a history, dir is another directory, and the mark still belongs to dataDir.
	_, err := os.Lstat(VersionDir(cfg.DataDir))
	if cfg.DataLogDir != "" && errors.Is(err, fs.ErrNotExist) {
		marks := historyend.NewRecorder(historyend.Options{
			FS:      vfs.OS,
			DataDir: VersionDir(cfg.DataLogDir),
			LogDir:  VersionDir(cfg.DataLogDir),
		})
		if err := marks.Remove(); err != nil {
			return err
		}
	}
	if err := fsys.Rename(VersionDir(tmp), VersionDir(dir)); err != nil {
		return err
	}
	return vfs.OS.SyncDir(dir)
}

func writeRestoredTree(cfg *conf.Config, r *newensemble.State) error {
	opt := CommandOptions(cfg, zap.NewNop())
	opt.NoSync, opt.AutoCreateDir, opt.IsNew = false, true, true
	store, err := storage.Open(opt)
	if err != nil {
		return err
	}
	_, err = store.WriteSnapshot(r)
	if epoch := r.Zxid().Epoch(); err == nil && cfg.Distributed() {
		err = errors.Join(store.SetAcceptedEpoch(epoch), store.SetCurrentEpoch(epoch))
	}
	return errors.Join(err, store.Close())
}

func writeRestoredKeys(ctx context.Context, cfg *conf.Config, r *newensemble.State) error {
	keys := replicastore.BadgerKeys(cfg.DataDir, mvcc.Options{}, zap.NewNop())
	p, err := keys.Create(r.Zxid(), func(s replicastore.Storage) error {
		return r.WriteEtcd(func(b *mvcc.Batch) error { return errors.Join(ctx.Err(), s.Commit(b)) })
	})
	if err != nil {
		return err
	}
	return errors.Join(keys.Use(p), p.Close())
}
