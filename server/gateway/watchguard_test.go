package gateway_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/test/harness/must"
)

// asRoot executes requests of the user root, without waiting for the streams in between.
func (g *rig) asRoot(requests ...mvcc.Message) {
	g.t.Helper()
	for _, m := range requests {
		require.NoError(g.t, g.users.Prepare(m))
		r := mvcc.NewRecord(m)
		r.User = "root"
		r.AuthRevision, _ = g.users.Revision()
		require.NoError(g.t, must.Get(propose(g.t.Context(), g.node.Node, r))(g.t).Err)
	}
}

func grantRead(role, key string) mvcc.Message {
	return &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: &authpb.Permission{Key: []byte(key)}}
}

func putKey(key string) mvcc.Message { return &pb.PutRequest{Key: []byte(key)} }

// guestStream has the watches 1 and 2, of the keys a and b. Each key has a role of that name.
type guestStream struct {
	pb.Watch_WatchClient
	t *testing.T
}

func (g *rig) watchAsGuest() guestStream {
	ctx := g.t.Context()
	if g.guest != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "token", g.guest)
	}
	s := guestStream{must.Get(pb.NewWatchClient(g.conn).Watch(ctx))(g.t), g.t}
	for i, key := range []string{"a", "b"} {
		g.asRoot(&pb.AuthRoleAddRequest{Name: key}, grantRead(key, key),
			&pb.AuthUserGrantRoleRequest{User: "guest", Role: key})
		require.False(g.t, s.create(&pb.WatchCreateRequest{Key: []byte(key), WatchId: int64(i + 1)}).Canceled)
	}
	return s
}

