package etcdauth

import (
	"context"
	"encoding/base64"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/server/v3/auth"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
)

// Node is the part of gateway.Node that an [Authenticator] needs.
type Node interface {
	Propose(ctx context.Context, r mvcc.Record) (mvcc.Result, *mvcc.Values, error)
	ReadIndex(ctx context.Context) error
	Read(f func(*mvcc.Store)) bool
}

// Authenticator implements gateway.Authenticator. The server's mvcc.Store must have an [Authority]
// of the same [Keeper].
type Authenticator struct {
	keeper *Keeper
	node   Node
}

// Authenticator returns the Authenticator of a server.
func (k *Keeper) Authenticator(n Node) *Authenticator { return &Authenticator{k, n} }

// Identify implements gateway.Authenticator.
func (a *Authenticator) Identify(ctx context.Context) (user string, revision uint64, err error) {
	state := a.keeper.state.Load()
	if !state.Enabled {
		return "", 0, nil
	}
	md, _ := metadata.FromIncomingContext(ctx)
	values, ok := md[rpctypes.TokenFieldNameGRPC]
	if !ok {
		values, ok = md[rpctypes.TokenFieldNameSwagger]
	}
	if !ok {
		user = certificateName(ctx, md)
		if user == "" {
			return "", 0, nil
		}
		return user, state.Revision, nil
	}
	token := ""
	if len(values) > 0 {
		token = strings.TrimPrefix(values[0], "Bearer ")
	}
	if a.keeper.jwt == nil {
		return a.simpleTokenUser(ctx, token)
	}
	return a.webTokenUser(ctx, token)
}

// webTokenUser returns the user of a web token, unless the user's password has changed since the
// login. The tokens of other signers, such as etcd, do not name a password.
func (a *Authenticator) webTokenUser(
	ctx context.Context, token string,
) (user string, revision uint64, err error) {
	c, ok := a.keeper.jwt.verify(ctx, token)
	isCurrent := func() bool { return c.Password == "" || c.Password == a.PasswordID(c.User) }
	lags := c.Revision > a.keeper.state.Load().Revision
	if ok && lags && !isCurrent() {
		if err := a.node.ReadIndex(ctx); err != nil {
			return "", 0, err
		}
	}
	if !ok || !isCurrent() {
		return "", 0, rpctypes.ErrGRPCInvalidAuthToken
	}
	return c.User, c.Revision, nil
}

// certificateName returns the common name in the client's verified certificate, or "" if there is
// none. It ignores the certificate of the JSON gateway, which does not belong to a user.
func certificateName(ctx context.Context, md metadata.MD) string {
	p, ok := peer.FromContext(ctx)
	if !ok || len(md["grpcgateway-accept"]) > 0 {
		return ""
	}
	info, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok || len(info.State.VerifiedChains) == 0 || len(info.State.VerifiedChains[0]) == 0 {
		return ""
	}
	return info.State.VerifiedChains[0][0].Subject.CommonName
}

// simpleTokenUser returns the user of a simple token. If this server may not have applied the
// token's record yet, it first waits until the server has caught up.
func (a *Authenticator) simpleTokenUser(
	ctx context.Context, token string,
) (user string, revision uint64, err error) {
	user, revision, ok := a.keeper.lookUp(token)
	if ok {
		return user, revision, nil
	}
	z, ok := tokenZxid(token)
	if !ok {
		return "", 0, rpctypes.ErrGRPCInvalidAuthToken
	}
	lags := true // also if the state cannot be read
	a.node.Read(func(s *mvcc.Store) { lags = s.Applied() < z })
	if lags {
		if err := a.node.ReadIndex(ctx); err != nil {
			return "", 0, err
		}
	}
	user, revision, ok = a.keeper.lookUp(token)
	if !ok {
		return "", 0, rpctypes.ErrGRPCInvalidAuthToken
	}
	return user, revision, nil
}

// Authenticate implements gateway.Authenticator. It proposes a record only for a simple token,
// because a web token contains all that is needed to check it.
func (a *Authenticator) Authenticate(
	ctx context.Context, r *pb.AuthenticateRequest,
) (*pb.AuthenticateResponse, error) {
	for {
		if err := a.node.ReadIndex(ctx); err != nil {
			return nil, err
		}
		checked, hash, err := a.checkPassword(r.Name, r.Password)
		if err != nil {
			return nil, toGRPCError(err)
		}
		if a.keeper.jwt != nil {
			token, err := a.keeper.jwt.sign(claims{r.Name, checked, passwordID(hash)})
			if err != nil {
				return nil, toGRPCError(err)
			}
			return &pb.AuthenticateResponse{Token: token}, nil
		}
		prefix, err := randomToken()
		if err != nil {
			return nil, toGRPCError(err)
		}
		request := &pb.InternalAuthenticateRequest{Name: r.Name, SimpleToken: prefix}
		result, _, err := a.node.Propose(ctx, mvcc.NewRecord(request)) // a login has no values
		if err == nil {
			err = result.Err
		}
		if err != nil {
			return nil, err
		}
		if a.keeper.state.Load().Revision == checked {
			response, _ := result.Response.(*pb.AuthenticateResponse)
			return response, nil
		}
		// The password may have been changed before the record was applied, so check it again.
	}
}

