package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	electionpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// call is a request with its method.
type call struct {
	method  string
	request mvcc.Message
}

// run makes the call, and reads all its responses.
func (c call) run(t *testing.T, conn *grpc.ClientConn) error {
	desc := &grpc.StreamDesc{ServerStreams: true}
	stream := must.Get(conn.NewStream(testContext(t), desc, c.method, grpc.ForceCodecV2(raw{})))(t)
	b := make([]byte, c.request.Size())
	must.Get(c.request.MarshalToSizedBuffer(b))(t)
	_ = stream.SendMsg(&b) // RecvMsg returns the error
	if err := receive(stream, math.MaxInt); err != io.EOF {
		return err
	}
	return nil
}

func putOp(key string) *pb.RequestOp {
	put := &pb.PutRequest{Key: []byte(key)}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
}

// flakyDisk is the storage of a diskNode. One read fails, after a number of good ones.
type flakyDisk struct {
	*diskNode
	good, openViews atomic.Int64
}

func (d *flakyDisk) View() mvcc.View {
	d.openViews.Add(1)
	release := sync.OnceFunc(func() { d.openViews.Add(-1) })
	return mvcc.UncheckedView{Records: flakyView{d.diskNode.View(), d, release}}
}

func (d *flakyDisk) read() error {
	if d.good.Add(-1) == -1 {
		return fmt.Errorf("bad sector: %w", mvcc.ErrDamaged)
	}
	return nil
}

type flakyView struct {
	mvcc.View
	disk  *flakyDisk
	close func()
}

func (v flakyView) Close() { v.close() }

func (v flakyView) Get(key []byte, use func([]byte) error) (bool, error) {
	if err := v.disk.read(); err != nil {
		return false, err
	}
	return v.View.Get(key, use)
}

func (v flakyView) Scan(from, to []byte, visit func(key, value []byte) error) error {
	return v.View.Scan(from, to, func(key, value []byte) error {
		if err := v.disk.read(); err != nil {
			return err
		}
		return visit(key, value)
	})
}

// Each read of the disk fails in turn. A reader must be sent to another member, and a writer must
// learn that its write was applied. Neither may get a response that lacks keys.
func TestFailedDiskReadFailsTheCall(t *testing.T) {
	const keys = 12 // RangeStream needs two messages
	disk := &flakyDisk{diskNode: &diskNode{Node: newNode(t, gatewaytest.Options{})}}
	disk.good.Store(math.MaxInt64)
	disk.store = must.Get(mvcc.Open(disk, mvcc.Options{}))(t)
	conn := startInside(t, disk.diskNode, gateway.Options{}).dial(t)
	fill := &pb.TxnRequest{}
	for i := range keys {
		fill.Success = append(fill.Success, putOp(fmt.Sprint("k/", i)))
	}
	all, one := prefixOf("k"), []byte("k/0")
	mixed := txnOf(all, 1)
	mixed.Success = append(mixed.Success, putOp("other"))
	for _, c := range []struct {
		call
		code codes.Code
		text string
	}{
		{call{kvAPI + "Range", &pb.RangeRequest{Key: one}}, codes.Unavailable, ""},
		{call{kvAPI + "Range", all}, codes.Unavailable, ""},
		{call{kvAPI + "RangeStream", all}, codes.Unavailable, ""},
		{call{kvAPI + "Txn", txnOf(all, 2)}, codes.Unavailable, ""},
		{call{maintenanceAPI + "Hash", &pb.HashRequest{}}, codes.Unavailable, ""},
		{call{maintenanceAPI + "HashKV", &pb.HashKVRequest{}}, codes.Unavailable, ""},
		{call{electionAPI + "Leader", &electionpb.LeaderRequest{Name: all.Key}},
			codes.Unavailable, ""},
		{call{kvAPI + "Put", &pb.PutRequest{Key: one, PrevKv: true}},
			codes.FailedPrecondition, "was applied"},
		{call{kvAPI + "DeleteRange", &pb.DeleteRangeRequest{Key: one, PrevKv: true}},
			codes.FailedPrecondition, "was applied"},
		{call{kvAPI + "Txn", mixed}, codes.FailedPrecondition, "succeeded=true"},
	} {
		for good := int64(0); good < 2*keys; good++ {
			disk.good.Store(math.MaxInt64)
			must.Get(pb.NewKVClient(conn).Txn(t.Context(), fill))(t)
			disk.good.Store(good)
			err := c.run(t, conn)
			if disk.good.Load() >= 0 {
				require.NoError(t, err, c.method)
				require.NotZero(t, good, "%s does not read the disk", c.method)
				break
			}
			require.ErrorContains(t, err, "bad sector", "%s, read %d", c.method, good)
			require.ErrorContains(t, err, c.text, c.method)
			require.Equal(t, c.code, status.Code(err), "%s: %v", c.method, err)
		}
	}
	assert.Zero(t, disk.openViews.Load(), "open views, which would block a shutdown")
}

