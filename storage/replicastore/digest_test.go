package replicastore

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
)

// logWrongDigest logs a transaction whose digest is not that of the tree.
func (s *server) logWrongDigest() {
	s.Helper()
	rep := s.r.Replica
	hdr, body := transaction(s.T, rep.Applied()+1, "znode")
	body = (&proto.TxnDigest{Version: proto.DigestVersion, TreeDigest: 1}).Append(body)
	var b storage.Batch
	b.Add(hdr.Zxid, append(hdr.Append(nil), body...))
	require.NoError(s, errors.Join(s.h.Store.Log().Append(&b), rep.Replay(hdr, body)))
}

func TestWrongDigestCostsTheVote(t *testing.T) {
	t.Parallel()
	s := newServer(t, true)
	require.NoError(s, s.recover())
	s.logWrongDigest()
	s.stop()
	s.requireRefusal("produce a different digest")
	r := s.requireRemains("", 1)
	require.Contains(t, r.Damage, "produce a different digest")
	require.Zero(t, r.Basis.Zxid, "the zxid up to which the tree is whole")
}

func TestWrongDigestThatIsNoDamage(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"seen while running", "older release", "foreign log", "alone"} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t, true)
			s.etcdOff = true
			s.alone = name == "alone"
			// Such a log has no trailers, like one of ZooKeeper.
			s.options = func(o *storage.Options) { o.NoSync = name == "foreign log" }
			require.NoError(s, s.recover())
			s.logWrongDigest()
			switch name {
			case "seen while running":
				require.NoError(s, s.h.RecordDigestMismatch())
			case "older release":
				s.remove(matchedName)
			}
			s.stop()
			s.options = nil
			for range 3 { // the first start copies a foreign log into one of zebu's
				s.run()
				require.EqualValues(t, 1, s.r.Replica.Counts().DigestMismatches, "mismatches")
			}
		})
	}
}

func TestStartWithoutDigestsVouchesForNone(t *testing.T) {
	t.Parallel()
	s := newServer(t, true)
	s.etcdOff = true
	s.run("znode")
	h, err := s.open(s.fs)
	require.NoError(s, err)
	h.Replica.Znode.NoDigest = true
	s.h = h
	s.r, err = h.Recover(replica.Clock{})
	require.NoError(s, err)
	s.logWrongDigest()
	s.stop()
	s.run()
}
