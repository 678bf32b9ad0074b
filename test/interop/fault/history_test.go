package fault

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"time"

	"zebu/proto"
)

// Each write of a chaos run also creates a node or key of its own, in the same transaction. These
// are the journal: after the chaos run it tells which writes took effect, how often, and in which
// order. With the order known, linearizability is checked without a search.

// entry is a write in the journal.
type entry struct {
	value    string
	position int64 // the sequence number plus one, or the revision
}

type callKind int

const (
	write        callKind = iota
	failingWrite          // its condition is false
	staleRead             // may return any committed state that the session's order allows
	freshRead             // linearizable
	dirtyRead             // at a read-only server: may return any write that a client has sent
)

const (
	registers  = 3
	noRegister = -1 // of a write that only adds to the journal
)

// never is later than each time and position.
const never = math.MaxInt64

// call is a request of either API, and its result.
type call struct {
	kind     callKind
	register int
	value    string // unique for each write; "" before the first one
	version  int64  // of a read: the number of writes that the register has had
	position int64  // of an acknowledged write, as the reply says
	// zxid is the register's mzxid in the reply, or 0 if the reply has none.
	zxid proto.Zxid
	// session and connection are unique numbers, or 0 if the API promises no order.
	session, connection int64
	local               bool // its session is local, and so keeps its order on one connection only
	// sent and answered are nanoseconds since the start. answered is never if no reply came.
	sent, answered int64
}

// history has the calls of one API. Those of a session are in the order in which they were sent.
type history struct {
	calls   []call
	journal []entry // by position
	// claims says that no write of an earlier connection takes effect after a session has moved.
	claims bool

	requested map[string]call // the writes that may take effect, by value
	positions map[string]int64
	versions  [registers][]entry // the writes to each register, after an entry for its creation
	problems  []string
}

func (h *history) report(format string, args ...any) {
	h.problems = append(h.problems, fmt.Sprintf(format, args...))
}

// check returns the violations in the history.
func (h *history) check() []string {
	h.indexJournal()
	h.checkResults()
	if len(h.problems) == 0 { // the order of wrong results means nothing
		h.checkRealTime()
		h.checkSessions()
		h.checkGaps()
		h.checkZxids()
	}
	return h.problems
}

func (h *history) indexJournal() {
	h.requested = map[string]call{}
	for _, c := range h.calls {
		if c.kind == write {
			h.requested[c.value] = c
		}
	}
	h.positions = map[string]int64{}
	for r := range h.versions {
		h.versions[r] = []entry{{}}
	}
	for _, e := range h.journal {
		c, ok := h.requested[e.value]
		if !ok {
			h.report("write %s took effect, but had to fail or was never sent", e.value)
			continue
		}
		if first, twice := h.positions[e.value]; twice {
			h.report("write %s took effect twice: at %d and %d", e.value, first, e.position)
		}
		h.positions[e.value] = e.position
		if c.register != noRegister {
			h.versions[c.register] = append(h.versions[c.register], e)
		}
	}
}

func (c call) isRead() bool { return c.kind == staleRead || c.kind == freshRead }

// checkResults checks that acknowledged writes have survived, and that reads saw only such states
// as have survived. The version of a register also shows a transaction that was applied in part.
func (h *history) checkResults() {
	for _, c := range h.calls {
		switch {
		case c.answered == never:
		case c.kind == write && h.positions[c.value] == 0:
			h.report("write %s was acknowledged, and is lost", c.value)
		case c.kind == write && h.positions[c.value] != c.position:
			h.report("write %s: got position %d in the reply, want %d",
				c.value, c.position, h.positions[c.value])
		case c.kind == dirtyRead && c.value != "":
			if w, ok := h.requested[c.value]; !ok || w.register != c.register {
				h.report("a read of register %d got %q, which nobody wrote", c.register, c.value)
			}
		case c.isRead():
			all := h.versions[c.register]
			if c.version >= int64(len(all)) || all[c.version].value != c.value {
				h.report("a read of register %d got %q as version %d, which was not committed",
					c.register, c.value, c.version)
			}
		}
	}
}

// span returns the first and the last position at which a call can have happened. ok is false for
// a call that has neither changed nor seen anything.
func (h *history) span(c call) (first, last int64, ok bool) {
	if c.kind == dirtyRead { // the state that it has seen may never be committed
		return 0, 0, false
	}
	if !c.isRead() {
		position, ok := h.positions[c.value]
		return position, position - 1, ok // a write needs the state before it
	}
	if c.answered == never {
		return 0, 0, false
	}
	all := h.versions[c.register]
	if next := c.version + 1; next < int64(len(all)) {
		return all[c.version].position, all[next].position - 1, true
	}
	return all[c.version].position, never, true
}

