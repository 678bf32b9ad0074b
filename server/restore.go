package server

import (
	"errors"
	"time"

	"go.uber.org/zap"

	"zebu/internal/data/datadir"
	"zebu/internal/data/history"
	"zebu/internal/sys/vfs"
	"zebu/replica"
	"zebu/storage"
	"zebu/znode"
)

// history returns the files of this server.
func (s *Server) history() *history.History {
	h := datadir.History(s.cfg, s.store, s.log)
	if s.etcd != nil {
		h.Keys, h.SyncKeys = s.etcd.keys, s.etcd.sync
	}
	return h
}

// restore opens the store and restores the state up to the last transaction in the log.
func (s *Server) restore(fsys vfs.FS) (disk replica.Disk, err error) {
	start := time.Now()
	opt := datadir.StorageOptions(s.cfg, s.log)
	opt.OnFsync = s.logSynced
	if fsys != nil {
		opt.FS = fsys
	}
	if s.store, err = storage.Open(opt); err != nil {
		return disk, err
	}
	r, err := s.history().Recover(s.clock())
	if err != nil {
		return disk, errors.Join(err, s.store.Close())
	}
	s.rep, s.replayBytes = r.Replica, r.Bytes
	if s.etcd != nil {
		s.etcd.space = newKeySpace(r.Keys)
		s.etcd.differs.Store(r.Disk.KeysDiffer && s.cfg.Distributed())
	}
	if r.Damage != "" {
		s.reportDamage(r.Damage)
	} else if r.BadKeys != nil {
		s.reportBadKeys(r.BadKeys)
	}
	s.metrics.DBInitTime.Observe(time.Since(start).Milliseconds())
	if r.Info.Txns > 0 {
		s.metrics.StartupTxnsLoaded.Observe(int64(r.Info.Txns))
	}
	s.reportDigestMismatches()
	s.warnAboutTTL()
	s.log.Info("state restored", zap.Stringer("zxid", s.rep.Applied()),
		zap.Stringer("snapshot", r.Info.SnapshotZxid), zap.Int("transactions", r.Info.Txns),
		zap.Int("znodes", s.rep.Tree().NodeCount()), zap.Int("sessions", s.rep.Sessions().Len()),
		zap.Duration("took", time.Since(start)))
	return r.Disk, nil
}

// warnAboutTTL logs a warning if there are TTL nodes that this server does not recognise because of
// its settings. The nodes do not expire until the settings are changed.
func (s *Server) warnAboutTTL() {
	nodes := 0
	for owner, n := range s.rep.Tree().EphemeralOwners() {
		if _, exists := s.rep.Sessions().Timeout(owner); !exists && znode.EncodesTTL(owner) {
			nodes += n
		}
	}
	if nodes == 0 {
		return
	}
	setting := "extendedTypesEnabled"
	if s.cfg.Tree.ExtendedTypes {
		setting = "emulate353TTLNodes" // these nodes were created by ZooKeeper 3.5.3
	}
	s.log.Warn("TTL nodes do not expire: set "+setting+"=true on all servers",
		zap.Int("nodes", nodes))
}
