package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// divergedFixture returns a replica that lacks the effect of the first transaction, and the two
// transactions after it. Their digests do not fit its tree.
func divergedFixture(t *testing.T, strict bool, fuzzyUntil proto.Zxid) (*fixture, [][]byte) {
	t.Helper()
	source := newFixture(t)
	img, c := source.r.Image(), source.connect("a")
	for _, path := range []string{"/a", "/b", "/c"} {
		source.submit(c, 1, proto.OpCreate, create(path, 0))
	}
	f := idleFixture(t, func(o *Options) { o.StrictDigest = strict })
	l := f.r.Loader()
	fill(t, l, img)
	l.SetDigest(fuzzyUntil, proto.DigestVersion, 1)
	require.NoError(f.t, l.Finish(2))
	return f, source.log.txns[1:]
}

func TestDigestsAreComparedAfterTheFuzzyRange(t *testing.T) {
	for _, strict := range []bool{false, true} {
		for _, replays := range []bool{false, true} {
			f, txns := divergedFixture(t, strict, 3)
			require.NoError(f.t, f.r.DigestError())
			require.NoError(f.t, f.r.replay(txns[0]))
			assert.Equal(f.t, int64(0), f.r.Counts().DigestMismatches, "mismatches in the range")
			apply := f.r.Apply
			if replays {
				apply = f.r.replay
			}
			assert.Equal(f.t, strict, apply(txns[1]) != nil, "failed after the range")
			assert.Equal(f.t, int64(1), f.r.Counts().DigestMismatches, "mismatches after the range")
		}
	}
}

func TestDigestOfSnapshotIsCheckedIfItCanBe(t *testing.T) {
	source := newFixture(t)
	source.connect("a")
	img := source.r.Image()
	right, _ := img.Digest()
	for _, tt := range []struct {
		name    string
		off     bool
		version int32
		digest  uint64
		fails   bool
	}{
		{"right", false, proto.DigestVersion, right, false},
		{"wrong", false, proto.DigestVersion, right + 1, true},
		{"other version", false, proto.DigestVersion + 1, right + 1, false},
		{"digests off", true, proto.DigestVersion, right + 1, false},
	} {
		f := idleFixture(t, func(o *Options) { o.Znode.NoDigest = tt.off })
		l := f.r.Loader()
		fill(t, l, img)
		l.SetDigest(1, tt.version, tt.digest)
		assert.Equal(f.t, tt.fails, l.Finish(1) != nil, tt.name+" fails")
		assert.Equal(f.t, !tt.fails, f.r.Image().NumSessions() == 1, tt.name+" has sessions")
	}
}

func TestDigestsMayBeOffOnOneServer(t *testing.T) {
	for _, offOnLeader := range []bool{false, true} {
		leader := standaloneFixture(t, func(o *Options) { o.Znode.NoDigest = offOnLeader })
		f := idleFixture(t, func(o *Options) { o.Znode.NoDigest = !offOnLeader })
		leader.submit(leader.open("a"), 1, proto.OpCreate, create("/n", 0))
		f.commitFrom(leader)
		assert.Equal(f.t, Counts{Transactions: 2, RemoteWrites: 1}, f.r.Counts(), "counts")
	}
}

func TestReplacedStateBringsItsChecks(t *testing.T) {
	other, txns := divergedFixture(t, false, 2)
	require.NoError(other.t, other.r.replay(txns[0]))
	f := failoverFixture(t, nil)
	f.connect("a")
	f.endRole(0)
	f.r.locked().replaceState(other.r, 0)
	assert.Equal(f.t, int64(1), f.r.Counts().DigestMismatches, "mismatches")
	assert.True(f.t, f.r.DigestError() != nil, "has a digest error")
	assert.Equal(f.t, proto.Zxid(3), f.r.Applied(), "applied")
	assert.Equal(f.t, 0, f.r.Sessions().Len(), "sessions")
	assert.True(f.t, f.r.Tree().Lookup("/b") != nil, "has /b")
	assert.True(f.t, f.r.conns.MustClose(), "sends clients away")
}

func TestEvery128thDigestIsRecorded(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	var want []Digest
	for f.r.Applied() < 300 {
		f.submit(c, 1, proto.OpSetData, setDataOf("/"))
		f.commit()
		if digest, _ := f.r.Tree().Digest(); f.r.Applied()%128 == 0 {
			want = append(want, Digest{Zxid: f.r.Applied(), Digest: digest})
		}
	}
	assert.Equal(f.t, want, f.r.Digests(), "digests")
}

func TestOrphanedEphemeralsAreDeletedAtTheStart(t *testing.T) {
	source := standaloneFixture(t, func(o *Options) { o.Znode.ExtendedTypes = true })
	alive, lost := source.connect("alive"), source.connect("lost")
	source.submit(lost, 1, proto.OpCreateTTL,
		&proto.CreateTTLRequest{Path: "/ttl", ACL: openACL, Flags: proto.PersistentTTL, TTL: 5})
	source.createAll(alive, create("/alive", proto.Ephemeral))
	source.createAll(lost, create("/lost", proto.Ephemeral))
	source.r.Sessions().Remove(lost.Session)
	f := idleFixture(t, nil)
	l := f.r.Loader()
	fill(t, l, source.r.Image())
	require.NoError(f.t, l.Finish(source.r.Applied()))
	require.NoError(f.t, f.r.Lead())
	for path, stays := range map[string]bool{"/alive": true, "/ttl": true, "/lost": false} {
		assert.Equal(f.t, stays, f.r.Tree().Lookup(path) != nil, path+" exists")
	}
	assert.Equal(f.t, int64(1), f.r.Counts().Orphans, "orphans")
	f.tickUntil(5000)
	assert.Equal(f.t, int64(1), f.r.Counts().ExpiredSessions, "expired sessions")
}

func TestDigestOfAnotherVersionIsNotCompared(t *testing.T) {
	for version, fails := range map[int32]bool{proto.DigestVersion: true, 99: false} {
		f := newFixture(t)
		txn := joined(&proto.TxnHeader{Zxid: 1, Type: proto.OpError}, number(0),
			&proto.TxnDigest{Version: version, TreeDigest: 1})
		assert.Equal(f.t, fails, f.r.Apply(txn) != nil, "fails")
	}
}
