package etcdauth

import (
	"bytes"
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/proto"
)

// server is a standalone server that applies proposals immediately.
type server struct {
	*testing.T
	keeper *Keeper
	store  *mvcc.Store
	memory *mvcc.Memory
	// before is called before the next proposal. It can apply records that other clients have
	// proposed.
	before func()
	// unapplied contains records that this server applies only when ReadIndex is called.
	unapplied [][]byte
	reads     int // calls of ReadIndex
}

func newServer(t *testing.T, o Options) *server {
	t.Helper()
	o.Cost = bcrypt.MinCost
	k, err := New(o)
	require.NoError(t, err)
	s := &server{T: t, keeper: k, memory: &mvcc.Memory{}}
	s.open()
	return s
}

func (s *server) open() {
	s.Helper()
	var err error
	s.store, err = mvcc.Open(s.memory, mvcc.Options{Authority: s.keeper.Authority})
	require.NoError(s, err)
}

// save commits the changes of the Store.
func (s *server) save() {
	for b := s.store.TakeBatch(); b != nil; b = s.store.TakeBatch() {
		s.memory.Commit(b)
		s.store.BatchCommitted(b)
	}
}

func (s *server) apply(record []byte) mvcc.Result {
	s.Helper()
	result, err := s.store.Apply(s.store.Applied()+1, record)
	require.NoError(s, err)
	s.save()
	return result
}

func (s *server) Propose(_ context.Context, r mvcc.Record) (mvcc.Result, *mvcc.Values, error) {
	s.Helper()
	if f := s.before; f != nil {
		s.before = nil
		f()
	}
	b, err := r.Encode()
	require.NoError(s, err)
	return s.apply(b), nil, nil
}

func (s *server) ReadIndex(context.Context) error {
	s.reads++
	for _, record := range s.unapplied {
		s.apply(record)
	}
	s.unapplied = nil
	return nil
}

func (s *server) Read(f func(*mvcc.Store)) bool { f(s.store); return true }

func (s *server) revision() uint64 { return s.keeper.state.Load().Revision }

// as applies a request of user at the current revision and returns the text of the error.
func (s *server) as(user string, m mvcc.Message) string {
	s.Helper()
	return s.at(user, s.revision(), m)
}

func (s *server) at(user string, revision uint64, m mvcc.Message) string {
	s.Helper()
	a := s.keeper.Authenticator(s)
	if err := a.Prepare(m); err != nil {
		return status.Convert(err).Message()
	}
	r := mvcc.NewRecord(m)
	if user != "" {
		r.User, r.AuthRevision = user, revision
	}
	result, _, err := s.Propose(s.Context(), r)
	require.NoError(s, err)
	if result.Err != nil {
		return status.Convert(result.Err).Message()
	}
	if h, ok := result.Response.(interface{ GetHeader() *pb.ResponseHeader }); !ok || h.GetHeader().GetRevision() == 0 {
		s.Errorf("%T has no revision in its header", result.Response)
	}
	return ""
}

func (s *server) must(user string, requests ...mvcc.Message) {
	s.Helper()
	for _, m := range requests {
		require.Empty(s, s.as(user, m), "%s: %T %v", user, m, m)
	}
}

func addUser(name, password string, roles ...string) []mvcc.Message {
	list := []mvcc.Message{&pb.AuthUserAddRequest{Name: name, Password: password, Options: &authpb.UserAddOptions{NoPassword: password == ""}}}
	for _, role := range roles {
		list = append(list, &pb.AuthUserGrantRoleRequest{User: name, Role: role})
	}
	return list
}

func addRole(name string, perms ...*authpb.Permission) []mvcc.Message {
	list := []mvcc.Message{&pb.AuthRoleAddRequest{Name: name}}
	for _, p := range perms {
		list = append(list, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: p})
	}
	return list
}

func perm(t authpb.Permission_Type, key, end string) *authpb.Permission {
	return &authpb.Permission{PermType: t, Key: []byte(key), RangeEnd: []byte(end)}
}

