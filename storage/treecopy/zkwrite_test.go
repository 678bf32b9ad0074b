package treecopy

import (
	"context"
	"io"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/servertest"
)

func TestIsMoreOpen(t *testing.T) {
	reader := func(scheme, id string) []proto.ACL {
		return grant(proto.ID{Scheme: scheme, ID: id}, proto.PermRead)
	}
	ann, host := reader("digest", "ann:hash"), grant(oneHost, proto.PermRead)
	anyWriter := grant(proto.ID{Scheme: "ip", ID: "0.0.0.0/0"}, proto.PermWrite)
	assert.True(t, isMoreOpen(slices.Concat(reader("digest", "ann:x"), host), ann), "masked")
	assert.Equal(t, reader("digest", "ann:hash"), ann, "other nodes may share this ACL")
	assert.False(t, isMoreOpen(slices.Concat(anyWriter, host), ann))
	assert.False(t, hasOtherReaders(host, reader("ip", oneHost.ID+"/32")))
	assert.True(t, hasOtherReaders(reader("sasl", oneHost.ID), host))
}

func TestParentIsOpenOnlyIfAnyoneMayReplaceIt(t *testing.T) {
	acl := grant(anyone, proto.PermAll&^proto.PermCreate)
	got, err := borrowZK(nil, "/").childACL(t.Context(), acl)
	require.NoError(t, err)
	assert.Equal(t, acl, got)
}

func TestCreationOverwritesExistingNode(t *testing.T) {
	c, err := client.New(client.Options{Servers: servertest.Start(t)})
	require.NoError(t, err)
	defer c.Close(t.Context())
	z := &zkStore{root: "/"}
	open, public := client.OpenACL(), grant(anyone, proto.PermRead)
	secret := grant(proto.ID{Scheme: "ip", ID: "127.0.0.1"}, proto.PermRead|proto.PermWrite)
	noWrite := grant(anyone, proto.PermAll&^proto.PermWrite)
	for path, s := range map[string]struct {
		before, acl []proto.ACL
		keepACL     bool
		after       []proto.ACL
		data        string
		err         error
	}{
		"/public":        {open, public, false, public, "new", nil},
		"/secret":        {open, secret, false, secret, "new", nil},
		"/skipped-acl":   {open, public, true, open, "new", nil},
		"/secret-parent": {open, secret, true, open, "", nil},
		"/no-write":      {noWrite, public, false, noWrite, "", proto.ErrNoAuth},
	} {
		_, _, err := c.Create(t.Context(), client.Create{Path: path, ACL: s.before})
		require.NoError(t, err)
		ch := &change{kind: create, path: path, data: []byte("new"), acl: s.acl, keepACL: s.keepACL}
		assert.ErrorIs(t, z.applyChange(t.Context(), c, ch), s.err, path)
		n, err := borrowZK(c, path).read(t.Context(), "/", true)
		require.NoError(t, err)
		assert.Equal(t, s.data, string(n.data), path)
		assert.Equal(t, s.after, n.acl, path)
	}
}

func TestOnlyChangesWithoutAResponseAreUnconfirmed(t *testing.T) {
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	for name, s := range map[string]struct {
		ctx  context.Context
		err  error
		want int
	}{
		"lost":                  {t.Context(), &client.ConnectionError{Lost: true, Err: io.EOF}, 7},
		"not sent":              {t.Context(), &client.ConnectionError{Err: io.EOF}, 0},
		"refused":               {t.Context(), proto.ErrNoAuth, 0},
		"interrupted":           {interrupted, context.Canceled, 7},
		"interrupted, but done": {interrupted, nil, 0},
	} {
		got, request := 0, func(*client.Client) error { return s.err }
		for _, z := range []*zkStore{{}, {unconfirmed: func(n int) { got = n }}} {
			assert.ErrorIs(t, z.send(s.ctx, 7, request), s.err, name)
		}
		assert.Equal(t, s.want, got, name)
	}
}

// After a lost response, a creation is sent again and finds its own node.
func TestRepeatedCreationKeepsInheritedACL(t *testing.T) {
	ctx, z := t.Context(), openStore(t, servertest.Start(t))
	local := proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "127.0.0.1"}}
	acl := []proto.ACL{local, proto.InheritMarker}
	_, err := z.session().SetACL(ctx, "/", acl, client.AnyVersion)
	require.NoError(t, err)
	changeNodes(t, z, "/a")
	ch := change{kind: create, path: "/a", data: []byte("znode"), acl: client.OpenACL()}
	key := change{kind: create, path: "/a", data: []byte("key"), acl: acl, keepACL: true, inherited: true}
	for _, c := range []struct {
		change
		guarded bool
	}{{ch, false}, {ch, true}, {key, false}} {
		z.guarded = c.guarded
		require.NoError(t, z.applyChange(ctx, z.session(), &c.change))
		n, err := z.read(ctx, "/a", true)
		require.NoError(t, err)
		assert.Equal(t, c.data, n.data)
		assert.Equal(t, acl, n.acl)
	}
}
