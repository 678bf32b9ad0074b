package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"zebu/proto"
	"zebu/storage"
)

// Plan is an ensemble and a list of faults. [NewPlan] makes a random plan from a seed. A failing
// plan can be made smaller by removing faults.
type Plan struct {
	Seed    uint64
	Noise   uint64 // selects other random values for what is not in the plan, such as latencies
	Options Options
	Length  Time // how long the first phase lasts, in which the faults happen
	Long    bool // faults last for seconds
	Faults  []Fault
}

// Fault is one fault. Its salt and the state of the ensemble at that time determine the server and
// the details.
type Fault struct {
	Index  int // its index in the original plan
	At     Time
	Kind   Kind
	salt   uint64
	moment moment // what it waits for after At
}

func (f Fault) String() string { return fmt.Sprintf("%d: %v at %v", f.Index, f.Kind, f.At) }

// Kind is a kind of fault.
type Kind uint8

// The kinds of faults.
const (
	CrashProcess Kind = iota
	PowerFailure      // one machine loses power
	CrashAll
	CrashLeader
	CrashAfterRoleChange // for some time, servers crash after they have changed their role
	PauseProcess         // or suspend the machine
	Isolation            // one server is cut off, perhaps in one direction
	Cut                  // between two servers, perhaps in one direction
	SlowLink
	BrokenConnection
	LostDisk
	PowerFailureMidway // between two operations of a server on its disk
	ClockJump
	ClientStorm // clients leave their servers
	ClockDrift
	DiskError
	FullDisk
	BitFlip       // a bit flips in a file, or the file is damaged in another way
	AddressChange // a server gets another address; the others learn it later
	Reconfiguration
	WipedDisk              // an operator wipes it; the server does not know that it had data
	OldKeys                // the etcd keys are damaged, removed, or replaced with an old copy
	OldDisk                // an operator restores an old copy of a whole disk
	PowerFailureInRecovery // for some time, during starts, snapshots and truncations
	OldQuorum              // at the end of the run, an operator restores old copies on a quorum
	Survivor               // at the end, one server is recovered, and the others join it
	LastingFault           // at the end, one more fault lasts while writes must succeed
	hangingDisk
	nearlyFullDisk // the server avoids leading
	blockedPort    // nothing reaches the quorum port of a server
	leaderMove
	sessionEnd  // an administrator orders it
	editedLines // at the end, an operator shrinks and grows the ensemble in zoo.cfg
	kinds
)

// isDrawn reports whether faults of this kind happen at random times in any ensemble.
func (k Kind) isDrawn() bool { return k < Reconfiguration || (k > LastingFault && k < sessionEnd) }

func (k Kind) String() string {
	return [...]string{
		"a process crashes", "the power of a machine fails", "everything crashes",
		"the leader crashes", "servers crash in a new role", "a process pauses",
		"a server is isolated", "two servers are cut off from each other", "a link is slow",
		"a connection breaks", "a disk is lost", "the power fails midway", "a wall clock jumps",
		"clients move", "a clock drifts", "a disk fails", "a disk is full",
		"a bit flips", "an address changes", "a reconfiguration",
		"a disk is wiped", "old keys are restored", "an old disk is restored",
		"the power fails during recoveries", "a quorum is restored", "a survivor is recovered",
		"a fault lasts", "a disk hangs", "a disk is almost full", "a quorum port is blocked",
		"the leader moves", "a session is ended", "the server lines are edited",
	}[k]
}

// NewPlan makes a random plan.
func NewPlan(seed uint64) *Plan {
	r := newRandom(seed, 0x6d6978)
	p := &Plan{Seed: seed, Options: randomOptions(r)}
	p.Options.minSilence = proto.Millis(newRandom(seed, 0x7369).oneOf(0, 0, 0, 300, 2000))
	if r := newRandom(seed, 0x7072); r.chance(5) && !p.Options.SnapSync {
		p.Options.priorities = r.Uint64()
	}
	p.Options.drawEarlyCommit(newRandom(seed, 0x6563))
	operator := newRandom(seed, 0x6f70)
	withOperator := p.Options.chooseOperator(operator)
	weights, total := randomWeights(r)
	p.Long = r.chance(4) || p.Options.Oracle
	p.Length = Time(r.oneOf(10, 20, 40)) * Second
	if p.Options.Think < 10*Millisecond { // enough happens in a short time
		p.Length = 10 * Second
	}
	every := Time(r.oneOf(200, 500, 1000, 3000)) * Millisecond
	overlaps := !r.chance(4)
	for at := 2 * Second; at < p.Length && total > 0; at += every/2 + Time(r.intn(int(every)+1)) {
		p.add(r, at, pick(weights, r.intn(total)))
		if overlaps && r.chance(2) {
			p.add(r, at, pick(weights, r.intn(total)))
			p.Faults[len(p.Faults)-1].moment = p.Options.drawMoment(r)
			at += every // the ensemble needs time for writes too
		}
	}
	if every := p.Options.Reconfigure; every > 0 {
		for at := 2 * Second; at < p.Length; at += every/2 + Time(r.intn(int(every)+1)) {
			p.add(r, at, Reconfiguration)
		}
	}
	if !r.chance(4) {
		p.add(r, p.Length, LastingFault)
	}
	if withOperator {
		p.addOperator(operator)
	}
	p.addEditedLines(newRandom(seed, 0x6c696e65))
	p.addSessionEnds(newRandom(seed, 0x656e64))
	return p
}

