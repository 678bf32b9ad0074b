package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/replicastore"
)

func keysOf(cfg *conf.Config) *replicastore.Keys {
	return replicastore.BadgerKeys(cfg.DataDir, mvcc.Options{}, zap.NewNop())
}

// EtcdDir returns the directory that contains the etcd keys. It returns "" if there is none.
func EtcdDir(cfg *conf.Config) string {
	dir, _ := keysOf(cfg).CurrentDir()
	return dir
}

// Check reads the data directories as a starting server does, but changes nothing. It returns
// the error with which the start would fail. If a member would start but not vote, problem says
// why. If a server is running, the error wraps [vfs.ErrLocked].
func Check(cfg *conf.Config) (problem string, err error) {
	if canResync(cfg, vfs.OS) && lacksLogVolume(cfg, vfs.OS) {
		return DamageProblem(logVolumeProblem(cfg)) + ". " + WaitAdvice(cfg), nil
	}
	opt := StorageOptions(cfg, zap.NewNop())
	opt.FS = inspectFS{vfs.ReadOnly(vfs.OS)}
	store, err := OpenForStart(cfg, opt, vfs.OS)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	h := History(cfg, store, nil)
	if cfg.Etcd.Addr.IsSet() {
		h.Keys = keysOf(cfg)
	}
	r, err := h.Check()
	var keys *replicastore.KeysError
	if errors.As(err, &keys) && len(keys.LostKeys) > 0 {
		err = fmt.Errorf("%w (all keys with a lost value: %q)", err, keys.LostKeys)
	}
	switch {
	case err != nil:
		return "", WithWayOut(cfg, err)
	case r.Damage != "":
		return DamageProblem(r.Damage) + ". " + WaitAdvice(cfg), nil
	case r.BadKeys != nil:
		return KeysProblem(r.BadKeys, r.Disk.Lost) + ". " + WaitAdvice(cfg), nil
	}
	return "", nil
}

// inspectFS reads files and changes nothing. A directory that the server would create is empty.
type inspectFS struct{ vfs.FS }

func (inspectFS) MkdirAll(string) error { return nil }

func (f inspectFS) ReadDir(name string) ([]string, error) {
	names, err := f.FS.ReadDir(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// Lock fails if another process has the lock. Otherwise it releases the lock at once, because a
// server may start meanwhile.
func (f inspectFS) Lock(name string) (io.Closer, error) {
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return io.NopCloser(nil), nil
	}
	lock, err := f.FS.Lock(name)
	if err != nil {
		return nil, err
	}
	return io.NopCloser(nil), lock.Close()
}
