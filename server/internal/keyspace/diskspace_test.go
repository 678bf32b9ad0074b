package keyspace

import (
	"context"
	"math"
	"net"
	"os"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/storage/backend"
)

func TestRequireSpace(t *testing.T) {
	dir := t.TempDir()
	if vfs.FreeBytes(dir) < 0 {
		t.Skip("the free space is unknown on this system")
	}
	for _, c := range []struct {
		ensemble    replica.SpaceState
		low, full   bool
		put, delete error
	}{
		{ensemble: replica.SpaceUnknown},
		{ensemble: replica.SpaceUnknown, low: true, put: mvcc.ErrNoSpace},
		{ensemble: replica.SpaceEnough, low: true},
		{ensemble: replica.SpaceEnough, low: true, full: true, put: ErrTryElsewhere, delete: ErrTryElsewhere},
		{ensemble: replica.SpaceExhausted, put: mvcc.ErrNoSpace},
	} {
		s := &Service{queue: newCommitQueue(maxBacklog), committer: &committer{dir: dir}}
		s.SetEnsembleSpace(c.ensemble)
		if c.low {
			s.committer.spaceWanted.Store(math.MaxInt64)
		}
		if c.full {
			s.queue.jobs = make([]commitJob, queueLimit+1)
		}
		put, del := s.requireSpace(&pb.PutRequest{}), s.requireSpace(&pb.DeleteRangeRequest{})
		if put != c.put || del != c.delete {
			t.Errorf("%+v: put: %v; delete: %v; want %v, %v", c, put, del, c.put, c.delete)
		}
	}
}

// Under a quota, the disk shows ample space while a batch cannot be written.
func TestBatchThatExceedsQuotaMakesServerLowOnSpace(t *testing.T) {
	cfg := conf.Default()
	cfg.DataDir = t.TempDir()
	e := env.New(cfg, nil)
	require.NoError(t, os.Mkdir(e.DataDisk.Dir, 0o750))
	if vfs.FreeBytes(cfg.DataDir) < backend.AmpleSpace {
		t.Skip("the test needs a disk with ample space")
	}
	e.Stop() // so that the committer does not try again
	queue := newCommitQueue(maxBacklog)
	s := &Service{queue: queue, committer: &committer{env: e, dir: cfg.DataDir, queue: queue}}
	err := s.committer.retryWithSpace(commitJob{}, &backend.SpaceError{Needed: 2 << 20})
	require.ErrorIs(t, err, env.ErrStopping)
	assert.True(t, s.RefusesPuts())
	assert.EqualValues(t, 1<<20, e.DataDisk.MeasureQuota())
}

// refusingKV refuses the first put.
type refusingKV struct {
	pb.UnimplementedKVServer
	puts atomic.Int32
}

func (kv *refusingKV) Put(context.Context, *pb.PutRequest) (*pb.PutResponse, error) {
	if kv.puts.Add(1) == 1 {
		return nil, ErrTryElsewhere
	}
	return &pb.PutResponse{}, nil
}

// TestClientRepeatsWrite checks that etcd's client still knows the text of ErrTryElsewhere.
func TestClientRepeatsWrite(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := grpc.NewServer()
	pb.RegisterKVServer(s, &refusingKV{})
	go s.Serve(l)
	defer s.Stop()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{l.Addr().String()}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	_, err = c.Put(t.Context(), "k", "v")
	assert.NoError(t, err)
}
