// Package session implements the state that servers keep for client sessions: the committed
// sessions ([Table]), their expiry and owners ([Tracker]), and their ids ([IDs]) and passwords
// ([Password], [Keys]).
//
// The package takes no locks, does not sleep and reads no clock. Callers pass the time, which must
// come from a monotonic clock except in [NewIDs].
//
// See docs/protocol/sessions.md#connecting, docs/protocol/sessions.md#expiry and
// docs/protocol/sessions.md#local-sessions.
package session
