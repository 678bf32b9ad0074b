package etcdauth

import (
	"encoding/binary"
	"fmt"

	"go.etcd.io/etcd/api/v3/authpb"

	"zebu/mvcc"
)

// The keys of records: [StateKey], or a prefix followed by the name of a role or user.
const (
	StateKey   = "e"
	rolePrefix = "r"
	userPrefix = "u"
)

// MaxName is the maximum length of the name of a user or role, in bytes. It is the maximum length
// of a key in etcd's database.
const MaxName = 32768

// State is the record that says whether authentication is enabled, and at which revision.
type State struct {
	Enabled  bool
	Revision uint64 // starts at 1 and increases with each change of users and roles
}

const stateLen = 9

// Encode returns the encoding of s.
func (s State) Encode() []byte {
	b := []byte{0}
	if s.Enabled {
		b[0] = 1
	}
	return binary.BigEndian.AppendUint64(b, s.Revision)
}

// initialState is the State of a cluster without such a record.
var initialState = State{Revision: 1}

// DecodeState decodes a State. Errors wrap mvcc.ErrDamaged.
func DecodeState(b []byte) (State, error) {
	if len(b) != stateLen || b[0] > 1 {
		return State{}, fmt.Errorf("%w: authentication record %x", mvcc.ErrDamaged, b)
	}
	return State{Enabled: b[0] == 1, Revision: binary.BigEndian.Uint64(b[1:])}, nil
}

// UserKey returns the key of a user's record.
func UserKey(name string) string { return userPrefix + name }

// RoleKey returns the key of a role's record.
func RoleKey(name string) string { return rolePrefix + name }

// Parse decodes a record. It returns the user or the role, or neither for the record of the
// [State]. Errors wrap mvcc.ErrDamaged.
//
// After Parse has accepted a record, the package ignores decoding errors for it.
func Parse(key string, value []byte) (*authpb.User, *authpb.Role, error) {
	if key == StateKey {
		_, err := DecodeState(value)
		return nil, nil, err
	}
	if len(key) < 2 || len(key) > 1+MaxName {
		return nil, nil, fmt.Errorf("%w: authentication record with a key of %d bytes",
			mvcc.ErrDamaged, len(key))
	}
	switch key[:1] {
	case userPrefix:
		u := &authpb.User{}
		if err := u.Unmarshal(value); err != nil {
			return nil, nil, fmt.Errorf("%w: record of user %q: %w", mvcc.ErrDamaged, key[1:], err)
		}
		if string(u.Name) != key[1:] {
			return nil, nil, fmt.Errorf("%w: record of user %q has the name %q",
				mvcc.ErrDamaged, key[1:], u.Name)
		}
		return u, nil, nil
	case rolePrefix:
		r := &authpb.Role{}
		if err := r.Unmarshal(value); err != nil {
			return nil, nil, fmt.Errorf("%w: record of role %q: %w", mvcc.ErrDamaged, key[1:], err)
		}
		if string(r.Name) != key[1:] {
			return nil, nil, fmt.Errorf("%w: record of role %q has the name %q",
				mvcc.ErrDamaged, key[1:], r.Name)
		}
		return nil, r, nil
	}
	return nil, nil, fmt.Errorf("%w: authentication record under %q", mvcc.ErrDamaged, key)
}