// chooseOperator reports whether a plan has an operator. Most plans with the etcd API have one, and
// some of the others. It changes the options so that the ensemble can survive the operator.
func (o *Options) chooseOperator(r random) bool {
	mayChange := o.Reconfigure > 0 && r.chance(2) // down to one voter, which no operator may touch
	if mayChange {
		return false
	}
	if o.EtcdUsers > 0 && !r.chance(4) {
		o.Voters, o.Oracle = max(3, o.Voters), false
		o.SnapshotEvery = min(o.SnapshotEvery, 100)
		o.keepVoters()
		return true
	}
	o.keepVoters()
	return o.Voters > 2 && r.chance(2)
}

// keepVoters lets an ensemble that is reconfigured survive the loss of a disk.
func (o *Options) keepVoters() {
	if o.Reconfigure > 0 {
		o.keepsVoters, o.Groups = true, 0
		o.Voters = max(o.Voters, keptVoters)
		o.Observers = max(o.Observers, keptVoters+1-o.Voters)
	}
}

// drawMoment returns a moment that the ensemble can reach.
func (o *Options) drawMoment(r random) moment {
	if o.Reconfigure > 0 && r.chance(3) {
		return inReconfiguration
	}
	return inElection + moment(r.intn(int(inReconfiguration-inElection)))
}

// addOperator adds the faults of an operator.
func (p *Plan) addOperator(r random) {
	kinds := []Kind{
		WipedDisk, OldKeys, OldKeys, OldKeys, OldDisk, OldDisk, OldDisk,
		PowerFailureInRecovery, PowerFailureInRecovery,
	}
	for at := 2 * Second; at < p.Length; at += Time(r.intn(int(2 * Second))) {
		p.add(r, at, kinds[r.intn(len(kinds))])
	}
	// With weights, an empty server could be a quorum.
	if p.Options.Groups == 0 && r.intn(5) < 2 {
		p.add(r, p.Length, Survivor)
	} else {
		p.add(r, p.Length, OldQuorum)
	}
}

// addEditedLines ends a plan with static server lines by editing them. That sometimes replaces the
// operator's disaster.
func (p *Plan) addEditedLines(r random) {
	if o := &p.Options; o.mayReconfigure() || o.Oracle || o.Voters+o.Observers == 1 {
		return
	}
	at := slices.IndexFunc(p.Faults, func(f Fault) bool {
		return f.Kind == OldQuorum || f.Kind == Survivor
	})
	if at < 0 {
		p.add(r, p.Length, editedLines)
	} else if r.chance(4) {
		p.Faults[at].Kind = editedLines
	}
}

func (p *Plan) add(r random, at Time, k Kind) {
	p.Faults = append(p.Faults, Fault{Index: len(p.Faults), At: at, Kind: k, salt: r.Uint64()})
}

func randomOptions(r random) Options {
	o := DefaultOptions()
	o.Voters = r.oneOf(1, 2, 2, 2, 3, 3, 3, 3, 3, 4, 4, 5, 5, 6, 7)
	o.Observers = r.oneOf(0, 0, 0, 1, 2)
	o.Clients = r.oneOf(2, 3, 5, 8)
	o.Keys = r.oneOf(1, 2, 4, 6)
	o.Pipeline = r.oneOf(1, 2, 5, 20)
	o.Think = Time(r.oneOf(2, 5, 20, 50, 100)) * Millisecond
	o.calmThink = Time(o.Clients) * 10 * Millisecond
	o.LogSync = !r.chance(4)
	o.Tick = proto.Millis(r.oneOf(100, 200, 500))
	o.InitLimit = r.oneOf(5, 10)
	o.SyncLimit = r.oneOf(2, 5)
	o.SessionTimeout = int32(r.oneOf(2, 4, 10)) * int32(o.Tick)
	o.Latency = Time(r.oneOf(100, 500, 1000, 5000, 20000))
	o.Fsync = Time(r.oneOf(100, 1000, 10000, 40000))
	o.Turn = Time(r.oneOf(0, 100, 1000, 5000))
	// Shorter sessions would expire before they are established.
	o.SessionTimeout = max(o.SessionTimeout, int32(15*(o.Latency+o.Fsync)/Millisecond))
	// A lease takes four messages, on links that are busy, and must arrive within a third of that.
	o.SessionTimeout = max(o.SessionTimeout, int32(60*o.Latency/Millisecond))
	// With a lower limit, learners could not write the missing transactions in time.
	o.InitLimit = max(o.InitLimit, int(30*(o.Latency+o.Fsync)/Millisecond/Time(o.Tick)))
	// With a lower limit, learners could not reply in time.
	o.SyncLimit = max(o.SyncLimit, int(20*(o.Latency+o.Fsync)/Millisecond/Time(o.Tick)))
	o.SnapshotEvery = r.oneOf(20, 100, 1000)
	o.LogSize = int64(r.oneOf(2, 16, 256)) << 10
	o.SendWindow = o.Keys * o.Keys * o.Keys * o.Pipeline // from no transaction to dozens
	if o.SnapshotEvery == 100 {                          // a third of the runs
		o.CongestEvery = 1 + o.Keys*o.Pipeline
	}
	o.drawSwitches(r)
	o.slowestDisk = Time(r.oneOf(0, 0, 0, 300, 3000)) * Millisecond
	o.slowestLink = Time(r.oneOf(0, 0, 0, 200, 2000)) * Millisecond
	o.passwords = passwordKind(r.intn(3))
	return o
}

