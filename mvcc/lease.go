package mvcc

import (
	"cmp"
	"encoding/binary"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// LeaseID identifies a lease. 0 means none.
type LeaseID int64

// MaxTTL is the longest TTL of a lease, in seconds, as in etcd.
const MaxTTL = 9000000000

// lease is a granted lease. The time when it expires is not part of the state; only the leader's
// [Lessor] has it.
type lease struct {
	ttl       int64 // granted, in seconds
	remaining int64 // at the last checkpoint, in seconds; 0 if there is none
}

// leasedKey is the value in the tree of the keys of leases, which needs none.
type leasedKey struct{}

func (leasedKey) exists() bool { return false }

// leasedKeyOf appends what the tree of the keys of leases has for a key: the id, and then the key.
func leasedKeyOf(b []byte, id LeaseID, key []byte) []byte {
	return append(binary.BigEndian.AppendUint64(b, uint64(id)), key...)
}

const leaseRecordLen = 1 + 8 + 16

func leaseKey(id LeaseID) []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixLease}, uint64(id))
}

func (l *lease) encode() []byte {
	b := make([]byte, 0, 16)
	b = binary.BigEndian.AppendUint64(b, uint64(l.ttl))
	return binary.BigEndian.AppendUint64(b, uint64(l.remaining))
}

// Lease describes a lease.
type Lease struct {
	ID        LeaseID
	TTL       int64 // granted, in seconds
	Remaining int64 // at the last checkpoint, in seconds; 0 if there is none since it was renewed
}

// Leases returns all leases, ordered by id.
func (s *Store) Leases() []Lease {
	list := make([]Lease, 0, len(s.leases))
	for id, l := range s.leases {
		list = append(list, Lease{id, l.ttl, l.remaining})
	}
	slices.SortFunc(list, func(a, b Lease) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// NumLeases returns the number of leases.
func (s *Store) NumLeases() int { return len(s.leases) }

// Lease returns a lease.
func (s *Store) Lease(id LeaseID) (Lease, bool) {
	l, ok := s.leases[id]
	if !ok {
		return Lease{}, false
	}
	return Lease{id, l.ttl, l.remaining}, true
}

// LeaseKeys returns the keys that are attached to a lease, in order. A lease that does not exist
// has none.
func (s *Store) LeaseKeys(id LeaseID) (list []string) {
	if _, exists := s.leases[id]; !exists {
		return nil
	}
	s.visitLeased(id, func(key []byte) { list = append(list, string(key)) })
	return list
}

// leasedSpan returns the part of the tree of the keys of leases that belongs to a lease.
func leasedSpan(id LeaseID) span {
	all := span{from: leasedKeyOf(nil, id, nil)}
	if id != -1 { // the last id in the order of the tree
		all.to = leasedKeyOf(nil, id+1, nil)
	}
	return all
}

// visitLeased calls f with the keys of a lease, in order. f must not keep its argument.
func (s *Store) visitLeased(id LeaseID, f func(key []byte)) {
	all := leasedSpan(id)
	var key []byte
	s.leased.root.visit(all, func(keys *keyData, offsets []int, _ []leasedKey) bool {
		for _, offset := range offsets {
			key = keys.appendKey(key[:0], offset)
			f(key[len(all.from):])
		}
		return true
	})
}

// CompleteGrant completes a LeaseGrant before it is proposed. If the client has not chosen an id,
// it derives one from the given random number. It also raises the TTL to minTTL, the shortest TTL
// in seconds that this ensemble can keep.
func (s *Store) CompleteGrant(r *pb.LeaseGrantRequest, minTTL int64, random uint64) {
	r.TTL = max(r.TTL, minTTL)
	for r.ID == 0 {
		id := int64(random &^ (1 << 63))
		if _, taken := s.leases[LeaseID(id)]; id != 0 && !taken {
			r.ID = id
		}
		random++
	}
}

// attach attaches a key to a lease, or to none if id is 0, and detaches it from the previous one.
//
// Data from etcd can have keys that name a lease that does not exist. They belong to the next lease
// with that id. A start cannot tell them from the other keys of that lease, and a server that has
// not been restarted must delete the same keys.
func (s *Store) attach(key []byte, e *entry, id LeaseID) {
	if e.lease == id {
		return
	}
	var space [128]byte
	if e.lease != 0 {
		s.leased.remove(leasedKeyOf(space[:0], e.lease, key))
	}
	e.lease = id
	if id != 0 {
		s.leased.update(leasedKeyOf(space[:0], id, key), 0, func(*leasedKey) {})
	}
}

func (s *Store) applyLeaseGrant(r *pb.LeaseGrantRequest) (Message, error) {
	id := LeaseID(r.ID)
	switch _, taken := s.leases[id]; {
	case id == 0:
		return nil, ErrLeaseNotFound
	case r.TTL > MaxTTL:
		return nil, ErrLeaseTooLarge
	case taken:
		return nil, ErrLeaseExists
	}
	l := lease{ttl: r.TTL}
	s.leases[id] = l
	s.set(leaseKey(id), l.encode())
	s.size += leaseRecordLen
	return &pb.LeaseGrantResponse{Header: s.header(), ID: r.ID, TTL: r.TTL}, nil
}

func (s *Store) applyLeaseRevoke(w *writer, r *pb.LeaseRevokeRequest) (Message, error) {
	id := LeaseID(r.ID)
	l, ok := s.leases[id]
	if !ok {
		return nil, ErrLeaseNotFound
	}
	w.deleteLeased(id)
	delete(s.leases, id)
	s.remove(leaseKey(id))
	s.digest.remove(leaseKey(id), l.encode())
	s.size -= leaseRecordLen
	w.end()
	return &pb.LeaseRevokeResponse{Header: s.header()}, nil
}

func (s *Store) applyLeaseCheckpoint(r *pb.LeaseCheckpointRequest) (Message, error) {
	for _, c := range r.Checkpoints {
		if l, ok := s.leases[LeaseID(c.ID)]; ok {
			s.digest.remove(leaseKey(LeaseID(c.ID)), l.encode())
			l.remaining = c.Remaining_TTL
			s.leases[LeaseID(c.ID)] = l
			s.set(leaseKey(LeaseID(c.ID)), l.encode())
		}
	}
	return &pb.LeaseCheckpointResponse{Header: s.header()}, nil
}
