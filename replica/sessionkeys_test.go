package replica

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/session"
)

const configNode = "/zookeeper/config"

func withKeys(o *Options) { o.KeySeed, o.NewEnsembleID = "seed", "mine" }

// openWithPassword opens a session, and returns the request that resumes it.
func (f *fixture) openWithPassword() proto.ConnectRequest {
	f.open("a")
	f.commit()
	resp := f.connectResponse()
	return proto.ConnectRequest{Timeout: 4000, SessionID: resp.SessionID, Passwd: resp.Passwd}
}

// resumes reports whether a standalone server accepts req. Like a client, it adopts the password
// of the response.
func (f *fixture) resumes(req *proto.ConnectRequest) bool {
	c := f.handshake("a", *req)
	outs, buf := f.r.Outputs()
	last := outs[len(outs)-1]
	var resp proto.ConnectResponse
	d := proto.NewDecoder(buf[last.Start+4 : last.End])
	resp.Decode(&d)
	f.commit()
	f.r.Disconnect(c)
	if resp.SessionID != 0 {
		req.Passwd = resp.Passwd
	}
	return resp.SessionID != 0
}

func guess(req proto.ConnectRequest) *proto.ConnectRequest {
	derived := session.Password(req.SessionID)
	req.Passwd = derived[:]
	return &req
}

// restart returns a standalone server with the state of f.
func (f *fixture) restart(change func(*Options)) *fixture {
	next := idleFixture(f.t, change)
	next.advance(f.now)
	next.r.locked().state.Replace(&f.r.state)
	require.NoError(f.t, next.r.Lead())
	return next
}

func TestStandaloneServerHasSecretPasswordsFromItsFirstSession(t *testing.T) {
	f := standaloneFixture(t, withKeys)
	f.tickUntil(5000)
	assert.Empty(t, f.log.txns, "transactions of an unused server")
	owner := f.openWithPassword()
	assert.True(t, f.r.state.HasNoData(), "the key does not count as data")
	keys := f.r.Tree().SessionKeys()
	for range 2 {
		assert.False(t, f.resumes(guess(owner)), "with the derived password")
		assert.False(t, f.resumes(&proto.ConnectRequest{SessionID: owner.SessionID}), "with none")
		assert.True(t, f.resumes(&owner))
		f = f.restart(func(o *Options) { o.KeySeed = "another seed" })
	}
	assert.Equal(t, keys, f.r.Tree().SessionKeys())
}

func TestSessionsSurviveUpgradeRollbackAndUpgrade(t *testing.T) {
	f := standaloneFixture(t, nil)
	old := f.openWithPassword()
	f = f.restart(withKeys)
	active, away := f.openWithPassword(), f.openWithPassword()
	assert.True(t, f.resumes(&old))
	keys := f.r.Tree().SessionKeys()

	f = f.restart(func(o *Options) { o.KeySeed, o.DerivedPasswords = "seed", true })
	assert.True(t, f.resumes(&active))
	assert.Equal(t, *guess(active), active, "the password for the rollback")
	assert.Empty(t, session.ParseKeys(f.r.Tree().SessionKeys()))
	assert.NotEmpty(t, f.r.EnsembleID())
	during := f.openWithPassword()
	assert.False(t, session.IsMarked(during.SessionID))

	f = f.restart(withKeys)
	latest := f.openWithPassword()
	assert.NotEqual(t, keys, f.r.Tree().SessionKeys())
	assert.False(t, f.resumes(guess(latest)))
	for _, req := range []proto.ConnectRequest{old, active, away, during, latest} {
		assert.True(t, f.resumes(&req), "session %v", req.SessionID)
	}
	active.SessionID += 100
	assert.False(t, f.resumes(&active), "an unknown session without a key")
}

