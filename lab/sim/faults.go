package sim

import (
	"cmp"
	"fmt"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
)

// causeFault causes a fault. It hits the victim, or a random server if that is nil.
func (w *World) causeFault(f *Fault, long bool, victim *Host) {
	r := newRandom(f.salt, w.seed)
	h, o := r.host(w), r.host(w)
	if r.chance(3) {
		h = w.leader(r)
	}
	h = cmp.Or(victim, h)
	until := Time(r.intn(int(Second)))
	if long || r.chance(8) {
		until = Time(r.intn(int(10 * Second)))
	}
	switch f.Kind {
	case CrashProcess:
		w.crashForAWhile(h, false, until)
	case PowerFailure:
		w.crashForAWhile(h, true, until)
	case CrashAll:
		power := r.chance(2)
		for _, h := range w.hosts {
			w.crashForAWhile(h, power, until/2+Time(r.intn(int(until))))
		}
	case CrashLeader:
		w.crashForAWhile(w.leader(r), r.chance(2), until)
	case CrashAfterRoleChange:
		w.crashNewRolesUntil = w.now + 2*until
	case PauseProcess:
		w.pauseOrSuspend(h, r.chance(2), until)
	case LostDisk:
		w.loseDisk(h, until)
	case PowerFailureMidway:
		h.disk.CrashAfter(r.intn(30))
	case ClockJump:
		w.clockJumped = true
		h.wallOffset += proto.Millis(r.intn(20000) - 10000)
	case ClientStorm:
		w.moveClients(r, h)
	case ClockDrift:
		h.nextClockRate = Time(950 + r.intn(101))
	case DiskError, FullDisk, hangingDisk, nearlyFullDisk:
		w.injectDiskFault(f.Kind, r, h, until)
	case leaderMove:
		w.moveLeader(h)
	case sessionEnd:
		w.orderSessionEnd(r, h)
	case BitFlip:
		w.injectBitFlip(r, h, until)
	case AddressChange:
		h.changeAddress(r)
	case Reconfiguration:
		w.reconfigure(r)
	case WipedDisk, OldKeys, OldDisk:
		w.operate(f.Kind, r, h, until)
	case PowerFailureInRecovery:
		w.failRecoveriesUntil = w.now + 2*Second + until
	case LastingFault:
		w.lastingFault = &r
	case OldQuorum, Survivor, editedLines:
		w.disaster = &disaster{kind: f.Kind, random: r}
	default:
		w.injectNetworkFault(f.Kind, r, h, o, until)
	}
}

// injectDiskFault causes a fault of a disk that keeps its data.
func (w *World) injectDiskFault(k Kind, r random, h *Host, until Time) {
	switch k {
	case DiskError:
		h.opsUntilFault, h.faultOp = 1+r.intn(100), ""
		// Choose a rare operation, which would otherwise hardly ever fail.
		if r.chance(2) {
			ops := []vfs.Op{
				vfs.OpTruncate, vfs.OpRemove, vfs.OpRename, vfs.OpSyncDir, vfs.OpSync, vfs.OpCreate,
			}
			h.opsUntilFault, h.faultOp = 1, ops[r.intn(len(ops))]
		}
	case FullDisk:
		h.full = true
		w.after(until, func() { h.full = false })
	case hangingDisk:
		h.HangDisk(until)
	case nearlyFullDisk:
		h.avoidLeading(true)
		w.after(until, func() { h.avoidLeading(false) })
	}
}

// avoidLeading tells a member whether its disk is almost full.
func (h *Host) avoidLeading(applies bool) {
	h.input(func() { h.m.AvoidLeading(replica.DiskFull, applies) })
}

// moveLeader asks the leader to transfer its leadership.
func (w *World) moveLeader(to *Host) {
	if h := w.newestLeader(); h != nil {
		w.tracef("server %d is asked to transfer leadership to %d", h.id, to.id)
		h.administer(&replica.Call{Transfer: &replica.Transfer{To: to.id}})
	}
}

// healAfter ends a partition after some time, unless all faults have been repaired by then. It
// would otherwise heal a part of a later partition.
func (w *World) healAfter(d Time, heal func()) {
	wasRepaired := w.repaired
	w.after(d, func() {
		if w.repaired == wasRepaired {
			heal()
		}
	})
}

