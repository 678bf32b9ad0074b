package datadir

import (
	"crypto/rand"
	"path/filepath"
	"slices"
	"strings"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/storage/replicastore"
	"zebu/znode"
)

// StorageOptions returns the options with which a server opens the directories of cfg.
func StorageOptions(cfg *conf.Config, log *zap.Logger) storage.Options {
	opt := storage.DefaultOptions(cfg.DataDir)
	opt.LogDir = cfg.DataLogDir
	opt.FS = vfs.OS
	opt.Log = log
	opt.PreallocBytes = cfg.Log.PreAlloc
	opt.LogSizeLimit = max(0, cfg.Log.SizeLimit)
	opt.MaxRecord = max(opt.MaxRecord, 2*cfg.Limits.MaxBuffer) // as for packets
	opt.NoSync = !cfg.Log.ForceSync
	opt.FsyncWarn = cfg.Log.FsyncWarn
	opt.Compression = cfg.Snapshot.Compression
	opt.WriteDigest = cfg.Tree.Digest
	opt.WriteLastZxid = cfg.Snapshot.LastZxid
	opt.TrustEmpty = cfg.Snapshot.TrustEmpty
	opt.AutoCreateDir = cfg.Log.AutoCreateDirs
	opt.AutoCreateDB = cfg.Log.AutoCreateDB
	return opt
}

// CommandOptions is [StorageOptions] for a command that root may run in another user's directory.
func CommandOptions(cfg *conf.Config, log *zap.Logger) storage.Options {
	opt := StorageOptions(cfg, log)
	opt.FS = vfs.Guarded
	return opt
}

// History returns the history in store, without etcd keys.
func History(cfg *conf.Config, store *storage.Store, log *zap.Logger) *replicastore.History {
	return &replicastore.History{
		Store:     store,
		Replica:   replicaOptions(cfg),
		Member:    cfg.Distributed(),
		Alone:     cfg.IsAlone(),
		CommitLog: cfg.Quorum.CommitLogCount,
		Log:       log,
	}
}

func replicaOptions(cfg *conf.Config) replica.Options {
	id := StandaloneID
	if cfg.Distributed() {
		id = cfg.Quorum.ServerID
	}
	return replica.Options{
		KeySeed:           keySeed(cfg),
		NewEnsembleID:     strings.ToLower(rand.Text()[:16]),
		DerivedPasswords:  cfg.Session.DerivedPasswords,
		Audit:             cfg.Audit,
		ServerID:          id,
		LocalSessions:     cfg.Distributed() && cfg.Quorum.LocalSessions,
		UpgradeLocal:      cfg.Quorum.LocalSessionsUpgrading,
		Tick:              cfg.TickTime,
		MinSessionTimeout: int32(cfg.Session.MinTimeout),
		MaxSessionTimeout: int32(cfg.Session.MaxTimeout),
		MaxNeverUsed:      proto.Millis(cfg.Tree.ContainerMaxNeverUsed.Milliseconds()),
		ReapInterval:      proto.Millis(cfg.Tree.ContainerCheck.Milliseconds()),
		ReapPerCheck:      cfg.Tree.ContainerPerMinute,
		ReapPerMinute:     cfg.Tree.ContainerPerMinute,
		Etcd:              cfg.Etcd.Addr.IsSet(),
		AllEtcd:           cfg.Etcd.Member,
		SyncLimit:         cfg.Quorum.SyncLimit,
		Compact: replica.Compaction{
			Period: proto.Millis(cfg.Etcd.Period.Milliseconds()),
			Keep:   cfg.Etcd.Keep,
		},
		Znode: znode.Options{
			Keeper:            cfg.Tree.Keeper,
			MaxBuffer:         cfg.Limits.MaxBuffer,
			ExtendedTypes:     cfg.Tree.ExtendedTypes,
			Emulate353TTL:     cfg.Tree.Emulate353TTL,
			NoDigest:          !cfg.Tree.Digest,
			SkipACL:           cfg.Tree.SkipACL,
			SkipExistsACL:     cfg.Tree.SkipExistsACL,
			Reconfig:          cfg.Quorum.Reconfig,
			EnforceQuota:      cfg.Tree.EnforceQuota,
			MaxEphemerals:     int(cfg.ClientLimits.Ephemerals.Max),
			WarnEphemerals:    cfg.ClientLimits.Ephemerals.Warn,
			EmptyCloseSession: !cfg.Session.CloseTxn,
			NoDigestACL:       !cfg.Auth.Digest,
			SASL:              slices.Contains(cfg.Auth.Schemes, "sasl"),
			LetAnySASLUser:    cfg.Auth.LetAnySASLUser,
			X509SuperUser:     cfg.Auth.X509SuperUser,
			X509:              slices.Contains(cfg.Auth.Schemes, "x509"),
		},
	}
}

// keySeed returns a seed for the keys of session passwords, or "" for 'zebu etcd' without
// a client port.
func keySeed(cfg *conf.Config) string {
	if cfg.Etcd.Member && !cfg.Client.Addr.IsSet() && !cfg.Client.SecureAddr.IsSet() {
		return ""
	}
	return rand.Text()
}

// VersionDir returns the subdirectory of a data directory that contains the files
// (docs/protocol/files.md).
func VersionDir(dir string) string {
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return filenames.Dir(dir)
}

// StandaloneID is the server id in the session ids of a standalone server
// (docs/protocol/sessions.md#session-id-and-password).
const StandaloneID proto.ServerID = 1

// HistoryWithKeys is [History] with the etcd keys, if cfg has the etcd API.
func HistoryWithKeys(
	cfg *conf.Config, store *storage.Store, log *zap.Logger,
) (*replicastore.History, error) {
	h := History(cfg, store, log)
	if !cfg.Etcd.Addr.IsSet() {
		return h, nil
	}
	users, err := etcdauth.New(etcdauth.Options{})
	if err != nil {
		return nil, err
	}
	opt := mvcc.Options{Quota: cfg.Etcd.Quota, Authority: users.Authority}
	h.Keys = replicastore.BadgerKeys(cfg.DataDir, opt, log)
	return h, nil
}

// MinLeaseTTL is the shortest time to live of a lease, in seconds. It is that of etcd with default
// settings.
const MinLeaseTTL = 2
