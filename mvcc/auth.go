package mvcc

import (
	"github.com/tidwall/btree"

	"zebu/proto"
)

// Authority manages users and roles as a part of the replicated state. It keeps its records in its
// Store, with [Store.SetAuth], so they change in the same batch as everything else. It must be
// deterministic: random numbers and hashes are in the request. Package etcdauth implements etcd's
// users and roles.
type Authority interface {
	// Permit checks whether the record's user may do this at the time when the record is applied.
	// It returns nil, or the error for the client.
	Permit(r Record) error
	// Apply applies an authentication request.
	Apply(z proto.Zxid, request Message) (Message, error)
}

// authRecords contains the Authority's records, by key without the prefix. There are few, and all
// are in memory.
type authRecords struct {
	records btree.Map[string, []byte]
	inBatch map[string]int // index of each key's operation in the current batch
}

func authKey(key string) []byte { return append([]byte{prefixAuth}, key...) }

// SetAuth stores a record of the Authority. It keeps value.
func (s *Store) SetAuth(key string, value []byte) {
	s.RemoveAuth(key)
	s.auth.records.Set(key, value)
	s.writeAuth(key, Op{Key: authKey(key), Value: value})
	s.digest.add(authKey(key), value)
	s.size += int64(1 + len(key) + len(value))
}

// RemoveAuth removes a record of the Authority, if it exists.
func (s *Store) RemoveAuth(key string) {
	if value, ok := s.auth.records.Delete(key); ok {
		s.writeAuth(key, Op{Key: authKey(key), Delete: true})
		s.digest.remove(authKey(key), value)
		s.size -= int64(1 + len(key) + len(value))
	}
}

// writeAuth adds an operation to the batch, in place of an earlier one on the same key. Each grant
// writes the whole role or user, so a batch would otherwise grow with the square of their number.
func (s *Store) writeAuth(key string, op Op) {
	if i, ok := s.auth.inBatch[key]; ok {
		s.batch.Bytes += len(op.Value) - len(s.batch.Ops[i].Value)
		s.batch.Ops[i] = op
		return
	}
	if s.auth.inBatch == nil {
		s.auth.inBatch = map[string]int{}
	}
	s.auth.inBatch[key] = len(s.batch.Ops)
	s.write(op)
	s.atomicOps++
}

// Authority returns the Store's Authority, or nil if it has none.
func (s *Store) Authority() Authority { return s.authority }

// Auth returns a record of the Authority.
func (s *Store) Auth(key string) ([]byte, bool) { return s.auth.records.Get(key) }

// AuthFrom calls visit with the Authority's records in order, starting at key, until visit returns
// false.
func (s *Store) AuthFrom(key string, visit func(key string, value []byte) bool) {
	s.auth.records.Ascend(key, visit)
}