// enabled returns a server with authentication, a root user, and users with permissions on some
// keys.
func enabled(t *testing.T, o Options) *server {
	t.Helper()
	s := newServer(t, o)
	s.must("", addUser("root", "secret", "root")...)
	s.must("", addRole("reader", perm(authpb.READ, "a", "c"), perm(authpb.READ, "c", "f"), perm(authpb.READ, "x", ""))...)
	s.must("", addRole("writer", perm(authpb.WRITE, "d", "g"), perm(authpb.READWRITE, "y", "\x00"))...)
	s.must("", addUser("r", "pr", "reader")...)
	s.must("", addUser("w", "pw", "writer")...)
	s.must("", addUser("both", "", "reader", "writer")...)
	s.must("", addUser("none", "pn")...)
	s.must("", &pb.AuthEnableRequest{})
	return s
}

func TestApplyResults(t *testing.T) {
	s := newServer(t, Options{})
	long := string(bytes.Repeat([]byte("n"), MaxName+1))
	steps := []struct {
		user    string
		request mvcc.Message
		want    string
		moves   bool // the revision changes
	}{
		{"", &pb.AuthEnableRequest{}, "etcdserver: root user does not exist", false},
		{"", &pb.AuthDisableRequest{}, "", false},
		{"", &pb.InternalAuthenticateRequest{Name: "root"}, "etcdserver: authentication is not enabled", false},
		{"", &pb.AuthUserAddRequest{}, "etcdserver: user name is empty", false},
		{"", &pb.AuthUserAddRequest{Name: long, Password: "p"}, "etcdserver: request is too large", false},
		{"", &pb.AuthUserAddRequest{Name: "u", Password: long}, "bcrypt: password length exceeds 72 bytes", false},
		{"", &pb.AuthUserAddRequest{Name: "root", Password: "p"}, "", true},
		{"", &pb.AuthUserAddRequest{Name: "root", Password: "p"}, "etcdserver: user name already exists", false},
		{"", &pb.AuthEnableRequest{}, "etcdserver: root user does not have root role", false},
		// the role need not exist
		{"", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}, "", true},
		{"", &pb.AuthUserGrantRoleRequest{User: "root", Role: "root"}, "", false},
		{"", &pb.AuthUserGrantRoleRequest{User: "u", Role: "root"}, "etcdserver: user name not found", false},
		{"", &pb.AuthUserGrantRoleRequest{User: "root", Role: "r"}, "etcdserver: role name not found", false},
		{"", &pb.AuthRoleAddRequest{}, "etcdserver: role name is empty", false},
		{"", &pb.AuthRoleAddRequest{Name: long}, "etcdserver: request is too large", false},
		{"", &pb.AuthRoleAddRequest{Name: "r"}, "", true},
		{"", &pb.AuthRoleAddRequest{Name: "r"}, "etcdserver: role name already exists", false},
		{"", &pb.AuthRoleGrantPermissionRequest{Name: "r"}, "etcdserver: permission not given", false},
		{"", &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: perm(0, "", "")}, "etcdserver: invalid auth management", false},
		{"", &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: perm(0, "b", "a")}, "etcdserver: invalid auth management", false},
		{"", &pb.AuthRoleGrantPermissionRequest{Name: "q", Perm: perm(0, "a", "")}, "etcdserver: role name not found", false},
		{"", &pb.AuthRoleGrantPermissionRequest{Name: "r", Perm: perm(0, "a", "")}, "", true},
		{"", &pb.AuthRoleRevokePermissionRequest{Role: "r", Key: []byte("b")}, "etcdserver: permission is not granted to the role", false},
		{"", &pb.AuthRoleRevokePermissionRequest{Role: "q", Key: []byte("a")}, "etcdserver: role name not found", false},
		{"", &pb.AuthUserRevokeRoleRequest{Name: "root", Role: "r"}, "etcdserver: role is not granted to the user", false},
		{"", &pb.AuthUserRevokeRoleRequest{Name: "u", Role: "r"}, "etcdserver: user name not found", false},
		{"", &pb.AuthUserChangePasswordRequest{Name: "u", Password: "p"}, "etcdserver: user name not found", false},
		{"", &pb.AuthUserDeleteRequest{Name: "u"}, "etcdserver: user name not found", false},
		{"", &pb.AuthRoleDeleteRequest{Role: "q"}, "etcdserver: role name not found", false},
		{"", &pb.AuthEnableRequest{}, "", false},
		{"root", &pb.AuthEnableRequest{}, "", false},
		{"", &pb.AuthRoleAddRequest{Name: "q"}, "etcdserver: user name is empty", false},
		{"u", &pb.AuthRoleAddRequest{Name: "q"}, "etcdserver: user name not found", false},
		{"root", &pb.AuthUserAddRequest{Name: "u", Password: "p"}, "", true},
		{"u", &pb.AuthRoleAddRequest{Name: "q"}, "etcdserver: permission denied", false},
		{"u", &pb.AuthDisableRequest{}, "etcdserver: permission denied", false},
		{"root", &pb.AuthUserDeleteRequest{Name: "root"}, "etcdserver: invalid auth management", false},
		{"root", &pb.AuthUserRevokeRoleRequest{Name: "root", Role: "root"}, "etcdserver: invalid auth management", false},
		{"root", &pb.AuthRoleDeleteRequest{Role: "root"}, "etcdserver: invalid auth management", false},
		{"root", &pb.AuthUserGrantRoleRequest{User: "u", Role: "r"}, "", true},
		{"root", &pb.AuthRoleDeleteRequest{Role: "r"}, "", true},
		{"root", &pb.AuthUserRevokeRoleRequest{Name: "u", Role: "r"}, "etcdserver: role is not granted to the user", false},
		{"root", &pb.AuthUserChangePasswordRequest{Name: "u", Password: "q"}, "", true},
		{"", &pb.InternalAuthenticateRequest{Name: "v"}, "etcdserver: authentication failed, invalid user ID or password", false},
		{"", &pb.InternalAuthenticateRequest{Name: "u", SimpleToken: "t"}, "", false},
		{"root", &pb.AuthUserDeleteRequest{Name: "u"}, "", true},
		{"root", &pb.AuthDisableRequest{}, "", true},
		{"", &pb.AuthDisableRequest{}, "", false},
		{"", &pb.AuthUserDeleteRequest{Name: "root"}, "", true},
	}
	for i, step := range steps {
		before, size := s.revision(), s.store.Size()
		assert.Equal(t, step.want, s.as(step.user, step.request), "%d: %T", i, step.request)
		moved := s.revision() != before
		if moved != step.moves || (moved && s.revision() != before+1) {
			t.Errorf("%d: %T: revision from %d to %d, want a step of one: %t",
				i, step.request, before, s.revision(), step.moves)
		}
		if step.want != "" && s.store.Size() != size {
			t.Errorf("%d: %T failed and changed the size", i, step.request)
		}
	}
}

