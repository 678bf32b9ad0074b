package session

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"zebu/proto"
)

// A mark is the second byte of a session id, and names the key of the session's password
// (docs/protocol/sessions.md#secret-passwords). Other ids have part of a clock there, which reaches
// this range after 13 years of uptime, or in 2052.
const firstMark, numMarks = 0x60, 32

func markOf(id proto.SessionID) uint8 { return uint8(id >> 48) }

// IsMarked reports whether the session was opened with a secret password.
func IsMarked(id proto.SessionID) bool { return markOf(id)-firstMark < numMarks }

// Key is the secret from which the passwords of the sessions with one mark are computed.
type Key struct {
	Epoch  proto.Epoch // in which the key was made
	mark   uint8
	secret []byte
}

// Password returns the secret password of a session.
func (k Key) Password(id proto.SessionID) [PasswordLen]byte {
	return [PasswordLen]byte(sign(k.secret, uint64(id)))
}

func sign(secret []byte, n uint64) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write(binary.BigEndian.AppendUint64(nil, n))
	return mac.Sum(nil)
}

// Keys are the keys of an ensemble, oldest first. New sessions use the last one.
type Keys []Key

const keyFormat = "%x-%x-%x"

// ParseKeys parses the result of [Keys.Encode].
func ParseKeys(text string) (keys Keys) {
	for field := range strings.FieldsSeq(text) {
		var k Key
		if _, err := fmt.Sscanf(field, keyFormat, &k.mark, &k.Epoch, &k.secret); err == nil {
			keys = append(keys, k)
		}
	}
	return keys
}

// Encode returns the keys with their secrets, or "" if there are none.
func (keys Keys) Encode() string {
	var fields []string
	for _, k := range keys {
		fields = append(fields, fmt.Sprintf(keyFormat, k.mark, uint32(k.Epoch), k.secret))
	}
	return strings.Join(fields, " ")
}

// ensemblePrefix begins a field of the encoded keys that is no key, but the ensemble's id.
const ensemblePrefix = "id="

// EnsembleID returns the id that [WithEnsembleID] has added to encoded keys, or "".
func EnsembleID(text string) string {
	first, _, _ := strings.Cut(text, " ")
	if id, ok := strings.CutPrefix(first, ensemblePrefix); ok {
		return id
	}
	return ""
}

// WithEnsembleID adds an ensemble's id to encoded keys, unless it is "".
func WithEnsembleID(id, keys string) string {
	if id == "" {
		return keys
	}
	return strings.TrimSpace(ensemblePrefix + id + " " + keys)
}

// Of returns the key of a session's password.
func (keys Keys) Of(id proto.SessionID) (_ Key, ok bool) {
	for _, k := range keys {
		if k.mark == markOf(id) {
			return k, true
		}
	}
	return Key{}, false
}

// WithNew returns keys with a new last key, computed from a random seed and the zxid that stores
// it. Its mark is one that none of the sessions has. If there is no such mark, it returns keys.
//
// It drops the keys that no session uses, except the last: other servers still open sessions with
// that one.
func (keys Keys) WithNew(seed string, z proto.Zxid, sessions *Table) Keys {
	var used [256]bool
	for id := range sessions.All {
		used[markOf(id)] = true
	}
	if len(keys) > 0 {
		used[keys[len(keys)-1].mark] = true
	}
	secret := sign([]byte(seed), uint64(z))
	for i := range uint8(numMarks) {
		if mark := firstMark + (secret[0]+i)%numMarks; !used[mark] {
			kept := slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return !used[k.mark] })
			return append(kept, Key{Epoch: z.Epoch(), mark: mark, secret: secret[1:]})
		}
	}
	return keys
}
