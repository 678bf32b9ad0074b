package dump

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/text/ui"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/timetravel"
)

// etcdRequest is the request in a transaction of the etcd API. The size and the data of a value are
// in the opEntry around it.
type etcdRequest struct {
	Request  string `json:"request"` // etcd's name: put, deleteRange, txn, …
	Branch   string `json:"branch,omitempty"`
	Key      string `json:"key,omitempty"` // quoted if it is not valid UTF-8
	RangeEnd string `json:"rangeEnd,omitempty"`
	Lease    string `json:"lease,omitempty"`
	TTL      int64  `json:"ttl,omitempty"` // seconds
	Revision int64  `json:"revision,omitempty"`
	Name     string `json:"name,omitempty"` // names a user or a role
	Role     string `json:"role,omitempty"`
	Compares int    `json:"compares,omitempty"`
	User     string `json:"user,omitempty"`  // the user that sent the request
	Epoch    int32  `json:"epoch,omitempty"` // the only epoch in which the request has an effect

	span string            // key and range end, to print
	keys *timetravel.Range // nil if the request has no key
}

// decodeEtcd decodes a transaction of the etcd API. The log does not show whether the request
// changed anything, because that was decided when it was applied.
func (o *opEntry) decodeEtcd(d *proto.Decoder, data bool) {
	rec, err := mvcc.DecodeRecord(d.Buf())
	if err != nil {
		o.Note = err.Error()
		return
	}
	o.setRequest(rec.Request, data)
	o.Etcd.User, o.Etcd.Epoch = rec.User, int32(rec.Epoch)
}

func (o *opEntry) setRequest(m mvcc.Message, data bool) {
	e := &etcdRequest{}
	o.Etcd = e
	switch q := m.(type) {
	case *pb.PutRequest:
		e.Request, e.Lease = "put", leaseText(q.Lease)
		e.setRange(q.Key, nil)
		n := len(q.Value)
		o.Size = &n
		if data {
			o.Data = q.Value
		}
	case *pb.DeleteRangeRequest:
		e.Request = "deleteRange"
		e.setRange(q.Key, q.RangeEnd)
	case *pb.RangeRequest:
		e.Request, e.Revision = "range", q.Revision
		e.setRange(q.Key, q.RangeEnd)
	case *pb.TxnRequest:
		e.Request, e.Compares = "txn", len(q.Compare)
		o.addBranch("then", q.Success, data)
		o.addBranch("else", q.Failure, data)
	case *pb.CompactionRequest:
		e.Request, e.Revision = "compact", q.Revision
	case *pb.LeaseGrantRequest:
		e.Request, e.Lease, e.TTL = "leaseGrant", leaseText(q.ID), q.TTL
	case *pb.LeaseRevokeRequest:
		e.Request, e.Lease = "leaseRevoke", leaseText(q.ID)
	case *pb.LeaseCheckpointRequest:
		e.Request = "leaseCheckpoint"
		for _, c := range q.Checkpoints {
			one := &etcdRequest{Request: "checkpoint", Lease: leaseText(c.ID), TTL: c.Remaining_TTL}
			o.Ops = append(o.Ops, opEntry{Type: "etcd", Etcd: one})
		}
	case *pb.AlarmRequest:
		e.Request = "alarm"
		o.Flags = []string{strings.ToLower(q.Action.String()), q.Alarm.String()}
	default:
		e.setAuth(m)
	}
}

func (o *opEntry) addBranch(branch string, ops []*pb.RequestOp, data bool) {
	for _, op := range ops {
		sub := opEntry{Type: "etcd"}
		switch r := op.Request.(type) {
		case *pb.RequestOp_RequestPut:
			sub.setRequest(r.RequestPut, data)
		case *pb.RequestOp_RequestDeleteRange:
			sub.setRequest(r.RequestDeleteRange, data)
		case *pb.RequestOp_RequestRange:
			sub.setRequest(r.RequestRange, data)
		case *pb.RequestOp_RequestTxn:
			sub.setRequest(r.RequestTxn, data)
		default:
			continue // DecodeRecord rejects such requests
		}
		sub.Etcd.Branch = branch
		o.Ops = append(o.Ops, sub)
	}
}

