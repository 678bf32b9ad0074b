package auth

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

type readOnlyNode struct {
	Node
	store *mvcc.Store
}

func (n readOnlyNode) Read(f func(*mvcc.Store)) { f(n.store) }

func TestFullRecordGetsNoGrant(t *testing.T) {
	s, err := mvcc.Open(&mvcc.Memory{}, mvcc.Options{})
	if err != nil {
		t.Fatal(err)
	}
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
		if err := a.Prepare(request); status.Code(err) != want {
			t.Errorf("%T %v: got %v, want %v", request, request, err, want)
		}
	}
}
