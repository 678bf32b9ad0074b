package server

import (
	"context"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/data/backup"
	"zebu/internal/data/datadir"
	"zebu/mvcc"
)

// These functions work on the data directory of a server that is not running.

// Offline is the state in the data directory of a server that is not running. It is the state with
// which that server would start. No server can use the directory until its Close is called.
type Offline = datadir.Offline

// OfflineEtcd describes the data of the etcd API in a data directory.
type OfflineEtcd = datadir.OfflineEtcd

// OpenOffline opens the data directories in cfg and reads their state. It changes no log and no
// snapshot.
func OpenOffline(cfg *conf.Config, log *zap.Logger) (*Offline, error) {
	return datadir.OpenOffline(cfg, log)
}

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
	return datadir.ImportEtcd(cfg, file, dir, log)
}

// ImportEtcdMember is like [ImportEtcd] for the database of a stopped etcd member, and the writes
// of its log that the database lacks. It creates the dataDir of cfg.
func ImportEtcdMember(
	cfg *conf.Config, database string, writes []mvcc.Record, log *zap.Logger,
) (OfflineEtcd, error) {
	return datadir.ImportEtcdMember(cfg, database, writes, log)
}