// seizingNode stalls after its state has been read a number of times.
type seizingNode struct {
	*gatewaytest.Node
	reads atomic.Int64 // that remain
}

func (n *seizingNode) Stalled() bool    { return n.reads.Load() < 0 }
func (n *seizingNode) Responsive() bool { return !n.Stalled() }

func (n *seizingNode) Read(f func(*mvcc.Store)) bool {
	return n.reads.Add(-1) >= 0 && n.Node.Read(f)
}

// A call reads the state several times. Wherever the server stalls, the client must not get only
// the keys, leases or alarms that were found until then.
func TestStallDuringACallFailsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &seizingNode{Node: newNode(t, gatewaytest.Options{})}
		s := startInside(t, node, gateway.Options{RequestTimeout: rigTimeout})
		s.node = node.Node
		kvs := make([]*mvccpb.KeyValue, 17_000) // their selection takes two steps
		for i := range kvs {
			kvs[i] = &mvccpb.KeyValue{Key: fmt.Append(nil, "k", i)}
		}
		s.putAll(t, kvs)
		for _, r := range []mvcc.Message{
			&pb.CompactionRequest{Revision: 2},
			&pb.LeaseGrantRequest{ID: 1, TTL: longTTL},
			&pb.PutRequest{Key: []byte("e/1"), Lease: 1},
			&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE},
		} {
			require.NoError(t, must.Get(propose(t.Context(), node, mvcc.NewRecord(r)))(t).Err)
		}
		conn, many := s.dial(t), prefixOf("k")
		many.KeysOnly = true
		for _, c := range []call{
			{kvAPI + "Range", many},
			{kvAPI + "RangeStream", many},
			{kvAPI + "Txn", txnOf(prefixOf("e"), 1)},
			{electionAPI + "Leader", &electionpb.LeaderRequest{Name: []byte("e")}},
			{leaseAPI + "LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true}},
			{leaseAPI + "LeaseLeases", &pb.LeaseLeasesRequest{}},
			{maintenanceAPI + "HashKV", &pb.HashKVRequest{}},
			{maintenanceAPI + "Alarm", &pb.AlarmRequest{}},
			{maintenanceAPI + "Status", &pb.StatusRequest{}},
		} {
			for reads := int64(0); ; reads++ {
				node.reads.Store(reads)
				err := c.run(t, conn)
				if !node.Stalled() {
					require.NoError(t, err, c.method)
					break
				}
				require.Regexp(t, "timed out|no progress", err, "%s, read %d", c.method, reads)
			}
		}
	})
}

func TestStallDoesNotSkipTheQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &seizingNode{Node: newNode(t, gatewaytest.Options{})}
		conn := startInside(t, node, gateway.Options{RequestTimeout: rigTimeout}).dial(t)
		node.reads.Store(0)
		_, err := pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{Key: []byte("k")})
		require.ErrorContains(t, err, "timed out")
	})
}

