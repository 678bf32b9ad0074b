package etcdauth

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
)

// FuzzApply applies two arbitrary records and opens the result.
func FuzzApply(f *testing.F) {
	for _, m := range []mvcc.Message{
		&pb.AuthUserAddRequest{Name: "u", HashedPassword: "aGFzaA=="},
		&pb.AuthUserGrantRoleRequest{User: "u", Role: "writer"},
		&pb.AuthUserRevokeRoleRequest{Name: "w", Role: "writer"},
		&pb.AuthUserChangePasswordRequest{Name: "w"},
		&pb.AuthUserDeleteRequest{Name: "w"},
		&pb.AuthRoleAddRequest{Name: "x"},
		&pb.AuthRoleGrantPermissionRequest{Name: "writer", Perm: &authpb.Permission{PermType: 2, Key: []byte("a"), RangeEnd: []byte("\x00")}},
		&pb.AuthRoleRevokePermissionRequest{Role: "writer", Key: []byte("d"), RangeEnd: []byte("g")},
		&pb.AuthRoleDeleteRequest{Role: "writer"},
		&pb.AuthDisableRequest{},
		&pb.InternalAuthenticateRequest{Name: "w", SimpleToken: "t"},
		&pb.DeleteRangeRequest{Key: []byte("d"), RangeEnd: []byte("a")},
		&pb.TxnRequest{Compare: []*pb.Compare{{Key: []byte("d")}}, Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{}}}},
	} {
		for _, user := range []string{"root", "w"} {
			r := mvcc.NewRecord(m)
			r.User, r.AuthRevision = user, 100
			b, err := r.Encode()
			if err != nil {
				continue
			}
			f.Add(b, b)
		}
	}
	var image []byte // made once, because hashing the users' passwords is slow
	f.Fuzz(func(t *testing.T, first, second []byte) {
		if image == nil {
			var b bytes.Buffer
			require.NoError(t, mvcc.WriteImage(&b, enabled(t, Options{}).memory.View()))
			image = b.Bytes()
		}
		s := newServer(t, Options{})
		_, err := mvcc.ReadImage(bytes.NewReader(image), func(b *mvcc.Batch) error { s.memory.Commit(b); return nil })
		require.NoError(t, err)
		s.open()
		for _, record := range [][]byte{first, second} {
			if _, err := mvcc.DecodeRecord(record); err != nil {
				return // no server proposes it
			}
			r, err := s.store.Apply(s.store.Applied()+1, record)
			require.NoError(t, err)
			require.NotEqual(t, r.Err == nil, r.Response == nil,
				"response %v and error %v", r.Response, r.Err)
		}
		s.save()
		state := s.keeper.state.Load().State
		s.open()
		if s.keeper.state.Load().State != state {
			t.Fatalf("%v became %v when opened again", state, s.keeper.state.Load().State)
		}
	})
}
