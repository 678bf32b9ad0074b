package replicastore

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
)

// enableAuth are the steps that enable authentication.
var enableAuth = []string{"add root", "grant root", "enable auth"}

func (s *server) requireAuth(want bool) {
	s.Helper()
	require.Empty(s, s.start())
	defer s.stop()
	s.commit()
	if got, err := hasAuth(s.r.Keys.Storage); got != want || err != nil {
		s.Errorf("authentication is enabled: %t, want %t (%v)", got, want, err)
	}
}

// The log has a transaction that has failed, because its key existed.
func TestLogIsNotEvaluatedOnOtherKeys(t *testing.T) {
	bothModes(t, "absent", func(s *server) {
		s.run("a", "snapshot", "znode", "snapshot", "create a")
		s.purge()
		s.remove("etcd*")
		s.requireRefusal("there is none")
		s.createAcceptFile()
		s.requireKeys("")
	})
}

// Transactions after an accepted loss were evaluated on the accepted keys.
func TestKeysAreNotRebuiltAcrossAcceptedLoss(t *testing.T) {
	s, other := newServer(t, false), newServer(t, false)
	other.run("x")
	s.run("a", "b")
	other.backUp("etcd")(s)
	s.requireRefusal("another history")
	s.createAcceptFile()
	s.run("create x")
	s.remove("etcd*")
	s.requireRefusal("there is none")
}

func TestAcceptedLossOpensNoAccess(t *testing.T) {
	for name, lose := range map[string]func(s *server){
		"absent": func(s *server) {
			s.run(append(enableAuth, "snapshot", "znode", "snapshot", "znode")...)
			s.purge()
			s.remove("etcd*")
		},
		"old": func(s *server) {
			old := s.backUp("etcd")
			s.run(append(enableAuth, "snapshot", "znode", "snapshot", "znode")...)
			s.purge()
			old(s)
		},
		"enabled since the last sync": func(s *server) {
			s.run(append([]string{"snapshot", "znode", "snapshot"}, enableAuth...)...)
			s.purge()
			s.remove("etcd*")
		},
		"foreign": func(s *server) {
			other := newServer(s.T, s.member)
			other.run("x")
			s.run(enableAuth...)
			other.backUp("etcd")(s)
		},
	} {
		bothModes(t, name, func(s *server) {
			s.run("a")
			lose(s)
			other := newServer(s.T, s.member)
			require.NoError(s, os.CopyFS(other.dataDir, os.DirFS(s.dataDir)))
			canRebuild := name == "foreign"
			assert.Equal(s, !canRebuild, other.remains().OpensAccess, "OpensAccess")
			require.NoError(s, os.WriteFile(s.path(acceptName), nil, 0o600))
			s.requireRefusal("etcd key space")
			require.NoError(s, os.WriteFile(s.path(acceptName), []byte("access\n"), 0o600))
			s.requireAuth(false)
		})
	}
}

// The first state of a cluster that a single member has founded has no keys.
func TestFoundedClusterIsRebuilt(t *testing.T) {
	for origin, founded := range map[proto.Zxid]bool{proto.MakeZxid(1, 77): true, proto.MakeZxid(4099, 77): false} {
		s := newServer(t, true)
		s.alone, s.etcdFlags = true, true
		h, err := s.open(s.fs)
		require.NoError(s, err)
		rep := replica.New(h.Replica)
		rep.Tree().SetOrigin(origin)
		_, err = h.Store.WriteSnapshot(imageAt{rep.Image(), origin})
		require.NoError(s, err)
		space, err := h.Keys.Create(origin, nil)
		require.NoError(s, err)
		space.Store.Advance(origin)
		require.NoError(s, h.Keys.Use(space))
		require.NoError(s, space.Close())
		require.NoError(s, h.Store.Close())

		s.run(append([]string{"epoch", "a", "snapshot"}, enableAuth...)...)
		s.remove("etcd")
		s.requireRefusal(incomplete)
		s.removeKeys()
		if founded {
			s.requireAuth(true)
			s.requireOnly("a")
		} else {
			s.requireRefusal("there is none")
		}
	}
}