// An operator who defragments after a physical compaction expects that its space is free.
func TestPhysicalCompactionWaitsForTheDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &diskNode{Node: newNode(t, gatewaytest.Options{})}
		node.store = must.Get(mvcc.Open(node, mvcc.Options{}))(t)
		kv := pb.NewKVClient(startInside(t, node, gateway.Options{}).dial(t))
		for range 3 {
			must.Get(kv.Put(t.Context(), &pb.PutRequest{Key: []byte("k")}))(t)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		must.Get(kv.Compact(ctx, &pb.CompactionRequest{Revision: 3}))(t)
		_, err := kv.Compact(ctx, &pb.CompactionRequest{Revision: 4, Physical: true})
		assert.Equal(t, codes.DeadlineExceeded, status.Code(err), "%v", err)
	})
}

// fullNode has no space for maintenance.
type fullNode struct{ *gatewaytest.Node }

var errDiskFull = errors.New("no space left on device")

func (fullNode) Snapshot(context.Context) (mvcc.View, error) { return nil, errDiskFull }
func (fullNode) Defragment(context.Context) error            { return errDiskFull }

func TestFailedMaintenanceIsReported(t *testing.T) {
	node := newNode(t, gatewaytest.Options{})
	o := gateway.Options{SnapshotFile: func(mvcc.View, func(io.Reader, int64) error) error {
		return errDiskFull
	}}
	snapshot := call{maintenanceAPI + "Snapshot", &pb.SnapshotRequest{}}
	defragment := call{maintenanceAPI + "Defragment", &pb.DefragmentRequest{}}
	full, other := startInside(t, fullNode{node}, o).dial(t), startInside(t, node, o).dial(t)
	for what, err := range map[string]error{
		"defragmentation":        defragment.run(t, full),
		"the view of a snapshot": snapshot.run(t, full),
		"the file of a snapshot": snapshot.run(t, other),
	} {
		assert.ErrorContains(t, err, errDiskFull.Error(), what)
	}
}

// A password that cannot be hashed would stay in the log as plain text.
func TestInvalidRequestIsNotProposed(t *testing.T) {
	txn := func(ops ...*pb.RequestOp) *pb.TxnRequest { return &pb.TxnRequest{Success: ops} }
	keyless := &pb.DeleteRangeRequest{RangeEnd: []byte{0}} // it would delete all keys
	removal := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: keyless}
	tooLong := &pb.AuthUserAddRequest{Name: "u", Password: strings.Repeat("p", 73)}
	withRig(t, func(g *rig) {
		g.node.sent.Store(0)
		for _, k := range []callKind{
			{method: kvAPI + "DeleteRange", request: keyless},
			{method: kvAPI + "Range", request: &pb.RangeRequest{RangeEnd: []byte{0}}},
			{method: kvAPI + "Put", request: &pb.PutRequest{}},
			{method: kvAPI + "Txn", request: txn(putOp("k"), putOp("k"))},
			{method: kvAPI + "Txn", request: txn(&pb.RequestOp{Request: removal})},
			{method: authAPI + "UserAdd", request: tooLong},
		} {
			assert.Error(g.t, g.callGRPC(&k), "%s {%v}", k.method, k.request)
			assert.Zero(g.t, g.node.sent.Load(), "%s {%v}", k.method, k.request)
		}
	})
}

func TestSnapshotFailsIfAChunkGetsNoMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, size = 1 << 20, 1 << 19
		s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{
			MaxUnread: limit,
			SnapshotFile: func(_ mvcc.View, send func(io.Reader, int64) error) error {
				return send(strings.NewReader(strings.Repeat("s", size)), size)
			},
		})
		defer s.OccupyMemory(limit)()
		time.AfterFunc(time.Second, s.RefuseWaiting)
		err := call{maintenanceAPI + "Snapshot", &pb.SnapshotRequest{}}.run(t, s.dial(t))
		assert.ErrorContains(t, err, "too many requests")
	})
}
