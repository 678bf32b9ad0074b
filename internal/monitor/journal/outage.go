package journal

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"zebu/proto"
)

// Facts of an [Election].
const (
	// NoQuorumFact says why a server finds no quorum, such as "servers 2 and 3 are down".
	NoQuorumFact = "noQuorum"
	// ongoingFact marks the event that stands for a server's current outage.
	ongoingFact = "ongoing"
)

// minOutage tells an outage from an ordinary election.
const minOutage = time.Second

// outage is a time in which a member does not serve.
type outage struct {
	server      proto.ServerID
	from, until time.Time // equal if the length is unknown
	noQuorum    string    // see [NoQuorumFact]
	ongoing     bool
}

func (o outage) length() time.Duration { return o.until.Sub(o.from) }

var pastTense = strings.NewReplacer(" is ", " was ", " are ", " were ")

// describe returns a text such as "No quorum on server 1 for 20.0 s: server 2 was down".
func (o outage) describe(where string) string {
	text, cause := "No service"+where, ""
	if o.noQuorum != "" {
		text, cause = "No quorum"+where, ": "+o.noQuorum
	}
	if o.length() > 0 {
		text += " for " + Span(millis(o.length()))
	}
	if o.ongoing {
		return text + ", ongoing" + cause
	}
	return text + pastTense.Replace(cause)
}

func (o outage) event() Event {
	facts := map[string]string{}
	if o.noQuorum != "" {
		facts[NoQuorumFact] = o.noQuorum
	}
	if o.ongoing {
		facts[ongoingFact] = "true"
	}
	return Event{
		Time:   now(),
		Kind:   Election,
		Text:   o.describe(""),
		Millis: millis(o.length()),
		Facts:  facts,
	}
}

// BeginOutage notes that this member does not serve, unless that is known. Nothing may be recorded
// until it serves again, so [Journal.Answer] adds an event for the time up to now.
func (j *Journal) BeginOutage() {
	j.withOutage(func(o *outage) {
		if !o.ongoing {
			*o = outage{from: time.Now(), ongoing: true}
		}
	})
}

// SetNoQuorum sets the [NoQuorumFact] of the current outage. "" removes it.
func (j *Journal) SetNoQuorum(cause string) { j.withOutage(func(o *outage) { o.noQuorum = cause }) }

// EndOutage notes that this member serves.
func (j *Journal) EndOutage() { j.withOutage(func(o *outage) { *o = outage{} }) }

// RecordOutage records for how long a member that stops has had no quorum, if it has none.
func (j *Journal) RecordOutage() {
	o, exists := j.currentOutage()
	j.EndOutage()
	if exists && o.noQuorum != "" {
		o.ongoing = false
		j.Record(o.event())
	}
}

func (j *Journal) currentOutage() (current outage, exists bool) {
	j.withOutage(func(o *outage) { current = *o })
	current.until = time.Now()
	return current, current.ongoing && current.length() >= minOutage
}

func (j *Journal) withOutage(f func(*outage)) {
	if j == nil {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	f(&j.outage)
}

// findOutages returns the outages of an incident, except those that an election of the given length
// explains.
func findOutages(entries []Entry, election time.Duration) (all []outage) {
	causes := map[proto.ServerID]string{} // the first of each server's current outage
	for _, e := range entries {
		if e.Kind != Election || e.Omitted > 0 {
			continue
		}
		o := outage{e.Server, e.began(), e.Time, e.Facts[NoQuorumFact], e.Facts[ongoingFact] != ""}
		causes[e.Server] = cmp.Or(causes[e.Server], o.noQuorum)
		isLong := false
		if e.Facts["epoch"] != "" {
			o.noQuorum, isLong = causes[e.Server], !e.Routine && o.length() >= election+minOutage
			delete(causes, e.Server)
		}
		if o.ongoing || o.noQuorum != "" || isLong {
			all = append(all, o)
		}
	}
	return all
}

// worstOutage returns the longest outage, and prefers those that go on. It also returns the servers
// that have shared it.
func worstOutage(all []outage) (worst outage, servers []proto.ServerID) {
	if slices.ContainsFunc(all, func(o outage) bool { return o.ongoing }) {
		all = slices.DeleteFunc(slices.Clone(all), func(o outage) bool { return !o.ongoing })
	}
	if len(all) == 0 {
		return outage{}, nil
	}
	worst = slices.MaxFunc(all, func(a, b outage) int { return cmp.Compare(a.length(), b.length()) })
	for _, o := range all {
		if o.noQuorum == worst.noQuorum && worst.length()-o.length() < minOutage {
			servers = append(servers, o.server)
		}
	}
	return worst, servers
}