// checkRealTime checks that writes and fresh reads come after all that any client had seen when
// they were sent.
func (h *history) checkRealTime() {
	type sighting struct{ at, position int64 }
	seen := []sighting{{at: -1}}
	for _, c := range h.calls {
		if first, _, ok := h.span(c); ok && c.answered != never {
			seen = append(seen, sighting{c.answered, first})
		}
	}
	slices.SortFunc(seen, func(a, b sighting) int { return cmp.Compare(a.at, b.at) })
	for i := 1; i < len(seen); i++ {
		seen[i].position = max(seen[i].position, seen[i-1].position)
	}
	for _, c := range h.calls {
		_, last, ok := h.span(c)
		if !ok || c.kind == staleRead {
			continue
		}
		before := sort.Search(len(seen), func(i int) bool { return seen[i].at >= c.sent }) - 1
		if want := seen[before].position; last < want {
			h.report("not linearizable: %+v got the state at %d, want at least %d", c, last, want)
		}
	}
}

// checkSessions checks that each call of a session comes after the calls that it sent earlier.
func (h *history) checkSessions() {
	reached := map[int64]int64{}
	for _, c := range h.calls {
		first, last, ok := h.span(c)
		mayBeLate := c.answered == never && !h.claims
		if !ok || c.session == 0 || mayBeLate {
			continue
		}
		if c.local {
			c.session = c.connection
		}
		if want := reached[c.session]; last < want {
			h.report("out of order: %+v got the state at %d, want at least %d", c, last, want)
		}
		reached[c.session] = max(reached[c.session], first)
	}
}

// checkGaps checks that a write takes effect only if all earlier ones of its connection have.
func (h *history) checkGaps() {
	missing := map[int64]string{}
	for _, c := range h.calls {
		if c.kind != write || c.connection == 0 {
			continue
		}
		if h.positions[c.value] == 0 {
			missing[c.connection] = c.value
		} else if earlier := missing[c.connection]; earlier != "" {
			h.report("write %s took effect without the earlier write %s", c.value, earlier)
		}
	}
}

// checkZxids checks that all replies give a write the same zxid, and a later write a greater one.
func (h *history) checkZxids() {
	zxids := map[string]proto.Zxid{} // by value
	for _, c := range h.calls {
		if c.zxid == 0 || c.value == "" {
			continue
		}
		if want, ok := zxids[c.value]; ok && c.zxid != want {
			h.report("write %s: got zxid %v, want %v as in another reply", c.value, c.zxid, want)
		}
		zxids[c.value] = c.zxid
	}
	var last proto.Zxid
	for _, e := range h.journal {
		zxid, ok := zxids[e.value]
		if ok && zxid <= last {
			h.report("write %s: got zxid %v, want more than %v", e.value, zxid, last)
		}
		last = max(last, zxid)
	}
}

// watchState follows the watches of a session: a persistent one and a one-shot one, each on a
// register of its own. Its methods are called in the order in which the frames arrive.
type watchState struct {
	counting bool  // a read on this connection has set expected
	expected int64 // the version that the events of the persistent watch add up to
	armed    bool  // the one-shot watch is set
	armedAt  int64 // the version at which it was set
}

const persistentRegister, oneShotRegister = 0, 1

func (w *watchState) event(register int) error {
	switch {
	case register == persistentRegister:
		w.expected++
	case register == oneShotRegister && w.armed:
		w.armed = false
	default:
		return fmt.Errorf("got an event for register %d, which has no watch", register)
	}
	return nil
}

func (w *watchState) read(register int, version int64) (err error) {
	switch register {
	case persistentRegister:
		if w.counting && version != w.expected {
			err = fmt.Errorf("persistent watch: got events up to version %d, want %d",
				w.expected, version)
		}
		w.counting, w.expected = true, version
	case oneShotRegister:
		if w.armed && version != w.armedAt {
			err = fmt.Errorf("one-shot watch: got no event between versions %d and %d",
				w.armedAt, version)
		}
		w.armed, w.armedAt = true, version
	}
	return err
}

// checkStream compares the events of an etcd watch with the journal.
func checkStream(events, journal []entry) error {
	for i, want := range journal {
		if i == len(events) {
			return fmt.Errorf("got %d events, want %d", len(events), len(journal))
		}
		if events[i] != want {
			return fmt.Errorf("event %d: got %+v, want %+v", i, events[i], want)
		}
	}
	if len(events) > len(journal) {
		return fmt.Errorf("got %d events, want %d", len(events), len(journal))
	}
	return nil
}

// lifetime is what clients know of a session or a lease, in nanoseconds since the start.
type lifetime struct {
	promised int64 // it must last until then
	ended    int64 // when a client first saw that it had ended; 0 if none has
}

func (l lifetime) check() error {
	if l.ended != 0 && l.ended < l.promised {
		return fmt.Errorf("ended early: got %d ms, want at least %d", l.ended/1e6, l.promised/1e6)
	}
	return nil
}

// checkCutOff checks a request of a global session that an isolated member has answered. after is
// the time from the beginning of the isolation to the sending. Load can only delay a request, and
// so cannot make this check fail.
func checkCutOff(after, timeout time.Duration) error {
	if limit := timeout/3 + 250*time.Millisecond; after > limit {
		return fmt.Errorf("got an answer %v after it was cut off, want none after %v", after, limit)
	}
	return nil
}
