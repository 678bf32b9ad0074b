package gateway

import (
	"context"
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"zebu/mvcc"
	"zebu/server/gateway/internal/budget"
)

const (
	rangeStreamName   = "RangeStream"
	rangeStreamMethod = "/etcdserverpb.KV/" + rangeStreamName
)

// firstPart is the number of keys in the first message of a stream.
const firstPart = 10

// rangeStream answers a range request in several messages of about MaxRequestBytes each. So neither
// the server nor the client needs the whole answer in memory at once. All messages show the same
// revision, even if keys are written or compacted meanwhile.
func (s *kvServer) rangeStream(r *pb.RangeRequest, stream grpc.ServerStream) error {
	if err := mvcc.Check(r, s.MaxTxnOps); err != nil {
		return err
	}
	if !mvcc.CanStream(r) {
		return unsupportedStreamError(r)
	}
	call := s.newReservation(stream.Context()).ForStreamedCall(sizeOf(r))
	ctx := context.WithValue(stream.Context(), reservationKey{}, call)
	selected, err := s.reserveSelections(ctx, r)
	if err != nil {
		return err
	}
	defer selected.Done()
	read, err := s.selectRange(ctx, r)
	if err != nil {
		return err
	}
	defer read.Close()
	for n := firstPart; ctx.Err() == nil; {
		reserved := call.Another(budget.Responses)
		part, last, err := s.readPart(ctx, read, n, reserved)
		if err != nil {
			reserved.Done()
			return s.failed(err)
		}
		if last {
			s.fill(part.Header)
		}
		size := part.Size()
		if err := stream.SendMsg(&answer{&rangePart{part, size}, reserved}); err != nil || last {
			return err
		}
		call.NeverRefuse()
		n = nextPart(len(part.Kvs), size, s.MaxRequestBytes)
	}
	return ctx.Err()
}

// readPart reads up to n keys, but only as many as fit into the free memory. It waits for memory
// for at least one.
func (s *kvServer) readPart(
	ctx context.Context, read *mvcc.Read, n int, r *budget.Reservation,
) (part *pb.RangeResponse, last bool, err error) {
	for needed := int64(budget.Overhead); ; {
		if err := r.Take(ctx, needed); err != nil {
			return nil, false, err
		}
		size := int64(budget.Overhead)
		work := s.startWork(ctx)
		part, last, err = read.Part(n, func(more int) bool {
			size += int64(more)
			_ = work.add(more) // the stream ends after this part if ctx has ended
			return r.GrowInSteps(size)
		})
		work.end()
		if err != nil || last || len(part.Kvs) > 0 {
			return part, last, err
		}
		if size > s.MaxUnread {
			return nil, false, s.tooLarge(size, false)
		}
		needed = size
	}
}

// unsupportedStreamError returns etcd's error for a request that RangeStream does not support.
func unsupportedStreamError(r *pb.RangeRequest) error {
	if r.SortTarget != pb.RangeRequest_KEY || r.SortOrder == pb.RangeRequest_DESCEND {
		return status.Error(codes.Unimplemented, "RangeStream does not support custom sort orders")
	}
	return status.Error(codes.Unimplemented, "RangeStream does not support revision filters")
}

// nextPart returns the number of keys for the next message, so that its size is near target. The
// last message had n keys and size bytes.
func nextPart(n, size, target int) int {
	switch {
	case size < target/2:
		return 2 * n
	case size > 2*target:
		return max(1, n/2)
	}
	return n
}

// rangePart is a RangeStreamResponse, which has a RangeResponse as field 1.
type rangePart struct {
	part *pb.RangeResponse
	size int // of part
}

const rangePartTag = 1<<3 | 2

// Size returns the size of the RangeResponse.
func (p *rangePart) Size() int { return p.size }

// buffers encodes the message in pieces that fit into pooled buffers. Their concatenation is the
// encoding of the whole.
func (p *rangePart) buffers() (mem.BufferSlice, error) {
	head := binary.AppendUvarint([]byte{rangePartTag}, uint64(p.size))
	list := mem.BufferSlice{mem.SliceBuffer(head)}
	piece := pb.RangeResponse{Header: p.part.Header}
	for kvs, isLast := p.part.Kvs, false; !isLast; piece.Header = nil {
		n := countKeysInBuffer(kvs)
		piece.Kvs, kvs = kvs[:n], kvs[n:]
		isLast = len(kvs) == 0
		if isLast {
			piece.More, piece.Count = p.part.More, p.part.Count
		}
		b, err := marshal(&piece)
		if err != nil {
			list.Free()
			return nil, err
		}
		list = append(list, b)
	}
	return list, nil
}

// countKeysInBuffer returns how many of the first keys fit into a pooled buffer. A first key that
// is too large for one counts as fitting.
func countKeysInBuffer(kvs []*mvccpb.KeyValue) int {
	const otherFields = 64 // at most, of a key or of a response
	size := otherFields
	for i, kv := range kvs {
		size += len(kv.Key) + len(kv.Value) + otherFields
		if size > maxPoolBufferSize {
			return max(i, 1)
		}
	}
	return len(kvs)
}

// addRangeStreamDescriptor adds RangeStream to the descriptor of etcd 3.6's KV service, for gRPC's
// reflection. It ignores all other files.
func addRangeStreamDescriptor(file *descriptorpb.FileDescriptorProto) {
	const response = "RangeStreamResponse"
	for _, service := range file.Service {
		if file.GetPackage()+"."+service.GetName() != kvService.ServiceName {
			continue
		}
		service.Method = append(service.Method, &descriptorpb.MethodDescriptorProto{
			Name:            proto.String(rangeStreamName),
			ServerStreaming: proto.Bool(true),
			InputType:       proto.String(".etcdserverpb.RangeRequest"),
			OutputType:      proto.String(".etcdserverpb." + response),
		})
		file.MessageType = append(file.MessageType, &descriptorpb.DescriptorProto{
			Name: proto.String(response),
			Field: []*descriptorpb.FieldDescriptorProto{{
				Name:     proto.String("range_response"),
				JsonName: proto.String("rangeResponse"),
				Number:   proto.Int32(1),
				Label:    descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
				Type:     descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum(),
				TypeName: proto.String(".etcdserverpb.RangeResponse"),
			}},
		})
		return
	}
}
