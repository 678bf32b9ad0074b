package gateway

import (
	"bytes"
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"

	"zebu/internal/monitor/traffic"
	"zebu/mvcc"
)

// sampleCall counts a request and its response, which may be nil.
func (s *Server) sampleCall(ctx context.Context, fullMethod string, request, response any) {
	size := sizeOf(request)
	if a, ok := response.(*answer); ok {
		size += sizeOf(a.message)
	}
	s.sample(ctx, fullMethod, request, 1, size)
}

// sample counts requests and bytes for the key of a request.
func (s *Server) sample(ctx context.Context, fullMethod string, request any, requests, size int) {
	if sample, ok := s.Traffic.Sample(traffic.EtcdCalls, size); ok {
		s.Traffic.Add(sample, traffic.Flow{
			Client: s.trafficClient(ctx),
			Op:     fullMethod[strings.LastIndexByte(fullMethod, '/')+1:],
			Target: targetOf(request),
			Amount: traffic.Amount{Requests: float64(requests), Bytes: float64(size)},
		})
	}
}

// sampleEvents counts the events of a response.
func (s *Server) sampleEvents(ctx context.Context, response *mvcc.WatchResponse) {
	var client traffic.Client
	for _, event := range response.Events {
		size := response.Bytes / len(response.Events)
		sample, ok := s.Traffic.Sample(traffic.Events, size)
		if !ok {
			continue
		}
		if client.API == "" {
			client = s.trafficClient(ctx)
		}
		s.Traffic.Add(sample, traffic.Flow{
			Client: client,
			Op:     traffic.WatchEvent,
			Target: rangeTarget(event.Kv.Key, nil),
			Amount: traffic.Amount{Events: 1, Bytes: float64(size)},
		})
	}
}

// trafficClient describes the client of a call. Its identity is its user, or else the common name
// of its certificate.
func (s *Server) trafficClient(ctx context.Context) traffic.Client {
	client := traffic.Client{API: traffic.Etcd}
	if r := s.newReservation(ctx); r == nil { // the console
		client.Address, _ = netip.ParseAddr(callerOf(ctx).IP)
	} else if a, ok := r.Conn().Conn.RemoteAddr().(*net.TCPAddr); ok {
		client.Address, client.Port = a.AddrPort().Addr().Unmap(), a.AddrPort().Port()
	}
	if known, _ := s.identify(endedContext{ctx}); known.user != "" {
		client.Identity = "etcd:" + known.user
	} else if s.tls != nil {
		if name := callerOf(ctx).User; name != "" {
			client.Identity = "x509:CN=" + name
		}
	}
	return client
}

// endedContext has the values of a context, but has ended. With it, identify does not wait for a
// token that this server does not know.
type endedContext struct{ context.Context }

var closedChannel = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// Done implements context.Context.
func (endedContext) Done() <-chan struct{} { return closedChannel }

// Err implements context.Context.
func (endedContext) Err() error { return context.Canceled }

// targetOf returns the key or the prefix of a request.
func targetOf(request any) traffic.Target {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return rangeTarget(r.GetKey(), r.GetRangeEnd())
	case *pb.PutRequest:
		return rangeTarget(r.GetKey(), nil)
	case *pb.DeleteRangeRequest:
		return rangeTarget(r.GetKey(), r.GetRangeEnd())
	case *pb.TxnRequest:
		return txnTarget(r)
	case *pb.WatchRequest:
		return rangeTarget(r.GetCreateRequest().GetKey(), r.GetCreateRequest().GetRangeEnd())
	case *v3lockpb.LockRequest:
		return rangeTarget(r.Name, nil)
	case *v3lockpb.UnlockRequest:
		return rangeTarget(r.Key, nil)
	case *v3electionpb.CampaignRequest:
		return rangeTarget(r.Name, nil)
	case *v3electionpb.LeaderRequest:
		return rangeTarget(r.Name, nil)
	}
	return traffic.Target{}
}

// txnTarget returns the key of a random operation of a transaction.
func txnTarget(r *pb.TxnRequest) traffic.Target {
	ops := r.Success
	if len(ops) == 0 {
		ops = r.Failure
	}
	if len(ops) > 0 {
		switch op := ops[rand.IntN(len(ops))].GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			return targetOf(op.RequestRange)
		case *pb.RequestOp_RequestPut:
			return targetOf(op.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			return targetOf(op.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			return txnTarget(op.RequestTxn)
		}
	}
	if len(r.Compare) > 0 {
		return rangeTarget(r.Compare[0].Key, r.Compare[0].RangeEnd)
	}
	return traffic.Target{}
}

// maxTargetKey is more than the recorder keeps of a key.
const maxTargetKey = 256

// rangeTarget returns a key, or the prefix that all keys of a range have.
func rangeTarget(key, end []byte) traffic.Target {
	key = key[:min(len(key), maxTargetKey)]
	if len(end) == 0 {
		return traffic.Target{Name: string(key)}
	}
	n := 0
	for n < len(key) && n < len(end) && key[n] == end[n] {
		n++
	}
	if n < len(key) && n == len(end)-1 && key[n]+1 == end[n] {
		n++ // the end of the prefix a/ is a0
	}
	if bytes.Equal(end, []byte{0}) { // all keys from key on
		n = 0
	}
	return traffic.Target{Name: string(key[:n]), IsPrefix: true}
}

// sampledStream counts the requests of a stream, and the parts of the answer to a range.
type sampledStream struct {
	grpc.ServerStream
	server     *Server
	fullMethod string
	counts     *call
	keys       *pb.RangeRequest // the request of a RangeStream
}

// RecvMsg implements grpc.ServerStream.
func (s *sampledStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	s.counts.received.Add(1)
	if r, ok := m.(*pb.RangeRequest); ok {
		s.keys = r
	}
	s.server.sampleCall(s.Context(), s.fullMethod, m, nil)
	return nil
}

// SendMsg implements grpc.ServerStream.
func (s *sampledStream) SendMsg(m any) error {
	switch m := m.(type) {
	case *pb.SnapshotResponse:
		s.server.sample(s.Context(), s.fullMethod, nil, 0, len(m.Blob))
	case *answer:
		if p, ok := m.message.(*rangePart); ok {
			s.server.sample(s.Context(), s.fullMethod, s.keys, 0, p.Size())
		}
	}
	err := s.ServerStream.SendMsg(m)
	if err == nil {
		s.counts.sent.Add(1)
	}
	return err
}