// TestRecordsHaveNoPasswords checks that records with passwords are rejected. Otherwise each server
// would hash the password with a different salt.
func TestRecordsHaveNoPasswords(t *testing.T) {
	s := newServer(t, Options{})
	s.must("", addUser("u", "p")...)
	for _, m := range []mvcc.Message{
		&pb.AuthUserAddRequest{Name: "v", Password: "p"},
		&pb.AuthUserChangePasswordRequest{Name: "u", Password: "p", HashedPassword: "aGFzaA=="},
	} {
		b, err := mvcc.NewRecord(m).Encode()
		require.NoError(t, err)
		result := s.apply(b)
		assert.ErrorIs(t, result.Err, errPassword, "%T", m)
	}
	// An unnecessary password must not get into the log either.
	r := &pb.AuthUserAddRequest{Name: "v", Password: "p", Options: &authpb.UserAddOptions{NoPassword: true}}
	err := s.keeper.Authenticator(s).Prepare(r)
	require.NoError(t, err)
	assert.Empty(t, r.Password)
}

func TestPermissionsAtApply(t *testing.T) {
	s := enabled(t, Options{})
	key := func(k string) []byte { return []byte(k) }
	s.must("root", &pb.LeaseGrantRequest{ID: 7, TTL: 10}, &pb.LeaseGrantRequest{ID: 8, TTL: 10}, &pb.LeaseGrantRequest{ID: 9, TTL: 10},
		&pb.PutRequest{Key: key("e"), Lease: 7}, &pb.PutRequest{Key: key("b"), Lease: 8})
	op := func(m mvcc.Message) *pb.RequestOp {
		switch r := m.(type) {
		case *pb.RangeRequest:
			return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
		case *pb.PutRequest:
			return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
		case *pb.DeleteRangeRequest:
			return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: m.(*pb.TxnRequest)}}
	}
	txn := func(then, other mvcc.Message) *pb.TxnRequest {
		return &pb.TxnRequest{Success: []*pb.RequestOp{op(then)}, Failure: []*pb.RequestOp{op(other)}}
	}
	const denied = "etcdserver: permission denied"
	steps := []struct {
		user    string
		request mvcc.Message
		want    string
	}{
		{"", &pb.PutRequest{Key: key("e")}, "etcdserver: user name is empty"},
		{"nobody", &pb.PutRequest{Key: key("e")}, denied},
		{"none", &pb.PutRequest{Key: key("e")}, denied},
		{"r", &pb.PutRequest{Key: key("b")}, denied},
		{"w", &pb.PutRequest{Key: key("d")}, ""},
		{"w", &pb.PutRequest{Key: key("g")}, denied},
		{"w", &pb.PutRequest{Key: key("zzz")}, ""},
		{"w", &pb.PutRequest{Key: key("d"), PrevKv: true}, denied},
		{"w", &pb.PutRequest{Key: key("y"), PrevKv: true}, ""},
		{"both", &pb.PutRequest{Key: key("d"), PrevKv: true}, ""},
		{"w", &pb.PutRequest{Key: key("d"), Lease: 7}, ""},
		// w has no permission to revoke lease 8
		{"w", &pb.PutRequest{Key: key("d"), Lease: 8}, denied},
		{"w", &pb.PutRequest{Key: key("d"), Lease: 99}, "etcdserver: requested lease not found"},
		{"root", &pb.PutRequest{Key: key("d"), Lease: 8}, ""},
		{"w", &pb.DeleteRangeRequest{Key: key("d"), RangeEnd: key("g")}, ""},
		{"w", &pb.DeleteRangeRequest{Key: key("d"), RangeEnd: key("h")}, denied},
		{"both", &pb.DeleteRangeRequest{Key: key("d"), RangeEnd: key("f"), PrevKv: true}, ""},
		{"both", &pb.DeleteRangeRequest{Key: key("d"), RangeEnd: key("g"), PrevKv: true}, denied},
		{"w", &pb.DeleteRangeRequest{Key: key("y"), RangeEnd: key("\x00"), PrevKv: true}, ""},
		{"root", &pb.DeleteRangeRequest{Key: key("\x00"), RangeEnd: key("\x00")}, ""},
		{"w", txn(&pb.PutRequest{Key: key("d")}, &pb.PutRequest{Key: key("e")}), ""},
		{"w", txn(&pb.PutRequest{Key: key("d")}, &pb.PutRequest{Key: key("a")}), denied},
		{"w", txn(&pb.PutRequest{Key: key("d")}, &pb.RangeRequest{Key: key("d")}), denied},
		{"both", txn(&pb.PutRequest{Key: key("d")}, &pb.RangeRequest{Key: key("a"), RangeEnd: key("f")}), ""},
		{"both", txn(&pb.PutRequest{Key: key("d")}, &pb.RangeRequest{Key: key("a"), RangeEnd: key("g")}), denied},
		{"w", txn(&pb.DeleteRangeRequest{Key: key("d")}, &pb.DeleteRangeRequest{Key: key("e"), PrevKv: true}), denied},
		{"w", txn(&pb.DeleteRangeRequest{Key: key("d")}, &pb.DeleteRangeRequest{Key: key("a")}), denied},
		{"r", txn(&pb.RangeRequest{Key: key("a")}, &pb.DeleteRangeRequest{Key: key("a")}), denied},
		{"w", txn(&pb.PutRequest{Key: key("d")}, txn(&pb.PutRequest{Key: key("e")}, &pb.PutRequest{Key: key("a")})), denied},
		{"w", txn(&pb.PutRequest{Key: key("d")}, txn(&pb.PutRequest{Key: key("e")}, &pb.PutRequest{Key: key("f")})), ""},
		{"w", &pb.TxnRequest{Compare: []*pb.Compare{{Key: key("d")}}, Success: []*pb.RequestOp{op(&pb.PutRequest{Key: key("d")})}}, denied},
		{"both", &pb.TxnRequest{Compare: []*pb.Compare{{Key: key("d")}}, Success: []*pb.RequestOp{op(&pb.PutRequest{Key: key("d")})}}, ""},
		{"none", &pb.LeaseGrantRequest{ID: 10, TTL: 10}, ""},
		{"root", &pb.PutRequest{Key: key("b"), Lease: 8}, ""},
		{"root", &pb.PutRequest{Key: key("b1"), Lease: 10}, ""},
		{"w", &pb.LeaseRevokeRequest{ID: 8}, denied},
		{"r", &pb.LeaseRevokeRequest{ID: 8}, denied}, // r may only read its keys
		{"", &pb.LeaseRevokeRequest{ID: 8}, "etcdserver: user name is empty"},
		{"none", &pb.LeaseRevokeRequest{ID: 9}, ""}, // lease 9 has no keys
		{"w", &pb.LeaseRevokeRequest{ID: 7}, ""},
		{"", &pb.CompactionRequest{Revision: 2}, ""}, // servers also propose this
		{"", &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}, ""},
	}
	for i, step := range steps {
		assert.Equal(t, step.want, s.as(step.user, step.request),
			"%d: %s: %T %v", i, step.user, step.request, step.request)
	}
	// The leader can revoke an expired lease without a user, in an ensemble and on a standalone
	// server.
	for epoch, lease := range []int64{8, 10} {
		epoch := proto.Epoch(epoch)
		b, err := mvcc.NewInternalRecord(&pb.LeaseRevokeRequest{ID: lease}, epoch).Encode()
		require.NoError(t, err)
		result, err := s.store.Apply(proto.MakeZxid(epoch, 1000), b)
		require.NoError(t, err, "%v", epoch)
		assert.NoError(t, result.Err, "%v", epoch)
	}
}

