package gateway

import (
	"context"
	"crypto/sha256"
	"io"
	"time"

	"github.com/coreos/go-semver/semver"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/api/v3/version"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/gateway/internal/budget"
)

// clusterVersion is the version of etcd that the server reports for the cluster.
const clusterVersion = "3.6.0"

// StorageVersion is the version of etcd's storage format that snapshots have.
const StorageVersion = "3.6.0"

// maintenanceServer is etcd's Maintenance service.
type maintenanceServer struct {
	*Server
}

func newMaintenanceServer(s *Server) *maintenanceServer {
	return &maintenanceServer{s}
}

// Alarm implements pb.MaintenanceServer.
func (s *maintenanceServer) Alarm(
	ctx context.Context, r *pb.AlarmRequest,
) (*pb.AlarmResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	if r.Action == pb.AlarmRequest_GET {
		if err := s.readIndex(ctx); err != nil {
			return nil, err
		}
		resp := &pb.AlarmResponse{Header: s.header(), Alarms: s.alarms(r.Alarm)}
		if s.Node.Stalled() { // the alarms may be missing
			return nil, errStalled
		}
		return resp, nil
	}
	result, err := s.propose(ctx, r)
	if err != nil {
		return nil, err
	}
	resp := result.Response.(*pb.AlarmResponse)
	s.fill(resp.Header)
	return resp, nil
}

// Status implements pb.MaintenanceServer. The indexes in the response are zxids.
func (s *maintenanceServer) Status(
	ctx context.Context, r *pb.StatusRequest,
) (*pb.StatusResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	node := s.Node.Status()
	resp := &pb.StatusResponse{
		Header:           s.header(),
		Version:          version.Version,
		DbSize:           node.Size,
		DbSizeInUse:      node.InUse,
		DbSizeQuota:      node.Quota,
		RaftIndex:        raftIndex(&node),
		RaftAppliedIndex: raftIndex(&node),
		IsLearner:        node.Observer,
		StorageVersion:   StorageVersion,
		DowngradeInfo:    &pb.DowngradeInfo{},
	}
	resp.RaftTerm = resp.Header.RaftTerm
	if node.Leader == proto.NoServer {
		resp.Errors = append(resp.Errors, rpctypes.ErrNoLeader.Error())
	} else {
		resp.Leader = MemberID(node.Leader)
	}
	if node.KeysDiffer {
		resp.Errors = append(resp.Errors, mvcc.ErrKeysDiffer.Error())
	}
	for _, a := range s.alarms(pb.AlarmType_NONE) {
		resp.Errors = append(resp.Errors, a.String())
	}
	if s.Node.Stalled() { // the alarms may be missing
		return nil, errStalled
	}
	return resp, nil
}

// Defragment implements pb.MaintenanceServer. Unlike etcd's it does not block other requests.
func (s *maintenanceServer) Defragment(
	ctx context.Context, r *pb.DefragmentRequest,
) (*pb.DefragmentResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	if err := s.Node.Defragment(ctx); err != nil {
		return nil, err
	}
	return &pb.DefragmentResponse{}, nil
}

// Hash implements pb.MaintenanceServer. It returns the hash of the key space, because the storage
// files differ between servers.
func (s *maintenanceServer) Hash(ctx context.Context, r *pb.HashRequest) (*pb.HashResponse, error) {
	h, err := s.hash(ctx, r, 0)
	if err != nil {
		return nil, err
	}
	resp := &pb.HashResponse{Header: &pb.ResponseHeader{Revision: h.Revision}, Hash: h.Hash}
	s.fill(resp.Header)
	return resp, nil
}

// HashKV implements pb.MaintenanceServer.
func (s *maintenanceServer) HashKV(
	ctx context.Context, r *pb.HashKVRequest,
) (*pb.HashKVResponse, error) {
	h, err := s.hash(ctx, r, r.Revision)
	if err != nil {
		return nil, err
	}
	resp := &pb.HashKVResponse{
		Header:          &pb.ResponseHeader{Revision: h.Revision},
		Hash:            h.Hash,
		CompactRevision: h.CompactRevision,
		HashRevision:    h.HashRevision,
	}
	s.fill(resp.Header)
	return resp, nil
}

