package journal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
)

// summaryDelay is the time after which a journal says how many events it has left out.
const summaryDelay = 5 * time.Second

// Journal has the latest events of a server. Any goroutine may use it. Recording waits for no
// disk and for no reader. A nil Journal records nothing.
type Journal struct {
	log     *zap.Logger
	changed chan struct{} // contains a token while there is something to write
	file    *file         // nil before Open

	mu     sync.Mutex
	byKind map[Kind]*series
	last   uint64 // the number of the last entry
	closed bool
	outage outage // the current one of this server
}

// series has the events of one kind.
type series struct {
	// entries are in the order of their numbers. Elements are never changed, so a reader may keep
	// the slice without the lock.
	entries []*entry
	limiter limiter

	omitted      int
	omittedSince time.Time
	summary      *time.Timer // runs while omitted is not 0
}

type entry struct {
	Event
	number uint64
}

// NewJournal returns a journal that is only in memory until [Journal.Open].
func NewJournal(log *zap.Logger) *Journal {
	j := &Journal{log: log, changed: make(chan struct{}, 1), byKind: map[Kind]*series{}}
	for k := range kinds {
		j.byKind[k] = &series{}
	}
	return j
}

// Record logs an event and keeps it, unless that exceeds the rate of its kind.
func (j *Journal) Record(in Event) {
	j.RecordFunc(in.Kind, in.Client, func() Event { return in })
}

// RecordFunc is Record for callers that may have very many events. It calls describe only if the
// rate allows one. It sets the fields Kind and Client of the result. client may be "".
func (j *Journal) RecordFunc(kind Kind, client string, describe func() Event) {
	j.RecordRepeated(kind, client, "", describe)
}

// RecordRepeated is RecordFunc for a client that retries, each time from another port. Unless topic
// is "", the rate of one connection applies to all events with that host and topic.
func (j *Journal) RecordRepeated(kind Kind, client, topic string, describe func() Event) {
	if j == nil || !j.admit(kind, client, topic) {
		return
	}
	in := describe()
	in.Kind, in.Client = kind, cut(client, maxName)
	j.add(in.trimmed())
}

// admit applies the rates, and counts what exceeds them.
func (j *Journal) admit(kind Kind, client, topic string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	s, r, now := j.byKind[kind], kinds[kind], time.Now()
	if s == nil || j.closed {
		return false
	}
	host := client[:max(0, strings.LastIndexByte(client, ':'))]
	if topic != "" {
		client = host + " " + topic
	}
	if s.limiter.allow(&r, client, host, now) {
		return true
	}
	if s.omitted == 0 {
		s.omittedSince = now
		s.summary = time.AfterFunc(summaryDelay, func() { j.summarize(kind) })
	}
	s.omitted++
	return false
}

// summarize records how many events of a kind were left out, if any.
func (j *Journal) summarize(kind Kind) {
	j.mu.Lock()
	s := j.byKind[kind]
	in := s.describeOmitted(kind)
	if s.omitted > 0 {
		s.omitted = 0
		s.summary.Stop()
	}
	j.mu.Unlock()
	if in.Omitted > 0 {
		j.add(in)
	}
}

func (s *series) describeOmitted(kind Kind) Event {
	if s.omitted == 0 {
		return Event{}
	}
	in := Event{Time: now(), Kind: kind, Omitted: s.omitted}
	in.Millis = millis(time.Since(s.omittedSince))
	in.Text = fmt.Sprintf("too many %s events: %d omitted in %s",
		kind, in.Omitted, Span(in.Millis))
	return in
}

func (j *Journal) add(in Event) {
	if in.Time.IsZero() {
		in.Time = now()
	}
	j.mu.Lock()
	j.keep(in)
	j.mu.Unlock()
	level := kinds[in.Kind].level
	if in.Routine {
		level = min(level, zap.InfoLevel)
	}
	if !in.Logged {
		j.log.Log(level, in.Text, zap.String("event", string(in.Kind)))
	}
	select {
	case j.changed <- struct{}{}:
	default:
	}
}

// keep adds an event of a known kind to its series. The caller holds mu.
func (j *Journal) keep(in Event) {
	j.last++
	s := j.byKind[in.Kind]
	s.entries = Last(append(s.entries, &entry{in, j.last}), kinds[in.Kind].keep)
}

// Latest returns the events that a query selects, oldest first. The caller must not change their
// slices and maps.
func (j *Journal) Latest(q Query) []Event {
	if j == nil {
		return nil
	}
	var found []Event
	entries, _ := j.entriesAfter(0, q.wants)
	for _, e := range entries {
		if q.Matches(&e.Event) {
			found = append(found, e.Event)
		}
	}
	j.mu.Lock()
	for kind, s := range j.byKind {
		if in := s.describeOmitted(kind); in.Omitted > 0 && q.Matches(&in) {
			found = append(found, in)
		}
	}
	j.mu.Unlock()
	return Last(found, q.Limit)
}

// entriesAfter returns the entries of some kinds that have a higher number, in order. It also
// returns the number of the journal's last entry.
func (j *Journal) entriesAfter(number uint64, wants func(Kind) bool) (all []*entry, last uint64) {
	var lists [][]*entry
	j.mu.Lock()
	for kind, s := range j.byKind {
		if wants(kind) {
			lists = append(lists, s.entries)
		}
	}
	last = j.last
	j.mu.Unlock()
	for _, list := range lists {
		first, _ := slices.BinarySearchFunc(list, number+1, func(e *entry, n uint64) int {
			return cmp.Compare(e.number, n)
		})
		all = append(all, list[first:]...)
	}
	slices.SortFunc(all, func(a, b *entry) int { return cmp.Compare(a.number, b.number) })
	return all, last
}

// Close records what has been left out, and ends the recording. It waits until the file is
// complete, but not for a disk that hangs.
func (j *Journal) Close() {
	j.mu.Lock()
	again := j.closed
	j.closed = true
	j.mu.Unlock()
	if again {
		return
	}
	for _, kind := range Kinds() {
		j.summarize(kind)
	}
	if j.file != nil {
		j.file.close()
	}
}
