package mvcc

import (
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// Tags of the protobuf fields that lead to the bytes of a put. All have a length.
const (
	successTag = fieldSuccess<<3 | 2
	failureTag = fieldFailure<<3 | 2
	putTag     = 2<<3 | 2 // RequestOp.RequestPut
	keyTag     = 1<<3 | 2 // PutRequest.Key and KeyValue.Key
	valueTag   = 2<<3 | 2 // PutRequest.Value
)

// UnmarshalShared has the result of m.Unmarshal(b) for an empty m. But the keys and values of puts
// may point into b, which saves a copy of most bytes. So b must not change while m is in use.
func UnmarshalShared(m Message, b []byte) error {
	switch r := m.(type) {
	case *pb.PutRequest:
		return unmarshalPut(r, b)
	case *pb.TxnRequest:
		return unmarshalTxn(r, b)
	}
	return m.Unmarshal(b)
}

// cutField returns the contents of the field at the start of b, and the bytes after it. If that is
// not a whole field with this tag, it returns nil and b.
func cutField(b []byte, tag byte) (contents, rest []byte) {
	if len(b) == 0 || b[0] != tag {
		return nil, b
	}
	size, n := binary.Uvarint(b[1:])
	if n <= 0 || size > uint64(len(b)-1-n) {
		return nil, b
	}
	b = b[1+n:]
	return b[:size:size], b[size:]
}

func unmarshalPut(r *pb.PutRequest, b []byte) error {
	key, b := cutField(b, keyTag)
	value, b := cutField(b, valueTag)
	err := r.Unmarshal(b)
	if r.Key == nil { // otherwise the field is repeated, and the last one counts
		r.Key = key
	}
	if r.Value == nil {
		r.Value = value
	}
	return err
}

// unmarshalKeyValue is like [UnmarshalShared], for the key and the value of a KeyValue.
func unmarshalKeyValue(kv *mvccpb.KeyValue, b []byte) error {
	const storedValueTag = 5<<3 | 2
	key, b := cutField(b, keyTag)
	numbers := 0 // the bytes of the fields before the value: each is a tag and a varint
	for numbers < len(b) && b[numbers] < storedValueTag && b[numbers]&7 == 0 {
		_, n := binary.Uvarint(b[numbers+1:])
		if n <= 0 {
			break
		}
		numbers += 1 + n
	}
	value, rest := cutField(b[numbers:], storedValueTag)
	if err := kv.Unmarshal(b[:numbers]); err != nil {
		return err
	}
	err := kv.Unmarshal(rest)
	if kv.Key == nil { // otherwise the field is repeated, and the last one counts
		kv.Key = key
	}
	if kv.Value == nil {
		kv.Value = value
	}
	return err
}

// unmarshalTxn decodes the puts of the outer transaction. It leaves all other fields to the
// generated code, which adds them to r.
func unmarshalTxn(r *pb.TxnRequest, b []byte) error {
	const compareTag = 1<<3 | 2
	for len(b) > 0 && (b[0] == compareTag || b[0] == successTag || b[0] == failureTag) {
		tag := b[0]
		contents, rest := cutField(b, tag)
		if contents == nil {
			break
		}
		var err error
		switch put, more := cutField(contents, putTag); {
		case tag == compareTag || put == nil || len(more) > 0:
			err = r.Unmarshal(b[:len(b)-len(rest)])
		case tag == successTag:
			r.Success, err = appendPut(r.Success, put)
		default:
			r.Failure, err = appendPut(r.Failure, put)
		}
		if err != nil {
			return err
		}
		b = rest
	}
	return r.Unmarshal(b)
}

func appendPut(ops []*pb.RequestOp, b []byte) ([]*pb.RequestOp, error) {
	var all struct { // one allocation
		op    pb.RequestOp
		oneof pb.RequestOp_RequestPut
		put   pb.PutRequest
	}
	all.op.Request, all.oneof.RequestPut = &all.oneof, &all.put
	return append(ops, &all.op), unmarshalPut(&all.put, b)
}
