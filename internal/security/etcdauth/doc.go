// Package etcdauth serves the etcd API: it implements etcd's users, roles and permissions.
//
// An [Authority] is the replicated part. It stores users and roles in an mvcc.Store and checks
// permissions when a record of the log is applied. A [Keeper] holds the tokens of logged-in users,
// and an [Authenticator] checks requests for a gateway. Both are the local state of one server.
//
// Roles, permissions and JSON web tokens use etcd's own code (go.etcd.io/etcd/server/v3/auth). The
// behaviour and the texts of errors are those of etcd 3.6. Simple tokens are implemented here,
// because etcd's code ends the process if a replayed log assigns a token twice.
//
// # Records
//
// The keys are those of mvcc.Store.SetAuth.
//
//	e        enabled (1 byte, 0 or 1), revision of users and roles (8 bytes, big endian);
//	         0 and 1 if missing
//	r name   a role, as a protobuf of etcd's authpb.Role
//	u name   a user, as a protobuf of etcd's authpb.User
//
// # When checks take place
//
// [Authenticator.Prepare] hashes a new password before its request is proposed. Passwords are also
// compared before a proposal, so no record contains a password.
//
// Permissions are checked when a record is applied. The record contains the revision of users and
// roles at which the user was authenticated. If users or roles have changed since, the check fails
// with rpctypes.ErrGRPCAuthOldRevision, and the client must authenticate again. Therefore all
// servers get the same result. As in etcd, a request that needs the root role ignores that
// revision.
package etcdauth
