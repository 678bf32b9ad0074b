package pbft

import (
	"crypto/sha256"
	"slices"
)

// MaxFaulty returns f, the number of faulty replicas that n replicas tolerate.
func MaxFaulty(n int) int { return (n - 1) / 3 }

// Quorum returns the smallest size at which any two sets of replicas share f+1 replicas, and thus a
// correct one. It is 2f+1 if n is 3f+1.
func Quorum(n int) int { return (n+MaxFaulty(n))/2 + 1 }

// Config has the settings of a replica.
type Config struct {
	ID, Replicas int
	Timeout      int // T, in ticks
	Interval     Seq // between checkpoints; the water marks are two intervals apart
	Offset       int // the primary of view 1 is replica Offset+1
}

// Replica is one server.
type Replica struct {
	cfg       Config
	f, quorum int
	now       int // in ticks

	view        View
	viewChange  *Message // this replica's own; set until it enters view
	newView     *Message // the message that began view; nil in the first view
	viewChanges votes
	deadline    int // when the timer expires; 0 if it is stopped
	attempts    int // view changes since a request was executed

	log      map[Seq]*entry
	assigned Seq             // the highest sequence number with a pre-prepare in this view
	ordered  map[Digest]bool // requests with a pre-prepare in this view that are not executed
	waiting  []Digest        // requests that are not executed, oldest first

	executed    []Digest // the state of the service
	executedAt  map[Digest]Seq
	stateDigest [sha256.Size]byte

	low            Seq        // h, the last stable checkpoint
	proof          []*Message // the messages that prove this checkpoint
	checkpoints    map[Seq]votes
	lastCheckpoint *Message // this replica's own

	peers []Progress // the last status of each replica
	ready Ready
}

// New starts a replica from the records on its disk.
func New(cfg Config, disk []Record) *Replica {
	r := &Replica{
		cfg:         cfg,
		f:           MaxFaulty(cfg.Replicas),
		quorum:      Quorum(cfg.Replicas),
		view:        1,
		log:         map[Seq]*entry{},
		ordered:     map[Digest]bool{},
		executedAt:  map[Digest]Seq{},
		checkpoints: map[Seq]votes{},
		peers:       make([]Progress, cfg.Replicas+1),
	}
	for _, rec := range disk {
		r.apply(rec)
	}
	return r
}

// View returns the current view, or the view to which the replica is changing.
func (r *Replica) View() (v View, changing bool) { return r.view, r.viewChange != nil }

// Primary returns the primary of a view.
func (r *Replica) Primary(v View) int { return (int(v-1)+r.cfg.Offset)%r.cfg.Replicas + 1 }

func (r *Replica) isPrimary() bool { return r.Primary(r.view) == r.cfg.ID }

// Executed returns the executed requests in the order of their sequence numbers.
func (r *Replica) Executed() []Digest { return slices.Clip(r.executed) }

// ExecutedAt returns the sequence number at which a request took effect, or 0. If a faulty primary
// orders a request twice, only the first time counts.
func (r *Replica) ExecutedAt(d Digest) Seq { return r.executedAt[d] }

func (r *Replica) lastExecuted() Seq { return Seq(len(r.executed)) }

// Ready returns what the inputs since its last call have caused.
func (r *Replica) Ready() Ready {
	ready := r.ready
	r.ready = Ready{}
	return ready
}

// Tick tells the replica that one tick has passed.
func (r *Replica) Tick() {
	r.now++
	if r.deadline != 0 && r.now > r.deadline {
		r.startViewChange(r.view + 1)
	}
	r.sendStatus()
}

// Recv handles a message. Messages may be lost, repeated and reordered, and may come from faulty
// replicas.
func (r *Replica) Recv(m *Message) {
	if !r.isSigned(m) {
		r.reject(m, "the signature does not match the sender")
		return
	}
	switch m.Type {
	case Request:
		if m.ClientSigned && r.isPrimary() {
			r.addWaiting(m.Digest)
		}
	case PrePrepare:
		r.onPrePrepare(m)
	case Prepare, Commit:
		r.onVote(m)
	case Checkpoint:
		r.onCheckpoint(m)
	case ViewChange:
		r.onViewChange(m)
	case NewView:
		r.onNewView(m)
	case Status:
		r.onStatus(m)
	case State:
		r.onState(m)
	}
	r.assign()
	r.startTimer()
}

// store changes the state that must survive a crash.
func (r *Replica) store(rec Record) {
	r.ready.Records = append(r.ready.Records, rec)
	r.apply(rec)
}

func (r *Replica) apply(rec Record) {
	switch {
	case rec.PrePrepare != nil:
		m := rec.PrePrepare
		r.entry(m.Seq).prePrepare = m
		r.assigned, r.ordered[m.Digest] = max(r.assigned, m.Seq), true
	case rec.Prepared != nil:
		r.entry(rec.Prepared.PrePrepare.Seq).prepared = rec.Prepared
	case rec.ViewChange != nil:
		r.view, r.viewChange = rec.ViewChange.View, rec.ViewChange
	case rec.NewView != nil:
		r.view, r.viewChange, r.newView, r.assigned = rec.NewView.View, nil, rec.NewView, 0
		clear(r.ordered)
	case rec.Stable != nil:
		r.collectGarbage(rec.Stable)
	case rec.Executed != nil:
		for _, d := range rec.Executed[len(r.executed):] {
			r.execute(d)
		}
		r.lastCheckpoint = r.sign(Message{
			Type:        Checkpoint,
			Seq:         r.lastExecuted(),
			StateDigest: r.stateDigest,
		})
	}
}

func (r *Replica) sign(m Message) *Message {
	m.Replica, m.Signer = r.cfg.ID, r.cfg.ID
	return &m
}

func (r *Replica) isSigned(m *Message) bool {
	return m != nil && m.Signer == m.Replica && m.Replica >= 1 && m.Replica <= r.cfg.Replicas
}

func (r *Replica) send(to int, m *Message) {
	r.ready.Messages = append(r.ready.Messages, Envelope{to, m})
}

func (r *Replica) multicast(m *Message) {
	for to := 1; to <= r.cfg.Replicas; to++ {
		r.send(to, m)
	}
}

func (r *Replica) reject(m *Message, reason string) {
	r.ready.Rejected = append(r.ready.Rejected, Rejection{m, reason})
}
