package replicastore

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/storage"
)

// TestKeysThatFit has keys that do not end between the snapshot and the end of the log, but with
// which the server must start.
func TestKeysThatFit(t *testing.T) {
	for name, test := range map[string]func(s *server){
		"old copy with all logs": func(s *server) {
			s.run("a")
			restore := s.backUp("etcd")
			s.run("epoch", "b", "snapshot", "c", "snapshot", "d")
			restore(s)
			s.requireKeys("a b c d")
		},
		"old copy of a release with all logs": func(s *server) {
			s.run("a")
			s.downgrade()
			restore := s.backUp("etcd")
			s.run("b", "snapshot", "c")
			restore(s)
			s.requireKeys("a b c")
		},
		"the API was off": func(s *server) {
			s.run("a", "snapshot")
			s.runWithoutEtcd()
			s.requireKeys("a")
		},
		"the API was off in a release, and never used": func(s *server) {
			s.run("znode", "snapshot")
			s.downgrade()
			s.runWithoutEtcd()
			s.requireKeys("")
		},
		"the API is new": func(s *server) {
			s.runWithoutEtcd()
			s.requireKeys("")
		},
		"a release": func(s *server) {
			s.run("a", "snapshot", "b")
			s.downgrade()
			s.requireKeys("a b")
		},
		"a backup without etcdBegun": func(s *server) {
			s.run("a", "snapshot", "b")
			s.remove(begunName)
			s.requireKeys("a b")
		},
		"empty keys without their log": func(s *server) {
			s.run("epoch", "znode")
			s.remove("log.*", "snapshot.*", bothMarks, begunName, syncedName)
			s.requireKeys("")
		},
	} {
		bothModes(t, name, test)
	}
}

// runWithoutEtcd runs the server without the etcd API until the older logs are purged.
func (s *server) runWithoutEtcd() {
	s.Helper()
	s.etcdOff = true
	s.run("znode", "snapshot", "znode", "snapshot", "znode")
	s.purge()
	s.etcdOff = false
}

const (
	gapText     = "the logs do not lead from there to the snapshot"
	aheadText   = "but the log ends at"
	foreignText = "belongs to another history"
)

func TestKeysThatDoNotFit(t *testing.T) {
	for name, test := range map[string]func(s *server){
		"old copy, and only znodes in the remaining log": func(s *server) {
			s.run()
			restore := s.backUp("etcd")
			s.run("a", "snapshot", "znode", "snapshot", "znode")
			s.purge()
			restore(s)
			s.requireRefusal(gapText)
		},
		"old copy with its etcdBegun": func(s *server) {
			s.run("a")
			restore := s.backUp("etcd", begunName)
			s.run("b", "snapshot", "znode", "snapshot", "znode")
			s.purge()
			restore(s)
			s.requireRefusal(gapText)
		},
		"lost with its etcdBegun": func(s *server) {
			s.run("a", "snapshot", "znode", "snapshot", "znode")
			s.purge()
			s.remove("etcd*")
			s.requireRefusal("there is none")
		},
		"another server's, with its etcdBegun": func(s *server) {
			other := newServer(s.T, s.member)
			other.run("x")
			s.run("a", "b")
			other.backUp("etcd*")(s)
			s.requireRefusal(foreignText)
		},
		"old copy, and the end of its epoch is purged": func(s *server) {
			s.run("a")
			restore := s.backUp("etcd")
			s.run("b")
			s.run("epoch", "snapshot")
			s.purge()
			restore(s)
			s.requireRefusal(gapText)
		},
		"old copy, and a log in between is damaged": func(s *server) {
			s.run("a")
			restore := s.backUp("etcd")
			s.run("marker", "c", "snapshot", "d")
			s.damage("log.*", "marker")
			restore(s)
			s.requireRefusal(gapText)
		},
		"keys of another history without ids, at a zxid that is skipped": func(s *server) {
			other := newServer(s.T, s.member)
			other.run("a", "b", "c")
			other.downgrade()
			s.run("x", "epoch")
			other.backUp("etcd")(s)
			s.requireRefusal(foreignText)
		},
		"keys whose log was removed while the API was off": func(s *server) {
			s.run("a")
			s.remove("log.*", "snapshot.*", bothMarks, begunName, syncedName)
			s.etcdOff = true
			s.run("znode", "znode")
			s.etcdOff = false
			s.requireRefusal(foreignText)
		},
		"a value file is damaged": func(s *server) {
			s.run("large")
			path := s.files("etcd/0/*.value")[0]
			require.NoError(s, os.WriteFile(path, make([]byte, 600<<10), 0o600))
			s.requireRefusal("has a wrong checksum")
		},
		"damaged, and the log is lost too": func(s *server) {
			s.run("a")
			s.remove("log.*", "snapshot.*", bothMarks, "etcd/0/MANIFEST")
			s.requireRefusal("etcd")
		},
		"CURRENT is damaged": func(s *server) {
			s.run("a")
			require.NoError(s, os.WriteFile(s.path("etcd", currentName), []byte(".. 0"), 0o600))
			s.requireRefusal(errMalformed.Error())
		},
	} {
		bothModes(t, name, test)
	}
}

// A member may have applied a transaction that it has not logged. Its keys fit again when it gets
// that transaction, but not when the leader continues without it.
func TestMemberWithKeysAheadOfItsLog(t *testing.T) {
	for step, fits := range map[string]bool{"b": true, "epoch": false} {
		s := newServer(t, true)
		s.run("a")
		s.run("b")
		s.remove("log.2", bothMarks) // as if it had never been logged
		got := s.start()
		require.Empty(t, got)
		require.False(t, s.r.Disk.Lost)
		require.False(t, s.r.Replica.HistoryCoversEtcd())
		s.log(step)
		if s.r.Replica.HistoryCoversEtcd() != fits {
			t.Errorf("after %q the keys fit: %t", step, !fits)
		}
		s.stop()
		if fits {
			s.requireKeys("a b")
		} else {
			s.requireRefusal(foreignText)
		}
	}
}

func TestTruncationKeepsLogAndKeysTogether(t *testing.T) {
	s := newServer(t, true)
	require.NoError(s, s.recover())
	s.do("a", "b")
	s.log("uncommitted")
	keys := s.r.Replica.EtcdApplied()
	_, err := s.h.Truncate(keys-1, keys)
	assert.ErrorIs(t, err, storage.ErrCannotTruncate, "a truncation before the end of the keys")
	state, err := s.h.Truncate(keys, keys)
	require.NoError(t, err, "a truncation at the end of the keys")
	assert.Equal(t, keys, state.Applied(), "a truncation at the end of the keys")
	s.stop()
	s.requireKeys("a b")
}
