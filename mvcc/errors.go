package mvcc

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Errors that a request can return. They are those of etcd's rpctypes, because code and text are
// part of the API, and they reach the client unchanged.
var (
	ErrEmptyKey      = rpctypes.ErrGRPCEmptyKey
	ErrKeyNotFound   = rpctypes.ErrGRPCKeyNotFound
	ErrValueProvided = rpctypes.ErrGRPCValueProvided
	ErrLeaseProvided = rpctypes.ErrGRPCLeaseProvided
	ErrTooManyOps    = rpctypes.ErrGRPCTooManyOps
	ErrDuplicateKey  = rpctypes.ErrGRPCDuplicateKey
	ErrInvalidSort   = rpctypes.ErrGRPCInvalidSortOption
	ErrCompacted     = rpctypes.ErrGRPCCompacted
	ErrFutureRev     = rpctypes.ErrGRPCFutureRev
	ErrNoSpace       = rpctypes.ErrGRPCNoSpace
	ErrLeaseNotFound = rpctypes.ErrGRPCLeaseNotFound
	ErrLeaseExists   = rpctypes.ErrGRPCLeaseExist
	ErrLeaseTooLarge = rpctypes.ErrGRPCLeaseTTLTooLarge
	ErrCorrupt       = rpctypes.ErrGRPCCorrupt
	ErrNoAuth        = rpctypes.ErrGRPCAuthNotEnabled
)

// ErrFenced is returned for a record that the leader of another epoch has proposed. The record has
// no effect.
var ErrFenced = rpctypes.ErrGRPCLeaderChanged

// ErrNoLeader is returned for a request that needs a leader while there is none. ErrUnknown is
// returned for a mutation whose result is unknown, because the leader changed before it was
// committed.
var (
	ErrNoLeader = rpctypes.ErrGRPCNoLeader
	ErrUnknown  = rpctypes.ErrGRPCTimeoutDueToLeaderFail
)

// ErrMixedEnsemble is returned for a mutation while the ensemble has a server that cannot apply it.
var ErrMixedEnsemble = status.Error(codes.Unavailable, "zebu: the etcd API is read-only while a "+
	"server of the ensemble runs Apache ZooKeeper, has no etcd.clientPort, or is not connected")

// ErrKeysDiffer is returned by a member whose key space differs from that of another member.
var ErrKeysDiffer = status.Error(codes.Unavailable, "zebu: the keys of the members differ, so "+
	"this one does not serve them: see its log for recovery steps")

// errTooManyKeys replaces the response to a transaction; see [Options.MaxResponse].
var errTooManyKeys = status.Error(codes.ResourceExhausted, "etcdserver: the response is larger "+
	"than the memory allows, because its ranges have too many keys: request it in parts")

// ErrRecord is wrapped by the errors of [Store.Apply] and [DecodeRecord] for bytes that are not a
// record of this version.
var ErrRecord = errors.New("not an etcd record")

// ErrDamaged is wrapped by errors about a storage whose contents no sequence of batches can have
// written.
var ErrDamaged = errors.New("corrupt etcd storage")