func TestRestoredServerAddsAKey(t *testing.T) {
	f := standaloneFixture(t, withKeys)
	before := f.openWithPassword()
	f.r.state.Applied = proto.MakeZxid(1, 7)
	f = f.restart(withKeys)
	after := f.openWithPassword()
	f.openWithPassword()
	assert.Len(t, f.r.state.SessionKeys(), 2)
	assert.NotEqual(t, before.SessionID>>48, after.SessionID>>48, "the mark")
	for _, req := range []proto.ConnectRequest{before, after} {
		assert.False(t, f.resumes(guess(req)))
		assert.True(t, f.resumes(&req))
	}
}

func TestLeaderOfARecoveredHistoryAddsAKeyWithoutWaitingForAllMembers(t *testing.T) {
	f := leaderFixture(t, withKeys)
	f.r.planSessionKeys(true, false, false)
	f.commit()
	f.r.Tree().SetOrigin(proto.MakeZxid(5, 1))
	f.r.proposed = proto.MakeZxid(6, 0)
	for range 2 {
		f.r.planSessionKeys(false, false, false)
		f.commit()
		assert.Len(t, f.r.state.SessionKeys(), 2)
	}
}

func TestClientsCannotReadOrChangeTheKeys(t *testing.T) {
	f := standaloneFixture(t, func(o *Options) { o.KeySeed, o.Znode.SkipACL = "seed", true })
	getACL := func(c *Conn) (resp proto.GetACLResponse) {
		body, _ := f.read(c, proto.OpGetACL, &proto.PathRequest{Path: configNode})
		d := proto.NewDecoder(bytes.Clone(body))
		resp.Decode(&d)
		return resp
	}
	plain := newFixture(t)
	want := proto.GetACLResponse{ACL: plain.r.Tree().ACL(plain.r.Tree().Lookup(configNode))}
	want.Stat = *plain.stat(configNode)
	c := f.connect("a")
	assert.Equal(t, want, getACL(c))

	keys := f.r.Tree().SessionKeys()
	require.NotEmpty(t, keys)
	planted := []proto.ACL{
		{ID: proto.ID{Scheme: "digest", ID: "sessions:60-0-00"}},
		{ID: proto.ID{Scheme: "super", ID: "sessions"}},
	}
	for _, acl := range [][]proto.ACL{planted[:1], planted} { // the second is invalid
		f.submit(c, 1, proto.OpSetACL, &proto.SetACLRequest{Path: configNode, ACL: acl, Version: -1})
		f.commit()
		assert.Equal(t, planted[:1], getACL(c).ACL)
		assert.Equal(t, keys, f.r.Tree().SessionKeys())
	}
}

func TestStandaloneServerGetsAnIDWithItsFirstEtcdWrite(t *testing.T) {
	f := etcdFixture(t, mvcc.Options{})
	f.r.opt.NewEnsembleID = "mine"
	f.put()
	f.commit()
	assert.Equal(t, "mine", f.r.EnsembleID())
}

func TestServerWithDerivedPasswordsCreatesNoID(t *testing.T) {
	f := standaloneFixture(t, func(o *Options) { withKeys(o); o.DerivedPasswords = true })
	f.openWithPassword()
	assert.Empty(t, f.r.Tree().SessionKeys())
}

func TestSessionCannotBeTakenBeforeItsKeyIsCommitted(t *testing.T) {
	f := standaloneFixture(t, withKeys)
	s := f.open("owner").Session
	require.True(t, session.IsMarked(s))
	f.resume("guesser", s)
	assert.Equal(t, []string{"guesser: close"}, f.sent())
}

func TestReadOnlyServerChecksThePasswordsOfItsOwnSessions(t *testing.T) {
	before := standaloneFixture(t, withKeys)
	before.openWithPassword()
	f := idleFixture(t, withLocalSessions)
	f.r.locked().state.Replace(&before.r.state)
	require.NoError(t, f.r.locked().start(readOnly, 0))
	f.handshake("a", proto.ConnectRequest{Timeout: 4000, ReadOnly: true})
	resp := f.connectResponse()
	owner := proto.ConnectRequest{Timeout: 4000, SessionID: resp.SessionID, Passwd: resp.Passwd, ReadOnly: true}
	assert.False(t, f.resumes(guess(owner)), "with the derived password")
	assert.True(t, f.resumes(&owner))
}
