package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage"
)

// The scenarios in this file keep the etcd keys and their log together.

func init() {
	scenarios = append(scenarios, []scenario{
		{"a crash at every change: a snapshot with keys", crashDuringKeyInstall, []string{
			"ReceivedKeysNotSynced", "ReceivedKeysNotNamed", "SnapshotWithoutTail",
		}},
		{"a put is truncated after a restart", putIsTruncated, []string{"UncommittedKeysApplied"}},
		{"old keys with all logs", oldKeys(false), []string{"OldKeysNotReplayed"}},
		{"old keys without their logs", oldKeys(true), []string{"GapInKeysIgnored"}},
		{"a quorum forgets puts", quorumForgetsPuts(false), []string{"KeysSurviveTruncation"}},
		{"a quorum forgets puts, and so does a log", quorumForgetsPuts(true), []string{"KeysAheadOfLeader"}},
	}...)
}

// newPutScript starts an ensemble with the etcd API, whose users send no requests.
func newPutScript(t testing.TB, seed uint64, snapSync bool) *script {
	t.Helper()
	s := newScript(t, seed,
		func(o *Options) { o.EtcdUsers, o.SessionTimeout, o.SnapSync = 1, 30_000, snapSync })
	s.users[0].idle = true
	s.put()
	return s
}

// put puts a key, and waits until all running servers have stored it.
func (s *script) put() {
	s.t.Helper()
	s.currentLeader().put("k0")
	s.RunUntil(s.now + Second/2)
	for _, h := range s.hosts {
		if h.up {
			h.commitEtcd(h.etcd.Store.TakeBatch())
		}
	}
}

// finishKeys is finish for a script of newPutScript.
func (s *script) finishKeys() {
	s.t.Helper()
	s.users[0].idle = false
	s.users[0].start()
	s.finish()
}

// A leader whose last puts are only in its log needs a follower that is behind. The follower gets
// them after the image of the keys, and is switched off at each change of its disk in turn.
func crashDuringKeyInstall(t testing.TB) {
	untilNoFault(t, 5, func(changes int) bool {
		s := newPutScript(t, uint64(changes+1), true)
		leader := s.currentLeader()
		h, other := s.others(leader)[0], s.others(leader)[1]
		h.Crash(true)
		keys := leader.copyDisk()
		for range 5 {
			s.put()
		}
		other.Crash(true)
		leader.Crash(true)
		leader.restoreKeys(keys)
		leader.start()
		h.start()
		h.disk.CrashAfter(changes)
		generation := h.generation
		s.await("service or a crash",
			func() bool { return h.generation != generation || h.m.Serving() })
		crashed := h.generation != generation
		s.finishKeys()
		if s.check.counts["etcd transactions sent after an image"] == 0 && !crashed {
			t.Fatal("the leader has sent no transactions after its image")
		}
		return crashed
	})
}

func putIsTruncated(t testing.TB) {
	s := newPutScript(t, 1, false)
	h := s.currentLeader()
	s.Isolate(h, true, true)
	at := h.logged
	h.put("k0")
	s.await("a put that no other server has", func() bool { return h.logged > at })
	h.Crash(true)
	s.HealAll()
	s.stopClientsUntilBack(h)
	s.awaitAnotherLeader(h)
	h.start()
	s.finishKeys()
	assert.NotZero(t, s.check.counts["truncations"], "there was no truncation")
}

// oldKeys gives a follower keys that are older than its snapshot. It must apply its logs, and needs
// the leader's snapshot only if they have been purged.
func oldKeys(purged bool) func(testing.TB) {
	return func(t testing.TB) {
		s := newPutScript(t, 1, false)
		h := s.others(s.currentLeader())[0]
		keys := h.copyDisk()
		for range 5 {
			s.put()
			h.store.Log().Roll()
			_, err := h.history.Snapshot(h.rep.Image())
			if err == nil && purged {
				err = h.store.Purge(storage.MinRetain, storage.Period{})
			}
			require.NoError(t, err)
		}
		h.Crash(true)
		h.restoreKeys(keys)
		h.start()
		if !votes(h) {
			t.Error("the server does not vote, want a vote because its log is whole")
		}
		if h.lacksKeys() != purged {
			t.Errorf("the server lacks its keys: got %t, want %t", h.lacksKeys(), purged)
		}
		s.finishKeys()
	}
}

// quorumForgetsPuts restores old copies on two of three servers. The third has later puts in its
// keys and, unless onlyInKeys is set, in its log. It must give them up too.
func quorumForgetsPuts(onlyInKeys bool) func(testing.TB) {
	return func(t testing.TB) {
		s := newPutScript(t, 1, false)
		var copies []diskCopy
		for _, h := range s.hosts {
			copies = append(copies, h.copyDisk())
		}
		kept := s.check.lastCommitted()
		s.put()
		s.dismissClients()
		for _, h := range s.hosts {
			h.Crash(false)
		}
		s.check.forgetCommitsAfter(kept)
		h := s.hosts[2]
		if keys := h.copyDisk(); onlyInKeys {
			h.restoreDisk(copies[2])
			h.restoreKeys(keys)
		}
		s.hosts[0].restoreDisk(copies[0])
		s.hosts[1].restoreDisk(copies[1])
		s.startAndServe(s.hosts[:2])
		// A leader that has committed something in its epoch would send a snapshot and not TRUNC.
		s.hosts[0].HangDisk(200 * Millisecond)
		h.keysChanged = true
		h.start()
		s.checkAfterDisaster(&disaster{random: newRandom(1, 1)})
		require.NoError(t, s.Err())
		// From other starting states, the copies may end with a snapshot, which the leader sends.
		mustTruncate := !onlyInKeys && trialOf(t).start == 0
		if s.check.counts["impossible truncations"] == 0 && mustTruncate {
			t.Fatal("got no truncation that the keys prevent, want one")
		}
	}
}
