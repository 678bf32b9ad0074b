package sim

import (
	"fmt"
	"math/rand/v2"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/replicastore"
	"zebu/zab"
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
	voting  replica.VotingRecord // as on the disk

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

func (h *Host) clock() replica.Clock {
	return replica.Clock{
		Mono: h.mono(),
		Wall: wallBase + proto.Millis(h.w.now/Millisecond) + h.wallOffset,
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

// lazyZxid formats a zxid as epoch and counter, and only when it is printed. Formatting is
// expensive, and most traces are never read.
type lazyZxid proto.Zxid

func (z lazyZxid) String() string {
	return fmt.Sprintf("%d:%d", proto.Zxid(z).Epoch(), proto.Zxid(z).Counter())
}
