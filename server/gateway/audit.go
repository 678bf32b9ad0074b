package gateway

import (
	"context"
	"errors"
	"path"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/internal/security/audit"
)

// auditedMethods says for each gRPC method whether the audit log has its calls. The operation of
// such a call is "etcd" and the name of the method.
var auditedMethods = map[string]bool{
	"Put":         true,
	"DeleteRange": true,
	"Txn":         true,
	"Compact":     true,
	"Range":       false,
	"RangeStream": false,
	"Watch":       false,

	"LeaseGrant":      true,
	"LeaseRevoke":     true,
	"LeaseKeepAlive":  false,
	"LeaseTimeToLive": false,
	"LeaseLeases":     false,

	"MemberAdd":     true,
	"MemberRemove":  true,
	"MemberUpdate":  true,
	"MemberPromote": true,
	"MemberList":    false,

	"Alarm":      true,
	"Defragment": true,
	"Snapshot":   true,
	"MoveLeader": true,
	"Downgrade":  true,
	"Status":     false,
	"Hash":       false,
	"HashKV":     false,

	"AuthEnable":           true,
	"AuthDisable":          true,
	"Authenticate":         true,
	"UserAdd":              true,
	"UserDelete":           true,
	"UserChangePassword":   true,
	"UserGrantRole":        true,
	"UserRevokeRole":       true,
	"RoleAdd":              true,
	"RoleDelete":           true,
	"RoleGrantPermission":  true,
	"RoleRevokePermission": true,
	"AuthStatus":           false,
	"UserGet":              false,
	"UserList":             false,
	"RoleGet":              false,
	"RoleList":             false,

	"Lock":     true,
	"Unlock":   true,
	"Campaign": true,
	"Proclaim": true,
	"Resign":   true,
	"Leader":   false,
	"Observe":  false,

	"Check":                false,
	"List":                 false,
	"ServerReflectionInfo": false,
}

// auditedCall is a call that the audit log gets when its result is known. A nil one does nothing.
type auditedCall struct {
	log  *audit.Logger
	base audit.Event
}

// startAudit returns nil if the call is not logged. It identifies the user before the call, because
// the call may end the token. request is nil for a stream.
func (s *Server) startAudit(ctx context.Context, fullMethod string, request any) *auditedCall {
	if !s.Audit.Enabled() || !mayWrite(fullMethod, request) {
		return nil
	}
	c := callerOf(ctx)
	if known, err := s.identify(ctx); err == nil && known.user != c.User {
		c = c.WithUser(known.user)
	}
	operation := audit.Operation("etcd" + path.Base(fullMethod))
	base := audit.Event{User: c.User, IP: c.IP, Operation: operation}
	return &auditedCall{s.Audit, base}
}

func mayWrite(fullMethod string, request any) bool {
	return auditedMethods[path.Base(fullMethod)] && !onlyReads(request)
}

func onlyReads(request any) bool {
	switch r := request.(type) {
	case *pb.TxnRequest:
		return len(txnWrites(nil, r, nil, audit.Event{})) == 0
	case *pb.AlarmRequest:
		return r.Action == pb.AlarmRequest_GET
	}
	return false
}

// wrap returns a handler that logs its result. It counts even if the answer cannot be sent.
func (c *auditedCall) wrap(handle grpc.UnaryHandler) grpc.UnaryHandler {
	if c == nil {
		return handle
	}
	return func(ctx context.Context, request any) (any, error) {
		response, err := handle(ctx, request)
		c.end(request, response, err)
		return response, err
	}
}

// maxRefusedWrites limits the lines of a refused transaction, which any client can send.
const maxRefusedWrites = 8

// isRefusal reports whether an error shows that a request has had no effect.
func isRefusal(err error) bool {
	code := status.Code(err)
	return code == codes.PermissionDenied || code == codes.Unauthenticated ||
		code == codes.InvalidArgument
}

// end logs the result of a call. A transaction has a line for each write that it has made, or for
// each write in both branches if it has failed.
func (c *auditedCall) end(request, response any, err error) {
	if c == nil {
		return
	}
	if applied, ok := errors.AsType[*appliedError](err); ok {
		response, err = applied.result.Response, nil
	}
	e := c.base
	e.Result = auditResult(err)
	if txn, ok := request.(*pb.TxnRequest); ok {
		done, _ := response.(*pb.TxnResponse)
		writes := txnWrites(nil, txn, done, e)
		if isRefusal(err) {
			writes = writes[:min(len(writes), maxRefusedWrites)]
		}
		for _, write := range writes {
			c.log.Log(write)
		}
		return
	}
	describeKeys(&e, request)
	e.Target = auditTarget(request, response)
	c.log.Log(e)
}

