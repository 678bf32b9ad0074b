package transport

import (
	"crypto/md5"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/sasl"
	"zebu/proto"
)

// auths returns the authentication options of both sides.
func auths() (dialer, accepter *Auth) {
	return &Auth{DialerRequired: true, User: "learner", Password: "secret"},
		&Auth{AccepterRequired: true, Users: map[string]string{"learner": "secret", "other": "x"}}
}

func TestAuthOnLinks(t *testing.T) {
	t.Parallel()
	good, server := auths()
	optional := &Auth{Users: server.Users}
	for name, c := range map[string]struct {
		dialer, accepter *Auth
		ok               bool
	}{
		"both":            {good, server, true},
		"not required":    {good, optional, true},
		"rolling upgrade": {nil, optional, true},
		"not asked":       {nil, server, false},
		"wrong password":  {&Auth{DialerRequired: true, User: "learner", Password: "x"}, server, false},
		"unknown user":    {&Auth{DialerRequired: true, User: "nobody", Password: "secret"}, server, false},
		"wrong, optional": {&Auth{DialerRequired: true, User: "learner", Password: "x"}, optional, false},
		"no server auth":  {good, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t, func(o *ListenOptions) { o.Auth = c.accepter })
			if c.ok {
				l.join(t, func(o *DialOptions) { o.Auth = c.dialer })
				return
			}
			events := make(chan LinkEvent)
			link, err := Dial(t.Context(), DialOptions{Net: Net{Auth: c.dialer}, Addrs: []proto.HostPort{l.addr}, Timeout: testTimeout, Link: LinkOptions{Events: events}})
			if err == nil { // the learner does not know yet that it was refused
				link.Send(samples[0])
				defer link.Close(nil)
				e := await(t, events)
				assert.Error(t, e.Err)
			} else if c.accepter != nil && !errors.Is(err, ErrDenied) {
				t.Errorf("got %v, want nil or ErrDenied", err)
			}
		})
	}
}

// TestAuthInMesh checks both directions: the server with the larger id dials, and the other one
// asks it to.
func TestAuthInMesh(t *testing.T) {
	t.Parallel()
	good, server := auths()
	both := &Auth{DialerRequired: true, User: good.User, Password: good.Password, AccepterRequired: true, Users: server.Users}
	one, two := freePort(t), freePort(t)
	set := func(own proto.HostPort, a *Auth) func(o *MeshOptions) {
		return func(o *MeshOptions) { o.Addrs, o.Auth = []proto.HostPort{own}, a }
	}
	a := newMesh(t, 1, set(one, both), at(2, two))
	// This server knows no peers, so it must have been asked to dial.
	b := newMesh(t, 2, set(two, both))
	a.up(2)
	b.up(1)
	v := vote(1)
	a.Send(2, &v)
	b.received(1)

	c := newMesh(t, 3, set(freePort(t), &Auth{DialerRequired: true, User: "learner", Password: "x"}), at(1, one))
	withoutAuth := dialRaw(t, one)
	mustWrite(t, withoutAuth, append(proto.AppendInt64(nil, 4), frame(v)...))
	status, _, err := receiveAuth(withoutAuth)
	assert.NoError(t, err)
	assert.Equal(t, authError, status)
	mustEnd(t, withoutAuth)
	a.Send(3, &v)
	for _, e := range append(a.Events(), c.Events()...) {
		switch e {
		case PeerUp{1}, PeerUp{3}, PeerUp{4}:
			t.Errorf("got %+v, want no link to this peer", e)
		}
	}
}

// TestOptionalAuthWithSilence checks that a peer is admitted if it sends nothing after its hello.
func TestOptionalAuthWithSilence(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 1, func(o *MeshOptions) { o.Auth, o.HandshakeTimeout = &Auth{}, shortTimeout })
	c := dialRaw(t, m.addr)
	mustWrite(t, c, proto.AppendInt64(nil, 2))
	m.up(2)
	v := vote(1)
	mustWrite(t, c, frame(v))
	assert.Equal(t, v, m.received(2))
}

// TestOtherAuthorizationIDIsRejected authenticates a user who requests another authorization id.
func TestOtherAuthorizationIDIsRejected(t *testing.T) {
	t.Parallel()
	_, server := auths()
	l := newLeader(t, func(o *ListenOptions) { o.Auth = server })
	for name, token := range map[string][]byte{"garbage": []byte("x"), "large": make([]byte, maxToken+1), "empty": {}} {
		c := dialRaw(t, l.addr)
		require.NoError(t, sendAuth(c, authInProgress, []byte{}))
		status, _, err := receiveAuth(c)
		require.NoError(t, err)
		require.Equal(t, authInProgress, status)
		_ = sendAuth(c, authInProgress, token) // the server does not wait for the end of a large one
		status, _, err = receiveAuth(c)
		require.NoError(t, err, name)
		assert.Equal(t, authError, status, name)
	}
	c := dialRaw(t, l.addr)
	require.NoError(t, sendAuth(c, authInProgress, []byte{}))
	_, challenge, err := receiveAuth(c)
	require.NoError(t, err)
	require.NoError(t,
		sendAuth(c, authInProgress, impersonate("learner", "secret", "other", string(challenge))))
	status, _, err := receiveAuth(c)
	require.NoError(t, err)
	assert.Equal(t, authError, status)
	// A user who requests their own id is admitted.
	c = dialRaw(t, l.addr)
	require.NoError(t, sendAuth(c, authInProgress, []byte{}))
	_, challenge, err = receiveAuth(c)
	require.NoError(t, err)
	require.NoError(t,
		sendAuth(c, authInProgress, impersonate("learner", "secret", "learner", string(challenge))))
	status, _, err = receiveAuth(c)
	require.NoError(t, err, "as itself")
	assert.Equal(t, authSuccess, status, "as itself")
}

// impersonate answers a challenge (RFC 2831) for a user who requests another authorization id. The
// client of this project does not do that.
func impersonate(user, password, as, challenge string) []byte {
	_, nonce, _ := strings.Cut(challenge, `nonce="`)
	nonce, _, _ = strings.Cut(nonce, `"`)
	names := sasl.QuorumLinks
	uri := names.Service + "/" + names.Server
	hash := func(s string) string { return fmt.Sprintf("%x", md5.Sum([]byte(s))) }
	secret := md5.Sum([]byte(user + ":" + names.Realm + ":" + password))
	a1 := hash(string(secret[:]) + ":" + nonce + ":cnonce:" + as)
	response := hash(a1 + ":" + nonce + ":00000001:cnonce:auth:" + hash("AUTHENTICATE:"+uri))
	return fmt.Appendf(nil, `charset=utf-8,username="%s",realm="%s",nonce="%s",nc=00000001,cnonce="cnonce",digest-uri="%s",response=%s,qop=auth,authzid="%s"`,
		user, names.Realm, nonce, uri, response, as)
}
