package gateway

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/mem"
)

// encodedRange is a RangeResponse whose keys may be encoded already. That saves a large range from
// decoding each key and encoding it again.
type encodedRange struct {
	rest *pb.RangeResponse
	kvs  []byte
}

// Size returns the size of the encoded response.
func (e *encodedRange) Size() int { return e.rest.Size() + len(e.kvs) }

// buffers implements selfEncoding. The fields have the same order as in etcd's responses.
func (e *encodedRange) buffers() (mem.BufferSlice, error) {
	if e.kvs == nil {
		return codec{}.Marshal(e.rest)
	}
	rest, err := e.rest.Marshal()
	if err != nil {
		return nil, err
	}
	n := (&pb.RangeResponse{Header: e.rest.Header}).Size()
	return mem.BufferSlice{
		mem.SliceBuffer(rest[:n]),
		mem.SliceBuffer(e.kvs),
		mem.SliceBuffer(rest[n:]),
	}, nil
}
