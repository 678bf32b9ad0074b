package mvcc

import (
	"encoding/binary"
	"fmt"
	"math"
	"reflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
)

// Kind is the kind of the request in a record.
type Kind uint8

// Kinds of records. The [Authority] handles those from KindAuthenticate on.
const (
	KindPut Kind = 1 + iota
	KindDeleteRange
	KindTxn
	KindCompact
	KindLeaseGrant
	KindLeaseRevoke
	KindLeaseCheckpoint
	KindAlarm
)

// Kinds of authentication requests.
const (
	KindAuthenticate Kind = firstAuthKind + iota
	KindAuthEnable
	KindAuthDisable
	KindUserAdd
	KindUserDelete
	KindUserChangePassword
	KindUserGrantRole
	KindUserRevokeRole
	KindRoleAdd
	KindRoleDelete
	KindRoleGrantPermission
	KindRoleRevokePermission
)

const firstAuthKind = 32

// kinds returns an empty request of each kind.
var kinds = map[Kind]func() Message{
	KindPut:                  func() Message { return &pb.PutRequest{} },
	KindDeleteRange:          func() Message { return &pb.DeleteRangeRequest{} },
	KindTxn:                  func() Message { return &pb.TxnRequest{} },
	KindCompact:              func() Message { return &pb.CompactionRequest{} },
	KindLeaseGrant:           func() Message { return &pb.LeaseGrantRequest{} },
	KindLeaseRevoke:          func() Message { return &pb.LeaseRevokeRequest{} },
	KindLeaseCheckpoint:      func() Message { return &pb.LeaseCheckpointRequest{} },
	KindAlarm:                func() Message { return &pb.AlarmRequest{} },
	KindAuthenticate:         func() Message { return &pb.InternalAuthenticateRequest{} },
	KindAuthEnable:           func() Message { return &pb.AuthEnableRequest{} },
	KindAuthDisable:          func() Message { return &pb.AuthDisableRequest{} },
	KindUserAdd:              func() Message { return &pb.AuthUserAddRequest{} },
	KindUserDelete:           func() Message { return &pb.AuthUserDeleteRequest{} },
	KindUserChangePassword:   func() Message { return &pb.AuthUserChangePasswordRequest{} },
	KindUserGrantRole:        func() Message { return &pb.AuthUserGrantRoleRequest{} },
	KindUserRevokeRole:       func() Message { return &pb.AuthUserRevokeRoleRequest{} },
	KindRoleAdd:              func() Message { return &pb.AuthRoleAddRequest{} },
	KindRoleDelete:           func() Message { return &pb.AuthRoleDeleteRequest{} },
	KindRoleGrantPermission:  func() Message { return &pb.AuthRoleGrantPermissionRequest{} },
	KindRoleRevokePermission: func() Message { return &pb.AuthRoleRevokePermissionRequest{} },
}

// kindOf returns the kind of a request, or 0 if it has none.
func kindOf(m Message) Kind { return kindsByType[reflect.TypeOf(m)] }

var kindsByType = func() map[reflect.Type]Kind {
	m := map[reflect.Type]Kind{}
	for k, empty := range kinds {
		m[reflect.TypeOf(empty())] = k
	}
	return m
}()

// Message is implemented by all of etcd's messages.
type Message interface {
	Size() int
	Marshal() ([]byte, error)
	MarshalToSizedBuffer([]byte) (int, error)
	Unmarshal([]byte) error
}

// Record is a mutation in the log. See the documentation of the package.
type Record struct {
	Kind         Kind
	Epoch        proto.Epoch // 0, or the only epoch in which the record has an effect
	AuthRevision uint64
	User         string
	Request      Message
}

// maxUser limits the length of a user's name, in bytes. etcd limits only the whole request.
const maxUser = 64 << 10

// NewRecord returns the record of a request without authentication.
func NewRecord(request Message) Record { return Record{Kind: kindOf(request), Request: request} }

// internalRevision marks records that a server has proposed itself. No real auth revision is as
// large.
const internalRevision = math.MaxUint64

// NewInternalRecord returns the record of a request that the leader of epoch e proposes itself. It
// is applied without a check of permissions. Standalone servers are in epoch 0.
func NewInternalRecord(request Message, e proto.Epoch) Record {
	r := NewRecord(request)
	r.Epoch, r.AuthRevision = e, internalRevision
	return r
}

// IsInternal reports whether a server has proposed the record itself.
func (r Record) IsInternal() bool { return r.AuthRevision == internalRevision && r.User == "" }

// Encode returns the bytes for the log. It returns an error if [DecodeRecord] would reject them,
// because a record that cannot be applied must never get into the log.
func (r Record) Encode() ([]byte, error) {
	if r.Kind == 0 || r.Kind != kindOf(r.Request) || len(r.User) > maxUser || r.Epoch < 0 {
		return nil, fmt.Errorf("%w: kind %d of %T for user of %d bytes in epoch %d",
			ErrRecord, r.Kind, r.Request, len(r.User), r.Epoch)
	}
	if err := checkRequest(r.Request); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	size := r.Request.Size()
	b := make([]byte, 0, 1+3*binary.MaxVarintLen64+len(r.User)+size)
	b = append(b, byte(r.Kind))
	b = binary.AppendUvarint(b, uint64(r.Epoch))
	b = binary.AppendUvarint(b, r.AuthRevision)
	b = binary.AppendUvarint(b, uint64(len(r.User)))
	b = append(b, r.User...)
	head := len(b)
	b = b[:head+size]
	if _, err := r.Request.MarshalToSizedBuffer(b[head:]); err != nil {
		return nil, fmt.Errorf("encode etcd request: %w", err)
	}
	return b, nil
}

// DecodeRecord parses a record. Bytes from elsewhere must be decoded before they are proposed, so
// that nothing gets into the log that cannot be applied. Errors wrap ErrRecord.
func DecodeRecord(b []byte) (Record, error) { return decodeRecord(b, Message.Unmarshal) }

func decodeRecord(b []byte, unmarshal func(Message, []byte) error) (Record, error) {
	if len(b) == 0 {
		return Record{}, fmt.Errorf("%w: empty", ErrRecord)
	}
	r := Record{Kind: Kind(b[0])}
	empty, ok := kinds[r.Kind]
	if !ok {
		return Record{}, fmt.Errorf("%w: unknown kind %d", ErrRecord, b[0])
	}
	r.Request, b = empty(), b[1:]
	var head [3]uint64
	for i := range head {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return Record{}, fmt.Errorf("%w: incomplete header", ErrRecord)
		}
		head[i], b = v, b[n:]
	}
	if head[0] > 1<<31-1 || head[2] > maxUser || head[2] > uint64(len(b)) {
		return Record{}, fmt.Errorf("%w: epoch %d, user of %d bytes", ErrRecord, head[0], head[2])
	}
	r.Epoch, r.AuthRevision, r.User = proto.Epoch(head[0]), head[1], string(b[:head[2]])
	if err := unmarshal(r.Request, b[head[2]:]); err != nil {
		return Record{}, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	if err := checkRequest(r.Request); err != nil {
		return Record{}, fmt.Errorf("%w: %w", ErrRecord, err)
	}
	return r, nil
}
