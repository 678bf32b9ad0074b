package sim

import (
	"errors"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/replicastore"
	"zebu/zab"
	"zebu/znode"
)

// start starts the process.
func (h *Host) start() {
	if h.up || h.keptOff || h.isSpare {
		return
	}
	w := h.w
	h.generation++
	generation, turn := h.generation, h.runMember
	h.scheduledRun = func() {
		if h.generation == generation {
			h.whenRunning(turn)
		}
	}
	h.up, h.off, h.paused = true, false, false
	h.startedAt, h.faulty = w.now, false
	if h.nextClockRate != 0 {
		h.clockRate = h.nextClockRate
	}
	for _, e := range h.halfOpen {
		e.push(eof{}, 0)
	}
	h.halfOpen = nil
	d, err := h.restore()
	switch {
	case errors.Is(err, vfs.ErrCrashed), err != nil && h.faulty:
		w.tracef("%d does not start: %v", h.id, err)
		h.stop(errors.Is(err, vfs.ErrCrashed))
		w.after(Time(w.intn(int(Second))), h.start)
		return
	case err != nil && h.corrupt != "":
		h.replaceDisk(err)
		return
	case err != nil:
		w.recordFailure("server %d does not start: %v", h.id, err)
		h.up = false
		return
	}
	if z := w.check.missingTxn(h, h.rep.Applied()); z != 0 && !h.lost {
		w.recordFailure("server %d had %s, but starts at %s without %s (damaged: %q)",
			h.id, lazyZxid(h.logged), lazyZxid(h.rep.Applied()), lazyZxid(z), h.corrupt)
		h.up = false
		return
	}
	w.tracef("%d starts at %s, epochs %d and %d",
		h.id, lazyZxid(h.rep.Applied()), d.AcceptedEpoch, d.CurrentEpoch)
	w.addToHash(uint64(h.id), uint64(h.rep.Applied()))
	w.check.checkAcceptedEpoch(h, d.AcceptedEpoch)
	w.check.checkState(h)
	h.m = replica.NewMember(h.memberOptions(), h.rep, d)
	h.lastSnapshot, h.logged = h.rep.Applied(), h.rep.Applied()
	h.entered, h.role = d.CurrentEpoch, proto.Looking
	h.touchedAt = 0
	h.input(h.m.Start)
	h.scheduleTick()
	h.syncMark()
}

func (h *Host) replicaOptions() replica.Options {
	return replica.Options{
		ServerID:          h.id,
		KeySeed:           h.keySeed(),
		NewEnsembleID:     strings.ReplaceAll(h.keySeed(), " ", "-"),
		DerivedPasswords:  h.derivesPasswords(),
		Tick:              h.w.o.Tick,
		MinSessionTimeout: minSessionTimeout,
		MaxSessionTimeout: maxSessionTimeout,
		ReapInterval:      300,
		ReapPerCheck:      100,
		StrictDigest:      h.foreignUntil == 0,
		Znode: znode.Options{
			Reconfig:      h.w.o.mayReconfigure(),
			ExtendedTypes: h.w.o.Reaping,
			Keeper:        h.w.o.Keeper&(1<<h.id) != 0,
			MaxBuffer:     1 << 20,
		},
		Etcd:          h.w.o.EtcdUsers > 0,
		AllEtcd:       h.w.o.allEtcd,
		SyncLimit:     h.w.o.SyncLimit,
		LocalSessions: h.w.o.LocalSessions,
		UpgradeLocal:  h.w.o.LocalSessions,
	}
}

