// Package state lets goroutines share the replica of a server.
//
// Only the loop changes the tree, the sessions and the connections, and applies transactions to the
// etcd keys. It holds the state lock for writing meanwhile. So it may read the tree, the sessions,
// the connections and the zxids without a lock, and plan transactions.
//
// That does not hold for the whole etcd store. The goroutines of package keyspace change it too,
// with the state lock for writing: they compact its history, and take and release its batches.
// Without the lock, the loop may read only what transactions alone change: the store's revision,
// its compacted revision, its last zxid, its leases, and whether it is empty.
//
// All other goroutines get the replica only from a call that locks it, and must not use it after
// they have unlocked it.
//
// There are three locks, which are taken in this order:
//
//  1. The turn lets only one client at a time wait for the state lock for writing.
//  2. The state lock guards the replica. No file is written while it is held. An etcd transaction
//     may read an old value from disk under it.
//  3. The watch lock guards the watches among those that hold the state lock for reading.
package state

import (
	"sync"
	"time"

	"zebu/proto"
	"zebu/replica"
)

// State is the replica and its locks.
type State struct {
	// Stalled reports whether the loop hangs. It is set before the state is shared, or is nil.
	Stalled func() bool

	turn           sync.Mutex    // see InTurn
	setWatchesTime time.Duration // the time spent since the last pause

	mu      sync.RWMutex
	replica *replica.Replica

	watches sync.Mutex
}

// New puts r behind the locks. The loop keeps its own pointer to r.
func New(r *replica.Replica) *State { return &State{replica: r} }

// Lock takes the state lock for writing.
func (s *State) Lock() *replica.Replica {
	s.mu.Lock()
	return s.replica
}

// Unlock ends Lock.
func (s *State) Unlock() { s.mu.Unlock() }

// RLock takes the state lock for reading. That does not include the watches.
func (s *State) RLock() *replica.Replica {
	s.mu.RLock()
	return s.replica
}

// TryRLock is like RLock, but returns nil instead of waiting.
func (s *State) TryRLock() *replica.Replica {
	if !s.mu.TryRLock() {
		return nil
	}
	return s.replica
}

// stallPoll is the interval at which RLockUnlessStalled checks for a stall.
const stallPoll = 100 * time.Millisecond

// RLockUnlessStalled is like RLock, but returns nil if the lock is not free and the server is or
// becomes stalled. A goroutine waits in the caller's place, because a reader that only polls could
// starve behind a busy loop.
func (s *State) RLockUnlessStalled() *replica.Replica {
	if r := s.TryRLock(); r != nil {
		return r
	}
	if s.Stalled == nil {
		return s.RLock()
	}
	if s.Stalled() {
		return nil
	}
	locked := make(chan *replica.Replica, 1)
	go func() { locked <- s.RLock() }()
	poll := time.NewTicker(stallPoll)
	defer poll.Stop()
	for {
		select {
		case r := <-locked:
			return r
		case <-poll.C:
		}
		if s.Stalled() {
			go func() { <-locked; s.RUnlock() }()
			return nil
		}
	}
}

// RUnlock ends RLock.
func (s *State) RUnlock() { s.mu.RUnlock() }

// WithWatches calls f, which may read the state, and may read and change the watches.
func (s *State) WithWatches(f func(*replica.Replica)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	s.AddWatchLock(f)
}

// AddWatchLock is WithWatches for a caller that holds the state lock for reading.
func (s *State) AddWatchLock(f func(*replica.Replica)) {
	s.watches.Lock()
	defer s.watches.Unlock()
	f(s.replica)
}

// RegisterWatch sets the watch of a read. The caller has held the state lock for reading since that
// read, so no change can come in between.
func (s *State) RegisterWatch(c *replica.Conn, w replica.Watch) {
	s.watches.Lock()
	s.replica.Register(c, w)
	s.watches.Unlock()
}

// InTurn calls f with the state lock held for writing, for a client's request op. Only one caller
// at a time waits for the lock. Otherwise the loop would wait behind thousands of clients that
// reconnect and set their watches.
func (s *State) InTurn(op proto.OpCode, f func(*replica.Replica)) {
	s.turn.Lock()
	defer s.turn.Unlock()
	if op == proto.OpSetWatches || op == proto.OpSetWatches2 {
		defer s.pauseSetWatches(time.Now())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.replica)
}

// setWatchesPause is how long the server handles setWatches requests before it pauses, and the
// length of the pause.
const setWatchesPause = 500 * time.Microsecond

// pauseSetWatches leaves the state lock and the processors to other requests from time to time. The
// caller holds turn, and has handled a setWatches request since start.
func (s *State) pauseSetWatches(start time.Time) {
	s.setWatchesTime += time.Since(start)
	if s.setWatchesTime >= setWatchesPause {
		s.setWatchesTime = 0
		time.Sleep(setWatchesPause)
	}
}
