package fenceetcd

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// preparingServer never sends a snapshot. It answers other calls until it freezes.
type preparingServer struct {
	pb.MaintenanceClient
	freezesAt time.Time
}

func (preparingServer) Snapshot(
	ctx context.Context, _ *pb.SnapshotRequest, _ ...grpc.CallOption,
) (pb.Maintenance_SnapshotClient, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (s preparingServer) Status(
	ctx context.Context, _ *pb.StatusRequest, _ ...grpc.CallOption,
) (*pb.StatusResponse, error) {
	if !time.Now().Before(s.freezesAt) {
		<-ctx.Done()
	}
	return &pb.StatusResponse{}, ctx.Err()
}

func TestDownloadWaitsOnlyForAServerThatAnswers(t *testing.T) {
	const limit = 10 * time.Second
	for _, answersFor := range []time.Duration{0, time.Minute, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			server := preparingServer{freezesAt: began.Add(answersFor)}
			_, err := download(t.Context(), server, io.Discard, limit)
			assert.ErrorContains(t, err, "stopped sending")
			earliest := began.Add(min(answersFor, firstPartTimeout))
			assert.WithinRange(t, time.Now(), earliest, earliest.Add(limit))
		})
	}
}
