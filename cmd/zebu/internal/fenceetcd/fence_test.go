package fenceetcd

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"zebu/cmd/zebu/internal/connect"
	"zebu/test/harness/must"
)

// fakeVoter is the only voter of its cluster. onAlarm decides the result of each alarm request.
type fakeVoter struct {
	pb.UnimplementedMaintenanceServer
	pb.UnimplementedClusterServer
	onAlarm func(*pb.AlarmRequest) error
}

func (f *fakeVoter) Alarm(_ context.Context, r *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	return &pb.AlarmResponse{}, f.onAlarm(r)
}

func (*fakeVoter) Status(context.Context, *pb.StatusRequest) (*pb.StatusResponse, error) {
	return &pb.StatusResponse{}, nil
}

func (*fakeVoter) MemberList(context.Context, *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	return &pb.MemberListResponse{
		Header:  &pb.ResponseHeader{MemberId: 1},
		Members: []*pb.Member{{ID: 1, Name: "m1"}},
	}, nil
}

func startFake(t *testing.T, onAlarm func(*pb.AlarmRequest) error) []connect.Etcd {
	l, server := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t), grpc.NewServer()
	fake := &fakeVoter{onAlarm: onAlarm}
	pb.RegisterMaintenanceServer(server, fake)
	pb.RegisterClusterServer(server, fake)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return []connect.Etcd{{
		Address:   l.Addr().String(),
		Transport: insecure.NewCredentials(),
		Timeout:   time.Minute,
	}}
}

// Otherwise the request that raises the fence loses its response, and can arrive after the lifting.
func TestInterruptLeavesTheConnectionsOpen(t *testing.T) {
	j := &job{servers: startFake(t, func(*pb.AlarmRequest) error { return nil })}
	ctx, interrupt := context.WithCancel(t.Context())
	assert.NoError(t, j.connected(ctx, func(ctx context.Context) (err error) {
		require.NoError(t, j.findVoters(ctx))
		interrupt()
		for i := 0; i < 20 && err == nil; i++ {
			_, err = j.voters[0].Alarm(t.Context(), &pb.AlarmRequest{})
		}
		return err
	}))
}

func TestFenceWithoutAResponseIsNotReportedAsLifted(t *testing.T) {
	servers := startFake(t, func(r *pb.AlarmRequest) error {
		if r.Action == pb.AlarmRequest_ACTIVATE {
			return rpctypes.ErrGRPCTimeout
		}
		return nil
	})
	_, err := Run(t.Context(), servers, t.TempDir()+"/etcd.db", nil)
	require.ErrorContains(t, err, "may still arrive")
	assert.NotContains(t, err.Error(), "is lifted")
}

func TestOnlyAVoterThatDoesNotRespondMayBeRemoved(t *testing.T) {
	members := []*pb.Member{{ID: 1, Name: "m1"}, {ID: 2, Name: "m2"}}
	c := &cutover{job: &job{voters: []*voter{{id: 1, members: members}}}}
	err := c.checkNoneMissing(nil)
	require.ErrorContains(t, err, `is missing "m2"`)
	assert.NotContains(t, err.Error(), "member remove")

	err = c.checkNoneMissing(assert.AnError)
	require.ErrorIs(t, err, assert.AnError)
	assert.ErrorContains(t, err, "etcdctl member remove 2")
}

func TestLearnersAreSkipped(t *testing.T) {
	j := &job{servers: startFake(t, func(*pb.AlarmRequest) error { return nil })}
	for _, code := range []codes.Code{codes.Unavailable, codes.FailedPrecondition} { // 3.4, 3.5
		j.servers = append(startFake(t, func(*pb.AlarmRequest) error {
			return status.Error(code, "etcdserver: rpc not supported for learner")
		}), j.servers...)
	}
	assert.NoError(t, j.connected(t.Context(), func(ctx context.Context) error {
		return j.addVoters(ctx, j.servers)
	}))
	assert.Len(t, j.voters, 1)
}
