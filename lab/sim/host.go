package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"syscall"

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

// wallBase is the start time of the wall clock in milliseconds.
const wallBase proto.Millis = 1_700_000_000_000

// Host is a server: a machine with a disk, and a process while it is up.
type Host struct {
	w        *World
	id       proto.ServerID
	index    int // among the servers
	node     int // its number in the network
	observer bool
	// hasFollowed says that it has ever had a role in which it logs proposals.
	hasFollowed bool
	isSpare     bool // it must be added before it can start
	isInvited   bool // a member has been asked to add it

	diskDelay  Time   // added to each sync
	linkDelay  []Time // added to each message, by the index of its receiver
	steadyDisk bool   // its syncs differ by a twentieth of their mean, and not by half

	disk      *vfs.Crashing
	firstCopy diskCopy // the operator's first copy of the disk, if any
	// The disk was replaced with an empty one, so its history may be incomplete.
	diskReplaced    bool
	lost            bool        // the disk has not received the state of a leader since then
	up              bool        // the process is running
	logged          proto.Zxid  // the last transaction that is certainly on the disk
	entered         proto.Epoch // the last current epoch that is certainly on the disk
	epochs          epochRecord
	off             bool // the machine is off, so others do not get connection errors
	keptOff         bool // the operator lets no earlier fault start the process
	paused          bool
	portBlocked     bool     // nothing reaches its quorum port
	suspended       Time     // when the clock stopped, or 0
	onResume        []func() // calls that wait until the process resumes
	generation      int      // changes when a process starts or ends
	startedAt       Time
	wallOffset      proto.Millis // offset of the wall clock
	clockRate       Time         // speed of the monotonic clock; 1000 is correct
	nextClockRate   Time         // speed after the next start; 0 for no change
	faulty          bool         // the disk has had an error since the process started
	opsUntilFault   int          // number of operations until the next disk error, if positive
	faultOp         vfs.Op       // the operation that fails; "" for any
	failsTwice      bool         // the next one fails too, so that a read finds damage
	full            bool         // the disk is full
	corrupt         string       // a damaged file, or ""
	oldAddressUntil []Time       // until when each other server still uses the old address

	// foreignUntil is not 0 if the server has had a history that the operator has given up. The
	// checkers do not know its states before this zxid.
	foreignUntil proto.Zxid

	clockStoppedUntil Time // the end of the last suspension of the machine, or 0

	config         *quorum.Config // in the dynamic configuration file
	inputConfig    *quorum.Config // was in force when the inputs of this iteration arrived
	lastSeenConfig *quorum.Config // in the file for the next configuration, or nil

	keys   keyEngine
	etcd   *replicastore.OpenKeys // the key space in use, or nil
	staged *replicastore.OpenKeys // received with a snapshot
	// keysChanged says that an operator has changed the keys or their log, and that the server has
	// not served since.
	keysChanged bool

	history *replicastore.History
	store   *storage.Store
	rep     *replica.Replica
	m       *replica.Member
	voting  replica.Voting // as on the disk

	role         proto.PeerState
	roleChanges  int // number of role changes
	early        earlyRole
	service      serviceRecord
	openCalls    []*etcdOp      // that the process has not answered
	electedIn    *quorum.Config // its committed configuration when its role began
	followedAt   Time           // when it sent the newest packet that a leader has got
	leaderLink   *link
	links        []*link
	newLinks     []*link // links whose other side has not sent its id yet
	clients      []*clientConn
	pendingVotes []*proto.Notification
	// Connections whose other ends have not noticed yet that this server was switched off.
	halfOpen []*endpoint

	writes        []zab.Write
	writing       bool
	queuedAtStart int  // the number of writes when the current job began
	hangsUntil    Time // the disk completes no write before this time
	current       job
	snapshots     []hostSnapshot
	rollLog       bool
	snapshotImage *replica.Image
	lastSnapshot  proto.Zxid // the last snapshot that was started
	runScheduled  bool
	scheduledRun  func()       // calls runMember unless the process has ended
	wakeAt        proto.Millis // when the member needs the next tick, or 0
	touchedAt     proto.Millis // when the replica last learned of its clients' activity
	alarm         proto.Millis // time of the scheduled check of wakeAt, or 0
}

