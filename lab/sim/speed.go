package sim

// The timeouts of a plan fit Options.Latency and Options.Fsync. While faults happen, some disks and
// links are slower than that, by up to seconds. Nothing need succeed then, but all that is promised
// about safety must hold, and the ensemble must recover when they are fast again.

// drawDelay returns a delay of up to most. Each order of magnitude is as likely as the others.
func drawDelay(r random, most Time) Time {
	return Time(r.intn(int(most))) / Time(r.oneOf(1, 10, 100))
}

// drawSpeeds slows down some disks, and some directions of the links between servers.
func (w *World) drawSpeeds() {
	r := newRandom(w.seed, 0x7370)
	allDisks := r.chance(3)
	for _, h := range w.hosts {
		if allDisks || r.chance(2) {
			h.diskDelay = drawDelay(r, w.o.slowestDisk)
		}
		for _, o := range w.hosts {
			if r.chance(2) {
				h.linkDelay[o.index] = drawDelay(r, w.o.slowestLink)
			}
		}
	}
}

// syncTime returns how long the next write of the disk takes.
func (h *Host) syncTime() Time {
	w := h.w
	usual := w.o.Fsync + h.diskDelay
	d := usual/2 + Time(w.intn(int(usual)+1))
	if h.steadyDisk {
		d = usual + (d-usual)/10
	}
	d += max(0, h.hangsUntil-w.now)
	if h.diskDelay > 0 || h.hangsUntil > w.now {
		w.slowUntil = max(w.slowUntil, w.now+d)
	}
	if h.diskDelay >= Second {
		w.check.count("syncs of a second")
	}
	return d
}

// linkDelay returns how much longer than usual a message between two nodes takes.
func (w *World) linkDelay(from, to int) Time {
	if max(from, to) >= len(w.hosts) {
		return 0
	}
	d := w.hosts[from].linkDelay[to]
	if d >= Second {
		w.check.count("messages of a second")
	}
	return d
}

// burst is how long clients work at their full rate before and after a fault, and after each step
// of its handling. In between, a high rate would take most of the time of a run and find nothing.
const burst = 50 * Millisecond

// hurryClients lets the clients work at their full rate for a while.
func (w *World) hurryClients(d Time) { w.busyUntil = max(w.busyUntil, w.now+d) }

// hurryUsers ends the pauses of the etcd users, so that a fault meets their requests.
func (w *World) hurryUsers() {
	for _, u := range w.users {
		u.sendRequest()
	}
}

// thinkTime returns the average time until a client's next request.
func (w *World) thinkTime() Time {
	if w.now < w.busyUntil {
		return w.o.Think
	}
	return max(w.o.Think, w.o.calmThink)
}
