package sim

import (
	"slices"

	"zebu/proto"
)

// Bugs that need two events in a row escape most often, and a fault at a random time rarely meets
// the few milliseconds in which the previous one is being handled. So some faults wait for that.

// moment is a step in the handling of a fault.
type moment uint8

const (
	atOnce moment = iota
	inElection
	inDiscovery
	inSynchronisation
	inSnapshot
	inNewEpoch
	inFirstService
	inReconfiguration
	moments
)

func (m moment) String() string {
	return [...]string{
		"at once", "in an election", "in a discovery", "in a synchronisation", "in a snapshot",
		"in the start of an epoch", "in the start of service", "in a reconfiguration",
	}[m]
}

// momentOf returns the step that begins when a packet arrives.
func momentOf(t proto.PacketType) moment {
	switch t {
	case proto.PacketLeaderInfo, proto.PacketAckEpoch:
		return inDiscovery
	case proto.PacketDiff, proto.PacketTrunc:
		return inSynchronisation
	case proto.PacketSnap:
		return inSnapshot
	case proto.PacketNewLeader:
		return inNewEpoch
	case proto.PacketUpToDate:
		return inFirstService
	}
	return atOnce
}

// longestWait is how long a fault waits for its moment. Then it happens anyway.
const longestWait = 3 * Second

// waitingFault is a fault that waits for its moment.
type waitingFault struct {
	*Fault
	long bool
}

// injectFault causes a fault, now or at its moment. If long is true, it lasts longer.
func (w *World) injectFault(f *Fault, long bool) {
	if f.moment == atOnce {
		w.causeFault(f, long, nil)
		return
	}
	waiting := waitingFault{f, long}
	w.waiting = append(w.waiting, waiting)
	w.after(longestWait, func() {
		if at := slices.Index(w.waiting, waiting); at >= 0 {
			w.waiting = slices.Delete(w.waiting, at, at+1)
			w.causeFault(f, long, nil)
		}
	})
}

// reach records that a server has reached a moment. The oldest fault that waits for it hits that
// server or its leader, while the next message or write is on its way.
func (w *World) reach(m moment, h *Host) {
	if m == atOnce {
		return
	}
	w.hurryClients(burst)
	at := slices.IndexFunc(w.waiting, func(f waitingFault) bool { return f.moment == m })
	if at < 0 {
		return
	}
	f := w.waiting[at]
	w.waiting = slices.Delete(w.waiting, at, at+1)
	if leader := h.m.Leader(); leader != proto.NoServer && w.chance(2) {
		h = w.host(leader)
	}
	w.after(Time(w.intn(int(2*w.o.Latency+2*w.o.Fsync))), func() {
		if w.repaired {
			return
		}
		w.tracef("fault %d hits server %d %v", f.Index, h.id, m)
		w.check.count("faults " + m.String())
		w.causeFault(f.Fault, f.long, h)
	})
}
