package expiry

import (
	"slices"

	"zebu/proto"
)

// IdleList contains the sessions that no leader has renewed for some time; see idle.go. The zero
// value means that a member has no list.
type IdleList struct {
	// version combines the epoch of the leader that made the list with a count of its changes.
	version proto.Zxid
	clock   proto.Millis // how long that leader has run with a quorum; measures idle times
	// since holds the value of clock at which each session became idle. The value is negative if
	// the session became idle before this epoch.
	since map[proto.SessionID]proto.Millis
}

// Epoch returns the epoch of the leader that made the list, or 0 if there is no list.
func (l *IdleList) Epoch() proto.Epoch { return l.version.Epoch() }

// IsAfter reports whether l was made after another list.
func (l *IdleList) IsAfter(other *IdleList) bool { return l.version > other.version }

// A whole list and a set of changes are both encoded as a [proto.Ask]. ID is the list's version,
// and Value its clock. Text has one entry per session: its id and its idle time in milliseconds,
// each an int64.
const (
	entrySize              = 16 // in bytes
	removed   proto.Millis = -1 // the idle time that removes a session from the list
)

func appendEntry(b []byte, id proto.SessionID, idle proto.Millis) []byte {
	return proto.AppendInt64(proto.AppendInt64(b, int64(id)), int64(idle))
}

// ask wraps encoded entries in an ASK, with the list's version and clock.
func (l *IdleList) ask(kind int32, entries []byte) proto.Ask {
	return proto.Ask{Kind: kind, ID: int64(l.version), Value: int64(l.clock), Text: string(entries)}
}

// Encode returns the whole list as an ASK, which [IdleList.Apply] can apply to an empty list.
func (l *IdleList) Encode(kind int32) proto.Ask { return l.encode(kind, 0) }

// encode returns an ASK with the sessions that have been idle for at least the given time.
func (l *IdleList) encode(kind int32, least proto.Millis) proto.Ask {
	ids := make([]proto.SessionID, 0, len(l.since))
	for id, since := range l.since {
		if l.clock-since >= least {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	entries := make([]byte, 0, entrySize*len(ids))
	for _, id := range ids {
		entries = appendEntry(entries, id, l.clock-l.since[id])
	}
	return l.ask(kind, entries)
}

// Apply updates the list with the entries of an ASK packet.
func (l *IdleList) Apply(a proto.Ask) {
	l.version, l.clock = proto.Zxid(a.ID), proto.Millis(a.Value)
	if l.since == nil {
		l.since = make(map[proto.SessionID]proto.Millis, len(a.Text)/entrySize)
	}
	for d := proto.NewDecoder([]byte(a.Text)); d.Remaining() >= entrySize; {
		id, idle := proto.SessionID(d.Int64()), proto.Millis(d.Int64())
		if idle < 0 {
			delete(l.since, id)
		} else {
			l.since[id] = l.clock - idle
		}
	}
	if len(l.since) == 0 {
		l.since = nil // release the memory, because a map never shrinks
	}
}