// injectNetworkFault causes a fault of the network.
func (w *World) injectNetworkFault(k Kind, r random, h, o *Host, until Time) {
	switch k {
	case Isolation:
		both := r.intn(4)
		w.Isolate(h, both != 1, both != 2)
		w.healAfter(until, w.HealAll)
	case Cut:
		w.Cut(h.node, o.node)
		if r.chance(2) {
			w.Cut(o.node, h.node)
		}
		w.healAfter(until, func() { w.Heal(h.node, o.node); w.Heal(o.node, h.node) })
	case SlowLink:
		if r.chance(2) {
			w.slow[h.node][o.node] = Time(1 + r.intn(100))
			w.after(until, func() { w.slow[h.node][o.node] = 0 })
			return
		}
		for _, from := range w.hosts { // all messages to one server
			w.slow[from.node][h.node] = Time(1 + r.intn(100))
		}
		w.after(until, func() {
			for _, from := range w.hosts {
				w.slow[from.node][h.node] = 0
			}
		})
	case BrokenConnection:
		w.breakConnection(r, h, o)
	case blockedPort:
		h.blockQuorumPort()
		w.after(until, h.openQuorumPort)
	}
}

// leader returns a server in the role of leader, or a random one.
func (w *World) leader(r random) *Host {
	for _, h := range w.hosts {
		if h.up && h.role == proto.Leading && !r.chance(4) {
			return h
		}
	}
	return r.host(w)
}

// crashForAWhile crashes a server and restarts it later.
func (w *World) crashForAWhile(h *Host, power bool, until Time) {
	h.Crash(power)
	w.after(until, h.start)
}

// pauseOrSuspend pauses a process or suspends its machine.
func (w *World) pauseOrSuspend(h *Host, process bool, until Time) {
	if process {
		h.Pause()
	} else if h.up && !h.paused {
		h.Suspend()
	}
	generation := h.generation
	w.after(until, func() {
		if h.generation == generation {
			h.Resume()
		}
	})
}

// crashNewRole crashes a server that has just changed its role, if the fault CrashAfterRoleChange
// is active.
func (w *World) crashNewRole(h *Host) {
	if w.now >= w.crashNewRolesUntil || (h.role != proto.Leading && !w.chance(4)) {
		return
	}
	generation := h.generation
	w.after(Time(w.intn(int(20*w.o.Latency+4*w.o.Fsync))), func() {
		if h.generation == generation {
			w.crashForAWhile(h, w.chance(2), Time(w.intn(int(Second))))
		}
	})
}

// breakConnection breaks a connection.
func (w *World) breakConnection(r random, h, o *Host) {
	switch {
	case !h.up || h.paused:
	case h.leaderLink != nil && r.chance(2):
		l := h.leaderLink
		l.e.close(true)
		l.onClose()
	case h.links[o.index] != nil:
		l := h.links[o.index]
		l.e.close(true)
		l.onClose()
	case o != h:
		if p, i := w.electionConn(h, o); p.end[i] != nil {
			p.end[i].close(true)
			p.end[i] = nil
			p.dial()
		}
	}
}

// loseDisk replaces a server's disk with an empty one, if the ensemble can survive that.
func (w *World) loseDisk(h *Host, until Time) {
	if !w.canLoseAnotherDisk(h) {
		return
	}
	h.Crash(true)
	h.LoseDisk()
	w.after(until, h.start)
}

// injectBitFlip damages a file of a server. Mostly the server crashes first. Otherwise it may
// not notice the damage before its next start.
func (w *World) injectBitFlip(r random, h *Host, until Time) {
	if !w.canLoseAnotherDisk(h) {
		return
	}
	if !r.chance(4) {
		w.crashForAWhile(h, r.chance(2), until)
	}
	h.corruptFile(r)
}

// canLoseDisk reports whether the ensemble can survive the loss of a server's disk now. All other
// servers must have their disks and form a quorum. One that has never had a history does not vote,
// because it cannot tell that from a lost disk.
func (w *World) canLoseDisk(h *Host) bool {
	var others quorum.Set
	for _, o := range w.hosts {
		if o.isDamaged() || (o != h && o.seemsToHaveLostLogs()) {
			return false
		}
		if o != h && o.hasHistory() {
			others.Add(o.id)
		}
	}
	if w.o.Reconfigure == 0 {
		return hasQuorum(w.config, others)
	}
	// Whatever the next members are, three or more voters can do without one of them.
	keepsVoters := w.o.keepsVoters && w.o.Voters >= keptVoters && len(w.hosts) > keptVoters
	isEmpty := func(o *Host) bool { return o != h && o.mayBeMember() && !o.hasHistory() }
	return keepsVoters && !h.isSpare && !slices.ContainsFunc(w.hosts, isEmpty)
}

