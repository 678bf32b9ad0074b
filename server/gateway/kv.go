package gateway

import (
	"context"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"zebu/mvcc"
)

// kvServer is etcd's KV service.
type kvServer struct{ *Server }

// kvService is etcd's KV service with RangeStream, which etcd 3.7 has added.
var kvService = grpc.ServiceDesc{
	ServiceName: "etcdserverpb.KV",
	HandlerType: (*pb.KVServer)(nil),
	Methods: []grpc.MethodDesc{
		kvMethod("Range", (*kvServer).rangeEncoded),
		kvMethod("Put", (*kvServer).Put),
		kvMethod("DeleteRange", (*kvServer).DeleteRange),
		kvMethod("Txn", (*kvServer).Txn),
		kvMethod("Compact", (*kvServer).Compact),
	},
	Streams: []grpc.StreamDesc{{
		StreamName:    rangeStreamName,
		ServerStreams: true,
		Handler: func(server any, stream grpc.ServerStream) error {
			r := &pb.RangeRequest{}
			if err := stream.RecvMsg(r); err != nil {
				return err
			}
			return server.(*kvServer).rangeStream(r, stream)
		},
	}},
	Metadata: "rpc.proto",
}

// kvMethod returns the description of a method, like the code that is generated for etcd 3.6. That
// code does not export its handlers.
func kvMethod[Q, A any](
	name string, method func(*kvServer, context.Context, *Q) (*A, error),
) grpc.MethodDesc {
	full := "/etcdserverpb.KV/" + name
	handle := func(
		server any, ctx context.Context, decode func(any) error,
		intercept grpc.UnaryServerInterceptor,
	) (any, error) {
		r := new(Q)
		if err := decode(r); err != nil {
			return nil, err
		}
		info := &grpc.UnaryServerInfo{Server: server, FullMethod: full}
		return intercept(ctx, r, info, func(ctx context.Context, r any) (any, error) {
			return method(server.(*kvServer), ctx, r.(*Q))
		})
	}
	return grpc.MethodDesc{MethodName: name, Handler: handle}
}

// rangeEncoded serves the Range calls of all remote clients. It copies the stored encoding of the
// keys into the response, without decoding it.
func (s *kvServer) rangeEncoded(ctx context.Context, r *pb.RangeRequest) (*encodedRange, error) {
	selected, err := s.reserveSelections(ctx, r)
	if err != nil {
		return nil, err
	}
	defer selected.Done()
	read, err := s.startRange(ctx, r)
	if err != nil {
		return nil, err
	}
	defer read.Close()
	resp, err := makeAnswer(ctx, s.Server, func(grow func(int) error) (*encodedRange, error) {
		rest, kvs, err := read.AnswerEncoded(grow)
		return &encodedRange{rest, kvs}, err
	})
	if err != nil {
		return nil, s.failed(err)
	}
	s.fill(resp.rest.Header)
	return resp, nil
}

// startRange checks a request and selects its keys.
func (s *kvServer) startRange(ctx context.Context, r *pb.RangeRequest) (*mvcc.Read, error) {
	if err := mvcc.Check(r, s.MaxTxnOps); err != nil {
		return nil, err
	}
	return s.selectRange(ctx, r)
}

// selectRange selects the keys of a request that has been checked.
func (s *kvServer) selectRange(ctx context.Context, r *pb.RangeRequest) (*mvcc.Read, error) {
	if !r.Serializable {
		if err := s.readIndex(ctx); err != nil {
			return nil, err
		}
	}
	var read *mvcc.Read
	err := s.read(ctx, r, func(state *mvcc.Store) (err error) {
		read, err = state.StartRange(r)
		return err
	})
	if err != nil {
		return nil, err
	}
	s.Node.CountReads(1, 0)
	err = read.SelectRest(func(step func(*mvcc.Store) error) error {
		return s.selectMore(ctx, r, step)
	})
	read.LimitReads(ctx.Done())
	return read, err
}