func (s *maintenanceServer) hash(
	ctx context.Context, r mvcc.Message, revision int64,
) (mvcc.Hash, error) {
	var hashing *mvcc.Hashing
	err := s.read(ctx, r, func(state *mvcc.Store) (err error) {
		hashing, err = state.StartHash(revision)
		return err
	})
	if err == nil {
		err = hashing.SelectRest(func(step func(*mvcc.Store) error) error {
			return s.selectMore(ctx, r, step)
		})
	}
	if err != nil {
		return mvcc.Hash{}, err
	}
	hashing.LimitReads(ctx.Done())
	h, err := hashing.Finish()
	if err != nil {
		return mvcc.Hash{}, s.failed(err)
	}
	return h, nil
}

// MoveLeader implements pb.MaintenanceServer.
func (s *maintenanceServer) MoveLeader(
	ctx context.Context, r *pb.MoveLeaderRequest,
) (*pb.MoveLeaderResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	node := s.Node.Status()
	if node.Leader != node.ServerID {
		return nil, rpctypes.ErrGRPCNotLeader
	}
	target := serverID(r.TargetID)
	if target == node.Leader {
		return &pb.MoveLeaderResponse{}, nil
	}
	if node.Config == nil || !node.Config.Voters().Has(target) {
		return nil, rpctypes.ErrGRPCBadLeaderTransferee
	}
	bounded, cancel := context.WithTimeout(ctx, s.RequestTimeout)
	defer cancel()
	if err := s.Node.MoveLeader(bounded, target); err != nil {
		return nil, timedOut(ctx, err)
	}
	return &pb.MoveLeaderResponse{}, nil
}

// Downgrade implements pb.MaintenanceServer. It refuses every version, because there is no older
// one.
func (s *maintenanceServer) Downgrade(
	ctx context.Context, r *pb.DowngradeRequest,
) (*pb.DowngradeResponse, error) {
	if err := s.permit(ctx, r); err != nil {
		return nil, err
	}
	if r.Action != pb.DowngradeRequest_CANCEL {
		_, withoutPatch := semver.NewVersion(r.Version + ".0")
		if _, err := semver.NewVersion(r.Version); err != nil && withoutPatch != nil {
			return nil, rpctypes.ErrGRPCWrongDowngradeVersionFormat
		}
		return nil, rpctypes.ErrGRPCInvalidDowngradeTargetVersion
	}
	return &pb.DowngradeResponse{Header: s.header(), Version: clusterVersion}, nil
}

// snapshotChunk is the number of bytes of a snapshot in each message. The whole message just fits
// gRPC's largest buffer. Server and client clear all of that for each message above 32 KiB.
const snapshotChunk = maxPoolBufferSize - 32

// jsonSnapshotChunk is etcd's size. Clients of the JSON gateway may limit the length of a line.
const jsonSnapshotChunk = 32 << 10

// Snapshot implements pb.MaintenanceServer. It sends the file in chunks, then its SHA-256.
func (s *maintenanceServer) Snapshot(
	r *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer,
) error {
	ctx := stream.Context()
	if err := s.permit(ctx, r); err != nil {
		return err
	}
	reserved, chunkBytes := s.newReservation(ctx), int64(snapshotChunk)
	if reserved.IsJSON() {
		chunkBytes = jsonSnapshotChunk
	}
	slot := reserved.Another(budget.Snapshots)
	if err := slot.Take(ctx, 1); err != nil {
		return err
	}
	defer slot.Done()
	start := time.Now()
	view, err := s.Node.Snapshot(ctx)
	if err != nil {
		return err
	}
	defer view.Close()
	send := func(file io.Reader, size int64) error {
		return sendSnapshot(stream, file, size, chunkBytes)
	}
	if err := s.SnapshotFile(view, send); err != nil {
		return s.failed(err)
	}
	s.calls.metrics.snapshots.Observe(time.Since(start).Seconds())
	return nil
}

// sendSnapshot sends a file of size bytes. Each message contains the number of bytes that remain,
// without the checksum.
func sendSnapshot(
	stream pb.Maintenance_SnapshotServer, file io.Reader, size, chunkBytes int64,
) error {
	sum := sha256.New()
	buffer := make([]byte, min(size, chunkBytes)) // the codec copies it before Send returns
	for size > 0 {
		chunk := buffer[:min(size, chunkBytes)]
		if _, err := io.ReadFull(file, chunk); err != nil {
			return err
		}
		sum.Write(chunk)
		size -= int64(len(chunk))
		response := &pb.SnapshotResponse{
			RemainingBytes: uint64(size),
			Blob:           chunk,
			Version:        StorageVersion,
		}
		if err := stream.Send(response); err != nil {
			return err
		}
	}
	return stream.Send(&pb.SnapshotResponse{Blob: sum.Sum(nil), Version: StorageVersion})
}
