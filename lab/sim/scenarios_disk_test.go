package sim

import (
	"testing"

	"zebu/storage"

	"github.com/stretchr/testify/require"
)

// The scenarios in this file have disks that fail or that damage their data.

// errorAtEveryOperation makes each operation on a server's disk fail in turn, from its start until
// it serves (ZOOKEEPER-3701).
func errorAtEveryOperation(prepare func(*script) *Host) func(testing.TB) {
	return func(t testing.TB) {
		untilNoFault(t, 10, func(point int) bool { return errorAt(t, prepare, point+1) })
	}
}

// errorAt makes the n-th operation on a server's disk fail. It reports whether there were so many
// operations.
func errorAt(t testing.TB, prepare func(*script) *Host, n int) bool {
	s := newScript(t, uint64(n), func(o *Options) { o.LogSync, o.SessionTimeout = false, 30_000 })
	h := prepare(s)
	before := s.check.counts["disk errors"]
	h.opsUntilFault = n
	h.start()
	generation := h.generation
	s.await("service or an end", func() bool { return !h.up || h.generation != generation || h.m.Serving() })
	s.RunUntil(s.now + 10*s.o.Fsync)
	failed := s.check.counts["disk errors"] > before
	s.finish()
	return failed
}

// snapshots makes a follower write several snapshots, with transactions in between, and purges old
// files.
func snapshots(s *script) *Host {
	s.t.Helper()
	c, leader := s.clients[0], s.currentLeader()
	h := s.others(leader)[0]
	s.move(c, leader)
	for i := range 6 {
		s.write(c, 0)
		s.RunUntil(s.now + 10*s.o.Fsync)
		if i == 1 {
			h.store.Log().Roll()
		}
		_, err := h.store.WriteSnapshot(h.rep.Image())
		require.NoError(s.t, err)
		s.write(c, 0)
		s.RunUntil(s.now + 10*s.o.Fsync)
	}
	require.NoError(s.t, h.store.Purge(3, storage.Period{}))
	return h
}

// ZOOKEEPER-3231: a server must start without the files that were purged.
func purgedLogsAreNotNeeded(t testing.TB) {
	s := newScript(t, 1, longSessions)
	h := snapshots(s)
	h.Crash(true)
	h.start()
	s.await("service", s.allServing)
	s.finish()
}

// A bit flips somewhere in the newest snapshot. The server must start from the previous snapshot
// and the logs.
func newestSnapshotIsCorrupt(t testing.TB) {
	for i := range variants(t, 40) {
		s := newScript(t, i, longSessions)
		h := snapshots(s)
		h.Crash(true)
		files := h.files("snapshot.")
		newest := files[len(files)-1]
		h.flipBit(newest, h.disk.Length(newest)*int(i)/40)
		h.start()
		require.Zero(t, s.check.counts["damage noticed"],
			"with a bit in %s flipped the server has lost everything", newest)
		s.await("service", s.allServing)
		s.finish()
	}
}

// ZOOKEEPER-3642: a snapshot from the leader replaces a history whose end was never committed. Then
// the snapshot is corrupt. The replaced history must not be used again.
func replacedHistoryIsNotLoaded(t testing.TB) {
	// The digest in a claim would show the wrong history too.
	s := newScript(t, 1, func(o *Options) { o.SnapSync, o.SessionTimeout, o.SlowFailover = true, 30_000, 0xfe })
	h := leaveUncommittedTail(s)
	h.start()
	s.await("service", s.allServing)
	s.write(s.clients[0], 0)
	s.RunUntil(s.now + 10*s.o.Fsync)
	h.Crash(true)
	files := h.files("snapshot.")
	// A start does not skip a damaged snapshot either, so it would hide files that were kept.
	if len(files) != 1 {
		t.Fatalf("got the snapshots %v, want only that of the leader", files)
	}
	h.flipBit(files[0], h.disk.Length(files[0])/2)
	h.start()
	s.await("the report of the damage", func() bool { return s.check.counts["damage noticed"] == 1 })
	s.finish()
}

// A server that has entered an epoch knows that after a restart, although it has no transaction.
func currentEpochSurvivesRestart(t testing.TB) {
	s := newScript(t, 1, func(o *Options) { o.Clients = 0 })
	h := s.currentLeader()
	_, before := h.m.Epochs()
	h.Crash(true)
	h.start()
	if _, after := h.m.Epochs(); after != before {
		t.Fatalf("its epoch was %d, and is %d", before, after)
	}
}