// Range implements pb.KVServer for locks and elections, which call it inside the process.
func (s *kvServer) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	read, err := s.startRange(ctx, r)
	if err != nil {
		return nil, err
	}
	defer read.Close()
	resp, err := makeAnswer(ctx, s.Server, read.Answer)
	if err != nil {
		return nil, s.failed(err)
	}
	s.fill(resp.Header)
	return resp, nil
}

// Put implements pb.KVServer.
func (s *kvServer) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	if err := mvcc.Check(r, s.MaxTxnOps); err != nil {
		return nil, err
	}
	if err := s.checkQuota(ctx, r); err != nil {
		return nil, err
	}
	result, err := s.propose(ctx, r)
	if err != nil {
		return nil, err
	}
	resp := result.Response.(*pb.PutResponse)
	s.fill(resp.Header)
	return resp, nil
}

// DeleteRange implements pb.KVServer.
func (s *kvServer) DeleteRange(
	ctx context.Context, r *pb.DeleteRangeRequest,
) (*pb.DeleteRangeResponse, error) {
	if err := mvcc.Check(r, s.MaxTxnOps); err != nil {
		return nil, err
	}
	result, err := s.propose(ctx, r)
	if err != nil {
		return nil, err
	}
	resp := result.Response.(*pb.DeleteRangeResponse)
	s.fill(resp.Header)
	return resp, nil
}

// Txn implements pb.KVServer.
func (s *kvServer) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	if err := mvcc.Check(r, s.MaxTxnOps); err != nil {
		return nil, err
	}
	selected, err := s.reserveSelections(ctx, r)
	if err != nil {
		return nil, err
	}
	defer selected.Done()
	if mvcc.ReadOnly(r) {
		return s.readTxn(ctx, r)
	}
	if err := s.checkQuota(ctx, r); err != nil {
		return nil, err
	}
	result, err := s.propose(ctx, r)
	if err != nil {
		return nil, err
	}
	resp := result.Response.(*pb.TxnResponse)
	s.fill(resp.Header)
	return resp, nil
}

func (s *kvServer) readTxn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	if !mvcc.Serializable(r) {
		if err := s.readIndex(ctx); err != nil {
			return nil, err
		}
	}
	var read *mvcc.TxnRead
	err := s.read(ctx, r, func(state *mvcc.Store) (err error) {
		read, err = state.StartReadTxn(r)
		return err
	})
	if err != nil {
		return nil, s.failed(err)
	}
	defer read.Close()
	read.LimitReads(ctx.Done())
	resp, err := makeAnswer(ctx, s.Server, read.Answer)
	if err != nil {
		return nil, s.failed(err)
	}
	s.Node.CountReads(len(resp.Responses), 1)
	s.fill(resp.Header)
	return resp, nil
}

// compactionPoll is how often the server checks whether a compaction has finished.
const compactionPoll = 10 * time.Millisecond

// Compact implements pb.KVServer.
func (s *kvServer) Compact(
	ctx context.Context, r *pb.CompactionRequest,
) (*pb.CompactionResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	result, err := s.propose(ctx, r)
	if err != nil {
		return nil, err
	}
	if r.Physical {
		if err := s.compacted(ctx); err != nil {
			return nil, err
		}
	}
	resp := result.Response.(*pb.CompactionResponse)
	s.fill(resp.Header)
	return resp, nil
}

// compacted waits until this server has deleted all compacted revisions.
func (s *kvServer) compacted(ctx context.Context) error {
	ticker := time.NewTicker(compactionPoll)
	defer ticker.Stop()
	for {
		busy := false
		if s.readIfAny(ctx, func(state *mvcc.Store) { busy = state.Compacting() }) != nil {
			return rpctypes.ErrGRPCTimeout // after a refusal, the client would compact again
		}
		if !busy {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ticker.C:
		}
	}
}