// setAuth decodes requests about users and roles. It does not show password hashes.
func (e *etcdRequest) setAuth(m mvcc.Message) {
	switch q := m.(type) {
	case *pb.InternalAuthenticateRequest:
		e.Request, e.Name = "authenticate", q.Name
	case *pb.AuthEnableRequest:
		e.Request = "authEnable"
	case *pb.AuthDisableRequest:
		e.Request = "authDisable"
	case *pb.AuthUserAddRequest:
		e.Request, e.Name = "userAdd", q.Name
	case *pb.AuthUserDeleteRequest:
		e.Request, e.Name = "userDelete", q.Name
	case *pb.AuthUserChangePasswordRequest:
		e.Request, e.Name = "userChangePassword", q.Name
	case *pb.AuthUserGrantRoleRequest:
		e.Request, e.Name, e.Role = "userGrantRole", q.User, q.Role
	case *pb.AuthUserRevokeRoleRequest:
		e.Request, e.Name, e.Role = "userRevokeRole", q.Name, q.Role
	case *pb.AuthRoleAddRequest:
		e.Request, e.Name = "roleAdd", q.Name
	case *pb.AuthRoleDeleteRequest:
		e.Request, e.Name = "roleDelete", q.Role
	case *pb.AuthRoleGrantPermissionRequest:
		e.Request, e.Name = "roleGrantPermission", q.Name
		if q.Perm != nil {
			e.setRange(q.Perm.Key, q.Perm.RangeEnd)
		}
	case *pb.AuthRoleRevokePermissionRequest:
		e.Request, e.Name = "roleRevokePermission", q.Role
		e.setRange(q.Key, q.RangeEnd)
	default:
		e.Request = fmt.Sprintf("%T", m)
	}
}

func leaseText(id int64) string {
	if id == 0 {
		return ""
	}
	return strconv.FormatInt(id, 16) // as etcdctl does
}

// setRange sets a key or a range of keys.
func (e *etcdRequest) setRange(key, end []byte) {
	k, to := ui.Word(string(key)), ui.Word(string(end))
	e.Key, e.RangeEnd = jsonKey(key), jsonKey(end)
	e.keys = new(timetravel.EtcdRange(string(key), string(end)))
	switch {
	case len(end) == 0:
		e.span = k
	case bytes.Equal(end, []byte{0}):
		e.span = "from " + k
	case bytes.Equal(end, prefixEnd(key)):
		e.span = "prefix " + k
	default:
		e.span = k + " to " + to
	}
}

func jsonKey(b []byte) string {
	if utf8.Valid(b) {
		return string(b)
	}
	return strconv.Quote(string(b))
}

// prefixEnd returns the end of the range of all keys with a prefix. etcd's clients request prefixes
// with such ranges.
func prefixEnd(key []byte) []byte {
	end := bytes.Clone(key)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i] < 0xff {
			end[i]++
			return end[:i+1]
		}
	}
	return []byte{0}
}

func (e *etcdRequest) text() string {
	var b strings.Builder
	if e.Branch != "" {
		fmt.Fprintf(&b, " %s", e.Branch)
	}
	fmt.Fprintf(&b, " %s", e.Request)
	for _, s := range []string{ui.Word(e.Name), ui.Word(e.Role), e.span} {
		if s != "" {
			fmt.Fprintf(&b, " %s", s)
		}
	}
	if e.Compares > 0 {
		fmt.Fprintf(&b, " if %d", e.Compares)
	}
	if e.Revision != 0 {
		fmt.Fprintf(&b, " revision %d", e.Revision)
	}
	if e.Lease != "" {
		fmt.Fprintf(&b, " lease %s", e.Lease)
	}
	if e.TTL != 0 {
		fmt.Fprintf(&b, " ttl %ds", e.TTL)
	}
	if e.User != "" {
		fmt.Fprintf(&b, " user %s", ui.Word(e.User))
	}
	if e.Epoch != 0 {
		fmt.Fprintf(&b, " epoch %d", e.Epoch)
	}
	return b.String()
}
