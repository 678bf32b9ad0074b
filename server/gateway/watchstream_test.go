package gateway_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// refusingAuth refuses to watch the keys that start with "secret".
type refusingAuth struct {
	prefixAuth
	refusal error
}

func (a refusingAuth) Permit(_ *mvcc.Store, _ string, _ uint64, r mvcc.Message) error {
	if string(r.(*pb.WatchCreateRequest).Key) == "secret" {
		return a.refusal
	}
	return nil
}

// watchPrefix creates a watch on a stream, and returns the response.
func watchPrefix(stream pb.Watch_WatchClient, key string, from int64) (*pb.WatchResponse, error) {
	create := &pb.WatchCreateRequest{
		Key:           []byte(key),
		RangeEnd:      []byte(key + "~"),
		StartRevision: from,
	}
	_ = stream.Send(watchRequest(create)) // Recv returns the error
	return stream.Recv()
}

func nextEventKey(t *testing.T, stream pb.Watch_WatchClient) string {
	t.Helper()
	r := must.Get(stream.Recv())(t)
	require.Len(t, r.Events, 1, "%v", r)
	return string(r.Events[0].Kv.Key)
}

// A refused watch gets neither old nor new events. The other watches of its stream continue, even
// if their token has expired.
func TestRefusedWatchGetsNoEvents(t *testing.T) {
	for _, refusal := range []error{
		rpctypes.ErrGRPCPermissionDenied, rpctypes.ErrGRPCInvalidAuthToken,
		rpctypes.ErrGRPCAuthOldRevision, rpctypes.ErrGRPCUserEmpty,
	} {
		o := gateway.Options{Authenticator: refusingAuth{refusal: refusal}}
		s := startInside(t, newNode(t, gatewaytest.Options{}), o)
		stream := must.Get(pb.NewWatchClient(s.dial(t)).Watch(testContext(t)))(t)
		require.False(t, must.Get(watchPrefix(stream, "public", 0))(t).Canceled)
		for _, from := range []int64{-1, 0, 1, 2, 1000} {
			name := fmt.Sprint(refusal, ", from revision ", from)
			require.True(t, must.Get(watchPrefix(stream, "secret", from))(t).Canceled, name)
			s.fill(t, "secret", 1, 0)
			s.fill(t, "public", 1, 0)
			require.Equal(t, "public00000", nextEventKey(t, stream), name)
		}
	}
}

func TestWatchIsNotCreatedIfItsPermissionIsUnknown(t *testing.T) {
	o := gateway.Options{Authenticator: refusingAuth{refusal: rpctypes.ErrGRPCUserNotFound}}
	s := startInside(t, newNode(t, gatewaytest.Options{}), o)
	stream := must.Get(pb.NewWatchClient(s.dial(t)).Watch(testContext(t)))(t)
	_, err := watchPrefix(stream, "secret", 0)
	assert.ErrorIs(t, err, rpctypes.ErrGRPCUserNotFound)
}

// A watch outlasts the cancellation of another one, and the end of the client's requests. When the
// node ends it, the client gets an error after which it resumes the watch.
func TestWatchLastsUntilTheNodeEndsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{})
		stream := must.Get(pb.NewWatchClient(s.dial(t)).Watch(testContext(t)))(t)
		must.Get(watchPrefix(stream, "kept", 0))(t)
		id := must.Get(watchPrefix(stream, "other", 0))(t).WatchId
		require.NoError(t, stream.Send(&pb.WatchRequest{
			RequestUnion: &pb.WatchRequest_CancelRequest{
				CancelRequest: &pb.WatchCancelRequest{WatchId: id},
			},
		}))
		r := must.Get(stream.Recv())(t)
		require.True(t, r.Canceled)
		require.Equal(t, id, r.WatchId)
		require.NoError(t, stream.CloseSend())
		synctest.Wait()
		s.fill(t, "other", 1, 0)
		s.fill(t, "kept", 1, 0)
		require.Equal(t, "kept00000", nextEventKey(t, stream))
		s.node.Close()
		_, err := stream.Recv()
		assert.ErrorIs(t, err, rpctypes.ErrGRPCStopped)
	})
}

// After the error "no leader", etcd's client would give up the watch instead of resuming it.
func TestServerWithoutStateSendsWatchesElsewhere(t *testing.T) {
	withRig(t, func(g *rig) {
		g.node.SetLost(true)
		err := g.callGRPC(&callKind{method: watchMethod, request: watchK})
		assert.ErrorIs(g.t, err, errNotJoined)
	})
}