// canLoseAnotherDisk is like canLoseDisk. But with static members, other disks may be lost too, as
// long as the intact servers are a quorum.
func (w *World) canLoseAnotherDisk(h *Host) bool {
	if w.o.mayReconfigure() || len(w.check.committed) == 0 {
		return w.canLoseDisk(h)
	}
	var intact quorum.Set
	for _, o := range w.hosts {
		if o.keysChanged || (o == h && h.isDamaged()) {
			return false
		}
		if o != h && o.hasHistory() && !o.isDamaged() {
			intact.Add(o.id)
		}
	}
	if !hasQuorum(w.config, intact) {
		return false
	}
	if slices.ContainsFunc(w.hosts, (*Host).isDamaged) {
		w.check.count("several disks lost")
	}
	return true
}

// seemsToHaveLostLogs reports whether a server has entered a later epoch than the first without
// any transaction, before the ensemble's first commit. It looks the same as one that has
// acknowledged writes and lost its logs. Only the disks of all others show that it has not.
func (h *Host) seemsToHaveLostLogs() bool {
	return len(h.w.check.committed) == 0 && h.entered > 1 && h.logged.Counter() == 0
}

// isDamaged reports whether a server has lost data, or may find that it has.
func (h *Host) isDamaged() bool { return h.lost || h.keysChanged || h.corrupt != "" }

// hasHistory reports whether a server has completed its first synchronisation.
func (h *Host) hasHistory() bool { return h.entered > 0 && !h.voting.AwaitsHistory }

// moveClients makes clients leave their servers. Sometimes it first makes one server slow, and also
// makes observers leave their masters. Requests to the slow server may then reach the leader after
// their clients have moved to another server. The leader may also know fewer transactions than an
// observer that connects to it.
func (w *World) moveClients(r random, h *Host) {
	slow := r.chance(2)
	if slow {
		length := Time(r.intn(int(Second)))
		for _, o := range w.hosts {
			w.slow[h.node][o.node] = Time(5 + r.intn(100))
			w.slow[o.node][h.node] = Time(5 + r.intn(100))
		}
		w.after(Time(r.intn(int(length+1))), w.moveObservers)
		w.after(length, func() {
			for _, o := range w.hosts {
				w.slow[h.node][o.node], w.slow[o.node][h.node] = 0, 0
			}
		})
	}
	for _, c := range w.clients {
		if c.e == nil || (w.chance(2) && (!slow || c.e.peer.node != h.node)) {
			continue
		}
		for c.ready && !c.idle && len(c.pending) < w.o.Pipeline && slow {
			c.sendRandomRequest()
		}
		c.reconnectAtOnce = slow
		c.disconnect("moves")
	}
}

// moveObservers makes observers leave their masters.
func (w *World) moveObservers() {
	for _, h := range w.hosts {
		if l := h.leaderLink; l != nil && h.role == proto.Observing && !h.paused {
			l.e.close(true)
			l.onClose()
		}
	}
}

// keptVoters is the number of voters that Options.keepsVoters protects.
const keptVoters = 3

// changingHost returns a server whose membership may change.
func (w *World) changingHost(r random) *Host {
	if w.o.keepsVoters && len(w.hosts) > keptVoters {
		return w.hosts[keptVoters+r.intn(len(w.hosts)-keptVoters)]
	}
	return r.host(w)
}

// reconfigure makes a client with permission request a new configuration.
func (w *World) reconfigure(r random) {
	if w.o.allEtcd {
		w.changeEtcdMember(r, w.changingHost(r))
		return
	}
	c := w.clients[r.intn(len(w.clients))]
	if c.user != super {
		c = w.clients[0]
	}
	if c.ready && len(c.pending) < w.o.Pipeline {
		c.reconfig(r)
	}
}

// reconfig requests that a server leaves, joins or changes its role.
func (c *client) reconfig(rnd random) {
	w := c.w
	if w.o.Groups != 0 {
		c.changeGroups(rnd)
		return
	}
	h := w.changingHost(rnd)
	r := proto.ReconfigRequest{CurConfigID: -1, JoiningServers: []byte{}, LeavingServers: []byte{}}
	if rnd.chance(3) {
		r.LeavingServers = fmt.Append(nil, h.id)
	} else {
		part := "participant"
		if rnd.chance(3) {
			part = "observer"
		}
		name := "h"
		if rnd.chance(4) {
			name = "other" // another name for the same machine
		}
		r.JoiningServers = fmt.Appendf(nil, "server.%d=%s%d:2888:3888:%s;10.0.0.%d:2181",
			h.id, name, h.id, part, h.id)
	}
	w.tracef("client %d requests +%s -%s", c.index, r.JoiningServers, r.LeavingServers)
	c.send(request{op: proto.OpReconfig}, r.Append(nil))
}
