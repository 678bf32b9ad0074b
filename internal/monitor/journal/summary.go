package journal

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"zebu/internal/text/terminal"
	"zebu/proto"
)

// PauseText begins the text of a [Stall] in which the whole process did not run.
const PauseText = "this server's process did not run for about "

// summarize describes an incident in one line: an outage, its causes, the election, and what
// clients noticed.
func summarize(entries []Entry) string {
	var parts []string
	elected := findElections(entries)
	outages := findOutages(entries, elected.took)
	worst, servers := worstOutage(outages)
	if servers != nil {
		parts = append(parts, worst.describe(" on "+NameServers(servers)))
	}
	if worst.noQuorum == "" {
		parts = append(parts, describeLostContact(entries)...)
	}
	parts = slices.Concat(parts, describeServers(entries), elected.describe(outages, servers),
		describeOrders(entries), describeClients(entries))
	if len(parts) == 0 {
		return entries[0].Text
	}
	// Other servers have chosen the facts.
	return terminal.Line(WithServerNames(strings.Join(parts, "; ")))
}

// action returns what a server has done, or "". If isTimed is set, a duration completes the phrase.
func (e *Entry) action() (phrase string, isTimed bool) {
	switch {
	case e.Omitted > 0:
	case e.Kind == Start && e.Routine:
		return "started", false
	case e.Kind == Start:
		return "started after a crash", false
	case e.Kind == Stop && e.Routine:
		return "stopped", false
	case e.Kind == Stop:
		return "stopped with an error", false
	case e.Kind == Recovery:
		return "was recovered as the only member", false
	case e.Kind == Members:
		return "applied a reconfiguration", false
	case e.Kind == Damage && e.Routine:
		return "repaired corruption", false
	case e.Kind == Damage:
		return "detected corruption", false
	case e.Kind == Stall && strings.HasPrefix(e.Text, PauseText):
		return "paused for", true
	case e.Kind == Stall:
		return "stalled for", true
	case e.Kind == SlowDisk && e.Millis > 0:
		return "had a slow disk, with a write of", true
	}
	return "", false
}

// describeServers names each action once, with all its servers and its longest time.
func describeServers(entries []Entry) (parts []string) {
	var phrases []string
	servers, longest := map[string][]proto.ServerID{}, map[string]proto.Millis{}
	for _, e := range slices.SortedStableFunc(slices.Values(entries), compareBeginnings) {
		phrase, isTimed := e.action()
		if phrase == "" {
			continue
		}
		if servers[phrase] == nil {
			phrases = append(phrases, phrase)
		}
		servers[phrase] = append(servers[phrase], e.Server)
		if isTimed {
			longest[phrase] = max(longest[phrase], e.Millis)
		}
	}
	for _, phrase := range phrases {
		text := NameServers(servers[phrase]) + " " + phrase
		if took, isTimed := longest[phrase]; isTimed {
			text += " " + Span(took)
		}
		parts = append(parts, text)
	}
	return parts
}

// describeLostContact names the first loss of contact, unless one of the two servers explains it. A
// server that is down or cut off has only the entries of the others.
func describeLostContact(entries []Entry) []string {
	i := slices.IndexFunc(entries, func(e Entry) bool { return e.Facts["peer"] != "" })
	if i < 0 || entries[i].Routine {
		return nil
	}
	first := entries[i]
	peer := first.Facts["peer"]
	explains := func(e Entry) bool {
		isCause := e.Kind == Stall || e.Kind == Stop
		return isCause && (e.Server == first.Server || fmt.Sprint(e.Server) == peer)
	}
	if slices.ContainsFunc(entries, explains) {
		return nil
	}
	return []string{fmt.Sprintf("server %d lost contact with server %s", first.Server, peer)}
}

// elections is the outcome of the elections of an incident.
type elections struct {
	terms   int
	leader  Entry            // with which the last new leader has begun to serve
	took    time.Duration    // as that server has seen it
	looking []proto.ServerID // the servers that have found no leader
}

