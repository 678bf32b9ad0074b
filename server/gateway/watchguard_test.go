package gateway_test

import (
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
	withRig(t, func(g *rig) {
		s := g.watchAsGuest()
		g.asRoot(&pb.AuthUserChangePasswordRequest{Name: "guest", Password: "new"}, putKey("a"))
		expectEnd(s)
	})
	withRig(t, func(g *rig) {
		g.asRoot(&pb.AuthDisableRequest{})
		g.guest = ""
		s := g.watchAsGuest()
		g.asRoot(&pb.AuthEnableRequest{}, putKey("a"))
		expectEnd(s)
	})
}