// checkPassword checks a user's password. It returns the revision at which that was valid, and its
// hash.
func (a *Authenticator) checkPassword(
	user, password string,
) (revision uint64, hash []byte, err error) {
	err = rpctypes.ErrGRPCTimeout // if the state cannot be read, the password may still be right
	a.node.Read(func(s *mvcc.Store) {
		r := records{s}
		state := r.state()
		u := r.GetUser(user)
		switch {
		case !state.Enabled:
			err = etcd.ErrAuthNotEnabled
		case u == nil:
			err = etcd.ErrAuthFailed
		case u.Options != nil && u.Options.NoPassword:
			err = etcd.ErrNoPasswordUser
		default:
			hash, revision, err = u.Password, state.Revision, nil
		}
	})
	if err == nil && bcrypt.CompareHashAndPassword(hash, []byte(password)) != nil {
		err = etcd.ErrAuthFailed
	}
	return revision, hash, err
}

// Prepare implements gateway.Authenticator.
func (a *Authenticator) Prepare(request mvcc.Message) error {
	switch r := request.(type) {
	case *pb.AuthUserAddRequest:
		if r.Options != nil && r.Options.NoPassword {
			r.Password, r.HashedPassword = "", ""
			return nil
		}
		return a.hash(&r.Password, &r.HashedPassword)
	case *pb.AuthUserChangePasswordRequest:
		if r.Password == "" {
			return nil
		}
		return a.hash(&r.Password, &r.HashedPassword)
	case *pb.AuthRoleGrantPermissionRequest:
		return a.checkRoom(RoleKey(r.Name))
	case *pb.AuthUserGrantRoleRequest:
		return a.checkRoom(UserKey(r.User))
	}
	return nil
}

// maxRecordBytes is the size from which a role or user gets no more grants. etcd's database files
// hold records of up to 2 GiB, which leaves room for grants in flight.
const maxRecordBytes = 256 << 20

// checkRoom checks that a record may grow. Grants that are in the log are applied in any case.
func (a *Authenticator) checkRoom(key string) error {
	if a.node == nil { // Prepare also works without a node, to hash passwords
		return nil
	}
	var record []byte
	a.node.Read(func(s *mvcc.Store) { record, _ = s.Auth(key) })
	if len(record) >= maxRecordBytes {
		return status.Errorf(codes.FailedPrecondition,
			"the grants of this role or user have reached %d MiB: revoke some", maxRecordBytes>>20)
	}
	return nil
}

// hash replaces a password with its hash.
func (a *Authenticator) hash(password, hashed *string) error {
	b, err := bcrypt.GenerateFromPassword([]byte(*password), a.keeper.cost)
	if err != nil {
		return toGRPCError(err) // the password is too long
	}
	*password, *hashed = "", base64.StdEncoding.EncodeToString(b)
	return nil
}

// Permit implements gateway.Authenticator.
func (a *Authenticator) Permit(s *mvcc.Store, user string, revision uint64, r mvcc.Message) error {
	authority := authorityOf(s)
	if authority == nil {
		return nil
	}
	caller := &etcd.AuthInfo{Username: user, Revision: revision}
	return toGRPCError(authority.checkRequest(caller, r))
}

// Query implements gateway.Authenticator.
func (a *Authenticator) Query(s *mvcc.Store, request mvcc.Message) (mvcc.Message, error) {
	authority := authorityOf(s)
	if authority == nil {
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	}
	response, err := authority.query(request)
	if err != nil {
		return nil, toGRPCError(err)
	}
	return response, nil
}

func (a *Authority) query(request mvcc.Message) (mvcc.Message, error) {
	switch r := request.(type) {
	case *pb.AuthStatusRequest:
		return &pb.AuthStatusResponse{
			Enabled:      a.etcd.IsAuthEnabled(),
			AuthRevision: a.etcd.Revision(),
		}, nil
	case *pb.AuthUserGetRequest:
		return a.etcd.UserGet(r)
	case *pb.AuthUserListRequest:
		return a.etcd.UserList(r)
	case *pb.AuthRoleGetRequest:
		return a.etcd.RoleGet(r)
	case *pb.AuthRoleListRequest:
		return a.etcd.RoleList(r)
	}
	return nil, status.Errorf(codes.Unimplemented, "unexpected request %T", request)
}
