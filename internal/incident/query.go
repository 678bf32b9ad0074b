package incident

import (
	"slices"
	"time"
)

// Query selects incidents. The zero value selects all, except those of the kind [Session].
type Query struct {
	Since, Until time.Time // zero means no limit
	Kinds        []Kind
	// Sessions selects the incidents of these sessions. Unless Kinds is set, that includes the kind
	// Session.
	Sessions []string
	Limit    int // only so many of the latest; 0 means all
}

// Matches reports whether the query selects an incident, apart from Limit. An incident that has
// lasted for some time matches if any of that time does.
func (q *Query) Matches(in *Incident) bool {
	began := in.Time.Add(-time.Duration(in.Millis) * time.Millisecond)
	if in.Time.Before(q.Since) || (!q.Until.IsZero() && began.After(q.Until)) {
		return false
	}
	if len(q.Sessions) > 0 && !slices.Contains(q.Sessions, in.Session) {
		return false
	}
	return q.wants(in.Kind)
}

func (q *Query) wants(k Kind) bool {
	if len(q.Kinds) > 0 {
		return slices.Contains(q.Kinds, k)
	}
	return k != Session || len(q.Sessions) > 0
}

// Last returns the last limit elements of a list. With the limit 0, it returns all.
func Last[T any](list []T, limit int) []T {
	if limit > 0 && len(list) > limit {
		return list[len(list)-limit:]
	}
	return list
}
