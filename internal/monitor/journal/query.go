package journal

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"zebu/internal/text/userinput"
	"zebu/proto"
)

// Query selects events. The zero value selects all, except those of the kinds [Session] and
// [Lease].
type Query struct {
	Since, Until time.Time // zero means no limit
	Kinds        []Kind
	// Sessions selects the events of these sessions, and the counts of omitted ones that may be
	// theirs. Unless Kinds is set, that includes the kinds Session and Lease.
	Sessions []string
	Limit    int // only so many of the latest; 0 means all
}

// Matches reports whether the query selects an event, apart from Limit. An event that has
// lasted for some time matches if any of that time does.
func (q *Query) Matches(in *Event) bool {
	if in.Time.Before(q.Since) || (!q.Until.IsZero() && in.began().After(q.Until)) {
		return false
	}
	mayHideSession := in.Omitted > 0 && !in.Kind.isAboutServers()
	if len(q.Sessions) > 0 && !slices.Contains(q.Sessions, in.Session) && !mayHideSession {
		return false
	}
	return q.wants(in.Kind)
}

func (q *Query) wants(k Kind) bool {
	if len(q.Kinds) > 0 {
		return slices.Contains(q.Kinds, k)
	}
	return !k.namesClient() || len(q.Sessions) > 0
}

// Encode returns the query as the parameters of a URL.
func (q *Query) Encode() string {
	v := url.Values{"session": q.Sessions}
	for name, t := range map[string]time.Time{"since": q.Since, "until": q.Until} {
		if !t.IsZero() {
			v.Set(name, t.UTC().Format(time.RFC3339Nano))
		}
	}
	for _, k := range q.Kinds {
		v.Add("kind", string(k))
	}
	if q.Limit > 0 {
		v.Set("limit", strconv.Itoa(q.Limit))
	}
	return v.Encode()
}

// ParseQuery is the inverse of [Query.Encode]. It accepts any kind, because the sender may be of a
// later version.
func ParseQuery(v url.Values) (q Query, err error) {
	for name, t := range map[string]*time.Time{"since": &q.Since, "until": &q.Until} {
		if !v.Has(name) {
			continue
		}
		if *t, err = time.Parse(time.RFC3339, v.Get(name)); err != nil {
			return q, fmt.Errorf("%s: expected a time such as 2026-03-01T14:30:00Z", name)
		}
	}
	for _, k := range v["kind"] {
		q.Kinds = append(q.Kinds, Kind(k))
	}
	if v.Has("limit") {
		if q.Limit, err = strconv.Atoi(v.Get("limit")); err != nil || q.Limit < 0 {
			return q, fmt.Errorf("limit %q: expected 0 or more", v.Get("limit"))
		}
	}
	q.Sessions, err = ParseSessions(v["session"])
	return q, err
}

// ParseSessions returns the ids of sessions or leases as [Event].Session has them. For a text
// that can be decimal or hexadecimal, it returns both ids.
func ParseSessions(texts []string) (ids []string, err error) {
	for _, text := range texts {
		meanings := userinput.IDs(text)
		if len(meanings) == 0 {
			return nil, fmt.Errorf("session %q: expected an id such as 0x100004f2a3b0001", text)
		}
		for _, id := range meanings {
			ids = append(ids, proto.SessionID(id).String())
		}
	}
	return ids, nil
}

// Last returns the last limit elements of a list. With the limit 0, it returns all.
func Last[T any](list []T, limit int) []T {
	if limit > 0 && len(list) > limit {
		return list[len(list)-limit:]
	}
	return list
}

// LastRun selects the last start or stop. If that is a start, the server runs or was killed.
var LastRun = Query{Kinds: []Kind{Start, Stop}, Limit: 1}

// Facts of a start.
const (
	ServerFact     = "server"     // the id of a member
	ClientPortFact = "clientPort" // the address of the client port
	UnfitFact      = "unfit"      // the settings that fail the checklist for production
)