func (s guestStream) create(r *pb.WatchCreateRequest) *pb.WatchResponse {
	require.NoError(s.t, s.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
	return must.Get(s.Recv())(s.t)
}

func (s guestStream) expectEvent(key string) {
	s.t.Helper()
	r := must.Get(s.Recv())(s.t)
	require.Len(s.t, r.Events, 1, r)
	assert.Equal(s.t, key, string(r.Events[0].Kv.Key))
}

func (s guestStream) expectDenial() (id int64) {
	s.t.Helper()
	r := must.Get(s.Recv())(s.t)
	assert.True(s.t, r.Canceled, r)
	assert.Empty(s.t, r.Events)
	assert.Contains(s.t, r.CancelReason, "permission denied")
	return r.WatchId
}

func TestWatchEndsWithItsPermission(t *testing.T) {
	for name, change := range map[string]mvcc.Message{
		"role revoked":       &pb.AuthUserRevokeRoleRequest{Name: "guest", Role: "a"},
		"role deleted":       &pb.AuthRoleDeleteRequest{Role: "a"},
		"permission revoked": &pb.AuthRoleRevokePermissionRequest{Role: "a", Key: []byte("a")},
		"only writing": &pb.AuthRoleGrantPermissionRequest{
			Name: "a",
			Perm: &authpb.Permission{Key: []byte("a"), PermType: authpb.WRITE},
		},
	} {
		for when, then := range map[string][]mvcc.Message{"idle": nil, "busy": {putKey("a"), putKey("a")}} {
			t.Run(name+" "+when, func(t *testing.T) {
				withRig(t, func(g *rig) {
					s := g.watchAsGuest()
					g.asRoot(putKey("a"))
					s.expectEvent("a")
					g.asRoot(append([]mvcc.Message{change}, then...)...)
					assert.EqualValues(g.t, 1, s.expectDenial())
					g.asRoot(putKey("a"), putKey("b"))
					s.expectEvent("b")
					assert.Equal(g.t, 1, g.node.Status().Watches)
				})
			})
		}
	}
}

func TestWatchesEndWithTheirUser(t *testing.T) {
	withRig(t, func(g *rig) {
		s := g.watchAsGuest()
		g.asRoot(&pb.AuthUserDeleteRequest{Name: "guest"}, putKey("a"))
		assert.ElementsMatch(g.t, []int64{1, 2}, []int64{s.expectDenial(), s.expectDenial()})
	})
}

// Refusals have that id too.
func TestWatchWithTheIDOfNoWatchEnds(t *testing.T) {
	withRig(t, func(g *rig) {
		s := g.watchAsGuest()
		require.False(g.t, s.create(&pb.WatchCreateRequest{Key: []byte("a"), WatchId: mvcc.NoWatch}).Canceled)
		require.True(g.t, s.create(&pb.WatchCreateRequest{Key: []byte("b"), StartRevision: -1}).Canceled)
		g.asRoot(&pb.AuthRoleDeleteRequest{Role: "a"}, putKey("a"))
		assert.ElementsMatch(g.t, []int64{1, mvcc.NoWatch}, []int64{s.expectDenial(), s.expectDenial()})
	})
}

func TestWatchOutlastsItsToken(t *testing.T) {
	withTokenTTL(t, time.Second, func(g *rig) {
		s := g.watchAsGuest()
		time.Sleep(2 * time.Second)
		assert.Contains(g.t, s.create(&pb.WatchCreateRequest{Key: []byte("a")}).CancelReason, "invalid auth token")
		for _, change := range []mvcc.Message{
			&pb.AuthRoleAddRequest{Name: "other"},
			&pb.AuthUserChangePasswordRequest{Name: "root", Password: "new"},
			&pb.AuthDisableRequest{},
			&pb.AuthEnableRequest{},
		} {
			g.asRoot(change)
			synctest.Wait()
			g.asRoot(putKey("a"))
			s.expectEvent("a")
		}
	})
}

func TestStreamEndsWithItsLogin(t *testing.T) {
	expectEnd := func(s guestStream) {
		_, err := s.Recv()
		assert.Equal(s.t, codes.Unavailable, status.Code(err))
		assert.ErrorContains(s.t, err, "log in again")
	}
	for _, then := range [][]mvcc.Message{nil, {putKey("a")}} {
		withRig(t, func(g *rig) {
			s := g.watchAsGuest()
			g.asRoot(&pb.AuthUserChangePasswordRequest{Name: "guest", Password: "new"})
			g.asRoot(then...)
			expectEnd(s)
		})
	}
	withRig(t, func(g *rig) {
		g.asRoot(&pb.AuthDisableRequest{})
		g.guest = ""
		s := g.watchAsGuest()
		g.asRoot(&pb.AuthEnableRequest{}, putKey("a"))
		expectEnd(s)
	})
}

// observedUsers lets a test see and interrupt what a stream does with the users.
type observedUsers struct {
	gateway.Authenticator
	certificate  string // the user of all calls
	beforeCreate atomic.Pointer[func()]
	permits      atomic.Int64
	followers    atomic.Int64 // the functions that wait for the next change
}

func (g *rig) observeUsers(certificate string) *observedUsers {
	u := &observedUsers{Authenticator: g.users, certificate: certificate}
	g.users = u
	g.serve()
	return u
}

func (u *observedUsers) Identify(ctx context.Context) (string, uint64, error) {
	if revision, _ := u.Revision(); revision != 0 && u.certificate != "" {
		return u.certificate, revision, nil
	}
	return u.Authenticator.Identify(ctx)
}

func (u *observedUsers) Permit(s *mvcc.Store, user string, revision uint64, r mvcc.Message) error {
	u.permits.Add(1)
	return u.Authenticator.Permit(s, user, revision, r)
}

// PasswordID is first called when the first watch of a stream has been permitted.
func (u *observedUsers) PasswordID(user string) string {
	if f := u.beforeCreate.Swap(nil); f != nil {
		(*f)()
	}
	return u.Authenticator.PasswordID(user)
}

func (u *observedUsers) Revision() (uint64, context.Context) {
	revision, current := u.Authenticator.Revision()
	return revision, followedContext{current, &u.followers}
}

// followedContext counts the functions of [context.AfterFunc] that have not been stopped.
type followedContext struct {
	context.Context
	count *atomic.Int64
}

func (followedContext) Value(any) any { return nil } // or package context would bypass AfterFunc

func (c followedContext) AfterFunc(f func()) func() bool {
	c.count.Add(1)
	stop := context.AfterFunc(c.Context, f)
	return func() bool { c.count.Add(-1); return stop() }
}

// watchAfter requests a watch as guest, and calls f between its permission check and its creation.
func (g *rig) watchAfter(f func()) guestStream {
	g.asRoot(&pb.AuthRoleAddRequest{Name: "k"}, grantRead("k", "k"),
		&pb.AuthUserGrantRoleRequest{User: "guest", Role: "k"})
	g.observeUsers("guest").beforeCreate.Store(&f)
	s := guestStream{must.Get(pb.NewWatchClient(g.conn).Watch(g.t.Context()))(g.t), g.t}
	require.NoError(g.t, s.Send(watchK))
	return s
}

// Clients match the responses with Created to their requests, so none may be missing.
func TestWatchDeniedDuringItsCreationIsCreatedFirst(t *testing.T) {
	withRig(t, func(g *rig) {
		s := g.watchAfter(func() { g.asRoot(&pb.AuthRoleDeleteRequest{Role: "k"}) })
		assert.True(g.t, must.Get(s.Recv())(g.t).Created)
		s.expectDenial()
	})
}

// After "no leader", etcd's Go client would not resume its watches at another server.
func TestWatchThatCannotBeCheckedMovesToAnotherServer(t *testing.T) {
	withRig(t, func(g *rig) {
		_, err := g.watchAfter(func() { g.node.SetLost(true) }).Recv()
		assert.ErrorIs(g.t, err, errNotJoined)
	})
}

func TestCheckOfAWatchOutlastsAStall(t *testing.T) {
	withRig(t, func(g *rig) {
		stall := conditions["stalled with the state locked"].set
		s := g.watchAfter(func() { stall(g, true) })
		time.Sleep(5 * rigTimeout)
		stall(g, false)
		assert.True(g.t, must.Get(s.Recv())(g.t).Created)
	})
}

func TestWatchWithACertificateOutlastsEnablingUsers(t *testing.T) {
	withRig(t, func(g *rig) {
		g.observeUsers("guest")
		g.asRoot(&pb.AuthDisableRequest{})
		s := g.watchAsGuest()
		g.asRoot(&pb.AuthEnableRequest{}, putKey("a"))
		s.expectEvent("a")
	})
}

func TestEndedWatchesAndStreamsAreForgotten(t *testing.T) {
	withRig(t, func(g *rig) {
		u := g.observeUsers("root")
		ctx, cancel := context.WithCancel(g.t.Context())
		defer cancel()
		s := guestStream{must.Get(pb.NewWatchClient(g.conn).Watch(ctx))(g.t), g.t}
		id := s.create(&pb.WatchCreateRequest{Key: []byte("a")}).WatchId
		end := &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}
		require.NoError(g.t, s.Send(&pb.WatchRequest{RequestUnion: end}))
		require.True(g.t, must.Get(s.Recv())(g.t).Canceled)
		u.permits.Store(0)
		g.asRoot(&pb.AuthRoleAddRequest{Name: "other"})
		synctest.Wait()
		assert.Zero(g.t, u.permits.Load(), "checks of the cancelled watch")

		u.followers.Store(1)
		cancel()
		synctest.Wait()
		assert.Zero(g.t, u.followers.Load(), "streams that wait for a change")
	})
}

func TestStreamThatEndsDuringAChangeOfUsersIsForgotten(t *testing.T) {
	withRig(t, func(g *rig) {
		u := g.observeUsers("root")
		ctx, cancel := context.WithCancel(g.t.Context())
		defer cancel()
		s := guestStream{must.Get(pb.NewWatchClient(g.conn).Watch(ctx))(g.t), g.t}
		s.create(&pb.WatchCreateRequest{Key: []byte("a")})
		resume := make(chan struct{})
		u.beforeCreate.Store(new(func() { <-resume })) // a check calls PasswordID too
		// The end of the stream, and then the second check, wait behind the first check.
		for _, step := range []func(){
			func() { g.asRoot(&pb.AuthRoleAddRequest{Name: "first"}) },
			cancel,
			func() { g.asRoot(&pb.AuthRoleAddRequest{Name: "second"}) },
			func() { u.followers.Store(0); close(resume) },
		} {
			step()
			synctest.Wait()
		}
		assert.Zero(g.t, u.followers.Load(), "streams that wait for a change")
	})
}