func auditResult(err error) audit.Result {
	if err == nil {
		return audit.Success
	}
	code := status.Code(err)
	if code == codes.Unknown {
		code = status.FromContextError(err).Code()
	}
	if code == codes.Canceled || code == codes.DeadlineExceeded || code == codes.Unavailable {
		return audit.Unknown
	}
	return audit.Failure
}

// txnWrites appends an event for each write of a transaction. Without a response, those are the
// writes of both branches.
func txnWrites(
	all []audit.Event, r *pb.TxnRequest, done *pb.TxnResponse, base audit.Event,
) []audit.Event {
	branches := [][]*pb.RequestOp{r.Success, r.Failure}
	if done != nil && done.Succeeded {
		branches = branches[:1]
	} else if done != nil {
		branches = branches[1:]
	}
	for _, ops := range branches {
		for i, op := range ops {
			e := base
			switch {
			case op.GetRequestPut() != nil:
				e.Operation = "etcdPut"
				describeKeys(&e, op.GetRequestPut())
				all = append(all, e)
			case op.GetRequestDeleteRange() != nil:
				e.Operation = "etcdDeleteRange"
				describeKeys(&e, op.GetRequestDeleteRange())
				all = append(all, e)
			case op.GetRequestTxn() != nil:
				var nested *pb.TxnResponse
				if i < len(done.GetResponses()) {
					nested = done.Responses[i].GetResponseTxn()
				}
				all = txnWrites(all, op.GetRequestTxn(), nested, base)
			}
		}
	}
	return all
}

// describeKeys adds the key or the range of a request to an event.
func describeKeys(e *audit.Event, request any) {
	var key, end []byte
	switch r := request.(type) {
	case *pb.PutRequest:
		key = r.Key
	case *pb.DeleteRangeRequest:
		key, end = r.Key, r.RangeEnd
	case *pb.AuthRoleGrantPermissionRequest:
		if r.Perm != nil {
			key, end = r.Perm.Key, r.Perm.RangeEnd
		}
	case *pb.AuthRoleRevokePermissionRequest:
		key, end = r.Key, r.RangeEnd
	case *v3lockpb.LockRequest:
		key = r.Name
	case *v3lockpb.UnlockRequest:
		key = r.Key
	case *v3electionpb.CampaignRequest:
		key = r.Name
	case *v3electionpb.ProclaimRequest:
		key = r.GetLeader().GetKey()
	case *v3electionpb.ResignRequest:
		key = r.GetLeader().GetKey()
	}
	e.Key, e.RangeEnd = string(key), string(end)
}

// auditTarget returns what a request is about, other than keys. It names each field that it uses,
// so that no password or value gets into the log.
func auditTarget(request, response any) string {
	switch r := request.(type) {
	case *pb.CompactionRequest:
		return strconv.FormatInt(r.Revision, 10)
	case *pb.LeaseGrantRequest:
		if granted, ok := response.(*pb.LeaseGrantResponse); ok && granted != nil {
			return strconv.FormatInt(granted.ID, 16)
		}
	case *pb.LeaseRevokeRequest:
		return strconv.FormatInt(r.ID, 16)
	case *pb.MemberAddRequest:
		return strings.Join(r.PeerURLs, ",")
	case *pb.MemberRemoveRequest:
		return strconv.FormatUint(r.ID, 16)
	case *pb.MemberUpdateRequest:
		return strconv.FormatUint(r.ID, 16) + "," + strings.Join(r.PeerURLs, ",")
	case *pb.MemberPromoteRequest:
		return strconv.FormatUint(r.ID, 16)
	case *pb.MoveLeaderRequest:
		return strconv.FormatUint(r.TargetID, 16)
	case *pb.AlarmRequest:
		return r.Action.String() + "," + r.Alarm.String()
	case *pb.AuthenticateRequest:
		return r.Name
	case *pb.AuthUserAddRequest:
		return r.Name
	case *pb.AuthUserDeleteRequest:
		return r.Name
	case *pb.AuthUserChangePasswordRequest:
		return r.Name
	case *pb.AuthUserGrantRoleRequest:
		return r.User + "," + r.Role
	case *pb.AuthUserRevokeRoleRequest:
		return r.Name + "," + r.Role
	case *pb.AuthRoleAddRequest:
		return r.Name
	case *pb.AuthRoleDeleteRequest:
		return r.Role
	case *pb.AuthRoleGrantPermissionRequest:
		if r.Perm != nil {
			return r.Name + "," + r.Perm.PermType.String()
		}
		return r.Name
	case *pb.AuthRoleRevokePermissionRequest:
		return r.Role
	}
	return ""
}