func newHost(w *World, index int) *Host {
	h := &Host{
		w:         w,
		clockRate: 1000,
		config:    w.config,
		id:        proto.ServerID(index + 1),
		index:     index,
		node:      index,
		observer:  index >= w.o.Voters,
	}
	h.isSpare = w.config.Member(h.id) == nil
	h.emptyDisk()
	n := w.o.Voters + w.o.Observers
	h.linkDelay = make([]Time, n)
	h.links = make([]*link, n)
	h.pendingVotes = make([]*proto.Notification, n)
	h.oldAddressUntil = make([]Time, n)
	return h
}

// Directories on the disk of a server.
const (
	dataDir = "/data/version-2"
	keysDir = dataDir + "/etcd"
)

// emptyDisk gives the server an empty disk with its own source of random choices.
func (h *Host) emptyDisk() {
	h.disk = vfs.NewCrashing(rand.New(rand.NewPCG(h.w.rng.Uint64(), uint64(h.id))).IntN)
	h.keys = keyEngine{h, map[string]*keyStorage{}}
}

func (h *Host) mono() proto.Millis {
	return proto.Millis((h.w.now - h.startedAt) * h.clockRate / 1000 / Millisecond)
}

// until returns how long it takes until the server's monotonic clock shows the time at.
func (h *Host) until(at proto.Millis) Time {
	return max(0, h.startedAt+(Time(at)*Millisecond*1000+h.clockRate-1)/h.clockRate-h.w.now)
}

// errDevice is an error that a disk may return at any time.
const errDevice = syscall.EIO

// inject makes an operation on the disk fail.
func (h *Host) inject(op vfs.Op, name string) *vfs.Fault {
	h.failBetweenSteps(op, name)
	h.disk.FailSyncs(false)
	needsSpace := op == vfs.OpWrite || op == vfs.OpPreallocate || op == vfs.OpCreate
	if h.full && needsSpace && h.w.chance(2) {
		h.faulty = h.faulty || op != vfs.OpPreallocate // smaller writes may still succeed
		h.w.check.count("disk full")
		return &vfs.Fault{Err: syscall.ENOSPC, Short: h.w.intn(1000)}
	}
	if h.faultOp != "" && op != h.faultOp {
		return nil
	}
	h.opsUntilFault--
	if h.opsUntilFault != 0 {
		return nil
	}
	h.faulty = true
	h.w.check.count("disk errors")
	if h.failsTwice {
		h.failsTwice, h.opsUntilFault, h.corrupt = false, 1, name
	}
	if op == vfs.OpSync {
		h.disk.FailSyncs(true)
		return nil
	}
	return &vfs.Fault{Err: errDevice, Short: h.w.intn(1000)}
}

func (h *Host) clock() replica.Clock {
	return replica.Clock{
		Mono: h.mono(),
		Wall: wallBase + proto.Millis(h.w.now/Millisecond) + h.wallOffset,
	}
}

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
	h.rep, h.etcd, h.voting = r.Replica, r.Keys, r.Disk.Voting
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

// Crash ends the process. If power is true, the machine is switched off. Data that was not synced
// may then be lost, and the other ends of connections are not notified.
func (h *Host) Crash(power bool) {
	if !h.up {
		return
	}
	h.w.tracef("%d crashes, power %t", h.id, power)
	if h.writing && h.w.chance(2) { // a part of the current write may reach the disk
		h.disk.CrashAfter(h.w.intn(8))
		h.takeWrites()
		_ = h.runJob()
	}
	h.stop(power)
}

func (h *Host) stop(power bool) {
	h.generation++
	h.up, h.off, h.paused, h.suspended = false, power, false, 0
	if power {
		h.disk.Crash()
		h.keys.crash()
	} else {
		h.disk.Kill()
	}
	h.onResume, h.runScheduled = nil, false
	h.writes, h.writing = nil, false
	h.wakeAt, h.alarm = 0, 0
	h.rollLog, h.snapshotImage = false, nil
	h.closeLinks(power)
	h.closeElectionConns(power)
	for _, c := range h.clients {
		h.closeConn(c.e, power)
	}
	h.clients = nil
	clear(h.pendingVotes)
	h.role = proto.Looking
	h.snapshots, h.openCalls, h.service = nil, nil, serviceRecord{}
	h.m, h.rep, h.store, h.history, h.etcd, h.staged = nil, nil, nil, nil, nil, nil
	h.w.addToHash(uint64(h.id), uint64(h.generation))
}