func (h *Host) memberOptions() replica.MemberOptions {
	o := &h.w.o
	cache := 0
	if o.ObserverMasters {
		cache = 16 << 10
	}
	syncs := 0
	if o.OneSync {
		syncs = 1
	}
	return replica.MemberOptions{
		FastFailover:    o.SlowFailover&(1<<h.id) == 0,
		EarlyCommit:     o.earlyCommit&(1<<h.id) != 0,
		MinSilence:      o.minSilence,
		Priority:        o.priorityOf(h),
		SettleTime:      1500,
		ReadOnly:        o.ReadOnly,
		Oracle:          o.Oracle,
		ObserverCache:   cache,
		LastCounter:     o.LastCounter,
		SnapSync:        o.SnapSync,
		EpochWait:       o.EpochWait,
		MaxSnapSyncs:    syncs,
		MaxDiffSyncs:    syncs,
		ID:              h.id,
		Committed:       h.config,
		LastSeen:        h.lastSeenConfig,
		Reconfig:        o.mayReconfigure(),
		Rules:           quorum.Rules{MultiAddress: o.allEtcd},
		SendWindow:      o.SendWindow,
		LogSync:         o.LogSync,
		MaxNotification: o.MaxNotification,
		Timing:          zab.Timing{Tick: o.Tick, InitLimit: o.InitLimit, SyncLimit: o.SyncLimit},
	}
}

// open opens the files on the disk.
func (h *Host) open(disk vfs.FS) (err error) {
	opt := storage.DefaultOptions("/data")
	opt.FS, opt.PreallocBytes, opt.LogSizeLimit, opt.MaxRecord = disk, 8<<10, h.w.o.LogSize, 1<<20
	opt.FsyncWarn, opt.AutoCreateDB = 0, !h.diskReplaced
	opt.Compression = h.w.o.Compression
	if h.w.o.OwnLogDir {
		opt.LogDir = "/log"
	}
	if h.store, err = storage.Open(opt); err != nil {
		return err
	}
	h.history = &replicastore.History{
		Store:    h.store,
		SyncKeys: h.syncEtcd,
		Replica:  h.replicaOptions(),
		Member:   true,
		Replayed: func(r *replica.Replica, before proto.Zxid) {
			h.rep = r
			h.w.check.checkApplied(h, before)
		},
	}
	if h.w.o.EtcdUsers > 0 {
		h.history.Keys = &replicastore.Keys{
			FS:      opt.FS,
			Dir:     dataDir,
			Engine:  h.keys,
			Options: mvcc.Options{Quota: -1},
		}
	}
	return nil
}

// restore opens the disk and reads the state.
func (h *Host) restore() (d replica.Disk, err error) {
	if err := h.open(vfs.NewFaulty(h.disk, h.inject)); err != nil {
		return d, err
	}
	r, err := h.history.Recover(h.clock())
	if err != nil {
		return d, err
	}
	h.rep, h.etcd, h.voting = r.Replica, r.Keys, r.Disk.VotingRecord
	h.checkRecovered(r)
	return r.Disk, nil
}

// checkRecovered checks that a start reports only damage that exists.
func (h *Host) checkRecovered(r *replicastore.Recovered) {
	w := h.w
	if r.Damage != "" {
		w.tracef("%d has a damaged history: %s", h.id, r.Damage)
		// A crash has interrupted the snapshot that replaces a history which the operator gave up.
		diverged := w.dismissed && strings.HasPrefix(r.Damage, "it differed from")
		w.keysMayDiffer = w.keysMayDiffer || (diverged && r.Disk.KeysDiffer)
		if h.corrupt == "" && !h.lost && !diverged {
			w.recordFailure("server %d reports damage, but there is none: %s", h.id, r.Damage)
		}
		if h.corrupt != "" {
			w.check.count("damage noticed")
		}
		h.lost, h.logged, h.entered, h.corrupt = true, 0, 0, ""
	}
	// A damaged snapshot or log can look like the end of the history.
	expected := h.keysChanged || h.corrupt != ""
	if r.BadKeys != nil {
		w.tracef("%d cannot use its keys: %s", h.id, r.BadKeys.Problem)
		w.check.count("keys refused")
		if !expected {
			w.recordFailure("server %d refuses its own keys: %s", h.id, r.BadKeys.Problem)
		}
	} else if r.OldKeys {
		w.check.count("old keys caught up")
		if !expected {
			w.recordFailure("server %d has etcd keys that are older than its snapshot at %s",
				h.id, lazyZxid(r.Info.SnapshotZxid))
		}
	}
}
