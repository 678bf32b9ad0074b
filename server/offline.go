package server

import (
	"context"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/backup"
	"zebu/storage/datadir"
)

// These functions work on the data directory of a server that is not running.

// Offline is the state in the data directory of a server that is not running. It is the state with
// which that server would start. No server can use the directory until Close.
type Offline struct {
	// Etcd describes the data of the etcd API.
	Etcd OfflineEtcd

	dir *datadir.Offline
}

// OfflineEtcd describes the data of the etcd API in a data directory.
type OfflineEtcd datadir.OfflineEtcd

// OpenOffline opens the data directories in cfg and reads their state. It changes no log and no
// snapshot.
func OpenOffline(cfg *conf.Config, log *zap.Logger) (*Offline, error) {
	dir, err := datadir.OpenOffline(cfg, log)
	if err != nil {
		return nil, err
	}
	return &Offline{Etcd: OfflineEtcd(dir.Etcd), dir: dir}, nil
}

// Zxid returns the zxid of the last transaction.
func (o *Offline) Zxid() proto.Zxid { return o.dir.Zxid() }

// Znodes returns the number of znodes.
func (o *Offline) Znodes() int { return o.dir.Znodes() }

// Sessions returns the number of sessions.
func (o *Offline) Sessions() int { return o.dir.Sessions() }

// WriteForZooKeeper creates the directory dir with everything that Apache ZooKeeper can use. dir
// must not exist.
func (o *Offline) WriteForZooKeeper(dir string) error { return o.dir.WriteForZooKeeper(dir) }

// Close releases the directory.
func (o *Offline) Close() error { return o.dir.Close() }

// EtcdDir returns the directory that contains the etcd keys. It returns "" if there is none.
func EtcdDir(cfg *conf.Config) string { return datadir.EtcdDir(cfg) }

// CheckEtcd returns an error if missing or damaged etcd keys would prevent the server from
// starting. It changes nothing.
func CheckEtcd(cfg *conf.Config) error { return datadir.CheckEtcd(cfg) }

// CheckUnused returns an error if a server has used the data directories of cfg.
func CheckUnused(cfg *conf.Config) error { return datadir.CheckUnused(cfg) }

// WriteRestored creates the data directory of cfg with a state from a backup. No server may have
// used the directory.
func WriteRestored(ctx context.Context, cfg *conf.Config, r *backup.Restored) error {
	return datadir.WriteRestored(ctx, cfg, r)
}

// ImportEtcd creates the data directory dir of the new server cfg from a file written by `etcdctl
// snapshot save`. No server may have used dir before.
func ImportEtcd(cfg *conf.Config, file, dir string, log *zap.Logger) (OfflineEtcd, error) {
	made, err := datadir.ImportEtcd(cfg, file, dir, log)
	return OfflineEtcd(made), err
}

// ImportEtcdMember is like [ImportEtcd] for the database of a stopped etcd member, and the writes
// of its log that the database lacks. It creates the dataDir of cfg.
func ImportEtcdMember(
	cfg *conf.Config, database string, writes []mvcc.Record, log *zap.Logger,
) (OfflineEtcd, error) {
	made, err := datadir.ImportEtcdMember(cfg, database, writes, log)
	return OfflineEtcd(made), err
}
