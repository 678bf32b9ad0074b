package etcdauth

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	etcd "go.etcd.io/etcd/server/v3/auth"

	"zebu/mvcc"
)

// The permissions for requests on keys. The checks are in etcd's order, because the
// client receives the first error.

func (a *Authority) checkPut(user *etcd.AuthInfo, r *pb.PutRequest) error {
	if err := a.etcd.IsPutPermitted(user, r.Key); err != nil {
		return err
	}
	// Attaching a key to a lease requires the same permissions as revoking the lease.
	if err := a.checkLeaseWrite(user, r.Lease); err != nil {
		return err
	}
	if r.PrevKv {
		return a.etcd.IsRangePermitted(user, r.Key, nil)
	}
	return nil
}

func (a *Authority) checkDelete(user *etcd.AuthInfo, r *pb.DeleteRangeRequest) error {
	if err := a.etcd.IsDeleteRangePermitted(user, r.Key, r.RangeEnd); err != nil {
		return err
	}
	if r.PrevKv {
		return a.etcd.IsRangePermitted(user, r.Key, r.RangeEnd)
	}
	return nil
}

func (a *Authority) checkTxn(user *etcd.AuthInfo, r *pb.TxnRequest) error {
	for _, c := range r.Compare {
		if err := a.etcd.IsRangePermitted(user, c.Key, c.RangeEnd); err != nil {
			return err
		}
	}
	for _, branch := range [][]*pb.RequestOp{r.Success, r.Failure} {
		for _, op := range branch {
			if err := a.checkOp(user, op); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *Authority) checkOp(user *etcd.AuthInfo, op *pb.RequestOp) error {
	switch o := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		return a.etcd.IsRangePermitted(user, o.RequestRange.Key, o.RequestRange.RangeEnd)
	case *pb.RequestOp_RequestPut:
		return a.checkPut(user, o.RequestPut)
	case *pb.RequestOp_RequestDeleteRange:
		if d := o.RequestDeleteRange; d.PrevKv {
			if err := a.etcd.IsRangePermitted(user, d.Key, d.RangeEnd); err != nil {
				return err
			}
		}
		deletion := o.RequestDeleteRange
		return a.etcd.IsDeleteRangePermitted(user, deletion.Key, deletion.RangeEnd)
	case *pb.RequestOp_RequestTxn:
		return a.checkTxn(user, o.RequestTxn)
	}
	return nil
}

// checkLeaseWrite checks the permissions to change a lease. They include writing its keys, because
// the keys are deleted when the lease expires. A lease that does not exist has no keys.
func (a *Authority) checkLeaseWrite(user *etcd.AuthInfo, lease int64) error {
	return a.checkLeaseKeys(user, lease, func(key []byte) error {
		return a.etcd.IsPutPermitted(user, key)
	})
}

func (a *Authority) checkLeaseRead(user *etcd.AuthInfo, lease int64) error {
	return a.checkLeaseKeys(user, lease, func(key []byte) error {
		return a.etcd.IsRangePermitted(user, key, nil)
	})
}

// checkLeaseKeys calls check for each key of a lease until it returns an error. An administrator
// needs no checks.
func (a *Authority) checkLeaseKeys(
	user *etcd.AuthInfo, lease int64, check func(key []byte) error,
) error {
	if lease == 0 || a.etcd.IsAdminPermitted(user) == nil {
		return nil
	}
	for _, key := range a.store.LeaseKeys(mvcc.LeaseID(lease)) {
		if err := check([]byte(key)); err != nil {
			return err
		}
	}
	return nil
}

// checkRequest implements [Authenticator.Permit].
func (a *Authority) checkRequest(user *etcd.AuthInfo, request mvcc.Message) error {
	if !a.etcd.IsAuthEnabled() {
		return nil
	}
	switch r := request.(type) {
	case *pb.RangeRequest:
		return a.etcd.IsRangePermitted(user, r.Key, r.RangeEnd)
	case *pb.WatchCreateRequest:
		key := r.Key
		if len(key) == 0 {
			key = []byte{0}
		}
		return a.etcd.IsRangePermitted(user, key, r.RangeEnd)
	case *pb.TxnRequest:
		return a.checkTxn(user, r)
	case *pb.AuthStatusRequest: // as in etcd 3.7, so that clients can ask whether to log in
		return nil
	}
	if user.Username == "" {
		return etcd.ErrUserEmpty
	}
	switch r := request.(type) {
	case *pb.LeaseKeepAliveRequest:
		return a.checkLeaseWrite(user, r.ID)
	case *pb.LeaseTimeToLiveRequest:
		if r.Keys {
			return a.checkLeaseRead(user, r.ID)
		}
		return nil
	case *pb.LeaseLeasesRequest:
		return a.checkLeaseList(user)
	case *pb.LeaseGrantRequest, *pb.LeaseRevokeRequest, *pb.StatusRequest, *pb.MemberListRequest:
		return nil
	case *pb.AlarmRequest:
		if r.Action == pb.AlarmRequest_GET {
			return nil
		}
	case *pb.AuthUserGetRequest:
		if r.Name == user.Username {
			return nil
		}
	case *pb.AuthRoleGetRequest:
		if a.etcd.HasRole(user.Username, r.Role) {
			return nil
		}
	}
	return a.etcd.IsAdminPermitted(user)
}

func (a *Authority) checkLeaseList(user *etcd.AuthInfo) error {
	if a.etcd.IsAdminPermitted(user) == nil {
		return nil
	}
	for _, l := range a.store.Leases() {
		if err := a.checkLeaseRead(user, int64(l.ID)); err != nil {
			return err
		}
	}
	return nil
}
