package sim

import (
	"fmt"
	"math/rand/v2"

	"zebu/proto"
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
	Index int // its index in the original plan
	At    Time
	Kind  Kind
	salt  uint64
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
	BitFlip       // a bit flips in a snapshot or log
	AddressChange // a server gets another address; the others learn it later
	Reconfiguration
	WipedDisk              // an operator wipes it; the server does not know that it had data
	OldKeys                // an operator restores an old copy of the etcd keys, or removes them
	OldDisk                // an operator restores an old copy of a whole disk
	PowerFailureInRecovery // for some time, during starts, snapshots and truncations
	OldQuorum              // at the end of the run, an operator restores old copies on a quorum
	Survivor               // at the end, one server is recovered and the others are emptied
	kinds
)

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
	}[k]
}

// NewPlan makes a random plan.
func NewPlan(seed uint64) *Plan {
	d := newRandom(seed, 0x6d6978)
	p := &Plan{Seed: seed, Options: randomOptions(d)}
	operator := newRandom(seed, 0x6f70)
	withOperator := p.Options.chooseOperator(operator)
	weights, total := randomWeights(d)
	p.Long = d.chance(4) || p.Options.Oracle
	p.Length = Time(d.oneOf(10, 20, 40)) * Second
	every := Time(d.oneOf(200, 500, 1000, 3000)) * Millisecond
	for at := 2 * Second; at < p.Length && total > 0; at += every/2 + Time(d.intn(int(every)+1)) {
		p.add(d, at, pick(weights, d.intn(total)))
	}
	if every := p.Options.Reconfigure; every > 0 {
		for at := 2 * Second; at < p.Length; at += every/2 + Time(d.intn(int(every)+1)) {
			p.add(d, at, Reconfiguration)
		}
	}
	if withOperator {
		p.addOperator(operator)
	}
	return p
}

// chooseOperator reports whether a plan has an operator. Most plans with the etcd API have one, and
// some of the others. It changes the options so that the ensemble can survive the operator.
func (o *Options) chooseOperator(d random) bool {
	if o.EtcdUsers > 0 && !d.chance(4) {
		o.Voters, o.Oracle, o.Reconfigure = max(3, o.Voters), false, 0
		o.SnapshotEvery = min(o.SnapshotEvery, 100)
		return true
	}
	return o.Voters > 2 && o.Reconfigure == 0 && d.chance(2)
}

// addOperator adds the faults of an operator.
func (p *Plan) addOperator(d random) {
	kinds := []Kind{
		WipedDisk, OldKeys, OldKeys, OldKeys, OldDisk,
		PowerFailureInRecovery, PowerFailureInRecovery,
	}
	for at := 2 * Second; at < p.Length; at += Time(d.intn(int(2 * Second))) {
		p.add(d, at, kinds[d.intn(len(kinds))])
	}
	if p.Options.Groups == 0 && d.chance(3) { // with weights, an empty server could be a quorum
		p.add(d, p.Length, Survivor)
	} else {
		p.add(d, p.Length, OldQuorum)
	}
}

func (p *Plan) add(d random, at Time, k Kind) {
	p.Faults = append(p.Faults, Fault{Index: len(p.Faults), At: at, Kind: k, salt: d.Uint64()})
}

func randomOptions(d random) Options {
	o := DefaultOptions()
	o.Voters = d.oneOf(1, 2, 2, 3, 3, 3, 3, 4, 5, 5, 5)
	o.Observers = d.oneOf(0, 0, 0, 1, 2)
	o.Clients = d.oneOf(2, 3, 5, 8)
	o.Keys = d.oneOf(1, 2, 4, 6)
	o.Pipeline = d.oneOf(1, 2, 5, 20)
	o.Think = Time(d.oneOf(2, 5, 20, 50, 100)) * Millisecond
	o.QuorumSync = !d.chance(4)
	o.LogSync = !d.chance(4)
	o.Tick = proto.Millis(d.oneOf(100, 200, 500))
	o.InitLimit = d.oneOf(5, 10)
	o.SyncLimit = d.oneOf(2, 5)
	o.SessionTimeout = int32(d.oneOf(2, 4, 10)) * int32(o.Tick)
	o.Latency = Time(d.oneOf(100, 500, 1000, 5000, 20000))
	o.Fsync = Time(d.oneOf(100, 1000, 10000, 40000))
	o.Turn = Time(d.oneOf(0, 100, 1000, 5000))
	// Shorter sessions would expire before they are established.
	o.SessionTimeout = max(o.SessionTimeout, int32(15*(o.Latency+o.Fsync)/Millisecond))
	// With a lower limit, learners could not write the missing transactions in time.
	o.InitLimit = max(o.InitLimit, int(30*(o.Latency+o.Fsync)/Millisecond/Time(o.Tick)))
	// With a lower limit, learners could not reply in time.
	o.SyncLimit = max(o.SyncLimit, int(20*(o.Latency+o.Fsync)/Millisecond/Time(o.Tick)))
	o.SnapshotEvery = d.oneOf(20, 100, 1000)
	o.LogSize = int64(d.oneOf(2, 16, 256)) << 10
	o.LocalSessions = d.chance(6)
	o.ObserverMasters, o.ReadOnly, o.Reaping = !d.chance(3), d.chance(3), d.chance(2)
	o.LocalSessions = o.LocalSessions || (o.ReadOnly && d.chance(2))
	o.Locking, o.Following = d.chance(2), d.chance(2)
	o.OwnLogDir = d.chance(3)
	o.SnapSync, o.OneSync = d.chance(12), d.chance(6)
	o.EpochWait = proto.Millis(d.oneOf(0, 0, 0, 100))
	o.Oracle = o.Voters == 2 && !d.chance(4)
	if o.Oracle {
		o.Observers = 0
	}
	if !o.Oracle && d.chance(3) {
		o.Reconfigure = Time(d.oneOf(500, 2000, 5000)) * Millisecond
	}
	if d.chance(3) {
		o.EtcdUsers = d.oneOf(1, 3, 6)
	} else if d.chance(4) {
		o.LastCounter = uint32(d.oneOf(300, 1000))
	}
	o.ACLs = d.chance(2)
	if o.Voters > 2 && d.chance(4) {
		o.Groups = 1 + d.Uint64()>>1
	}
	return o
}

// randomWeights chooses how often each kind of fault happens. About half of them never happen.
func randomWeights(d random) (weights [Reconfiguration]int, total int) {
	for k := range weights {
		if d.chance(2) {
			continue
		}
		weights[k] = 1 + d.intn(4)
		if Kind(k) == CrashAll || Kind(k) == CrashAfterRoleChange {
			weights[k] = 1
		}
		total += weights[k]
	}
	return weights, total
}

// pick returns the kind of fault for a number below the sum of the weights.
func pick(weights [Reconfiguration]int, at int) Kind {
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

func (d random) intn(n int) int {
	if n <= 0 {
		return 0
	}
	return d.IntN(n)
}

// chance returns true with probability 1/n.
func (d random) chance(n int) bool { return d.intn(n) == 0 }

func (d random) oneOf(choices ...int) int { return choices[d.intn(len(choices))] }

func (d random) host(w *World) *Host { return w.hosts[d.intn(len(w.hosts))] }
