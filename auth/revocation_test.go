package auth

import (
	"context"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/crypto/bcrypt"

	"zebu/internal/dev/must"
	"zebu/mvcc"
)

// tryLogin logs in at a node, which is s or wraps it.
func (s *server) tryLogin(n Node, user, password string) error {
	request := &pb.AuthenticateRequest{Name: user, Password: password}
	_, err := s.keeper.Authenticator(n).Authenticate(s.Context(), request)
	return err
}

// restart opens the stored records as a new process does.
func (s *server) restart() {
	s.Helper()
	s.keeper = must.Get(New(Options{Cost: bcrypt.MinCost}))(s)
	s.open()
}

func TestRevocationIsImmediateAndPermanent(t *testing.T) {
	put := &pb.PutRequest{Key: []byte("d")}
	deleteUser := &pb.AuthUserDeleteRequest{Name: "w"}
	deleteRole := &pb.AuthRoleDeleteRequest{Role: "writer"}
	for name, requests := range map[string][]mvcc.Message{
		"user deleted": {deleteUser},
		"role deleted": {deleteRole},
		"role revoked": {&pb.AuthUserRevokeRoleRequest{Name: "w", Role: "writer"}},
		"permission revoked": {
			&pb.AuthRoleRevokePermissionRequest{Role: "writer", Key: put.Key, RangeEnd: []byte("g")},
		},
		"new user of that name": {deleteUser, &pb.AuthUserAddRequest{Name: "w", Password: "new"}},
		"new role of that name": {
			deleteRole,
			&pb.AuthRoleAddRequest{Name: "writer"},
			&pb.AuthUserGrantRoleRequest{User: "w", Role: "writer"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := enabled(t, Options{})
			s.must("w", put)
			s.must("root", requests...)
			for _, when := range []string{"before a restart", "after a restart"} {
				assert.Equal(t, "etcdserver: permission denied", s.as("w", put), when)
				wasDeleted := requests[0] == deleteUser
				assert.Equal(t, wasDeleted, s.tryLogin(s, "w", "pw") != nil, when)
				s.restart()
			}
			assert.Equal(t, "r", s.identify(s.with("token", s.login("r", "pr"))), "another user")
		})
	}
}

// A client may hash the new password itself, and leave the field Password empty.
func TestChangeToHashedPassword(t *testing.T) {
	s := enabled(t, Options{})
	hash := must.Get(bcrypt.GenerateFromPassword([]byte("new"), bcrypt.MinCost))(t)
	s.must("root", &pb.AuthUserChangePasswordRequest{
		Name:           "r",
		HashedPassword: base64.StdEncoding.EncodeToString(hash),
	})
	assert.NoError(t, s.tryLogin(s, "r", "new"))
	assert.ErrorIs(t, s.tryLogin(s, "r", "pr"), rpctypes.ErrGRPCAuthFailed)
	assert.ErrorIs(t, s.tryLogin(s, "r", ""), rpctypes.ErrGRPCAuthFailed)
}

// The rest of a token is a zxid, which anyone can guess.
func TestSimpleTokensAreRandom(t *testing.T) {
	s := enabled(t, Options{})
	first, _, _ := strings.Cut(s.login("r", "pr"), ".")
	second, _, _ := strings.Cut(s.login("r", "pr"), ".")
	assert.Regexp(t, "^[a-zA-Z]{16,}$", first)
	assert.NotEqual(t, first, second)
}

// partitioned is a server that cannot learn about recent changes.
type partitioned struct{ *server }

func (partitioned) ReadPoint(context.Context) error { return rpctypes.ErrGRPCNoLeader }

// The password may have been changed on the other side of the partition.
func TestPartitionedServerRefusesLogin(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(key, []byte("a secret"), 0o600))
	for _, tokens := range []string{"simple", "jwt,sign-method=HS256,priv-key=" + key} {
		s := enabled(t, Options{Tokens: tokens})
		assert.ErrorIs(t, s.tryLogin(partitioned{s}, "r", "pr"), rpctypes.ErrGRPCNoLeader, tokens)
	}
}

// Each change happens after the password was checked, and before the token is assigned.
func TestLoginWhileUserIsRemoved(t *testing.T) {
	remove := []mvcc.Message{&pb.AuthUserDeleteRequest{Name: "r"}}
	for name, changes := range map[string][]mvcc.Message{
		"deleted":                      remove,
		"recreated without a password": append(remove, addUser("r", "", "writer")...),
	} {
		s := enabled(t, Options{})
		s.before = func() { s.must("root", changes...) }
		assert.ErrorIs(t, s.tryLogin(s, "r", "pr"), rpctypes.ErrGRPCAuthFailed, name)
		assert.Empty(t, s.keeper.tokens.users, name)
	}
}
