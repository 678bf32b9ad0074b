package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
)

// streamRanges returns a step that reads all keys n times with RangeStream. etcd's client has that
// call only from 3.7 on.
func streamRanges(n int) etcdStep {
	return func(t *etcdCluster, ctx context.Context) (float64, error) {
		return medianTime(n, func() error { return streamRange(ctx, t.leader.ActiveConnection()) })
	}
}

func streamRange(ctx context.Context, conn *grpc.ClientConn) error {
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true},
		"/etcdserverpb.KV/RangeStream",
		grpc.ForceCodec(streamCodec{}), grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return err
	}
	all := &pb.RangeRequest{Key: []byte(rangeKey(0)), RangeEnd: []byte(rangeKey(rangeKeys))}
	err = errors.Join(stream.SendMsg(all), stream.CloseSend())
	keys := 0
	for err == nil {
		var part pb.RangeResponse
		err = stream.RecvMsg(&part)
		keys += len(part.Kvs)
	}
	if err != io.EOF {
		return err
	}
	if keys != rangeKeys {
		return fmt.Errorf("%d keys, expected %d", keys, rangeKeys)
	}
	return nil
}

// streamCodec encodes a RangeRequest, and decodes the RangeResponse in a RangeStreamResponse.
type streamCodec struct{}

func (streamCodec) Name() string { return "proto" }

func (streamCodec) Marshal(v any) ([]byte, error) { return v.(*pb.RangeRequest).Marshal() }

func (streamCodec) Unmarshal(data []byte, v any) error {
	_, _, tagLen := protowire.ConsumeTag(data)
	if tagLen < 0 {
		return protowire.ParseError(tagLen)
	}
	part, n := protowire.ConsumeBytes(data[tagLen:])
	if n < 0 {
		return protowire.ParseError(n)
	}
	return v.(*pb.RangeResponse).Unmarshal(part)
}