// closeConn closes a connection. If silent is true, the other end is not notified.
func (h *Host) closeConn(e *endpoint, silent bool) {
	if !e.open {
		return
	}
	if !silent {
		e.close(true)
		return
	}
	e.closeWithoutReset()
	h.halfOpen = append(h.halfOpen, e)
}

// LoseDisk replaces the disk of a stopped server with an empty one.
func (h *Host) LoseDisk() {
	h.w.tracef("%d has lost its disk", h.id)
	h.emptyDisk()
	h.diskReplaced, h.lost, h.logged, h.entered, h.corrupt = true, true, 0, 0, ""
	h.epochs = epochRecord{}
	if current := h.w.check.config; h.w.o.hasSpares() && current.Member(h.id) != nil {
		h.config, h.lastSeenConfig = current, nil // it was on the disk; the others tell it again
	}
	if h.w.o.Reconfigure > 0 && !h.w.dismissed {
		h.w.check.count("disks lost while members change")
	}
}

// replaceDisk replaces the disk when a server reports a damaged file, as an operator does.
func (h *Host) replaceDisk(err error) {
	h.w.tracef("%d does not start: %v", h.id, err)
	if !strings.Contains(err.Error(), "/version-2") {
		h.w.recordFailure("server %d does not report which file is damaged: %v", h.id, err)
	}
	h.w.check.count("damage noticed")
	h.stop(true)
	h.LoseDisk()
	h.w.after(Second, h.start)
}

// corruptFile damages a file of a server.
func (h *Host) corruptFile(r random) {
	files := append(h.files("snapshot."), h.files("log.")...)
	if len(files) == 0 {
		return
	}
	name := files[r.intn(len(files))]
	length := h.disk.Length(name)
	if !r.chance(3) { // most old files are never read again, and most of a new log is unused
		name = files[len(files)-1]
		length = h.disk.Length(name) / r.oneOf(1, 8, 64)
	}
	if r.chance(6) {
		h.damageEpoch(r)
		return
	}
	h.damage(r, name, r.intn(length))
}

// flipBit flips a bit in a file.
func (h *Host) flipBit(name string, at int) {
	if h.disk.Corrupt(name, int64(at)) {
		h.w.tracef("%d: a bit in %s flips", h.id, name)
		h.corrupt = name
	}
}

// files returns the snapshots or logs whose names have the prefix, in order.
func (h *Host) files(prefix string) (files []string) {
	for _, dir := range []string{"/data/version-2/", "/log/version-2/"} {
		for _, name := range h.disk.Files(dir) {
			if strings.HasPrefix(name, prefix) {
				files = append(files, dir+name)
			}
		}
	}
	return files
}

// changeAddress changes the address of a server. The other servers learn the new address at
// different times, and are not notified that their connections have ended.
func (h *Host) changeAddress(r random) {
	if !h.up || h.paused {
		return
	}
	h.w.tracef("%d has another address", h.id)
	for i := range h.oldAddressUntil {
		h.oldAddressUntil[i] = h.w.now + Time(r.intn(int(3*Second)))
	}
	for _, l := range append([]*link{h.leaderLink}, h.links...) {
		if l != nil {
			l.e.closeWithoutReset()
			l.onClose()
		}
	}
	if h.up {
		h.closeElectionConns(true)
		h.halfOpen = nil
	}
}

// canConnect reports whether a server has the current address of another one.
func (w *World) canConnect(from, to *Host) bool { return w.now >= to.oldAddressUntil[from.index] }

// Pause stops the process until Resume, as SIGSTOP does.
func (h *Host) Pause() {
	if h.up && !h.paused {
		h.w.tracef("%d paused", h.id)
		h.paused = true
	}
}

// Suspend stops the machine and its monotonic clock until Resume.
func (h *Host) Suspend() {
	h.Pause()
	h.suspended = h.w.now
}

