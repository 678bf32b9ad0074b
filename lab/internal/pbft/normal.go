package pbft

import "slices"

// maxWaiting limits the requests that wait. Further ones are dropped, and clients repeat them.
const maxWaiting = 10000

// entry is the part of the message log for one sequence number.
type entry struct {
	prePrepare        *Message
	prepares, commits votes
	prepared          *Certificate // proves the last view in which a request prepared
	committed         View         // the last view in which committed-local became true
	created           int          // tick
}

func (r *Replica) entry(n Seq) *entry {
	if r.log[n] == nil {
		r.log[n] = &entry{created: r.now}
	}
	return r.log[n]
}

func (e *entry) prePreparedIn(v View) bool {
	return e != nil && e.prePrepare != nil && e.prePrepare.View == v
}

func (e *entry) preparedIn(v View) bool {
	return e.prepared != nil && e.prepared.PrePrepare.View == v
}

func (e *entry) committedIn(v View) bool { return e != nil && e.committed == v }

// Submit handles a signed request from a client. A backup relays it to the primary (section 4.1).
func (r *Replica) Submit(d Digest) {
	r.addWaiting(d)
	r.relay(d)
	r.assign()
	r.startTimer()
}

func (r *Replica) addWaiting(d Digest) {
	known := d == Null || r.executedAt[d] != 0 || slices.Contains(r.waiting, d)
	if !known && len(r.waiting) < maxWaiting {
		r.waiting = append(r.waiting, d)
	}
}

func (r *Replica) relay(d Digest) {
	if r.viewChange == nil && !r.isPrimary() && !r.ordered[d] && r.executedAt[d] == 0 {
		request := Message{Type: Request, View: r.view, Digest: d, ClientSigned: true}
		r.send(r.Primary(r.view), r.sign(request))
	}
}

// assign is the pre-prepare phase. The primary gives waiting requests their sequence numbers, up to
// the high water mark.
func (r *Replica) assign() {
	if r.viewChange != nil || !r.isPrimary() {
		return
	}
	for _, d := range r.waiting {
		n := max(r.assigned, r.low) + 1
		if n > r.high() {
			return
		}
		if !r.ordered[d] {
			m := r.sign(Message{
				Type:         PrePrepare,
				View:         r.view,
				Seq:          n,
				Digest:       d,
				ClientSigned: true,
			})
			r.store(Record{PrePrepare: m})
			r.multicast(m)
		}
	}
}

// onPrePrepare checks the paper's conditions for accepting a pre-prepare.
func (r *Replica) onPrePrepare(m *Message) {
	switch e := r.log[m.Seq]; {
	case r.viewChange != nil || m.View != r.view || !r.betweenWaterMarks(m.Seq):
	case m.Replica != r.Primary(m.View):
		r.reject(m, "its sender is not the primary")
	case !m.ClientSigned:
		r.reject(m, "no client has signed the request")
	case !e.prePreparedIn(r.view):
		r.store(Record{PrePrepare: m})
		r.prepare(m)
	case e.prePrepare.Digest != m.Digest:
		r.reject(m, "the sequence number is assigned to another request")
	default:
		r.advance(e)
	}
}

// prepare enters the prepare phase. The primary sends no PREPARE: its PRE-PREPARE is its vote.
func (r *Replica) prepare(m *Message) {
	r.addWaiting(m.Digest)
	if !r.isPrimary() {
		r.multicast(r.vote(Prepare, m))
	}
	r.advance(r.log[m.Seq])
}

func (r *Replica) vote(t Type, m *Message) *Message {
	return r.sign(Message{Type: t, View: m.View, Seq: m.Seq, Digest: m.Digest})
}

// onVote logs a PREPARE or COMMIT. It keeps those of later views too, because they can overtake the
// NEW-VIEW. They count only when the replica is in their view.
func (r *Replica) onVote(m *Message) {
	if m.View < r.view || !r.betweenWaterMarks(m.Seq) {
		return
	}
	e := r.entry(m.Seq)
	if m.Type == Commit {
		e.commits = e.commits.with(m)
	} else if m.Replica != r.Primary(m.View) {
		e.prepares = e.prepares.with(m)
	}
	r.advance(e)
}

// advance evaluates the predicates prepared and committed-local.
func (r *Replica) advance(e *entry) {
	if r.viewChange != nil || !e.prePreparedIn(r.view) || e.committedIn(r.view) {
		return
	}
	if !e.preparedIn(r.view) {
		prepares := e.prepares.filter(e.prePrepare.matches)
		if len(prepares) < r.quorum-1 { // 2f
			return
		}
		r.store(Record{Prepared: &Certificate{e.prePrepare, prepares}})
		r.multicast(r.vote(Commit, e.prePrepare))
	}
	if len(e.commits.filter(e.prePrepare.matches)) >= r.quorum { // 2f+1
		e.committed = r.view
		r.executeCommitted()
	}
}

// executeCommitted executes requests in the order of their sequence numbers, up to the first gap.
func (r *Replica) executeCommitted() {
	for r.log[r.lastExecuted()+1].committedIn(r.view) {
		r.execute(r.log[r.lastExecuted()+1].prePrepare.Digest)
		if r.lastExecuted()%r.cfg.Interval == 0 {
			r.checkpoint(r.Executed())
		}
	}
}

func (r *Replica) execute(d Digest) {
	r.executed = append(r.executed, d)
	r.stateDigest = extendDigest(r.stateDigest, d)
	delete(r.ordered, d)
	if d == Null || r.executedAt[d] != 0 {
		return
	}
	r.executedAt[d] = r.lastExecuted()
	i := slices.Index(r.waiting, d)
	if i >= 0 {
		r.waiting = slices.Delete(r.waiting, i, i+1)
	}
	// Only the oldest request stops the timer. Otherwise a primary could ignore it for ever.
	if i == 0 && r.viewChange == nil {
		r.deadline, r.attempts = 0, 0
	}
}
