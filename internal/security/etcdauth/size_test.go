package etcdauth

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

type readOnlyNode struct {
	Node
	store *mvcc.Store
}

func (n readOnlyNode) Read(f func(*mvcc.Store)) bool { f(n.store); return true }

func TestFullRecordGetsNoGrant(t *testing.T) {
	s, err := mvcc.Open(&mvcc.Memory{}, mvcc.Options{})
	require.NoError(t, err)
	full := make([]byte, maxRecordBytes)
	s.SetAuth(RoleKey("r"), full)
	s.SetAuth(UserKey("u"), full)
	a := &Authenticator{node: readOnlyNode{store: s}}
	for request, want := range map[mvcc.Message]codes.Code{
		&pb.AuthRoleGrantPermissionRequest{Name: "r"}:  codes.FailedPrecondition,
		&pb.AuthUserGrantRoleRequest{User: "u"}:        codes.FailedPrecondition,
		&pb.AuthRoleGrantPermissionRequest{Name: "u"}:  codes.OK,
		&pb.AuthRoleRevokePermissionRequest{Role: "r"}: codes.OK,
	} {
		err := a.Prepare(request)
		assert.Equal(t, want, status.Code(err), "%T %v:  %v,", request, request, err)
	}
}
