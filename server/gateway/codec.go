package gateway

import (
	"errors"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"zebu/mvcc"
)

// codec encodes and decodes messages. For etcd's messages it uses their generated code, which
// gRPC's own codec would ignore in favour of reflection. Other messages (health, reflection) are
// encoded as gRPC does it.
type codec struct{}

// selfEncoding is implemented by messages that have their own encoding instead of generated code.
type selfEncoding interface {
	buffers() (mem.BufferSlice, error)
}

var (
	_ selfEncoding = (*answer)(nil)
	_ selfEncoding = (*frame)(nil)
	_ selfEncoding = (*encodedRange)(nil)
	_ selfEncoding = (*rangePart)(nil)
)

// Name returns the name of gRPC's own codec, which this one replaces.
func (codec) Name() string { return "proto" }

// Marshal implements encoding.CodecV2.
func (codec) Marshal(v any) (mem.BufferSlice, error) {
	switch m := v.(type) {
	case selfEncoding:
		return m.buffers()
	case mvcc.Message:
		b, err := marshal(m)
		return mem.BufferSlice{b}, err
	case proto.Message:
		b, err := proto.Marshal(m)
		return mem.BufferSlice{mem.SliceBuffer(b)}, err
	}
	return nil, fmt.Errorf("unexpected message type %T", v)
}

// errTxn is the error for a transaction that is not safe to decode.
var errTxn = errors.New("the transaction is malformed or nested too deeply")

// maxPoolBufferSize is the largest size of buffers that are reused. The pool would keep larger ones
// for a while, and would use them for small messages too.
const maxPoolBufferSize = 1 << 20

// marshal encodes a message. It uses a pooled buffer for medium sizes.
func marshal(m mvcc.Message) (mem.Buffer, error) {
	size := m.Size()
	if mem.IsBelowBufferPoolingThreshold(size) || size > maxPoolBufferSize {
		b := make([]byte, size)
		_, err := m.MarshalToSizedBuffer(b)
		return mem.SliceBuffer(b), err
	}
	pool := mem.DefaultBufferPool()
	b := pool.Get(size)
	if _, err := m.MarshalToSizedBuffer((*b)[:size]); err != nil {
		pool.Put(b)
		return nil, err
	}
	return mem.NewBuffer(b, pool), nil
}

// Unmarshal implements encoding.CodecV2. Messages do not keep references to data.
func (codec) Unmarshal(data mem.BufferSlice, v any) error {
	if txn, ok := v.(*pb.TxnRequest); ok {
		b := data.Materialize() // a copy
		if !mvcc.Decodable(b) {
			return errTxn
		}
		return mvcc.UnmarshalShared(txn, b)
	}
	buffer := data.MaterializeToBuffer(mem.DefaultBufferPool())
	defer buffer.Free()
	switch m := v.(type) {
	case mvcc.Message:
		return m.Unmarshal(buffer.ReadOnlyData())
	case proto.Message:
		return proto.Unmarshal(buffer.ReadOnlyData(), m)
	}
	return fmt.Errorf("unexpected message type %T", v)
}
