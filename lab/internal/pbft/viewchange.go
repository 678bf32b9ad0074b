package pbft

import "slices"

// startTimer starts the timer of a backup that waits for a request. During a view change, it starts
// the timer when a quorum has left the earlier views. Each further view change doubles the time.
func (r *Replica) startTimer() {
	if r.deadline != 0 {
		return
	}
	waits := len(r.waiting) > 0 && !r.isPrimary()
	if r.viewChange != nil {
		left := r.viewChanges.filter(func(m *Message) bool { return m.View >= r.view })
		waits = len(left) >= r.quorum
	}
	if waits {
		r.deadline = r.now + r.cfg.Timeout<<min(max(r.attempts-1, 0), maxBackoffExponent)
	}
}

// maxBackoffExponent prevents an overflow of the timeout.
const maxBackoffExponent = 16

// startViewChange leaves the current view. The replica never returns to it, even if no other
// replica follows.
func (r *Replica) startViewChange(v View) {
	m := r.sign(Message{Type: ViewChange, View: v, Seq: r.low, C: r.proof})
	for n := r.low + 1; n <= r.high(); n++ {
		if e := r.log[n]; e != nil && e.prepared != nil {
			m.P = append(m.P, e.prepared)
		}
	}
	r.deadline = 0
	r.attempts++
	r.store(Record{ViewChange: m})
	r.multicast(m)
}

// canEnter reports whether the replica can still enter view v.
func (r *Replica) canEnter(v View) bool {
	return v > r.view || (v == r.view && r.viewChange != nil)
}

func (r *Replica) onViewChange(m *Message) {
	if !r.canEnter(m.View) {
		return
	}
	if !r.isValidViewChange(m) {
		r.reject(m, "it makes a claim without proof")
		return
	}
	r.viewChanges = r.viewChanges.with(m)
	// One of f+1 replicas is correct, so faulty replicas alone cannot cause a view change.
	later := r.viewChanges.filter(func(o *Message) bool { return o.View > r.view })
	if len(later) > r.f {
		smallest := later[0].View
		for _, o := range later {
			smallest = min(smallest, o.View)
		}
		r.startViewChange(smallest)
	}
	v := r.viewChanges.filter(func(o *Message) bool { return o.View == r.view })
	if r.viewChange != nil && r.isPrimary() && len(v) >= r.quorum {
		newView := r.sign(Message{Type: NewView, View: r.view, V: v, O: r.computeO(r.view, v)})
		r.multicast(newView)
		r.enterView(newView)
	}
}

func (r *Replica) isValidViewChange(m *Message) bool {
	for _, c := range m.P {
		p := c.PrePrepare
		if !r.isSigned(p) || p.Type != PrePrepare || p.Replica != r.Primary(p.View) ||
			p.View >= m.View || p.Seq <= m.Seq || p.Seq > m.Seq+2*r.cfg.Interval {
			return false
		}
		fromBackup := func(o *Message) bool { return o.matches(p) && o.Replica != p.Replica }
		if !r.isProof(c.Prepares, Prepare, r.quorum-1, fromBackup) {
			return false
		}
	}
	return r.provesCheckpoint(m)
}

// latestCheckpoint returns the VIEW-CHANGE message whose checkpoint is min-s.
func latestCheckpoint(v []*Message) *Message {
	return slices.MaxFunc(v, func(a, b *Message) int { return int(a.Seq - b.Seq) })
}

// computeO returns a pre-prepare for each sequence number after min-s, up to max-s. It has the
// request that prepared in the highest view, or else the null request.
func (r *Replica) computeO(view View, v []*Message) []*Message {
	minS := latestCheckpoint(v).Seq
	maxS := minS
	highest := map[Seq]*Message{}
	for _, m := range v {
		for _, c := range m.P {
			if p := c.PrePrepare; highest[p.Seq] == nil || p.View > highest[p.Seq].View {
				highest[p.Seq], maxS = p, max(maxS, p.Seq)
			}
		}
	}
	var o []*Message
	for n := minS + 1; n <= maxS; n++ {
		m := Message{Type: PrePrepare, View: view, Seq: n, Digest: Null}
		if p := highest[n]; p != nil {
			m.Digest = p.Digest
		}
		o = append(o, r.sign(m))
	}
	return o
}

// onNewView repeats the computation of the new primary, which may be faulty too.
func (r *Replica) onNewView(m *Message) {
	valid := func(o *Message) bool { return o.View == m.View && r.isValidViewChange(o) }
	same := func(got, want *Message) bool {
		return r.isSigned(got) && got.Type == PrePrepare && got.Replica == m.Replica &&
			got.matches(want)
	}
	switch {
	case !r.canEnter(m.View):
	case m.Replica != r.Primary(m.View):
		r.reject(m, "its sender is not the primary")
	case !r.isProof(m.V, ViewChange, r.quorum, valid):
		r.reject(m, "no quorum has asked for the view")
	case !slices.EqualFunc(m.O, r.computeO(m.View, m.V), same):
		r.reject(m, "its requests do not follow from the VIEW-CHANGE messages")
	default:
		r.enterView(m)
	}
}

// enterView runs the protocol again for the requests in O. It does not execute them again.
func (r *Replica) enterView(m *Message) {
	r.deadline = 0
	r.store(Record{NewView: m})
	if c := latestCheckpoint(m.V); c.Seq > r.low {
		r.store(Record{Stable: c.C})
	}
	for _, p := range m.O {
		if r.betweenWaterMarks(p.Seq) {
			r.store(Record{PrePrepare: p})
			r.prepare(p)
		}
	}
	for _, d := range r.waiting {
		r.relay(d)
	}
}