func TestOldRevision(t *testing.T) {
	s := enabled(t, Options{})
	before := s.revision()
	put := &pb.PutRequest{Key: []byte("d")}
	s.must("w", put)
	s.must("root", &pb.AuthRoleAddRequest{Name: "new"})
	assert.Equal(t, "etcdserver: revision of auth store is old", s.at("w", before, put))
	assert.Empty(t, s.at("w", before+1, put))
	s.must("root", &pb.AuthRoleRevokePermissionRequest{Role: "writer", Key: []byte("d"), RangeEnd: []byte("g")})
	assert.Equal(t, "etcdserver: permission denied", s.as("w", put))
}

// TestOpenedAgain checks that the records and the permissions are the same after a restart and
// after a transfer as an image.
func TestOpenedAgain(t *testing.T) {
	s := enabled(t, Options{})
	image := func() {
		var b bytes.Buffer
		require.NoError(t, mvcc.WriteImage(&b, s.memory.View()))
		s.memory = &mvcc.Memory{}
		_, err := mvcc.ReadImage(&b, func(b *mvcc.Batch) error { s.memory.Commit(b); return nil })
		require.NoError(t, err)
	}
	for i, again := range []func(){func() {}, image} {
		want := fmt.Sprint(State{true, s.revision()})
		size := s.store.Size()
		s.keeper.tokens.assign("t.1", "w")
		again()
		s.open()
		if got := fmt.Sprint(s.keeper.state.Load().State); got != want || s.store.Size() != size {
			t.Errorf("%d: %s, want %s; size %d, want %d", i, got, want, s.store.Size(), size)
		}
		for b := s.store.TakeBatch(); b != nil; b = s.store.TakeBatch() {
			t.Errorf("%d: opening has changed %d records", i, len(b.Ops))
		}
		got := s.as("w", &pb.PutRequest{Key: []byte("d")})
		assert.Empty(t, got, "%d", i)
		got = s.as("r", &pb.PutRequest{Key: []byte("d")})
		assert.Equal(t, "etcdserver: permission denied", got, "%d", i)
		if _, ok := s.keeper.tokens.user("t.1"); ok {
			t.Errorf("%d: the token is still valid", i)
		}
		s.must("root", &pb.AuthRoleAddRequest{Name: fmt.Sprint(i)})
	}
}

func TestCorruption(t *testing.T) {
	user := marshal(&authpb.User{Name: []byte("u")})
	cases := []struct {
		key   string
		value []byte
	}{
		{StateKey, nil}, {StateKey, []byte{2, 0, 0, 0, 0, 0, 0, 0, 1}}, {StateKey, []byte{1}},
		{"", nil}, {"u", nil}, {"x1", nil}, {"uv", user}, {"ru", []byte{0xff}}, {"uu", user[:len(user)-1]}, {"rr", user},
		// The name is intact, and the field after it is truncated.
		{"uu", append(bytes.Clone(user), 0x12, 9)}, {"ru", append(bytes.Clone(user), 0x12, 9)},
	}
	for _, c := range cases {
		s := newServer(t, Options{})
		s.store.SetAuth(c.key, append([]byte{}, c.value...))
		s.save()
		_, err := mvcc.Open(s.memory, mvcc.Options{Authority: s.keeper.Authority})
		assert.ErrorIs(t, err, mvcc.ErrDamaged, "%q %x", c.key, c.value)
	}
}