// Resume continues a paused process.
func (h *Host) Resume() {
	if !h.paused {
		return
	}
	if h.suspended != 0 {
		h.startedAt += h.w.now - h.suspended
		h.suspended, h.clockStoppedUntil = 0, h.w.now
	}
	h.w.tracef("%d resumes", h.id)
	h.paused = false
	if h.role == proto.Leading {
		h.w.check.timeoutStarts = append(h.w.check.timeoutStarts, h.w.now)
	}
	missed := h.onResume
	h.onResume = nil
	generation := h.generation
	for _, do := range missed {
		if h.generation == generation {
			do()
		}
	}
}

// whenRunning calls do in the process, now or when it is no longer paused.
func (h *Host) whenRunning(do func()) {
	if h.paused {
		h.onResume = append(h.onResume, do)
	} else {
		do()
	}
}

// later calls do in the process after some time, unless the process has ended.
func (h *Host) later(d Time, do func()) {
	generation := h.generation
	h.w.after(d, func() {
		if h.generation == generation {
			h.whenRunning(do)
		}
	})
}

// askOracle asks the oracle at regular intervals.
func (h *Host) askOracle() {
	if h.w.o.Oracle && h.m.AsksOracle() {
		h.m.SetOracleAnswer(h.w.grants(h))
		h.later(Time(h.w.o.Tick)*Millisecond/2, func() { h.input(func() {}) })
	}
}

// grants is the oracle of an ensemble of two servers. It lets one server continue alone while the
// other one is down. Until both have the same history again, it gives this permission only to the
// same server.
func (w *World) grants(h *Host) bool {
	if !w.mayContinueAlone(h) {
		return false
	}
	if w.oracleGrantedTo == 0 {
		w.oracleGrantedTo = h.id
		w.check.count("oracle's grants")
	}
	return true
}

// resetOracleIfBothServe ends the oracle's grant if both servers serve, and have logged all that
// is committed.
func (w *World) resetOracleIfBothServe() {
	for _, h := range w.hosts {
		if !h.up || !h.m.Serving() || !w.check.contains(h.logged, w.check.lastCommitted()) {
			return
		}
	}
	w.oracleGrantedTo = 0
	w.check.count("reunions")
}

// snapshot starts a snapshot if it is time for one.
func (h *Host) snapshot() {
	z := h.rep.Applied()
	tooSoon := z.Epoch() == h.lastSnapshot.Epoch() && int(z-h.lastSnapshot) < h.w.o.SnapshotEvery
	if !h.m.Serving() || h.snapshotImage != nil || tooSoon || z == h.lastSnapshot {
		return
	}
	img := h.rep.Image()
	h.snapshotImage, h.lastSnapshot, h.rollLog = img, z, !h.w.chance(4)
	h.later(Time(h.w.intn(int(50*Millisecond))), func() {
		if h.snapshotImage == img {
			h.finishSnapshot()
		}
	})
}

func (h *Host) finishSnapshot() {
	img := h.snapshotImage
	h.snapshotImage = nil
	_, err := h.history.Snapshot(img)
	if err == nil && h.w.chance(3) {
		err = h.purge()
	}
	h.w.tracef("%d snapshot %s (%v)", h.id, lazyZxid(img.Zxid()), err)
	// the previous snapshot remains valid
	if err != nil && h.faulty && !errors.Is(err, vfs.ErrCrashed) {
		return
	}
	h.handleDiskError(err)
}

// handleDiskError handles the result of a disk operation. After an error it ends the process and
// returns false.
func (h *Host) handleDiskError(err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, vfs.ErrCrashed), h.faulty, h.corrupt != "":
		h.w.tracef("%d ends: %v", h.id, err)
		h.stop(errors.Is(err, vfs.ErrCrashed))
		h.w.after(Time(h.w.intn(int(Second))), h.start)
	default:
		h.w.recordFailure("server %d: %v", h.id, err)
	}
	return false
}

// lazyZxid formats a zxid as epoch and counter, and only when it is printed. Formatting is
// expensive, and most traces are never read.
type lazyZxid proto.Zxid

func (z lazyZxid) String() string {
	return fmt.Sprintf("%d:%d", proto.Zxid(z).Epoch(), proto.Zxid(z).Counter())
}
