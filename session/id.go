package session

import (
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"

	"zebu/proto"
)

// PasswordLen is the length of a session password in bytes.
const PasswordLen = 16

// passwordSalt is the constant that ZooKeeper combines with the session id (superSecret).
const passwordSalt = 0xB3415C00

// Password returns the derived password of a session: the first 16 bytes of java.util.Random seeded
// with the salted id (docs/protocol/sessions.md#session-id-and-password).
//
// The password depends only on the id. It is the same on every server, including those of Apache
// ZooKeeper, so a client can resume its session on any of them. It is not a secret. It only
// prevents clients from using the session of another client by mistake.
func Password(id proto.SessionID) [PasswordLen]byte {
	const (
		multiplier = 0x5DEECE66D
		increment  = 0xB
		mask       = 1<<48 - 1
	)
	s := (uint64(id) ^ passwordSalt ^ multiplier) & mask
	var p [PasswordLen]byte
	for i := 0; i < PasswordLen; i += 4 {
		s = (s*multiplier + increment) & mask
		binary.LittleEndian.PutUint32(p[i:], uint32(s>>16))
	}
	return p
}

// CheckPassword reports whether passwd is the derived password of the session. It compares in
// constant time.
func CheckPassword(id proto.SessionID, passwd []byte) bool {
	want := Password(id)
	return subtle.ConstantTimeCompare(want[:], passwd) == 1
}

// extendedMark is the highest byte of the ephemeral owner of a TTL node, if extended node types are
// enabled. No session id may then begin with it.
const extendedMark = 0xFF

var errServerID = errors.New("server id out of range for session ids")

// IDs generates session ids (docs/protocol/sessions.md#session-id-and-password). The highest byte
// is the lowest byte of the server id. The next 40 bits are the low bits of the start time, and the
// last 16 bits are a counter.
type IDs struct {
	next   proto.SessionID
	marked uint64 // the next marked id, without the mark
}

// NewIDs returns a generator for a server that starts at wallClock, in milliseconds since the Unix
// epoch. A standalone server has server id 1. The server id must not be negative, and with
// extendedTypes its lowest byte must be at most 254.
//
// The ids contain wall-clock time. A Java server uses its monotonic clock, which restarts with the
// machine, so that ids can occur again.
func NewIDs(server proto.ServerID, wallClock proto.Millis, extendedTypes bool) (*IDs, error) {
	if server < 0 {
		return nil, fmt.Errorf("server id %d, want 0 or more: %w", server, errServerID)
	}
	if extendedTypes && uint8(server) == extendedMark {
		return nil, fmt.Errorf("server id %d, want a lowest byte below %d: %w",
			server, extendedMark, errServerID)
	}
	seed := uint64(wallClock) << 24 >> 8
	first := uint64(server) << 56
	return &IDs{next: proto.SessionID(first | seed), marked: first | seed>>8}, nil
}

// Next returns a new id. It never returns 0, with which clients request a new session, or the owner
// that marks containers. If a session with the id exists, the caller must call Next again.
func (ids *IDs) Next() proto.SessionID {
	for ids.next == 0 || ids.next == proto.ContainerOwner {
		ids.next++
	}
	id := ids.next
	ids.next++
	return id
}

// NextMarked is [IDs.Next] for a session whose password is computed from key. The mark follows the
// server id, and takes its 8 bits from the counter, which carries over into the time.
func (ids *IDs) NextMarked(key Key) proto.SessionID {
	id := ids.marked&^(0xFF<<48) | uint64(key.mark)<<48
	ids.marked++
	return proto.SessionID(id)
}

// Negotiate returns the timeout for a client that has requested one: the nearest value between lo
// and hi, the server's minSessionTimeout and maxSessionTimeout. All values are in milliseconds.
func Negotiate(requested, lo, hi int32) int32 { return min(max(requested, lo), hi) }
