package session

import "zebu/proto"

// A lease is a leader's promise that a session lives for some time after a server has asked for
// that (docs/protocol/sessions.md#leases). These functions give its times for a session's timeout.
// All are durations from the moment at which the server asked.

// slack is how much longer than its timeout a lease lasts. An idle client pings after a third of
// the timeout. With the slack, that ping need not wait for the next lease.
func slack(timeout int32) proto.Millis { return min(proto.Millis(timeout)/8, 250) }

// grace is how much longer than its timeout a leader keeps a session: the slack, and a margin for
// clocks that run at different speeds.
func grace(timeout int32) proto.Millis { return slack(timeout) + proto.Millis(timeout)/100 }

// LeaseTime returns for how long a leader keeps a session.
func LeaseTime(timeout int32) proto.Millis { return proto.Millis(timeout) + grace(timeout) }

// AnswerTime returns for how long a server may answer the client. A client gives up a connection
// that has been silent for two thirds of the timeout, so it does that before the lease ends.
func AnswerTime(timeout int32) proto.Millis { return proto.Millis(timeout)/3 + slack(timeout) }

// MoveTime returns how long before the end of a lease a server closes the connection, so that the
// client can resume its session elsewhere.
func MoveTime(timeout int32) proto.Millis { return proto.Millis(timeout) / 6 }

// CloseTime returns when a server that gets no new lease closes the connection.
func CloseTime(timeout int32) proto.Millis {
	return proto.Millis(timeout) + slack(timeout) - MoveTime(timeout)
}

// GrantLeases makes the tracker keep the promise of a lease after each call of Track, Touch and
// Renew. It must be called before the first of them.
func (t *Tracker) GrantLeases() { t.leases = true }

// Renew is Touch for a server that knows the session with the given timeout. That may be longer
// than the tracked one, because each connection of a session negotiates its own.
func (t *Tracker) Renew(id proto.SessionID, timeout int32, now proto.Millis) bool {
	if i, ok := t.index[id]; ok {
		t.slots[i].timeout = max(t.slots[i].timeout, timeout)
	}
	return t.Touch(id, now)
}
