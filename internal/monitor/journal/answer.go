package journal

import (
	"slices"
	"strings"
	"time"

	"zebu/proto"
)

// Path is the route at which a server gives an [Answer] to a [Query].
const Path = "/zebu/events"

// Answer is the events of one server.
type Answer struct {
	Server proto.ServerID `json:"server"` // 0 for a standalone server
	Now    time.Time      `json:"now"`    // the server's clock
	Events []Event        `json:"events"`
	// Withheld says what the visitor may not see, and why.
	Withheld []string `json:"withheld,omitempty"`
}

// Answer answers a query. The errors are as for [Answer.Restrict].
func (j *Journal) Answer(server proto.ServerID, q Query, znodes, keys error) Answer {
	limit := q.Limit
	q.Limit = 0
	a := Answer{Server: server, Now: now(), Events: append([]Event{}, j.Latest(q)...)}
	if o, exists := j.currentOutage(); exists {
		if in := o.event().trimmed(); q.Matches(&in) {
			a.Events = append(a.Events, in)
		}
	}
	a.Restrict(znodes, keys)
	a.Events = Last(a.Events, limit)
	return a
}

// Restrict removes what a visitor may not see. If znodes is not nil, it is the reason why the
// visitor may not see the clients of ZooKeeper's API and their paths. keys is the same for the etcd
// API.
func (a *Answer) Restrict(znodes, keys error) {
	a.Events = slices.DeleteFunc(a.Events, func(in Event) bool {
		api, refusal := "ZooKeeper", znodes
		if in.Etcd {
			api, refusal = "etcd", keys
		}
		if refusal == nil || in.Kind.isAboutServers() || in.Omitted > 0 {
			return false
		}
		text := "events about " + api + " clients: " + refusal.Error()
		if !slices.Contains(a.Withheld, text) {
			a.Withheld = append(a.Withheld, text)
		}
		return true
	})
}

// HideSessions removes the ids of sessions that may be open, and the tags of passwords, unless
// refusal is nil.
func (a *Answer) HideSessions(refusal error) {
	for i := range a.Events {
		in := &a.Events[i]
		if refusal == nil || in.Etcd || in.Session == "" || in.Kind == SessionExpired {
			continue
		}
		in.Text, in.Session = strings.ReplaceAll(in.Text, in.Session, "(hidden)"), ""
		if in.Kind == Session {
			in.Facts = nil
		}
	}
}

// Entry is an event in the timeline of an ensemble.
type Entry struct {
	Server proto.ServerID `json:"server"`
	Event
}

// Merge returns the events of several servers in the order of their times.
//
// The leader records that a session has expired, and so does each server that has had its client.
// Merge keeps only the record of the server that had the client last.
func Merge(answers []Answer) []Entry {
	all := []Entry{}
	expiries := map[string]int{} // the values are indexes of all
	for _, a := range answers {
		for _, in := range a.Events {
			e := Entry{a.Server, in.trimmed()}
			isExpiry := in.Kind == SessionExpired && in.Session != ""
			i, seen := expiries[in.Session]
			switch {
			case isExpiry && seen && e.knowsMoreThan(&all[i]):
				all[i] = e
			case isExpiry && seen:
			case isExpiry:
				expiries[in.Session] = len(all)
				fallthrough
			default:
				all = append(all, e)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b Entry) int { return a.Time.Compare(b.Time) })
	return all
}

// knowsMoreThan compares two records of an expiry. Their Millis is the time since the last contact.
func (e *Entry) knowsMoreThan(other *Entry) bool {
	return e.Client != "" && (other.Client == "" || e.Millis < other.Millis)
}
