package server

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"go.uber.org/zap"

	"zebu/internal/vfs"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
	"zebu/znode"
)

// restore opens the store and restores the state up to the last transaction in the log.
func (s *Server) restore(fsys vfs.FS) (disk replica.Disk, err error) {
	start := time.Now()
	opt := storageOptions(s.cfg, s.log)
	opt.OnFsync = s.logSynced
	if fsys != nil {
		opt.FS = fsys
	}
	if s.store, err = storage.Open(opt); err != nil {
		return disk, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.etcd.closeUnused(), s.store.Close())
		}
	}()
	seen := proto.Zxid(0)
	if s.etcd != nil {
		seen = s.etcd.openCurrent()
	}
	member := s.cfg.Distributed()
	info, err := s.readHistory(&disk, seen)
	if reason, damaged := storage.CorruptionReason(err); damaged && member {
		info, err = s.withoutHistory(&disk, reason)
	} else if err != nil && !member {
		err = withHint(err)
	}
	if err != nil {
		return disk, err
	}
	lost, err := s.restoreEtcd(info)
	if err != nil {
		return disk, err
	}
	if member {
		if !disk.Lost {
			disk.AcceptedEpoch, disk.CurrentEpoch, err = readEpochs(s.store, s.cfg.DataDir, s.rep.Applied().Epoch())
		}
		if err != nil {
			return disk, err
		}
		disk.Lost = disk.Lost || lost || info.LastZxid < 0
	} else if err := s.rep.Lead(); err != nil {
		return disk, err
	}
	// Write no snapshot while etcd transactions wait to be confirmed: they are only in the log.
	if s.rep.EtcdWaiting() == 0 && !info.HasSnapshot && info.LastZxid >= 0 || s.rep.Counts().Orphans > 0 {
		// At the next start, a log without a snapshot would be refused, because the rest of the
		// directory might have been lost. If Lead has removed ephemeral nodes of unknown sessions,
		// the snapshot is needed because no transaction records that.
		if _, err := s.store.WriteSnapshot(s.rep.Image()); err != nil {
			return disk, err
		}
	}
	s.metrics.DBInitTime.Observe(time.Since(start).Milliseconds())
	if info.Txns > 0 {
		s.metrics.StartupTxnsLoaded.Observe(int64(info.Txns))
	}
	s.reportDigestMismatches()
	s.warnAboutTTL()
	s.log.Info("state restored", zap.Stringer("zxid", s.rep.Applied()), zap.Stringer("snapshot", info.SnapshotZxid),
		zap.Int("transactions", info.Txns), zap.Int("znodes", s.rep.Tree().NodeCount()),
		zap.Int("sessions", s.rep.Sessions().Len()), zap.Duration("took", time.Since(start)))
	return disk, nil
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

// readHistory creates a replica and restores its state up to the last transaction in the log. It
// also fills disk.Log. etcdSeen is the zxid of the last transaction that the etcd key space
// contains.
func (s *Server) readHistory(disk *replica.Disk, etcdSeen proto.Zxid) (storage.Restored, error) {
	s.rep = replica.New(replicaOptions(s.cfg))
	s.rep.Advance(s.clock())
	s.rep.EtcdSeen(etcdSeen)
	disk.Log = zab.NewCommitLog(s.cfg.Quorum.CommitLogCount)
	member := s.cfg.Distributed()
	info, err := s.store.Restore(s.rep.Loader(), func(hdr *proto.TxnHeader, txn, body []byte) error {
		if member {
			if err := disk.Log.Append(zab.Txn{Zxid: hdr.Zxid, Data: slices.Clone(txn)}); err != nil {
				return err
			}
		}
		s.replayBytes += int64(len(txn))
		return s.rep.Replay(hdr, body)
	})
	if err == nil {
		err = s.rep.DigestError()
	}
	return info, err
}

// restoreEtcd brings the etcd key space to the same transaction as the replica. If a member has
// lost its key space, restoreEtcd returns true, and the leader sends a new one.
func (s *Server) restoreEtcd(info storage.Restored) (lost bool, err error) {
	if s.etcd == nil {
		return false, nil
	}
	err = s.etcd.restore(info)
	switch {
	case errors.Is(err, errSpaceLost) && s.cfg.Distributed():
		s.log.Error("this server does not vote until it has received the leader's state",
			zap.Error(err))
		return true, nil
	case errors.Is(err, errSpaceLost):
		return false, s.etcd.addRepairHint(err)
	case err != nil || s.cfg.Distributed():
		return false, err
	}
	return false, s.etcd.applyCommitted()
}

// readEpochs reads the epoch files. If they do not exist, both epochs are that of the last
// transaction (docs/protocol/zab.md#durability).
func readEpochs(store *storage.Store, dataDir string, last proto.Epoch) (accepted, current proto.Epoch, err error) {
	if accepted, err = orEpoch(store.AcceptedEpoch, last); err != nil {
		return 0, 0, err
	}
	if current, err = orEpoch(store.CurrentEpoch, last); err != nil {
		return 0, 0, err
	}
	// The history of an epoch becomes durable before the epoch file does.
	current = max(current, last)
	if accepted < current {
		return 0, 0, fmt.Errorf("%s: acceptedEpoch is %d, but must be at least currentEpoch, %d: "+
			"the directory is damaged or contains files of several servers", versionDir(dataDir),
			accepted, current)
	}
	return accepted, current, nil
}

func orEpoch(read func() (proto.Epoch, error), otherwise proto.Epoch) (proto.Epoch, error) {
	e, err := read()
	if errors.Is(err, fs.ErrNotExist) {
		return otherwise, nil
	}
	return e, err
}
