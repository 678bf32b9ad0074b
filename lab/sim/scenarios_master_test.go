package sim

import "testing"

// holdObserversSync holds back the leader's answer to an observer's sync on its way to the master,
// and commits a write after that. It returns a client of the master.
func holdObserversSync(t testing.TB, seed uint64) (*script, *client) {
	s := newScript(t, seed, func(o *Options) {
		o.Observers, o.ObserverMasters, o.Clients = 1, true, 3
		o.SyncLimit, o.SessionTimeout = 1000, 30_000
	})
	leader, observer := s.currentLeader(), s.observerOfMaster()
	master := s.hosts[observer.leaderLink.e.peer.node]
	first, second, writer := s.clients[0], s.clients[1], s.clients[2]
	s.move(first, observer)
	s.move(second, master)
	s.move(writer, leader)
	s.write(writer, 0)

	s.Cut(leader.node, master.node)
	first.sync(0)
	s.RunUntil(s.now + 50*Millisecond)
	writer.set(0, -1)
	s.await("the write", func() bool { return len(writer.pending) == 0 })
	return s, second
}

// An observer's sync and a later one of its master wait for the leader together. The first answer
// is the observer's. If the master took it for its own, it would find that its client's write
// before that sync has no commit. It would take the write for lost, and close the connection.
func syncsOfObserverAndMaster(t testing.TB) {
	s, second := holdObserversSync(t, 1)
	second.set(0, -1)
	second.sync(0)
	s.RunUntil(s.now + 50*Millisecond)

	connection := second.e
	s.HealAll()
	s.await("the answers", s.ready)
	if second.e != connection {
		t.Fatal("the master has closed its client's connection")
	}
	s.finish()
}

// The answer to an observer's sync reaches its master together with the end of the link. If the
// master took it for its own, it would answer a later sync without the writes before that one.
func observersSyncAtTheEndOfTheRole(t testing.TB) {
	for seed := range uint64(4) {
		s, second := holdObserversSync(t, seed)
		leader := s.currentLeader()
		second.sync(0)
		s.RunUntil(s.now + 50*Millisecond)
		leader.Crash(false)
		s.HealAll()
		s.RunUntil(s.now + Second)
		leader.start()
		s.finish()
	}
}