// drawSwitches turns features on and off. They are independent, unless no server has both.
func (o *Options) drawSwitches(r random) {
	o.LocalSessions = r.chance(6)
	o.ObserverMasters, o.ReadOnly, o.Reaping = !r.chance(3), r.chance(3), r.chance(2)
	o.LocalSessions = o.LocalSessions || (o.ReadOnly && r.chance(2))
	o.Locking, o.Following = r.chance(2), r.chance(2)
	o.OwnLogDir = r.chance(3)
	if r.chance(4) {
		o.SlowFailover = r.Uint64()
	}
	o.SnapSync, o.OneSync = r.chance(6), r.chance(6)
	o.EpochWait = proto.Millis(r.oneOf(0, 0, 0, 100))
	o.Oracle = o.Voters == 2 && !r.chance(4)
	if o.Oracle {
		o.Observers = 0
	}
	if !o.Oracle && r.chance(3) {
		o.Reconfigure = Time(r.oneOf(500, 2000, 5000)) * Millisecond
	}
	if r.chance(3) {
		o.EtcdUsers = r.oneOf(1, 3, 6)
	}
	if r.chance(6) {
		o.LastCounter = uint32(r.oneOf(300, 1000))
	}
	o.ACLs = r.chance(2)
	if o.Voters > 2 && r.chance(4) {
		o.Groups = 1 + r.Uint64()>>1
	}
	o.Keeper = chooseKeeper(r)
	o.Compression = []string{"", "", "", storage.CompressSnappy}[r.intn(4)]
	if !o.Oracle && r.chance(4) { // etcd's flags have neither an oracle nor groups
		o.useEtcdFlags(r)
	}
}

// useEtcdFlags makes the servers those of "zebu etcd". Most of these ensembles change their
// members, and many of them grow from one server.
func (o *Options) useEtcdFlags(r random) {
	o.allEtcd, o.Groups, o.EtcdUsers, o.Reconfigure = true, 0, r.oneOf(1, 3, 6), 0
	if !r.chance(3) {
		o.Reconfigure = Time(r.oneOf(300, 1000)) * Millisecond
		o.Voters, o.Observers = r.oneOf(1, 1, 2, 3), r.oneOf(2, 3)
	}
}

// randomWeights chooses how often each kind of fault happens. About half of them never happen.
func randomWeights(r random) (weights [kinds]int, total int) {
	for k := range weights {
		if !Kind(k).isDrawn() || r.chance(2) {
			continue
		}
		weights[k] = 1 + r.intn(4)
		if Kind(k) == CrashAll || Kind(k) == CrashAfterRoleChange {
			weights[k] = 1
		}
		total += weights[k]
	}
	return weights, total
}

// pick returns the kind of fault for a number below the sum of the weights.
func pick(weights [kinds]int, at int) Kind {
	for k, n := range weights {
		at -= n
		if at < 0 {
			return Kind(k)
		}
	}
	panic("sim: no kind of fault has a positive weight")
}

// random is a separate source of random choices.
type random struct{ *rand.Rand }

func newRandom(seed, stream uint64) random { return random{rand.New(rand.NewPCG(seed, stream))} }

func (r random) intn(n int) int {
	if n <= 0 {
		return 0
	}
	return r.IntN(n)
}

// chance returns true with probability 1/n.
func (r random) chance(n int) bool { return r.intn(n) == 0 }

func (r random) oneOf(choices ...int) int { return choices[r.intn(len(choices))] }

func (r random) host(w *World) *Host { return w.hosts[r.intn(len(w.hosts))] }
