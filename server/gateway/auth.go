package gateway

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
)

// Authenticator identifies users and checks their permissions. The gateway calls it
// for requests that are not replicated, and before it proposes others.
//
// A Put, a DeleteRange and a Txn that may write are not checked here, because this server may lag
// behind. For a LeaseRevoke the gateway only checks that the user is logged in. These requests are
// proposed with the user and revision from [Authenticator.Identify], and [mvcc.Authority] checks
// them when they are applied. That check is final.
//
// Errors are those of etcd's rpctypes. All methods may be called from any goroutine.
//
// The methods with a Store parameter read the state. They are called inside [Node.Read], together
// with the read that they permit, so that neither the permissions nor the data change in between.
// They must be fast and must not keep references to the state. While authentication is disabled
// they permit everything.
type Authenticator interface {
	// Identify returns the user that sent a request. This is the user of the token in the metadata
	// field "token", or else "authorization", with or without the prefix "Bearer ". Without a
	// token, and if client certificates are used for authentication, it is the common name of the
	// verified certificate. The certificate is ignored if the metadata has the field
	// "grpcgateway-accept", which the JSON gateway sets.
	//
	// revision is the revision of the permissions for which the token was made. Without
	// credentials, or while authentication is disabled, Identify returns "", 0 and nil. For an
	// invalid token it returns ErrGRPCInvalidAuthToken.
	//
	// Identify may wait until this server has applied what the token needs. It is called outside
	// Node.Read.
	Identify(ctx context.Context) (user string, revision uint64, err error)

	// Authenticate checks a password and makes a token. It gets a read index, compares the password
	// outside the log, and proposes an InternalAuthenticateRequest. It starts again if the
	// permissions have changed meanwhile. The caller fills in the header. Errors are
	// ErrGRPCAuthNotEnabled, ErrGRPCAuthFailed and those of [Node].
	Authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error)

	// Prepare completes a request that changes users or roles before it is proposed. It replaces a
	// password with its hash.
	Prepare(r mvcc.Message) error

	// Permit reports whether a user may make a request. user and revision come from Identify. The
	// error is nil, ErrGRPCUserEmpty if there is no user, ErrGRPCAuthOldRevision,
	// ErrGRPCPermissionDenied or ErrGRPCUserNotFound. These are the permissions needed:
	//
	//	RangeRequest, WatchCreateRequest        to read the whole range
	//	TxnRequest                              to read all that its comparisons and branches read
	//	LeaseKeepAliveRequest                   to be logged in; to write every key of the lease
	//	LeaseTimeToLiveRequest                  to be logged in; with Keys, to read its keys
	//	LeaseLeasesRequest                      to be logged in; to read the keys of all leases
	//	LeaseGrantRequest, LeaseRevokeRequest,
	//	StatusRequest, MemberListRequest,
	//	AlarmRequest GET                        to be logged in
	//	AuthStatusRequest                       none
	//	AuthUserGetRequest                      to be that user or an administrator
	//	AuthRoleGetRequest                      to have that role or to be an administrator
	//	all others                              to be an administrator (to have the role root)
	Permit(s *mvcc.Store, user string, revision uint64, r mvcc.Message) error

	// Revision returns the newest revision of users and roles that this server knows, or 0 while
	// authentication is disabled. The context ends when that number changes.
	Revision() (uint64, context.Context)

	// PasswordID returns a value that changes whenever the password of a user is set.
	PasswordID(user string) string

	// Query answers the requests AuthStatus, UserGet, UserList, RoleGet and RoleList, which change
	// nothing. The caller fills in the header.
	Query(s *mvcc.Store, r mvcc.Message) (mvcc.Message, error)
}
