package server

import (
	"slices"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/data/history"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/znode"
)

func storageOptions(cfg *conf.Config, log *zap.Logger) storage.Options {
	opt := storage.DefaultOptions(cfg.DataDir)
	opt.LogDir = cfg.DataLogDir
	opt.FS = vfs.OS
	opt.Log = log
	opt.PreallocBytes = cfg.Log.PreAlloc
	opt.LogSizeLimit = max(0, cfg.Log.SizeLimit)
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

// newHistory returns the history in store, without etcd keys.
func newHistory(cfg *conf.Config, store *storage.Store, log *zap.Logger) *history.History {
	return &history.History{
		Store:     store,
		Replica:   replicaOptions(cfg),
		Member:    cfg.Distributed(),
		Alone:     cfg.IsAlone(),
		CommitLog: cfg.Quorum.CommitLogCount,
		Log:       log,
	}
}

func replicaOptions(cfg *conf.Config) replica.Options {
	id := standaloneID
	if cfg.Distributed() {
		id = cfg.Quorum.ServerID
	}
	return replica.Options{
		MaxExpired:        maxExpired,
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
		QuorumSync:        cfg.Quorum.SyncQuorum,
		Etcd:              cfg.Etcd.Addr.IsSet(),
		AllEtcd:           cfg.Etcd.Member,
		SyncLimit:         cfg.Quorum.SyncLimit,
		Compact:           replica.Compaction{Period: millis(cfg.Etcd.Period), Keep: cfg.Etcd.Keep},
		Znode: znode.Options{
			ExtendedTypes:     cfg.Tree.ExtendedTypes,
			Emulate353TTL:     cfg.Tree.Emulate353TTL,
			NoDigest:          !cfg.Tree.Digest,
			SkipACL:           cfg.Tree.SkipACL,
			Reconfig:          cfg.Quorum.Reconfig,
			EnforceQuota:      cfg.Tree.EnforceQuota,
			EmptyCloseSession: !cfg.Session.CloseTxn,
			NoDigestACL:       !cfg.Auth.Digest,
			SASL:              slices.Contains(cfg.Auth.Schemes, "sasl"),
			LetAnySASLUser:    cfg.Auth.LetAnySASLUser,
			X509SuperUser:     cfg.Auth.X509SuperUser,
			X509:              slices.Contains(cfg.Auth.Schemes, "x509"),
		},
	}
}