func findElections(entries []Entry) (el elections) {
	silence := map[proto.ServerID]proto.Millis{} // of the old leader, before the election began
	for _, e := range entries {
		if e.Kind != Election || e.Omitted > 0 || e.Facts[NoQuorumFact] != "" {
			continue
		}
		if e.Facts["epoch"] == "" {
			if _, isLooking := silence[e.Server]; !isLooking {
				silence[e.Server] = e.Millis
			}
			continue
		}
		if e.Facts["leader"] == fmt.Sprint(e.Server) {
			el.terms++
			el.leader, el.took = e, time.Duration(silence[e.Server]+e.Millis)*time.Millisecond
		}
		delete(silence, e.Server)
	}
	el.looking = slices.Collect(maps.Keys(silence))
	return el
}

// describe names the last new leader, or else the servers without one that are not named yet.
func (el *elections) describe(outages []outage, named []proto.ServerID) (parts []string) {
	if el.terms == 0 {
		isNamed := func(id proto.ServerID) bool { return slices.Contains(named, id) }
		if rest := slices.DeleteFunc(slices.Clone(el.looking), isNamed); len(rest) > 0 {
			return []string{NameServers(rest) + " had no leader"}
		}
		return nil
	}
	if el.terms > 1 {
		parts = append(parts, "there were "+Count(el.terms, "election"))
	}
	text := fmt.Sprintf("server %d took over", el.leader.Server)
	// A leader that was down or paused has seen only the end of the outage.
	began := el.leader.Time.Add(-el.took)
	isOlder := func(o outage) bool { return began.Sub(o.from) >= minOutage && o.until.After(began) }
	if !slices.ContainsFunc(outages, isOlder) {
		text += " after " + Span(millis(el.took))
	}
	return append(parts, text)
}

// describeOrders quotes the only order of an administrator, or counts several.
func describeOrders(entries []Entry) (parts []string) {
	n := 0
	for _, e := range entries {
		if e.Kind == Order {
			n, parts = n+max(1, e.Omitted), []string{e.Text}
		}
	}
	if n > 1 {
		return []string{Count(n, "admin action")}
	}
	return parts
}

// effects has the phrases for one and for several events of the kinds about clients.
var effects = []struct {
	kind         Kind
	one, several string
}{
	{Limit, "a client reached a limit", "clients reached limits %d times"},
	{Memory, "1 response did not fit into memory", "%d responses did not fit into memory"},
	{Refused, "1 connection was refused", "%d connections were refused"},
	{SlowRequest, "1 request was slow", "%d requests were slow"},
	{SessionExpired, "1 session expired", "%d sessions expired"},
	{LeaseExpired, "1 lease expired", "%d leases expired"},
	{Session, "1 session started writing", "%d sessions started writing"},
	{Lease, "1 lease was granted", "%d leases were granted"},
}

// describeClients counts the events about clients, also those that the rates have left out.
func describeClients(entries []Entry) (parts []string) {
	counts := map[Kind]int{}
	for _, e := range entries {
		if e.Kind == Flood && counts[Flood] == 0 {
			parts = append(parts, "load spike, busiest client "+
				cmp.Or(e.Client, "unknown"))
		}
		if e.Kind != Refused || !e.Routine {
			counts[e.Kind] += max(1, e.Omitted)
		}
	}
	for _, effect := range effects {
		switch n := counts[effect.kind]; {
		case n == 1:
			parts = append(parts, effect.one)
		case n > 1:
			parts = append(parts, fmt.Sprintf(effect.several, n))
		}
	}
	return parts
}

// NameServers returns a text such as "servers 1, 2 and 3".
func NameServers(ids []proto.ServerID) string {
	var names []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		names = append(names, ServerName(id))
	}
	last := len(names) - 1
	switch {
	case last > 0:
		return "servers " + strings.Join(names[:last], ", ") + " and " + names[last]
	case ids[0] == 0:
		return "the server"
	}
	return "server " + names[0]
}
