package etcdauth

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/server/v3/auth"
	"golang.org/x/crypto/bcrypt"

	"zebu/mvcc"
	"zebu/test/harness/must"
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

func (partitioned) ReadIndex(context.Context) error { return rpctypes.ErrGRPCNoLeader }

// The password may have been changed on the other side of the partition.
func TestPartitionedServerRefusesLogin(t *testing.T) {
	for _, tokens := range []string{"simple", webTokenOptions(t).Tokens} {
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

func webTokenOptions(t *testing.T) Options {
	key := filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(key, []byte("a secret"), 0o600))
	return Options{Tokens: "jwt,sign-method=HS256,priv-key=" + key}
}

func TestTokenEndsWithItsPassword(t *testing.T) {
	const invalid = "etcdserver: invalid auth token"
	remove := []mvcc.Message{&pb.AuthUserDeleteRequest{Name: "r"}}
	for _, o := range []Options{{}, webTokenOptions(t)} {
		for name, changes := range map[string][]mvcc.Message{
			"changed":   {&pb.AuthUserChangePasswordRequest{Name: "r", Password: "new"}},
			"deleted":   remove,
			"recreated": append(remove, addUser("r", "pr", "root")...),
		} {
			s := enabled(t, o)
			old, other := s.with("token", s.login("r", "pr")), s.with("token", s.login("w", "pw"))
			s.must("root", changes...)
			assert.Equal(t, invalid, s.identify(old), name)
			assert.Equal(t, "w", s.identify(other), name)
			s.open()
			assert.Equal(t, invalid, s.identify(old), "%s, after a restart", name)
		}
	}
}

func TestWebTokenOfNewPasswordAtLaggingServer(t *testing.T) {
	o := webTokenOptions(t)
	ahead, behind := enabled(t, o), enabled(t, o)
	change := &pb.AuthUserChangePasswordRequest{Name: "r", Password: "new"}
	ahead.must("root", change) // which hashes the password
	record := mvcc.NewRecord(change)
	record.User = "root"
	behind.unapplied = [][]byte{must.Get(record.Encode())(t)}
	assert.Equal(t, "r", behind.identify(behind.with("token", ahead.login("r", "new"))))
}

// etcd, zebu 0.9.0 and outside signers make tokens without the claim, and ignore it.
func TestWebTokensAreCompatibleWithEtcd(t *testing.T) {
	s := enabled(t, webTokenOptions(t))
	theirs := etcd.NewAuthStore(nil, records{s.store}, s.keeper.provider, bcrypt.MinCost)
	token := must.Get(theirs.Authenticate(t.Context(), "r", ""))(t).Token
	assert.Equal(t, "r", s.identify(s.with("token", token)))
	info := must.Get(theirs.AuthInfoFromCtx(s.with("token", s.login("r", "pr"))))(t)
	assert.Equal(t, &etcd.AuthInfo{Username: "r", Revision: s.revision()}, info)
}

func TestWebTokenKeyTypes(t *testing.T) {
	_, edKey, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	rsaKey := must.Get(rsa.GenerateKey(rand.Reader, 1024))(t)
	for method, key := range map[string]any{"EdDSA": edKey, "RS256": rsaKey, "PS256": rsaKey} {
		file := filepath.Join(t.TempDir(), "key")
		block := &pem.Block{Type: "PRIVATE KEY", Bytes: must.Get(x509.MarshalPKCS8PrivateKey(key))(t)}
		require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(block), 0o600))
		s := enabled(t, Options{Tokens: "jwt,priv-key=" + file + ",sign-method=" + method})
		assert.Equal(t, "r", s.identify(s.with("token", s.login("r", "pr"))), method)
	}
}

// A client discards a token that is called invalid. Other tokens need no leader.
func TestPartitionedServerCannotJudgeANewerToken(t *testing.T) {
	for _, o := range []Options{{}, webTokenOptions(t)} {
		ahead, behind := enabled(t, o), enabled(t, o)
		identify := func(token string) error {
			_, _, err := behind.keeper.Authenticator(partitioned{behind}).
				Identify(behind.with("token", token))
			return err
		}
		assert.NoError(t, identify(behind.login("r", "pr")))
		assert.ErrorIs(t, identify("forged"), rpctypes.ErrGRPCInvalidAuthToken)
		ahead.must("root", &pb.AuthUserChangePasswordRequest{Name: "r", Password: "new"})
		assert.ErrorIs(t, identify(ahead.login("r", "new")), rpctypes.ErrGRPCNoLeader)
	}
}

// Watches are checked again when this context ends.
func TestChangeOfUsersEndsTheRevision(t *testing.T) {
	_, first := must.Get(New(Options{}))(t).Authenticator(nil).Revision()
	assert.NoError(t, first.Err(), "before a store is open")
	s := enabled(t, Options{})
	_, current := s.keeper.Authenticator(s).Revision()
	require.NoError(t, current.Err())
	s.must("root", &pb.AuthUserDeleteRequest{Name: "r"})
	assert.Error(t, current.Err())
}
