package etcdauth

import (
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/server/v3/auth"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// errPassword is the result of a record that contains a password. No server proposes such a record.
var errPassword = status.Error(codes.InvalidArgument, "etcdserver: password is not hashed")

// grpcErrors maps errors of etcd's auth store to those for clients, whose texts are part of the
// API.
var grpcErrors = map[error]error{
	etcd.ErrRootUserNotExist:     rpctypes.ErrGRPCRootUserNotExist,
	etcd.ErrRootRoleNotExist:     rpctypes.ErrGRPCRootRoleNotExist,
	etcd.ErrUserAlreadyExist:     rpctypes.ErrGRPCUserAlreadyExist,
	etcd.ErrUserEmpty:            rpctypes.ErrGRPCUserEmpty,
	etcd.ErrUserNotFound:         rpctypes.ErrGRPCUserNotFound,
	etcd.ErrRoleAlreadyExist:     rpctypes.ErrGRPCRoleAlreadyExist,
	etcd.ErrRoleNotFound:         rpctypes.ErrGRPCRoleNotFound,
	etcd.ErrRoleEmpty:            rpctypes.ErrGRPCRoleEmpty,
	etcd.ErrAuthFailed:           rpctypes.ErrGRPCAuthFailed,
	etcd.ErrPermissionNotGiven:   rpctypes.ErrGRPCPermissionNotGiven,
	etcd.ErrPermissionDenied:     rpctypes.ErrGRPCPermissionDenied,
	etcd.ErrRoleNotGranted:       rpctypes.ErrGRPCRoleNotGranted,
	etcd.ErrPermissionNotGranted: rpctypes.ErrGRPCPermissionNotGranted,
	etcd.ErrAuthNotEnabled:       rpctypes.ErrGRPCAuthNotEnabled,
	etcd.ErrInvalidAuthToken:     rpctypes.ErrGRPCInvalidAuthToken,
	etcd.ErrInvalidAuthMgmt:      rpctypes.ErrGRPCInvalidAuthMgmt,
	etcd.ErrAuthOldRevision:      rpctypes.ErrGRPCAuthOldRevision,
}

// toGRPCError converts an error of the auth store to the error for clients. If etcd has no
// code for the error, its text stays the same and the code is Unknown.
func toGRPCError(err error) error {
	if _, ok := status.FromError(err); ok { // also true for nil
		return err
	}
	if known, ok := grpcErrors[err]; ok {
		return known
	}
	return status.Error(codes.Unknown, err.Error())
}
