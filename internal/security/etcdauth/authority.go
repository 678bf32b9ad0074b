package etcdauth

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/server/v3/auth"

	"zebu/mvcc"
	"zebu/proto"
)

// Authority is the mvcc.Authority of an mvcc.Store. The Store calls Permit and Apply. All other
// methods need the Store's read lock.
type Authority struct {
	keeper *Keeper
	store  *mvcc.Store
	etcd   etcd.AuthStore
}

// Authority returns the Authority of a Store, for mvcc.Options. All users must log in again,
// because the Store may come from another server and contain changes that invalidate tokens.
func (k *Keeper) Authority(s *mvcc.Store) (mvcc.Authority, error) {
	var err error
	s.AuthFrom("", func(key string, value []byte) bool {
		_, _, err = Parse(key, value)
		return err == nil
	})
	if err != nil {
		return nil, err
	}
	a := &Authority{
		keeper: k,
		store:  s,
		etcd:   etcd.NewAuthStore(k.log, records{s}, k.provider, k.cost),
	}
	k.tokens.invalidateAll()
	k.publish(a.state(), records{s}.GetAllUsers())
	return a, nil
}

// authorityOf returns the Authority of a Store, or nil if the Store has none from this package.
func authorityOf(s *mvcc.Store) *Authority {
	a, _ := s.Authority().(*Authority)
	return a
}

func (a *Authority) state() State {
	return State{Enabled: a.etcd.IsAuthEnabled(), Revision: a.etcd.Revision()}
}

// Permit implements mvcc.Authority.
func (a *Authority) Permit(r mvcc.Record) error {
	if !a.etcd.IsAuthEnabled() {
		return nil
	}
	user := &etcd.AuthInfo{Username: r.User, Revision: r.AuthRevision}
	var err error
	switch q := r.Request.(type) {
	case *pb.PutRequest:
		err = a.checkPut(user, q)
	case *pb.DeleteRangeRequest:
		err = a.checkDelete(user, q)
	case *pb.TxnRequest:
		err = a.checkTxn(user, q)
	case *pb.LeaseRevokeRequest:
		if !r.IsInternal() { // otherwise the lease has expired, and there is no user
			err = a.checkLeaseWrite(user, q.ID)
		}
	case *pb.CompactionRequest, *pb.LeaseGrantRequest, *pb.LeaseCheckpointRequest, *pb.AlarmRequest,
		*pb.InternalAuthenticateRequest:
		// As in etcd, these are checked before they are proposed, or proposed by servers.
	default:
		err = a.etcd.IsAdminPermitted(user)
	}
	return toGRPCError(err)
}

// Apply implements mvcc.Authority.
func (a *Authority) Apply(z proto.Zxid, request mvcc.Message) (mvcc.Message, error) {
	response, err := a.apply(z, request, &pb.ResponseHeader{Revision: a.store.Revision()})
	if err != nil {
		return nil, toGRPCError(err)
	}
	if s := a.state(); s != a.keeper.state.Load().State {
		a.keeper.publish(s, records{a.store}.GetAllUsers())
	}
	return response, nil
}

func (a *Authority) apply(
	z proto.Zxid, request mvcc.Message, h *pb.ResponseHeader,
) (response mvcc.Message, err error) {
	switch r := request.(type) {
	case *pb.InternalAuthenticateRequest:
		return a.applyAuthenticate(z, r, h)
	case *pb.AuthEnableRequest:
		err = a.etcd.AuthEnable()
		response = &pb.AuthEnableResponse{Header: h}
	case *pb.AuthDisableRequest:
		a.etcd.AuthDisable()
		a.keeper.tokens.invalidateAll()
		response = &pb.AuthDisableResponse{Header: h}
	case *pb.AuthRoleAddRequest:
		if len(r.Name) > MaxName {
			return nil, rpctypes.ErrGRPCRequestTooLarge
		}
		_, err = a.etcd.RoleAdd(r)
		response = &pb.AuthRoleAddResponse{Header: h}
	case *pb.AuthRoleDeleteRequest:
		_, err = a.etcd.RoleDelete(r)
		response = &pb.AuthRoleDeleteResponse{Header: h}
	case *pb.AuthRoleGrantPermissionRequest:
		_, err = a.etcd.RoleGrantPermission(r)
		response = &pb.AuthRoleGrantPermissionResponse{Header: h}
	case *pb.AuthRoleRevokePermissionRequest:
		_, err = a.etcd.RoleRevokePermission(r)
		response = &pb.AuthRoleRevokePermissionResponse{Header: h}
	default:
		return a.applyUser(request, h)
	}
	return response, err
}

func (a *Authority) applyUser(
	request mvcc.Message, h *pb.ResponseHeader,
) (response mvcc.Message, err error) {
	switch r := request.(type) {
	case *pb.AuthUserAddRequest:
		switch {
		case r.Password != "":
			return nil, errPassword // etcd would hash it here, with a different salt on each server
		case len(r.Name) > MaxName:
			return nil, rpctypes.ErrGRPCRequestTooLarge
		}
		_, err = a.etcd.UserAdd(r)
		response = &pb.AuthUserAddResponse{Header: h}
	case *pb.AuthUserDeleteRequest:
		if _, err = a.etcd.UserDelete(r); err == nil {
			a.keeper.tokens.invalidateUser(r.Name)
		}
		response = &pb.AuthUserDeleteResponse{Header: h}
	case *pb.AuthUserChangePasswordRequest:
		if r.Password != "" {
			return nil, errPassword
		}
		if _, err = a.etcd.UserChangePassword(r); err == nil {
			a.keeper.tokens.invalidateUser(r.Name)
		}
		response = &pb.AuthUserChangePasswordResponse{Header: h}
	case *pb.AuthUserGrantRoleRequest:
		_, err = a.etcd.UserGrantRole(r)
		response = &pb.AuthUserGrantRoleResponse{Header: h}
	case *pb.AuthUserRevokeRoleRequest:
		_, err = a.etcd.UserRevokeRole(r)
		response = &pb.AuthUserRevokeRoleResponse{Header: h}
	}
	return response, err
}

// applyAuthenticate assigns the token that the proposing server has created. That server has
// checked the password. Afterwards it compares the revisions, in case users or roles have changed
// in between.
func (a *Authority) applyAuthenticate(
	z proto.Zxid, r *pb.InternalAuthenticateRequest, h *pb.ResponseHeader,
) (mvcc.Message, error) {
	if !a.etcd.IsAuthEnabled() {
		return nil, etcd.ErrAuthNotEnabled
	}
	u := records{a.store}.GetUser(r.Name)
	if u == nil || (u.Options != nil && u.Options.NoPassword) {
		return nil, etcd.ErrAuthFailed
	}
	token := simpleToken(r.SimpleToken, z)
	a.keeper.tokens.assign(token, r.Name)
	return &pb.AuthenticateResponse{Header: h, Token: token}, nil
}
