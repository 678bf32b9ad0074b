package gateway_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"zebu/mvcc"
	zebu "zebu/proto"
	"zebu/quorum"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// TestLocks uses the Lock and Election services.
func TestLocks(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	conn, ctx := s.dial(t), testContext(t)
	leases, locks := pb.NewLeaseClient(conn), v3lockpb.NewLockClient(conn)
	lease := func() int64 {
		return must.Get(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60}))(t).ID
	}
	first := must.Get(locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: lease()}))(t)
	got := make(chan error, 1)
	second := lease()
	go func() {
		_, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: second})
		got <- err
	}()
	select {
	case err := <-got:
		t.Fatalf("two clients have the lock: %v", err)
	case <-time.After(50 * time.Millisecond):
	}
	must.Get(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: first.Key}))(t)
	require.NoError(t, <-got)

	elections := v3electionpb.NewElectionClient(conn)
	watching := must.Get(elections.Observe(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")}))(t)
	won := must.Get(elections.Campaign(ctx, &v3electionpb.CampaignRequest{Name: []byte("e"), Lease: lease(), Value: []byte("one")}))(t)
	r := must.Get(watching.Recv())(t)
	assert.Equal(t, "one", string(r.Kv.Value))
	must.Get(elections.Proclaim(ctx, &v3electionpb.ProclaimRequest{Leader: won.Leader, Value: []byte("two")}))(t)
	r = must.Get(watching.Recv())(t)
	assert.Equal(t, "two", string(r.Kv.Value))
	must.Get(elections.Resign(ctx, &v3electionpb.ResignRequest{Leader: won.Leader}))(t)
	_, err := elections.Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")})
	assert.Equal(t, "election: no leader", status.Convert(err).Message(),
		"leader after resigning: %v", err)
}

// TestLocksOfUsers makes two users wait for locks at the same time. Neither may read the other's
// keys, so each must wait with its own permissions.
func TestLocksOfUsers(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{Authenticator: prefixAuth{}})
	conn, ctx := s.dial(t), testContext(t)
	leases, locks := pb.NewLeaseClient(conn), v3lockpb.NewLockClient(conn)
	var held [][]byte
	waiting := make(chan error)
	for _, user := range []string{"u", "v"} {
		ctx := metadata.AppendToOutgoingContext(ctx, "token", user)
		lock := func() (*v3lockpb.LockResponse, error) {
			lease, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60})
			if err != nil {
				return nil, err
			}
			return locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(user), Lease: lease.ID})
		}
		held = append(held, must.Get(lock())(t).Key)
		go func() {
			_, err := lock()
			waiting <- err
		}()
	}
	wait.Until(t, "both callers wait", func() bool {
		select {
		case err := <-waiting:
			t.Fatalf("does not wait: %v", err)
		default:
		}
		return s.node.Status().Watches >= 2
	})
	for i, key := range held {
		ctx := metadata.AppendToOutgoingContext(ctx, "token", string("uv"[i]))
		must.Get(locks.Unlock(ctx, &v3lockpb.UnlockRequest{Key: key}))(t)
	}
	for range held {
		assert.NoError(t, <-waiting)
	}
	_, err := locks.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("u"), Lease: 1})
	assert.Error(t, err, "a client without a user got a lock")
}

func TestHealthAndReflection(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	conn, ctx := s.dial(t), testContext(t)
	h := must.Get(healthpb.NewHealthClient(conn).Check(ctx, &healthpb.HealthCheckRequest{}))(t)
	assert.Equal(t, healthpb.HealthCheckResponse_SERVING, h.Status)
	stream := must.Get(reflectionpb.NewServerReflectionClient(conn).ServerReflectionInfo(ctx))(t)
	ask := func(r *reflectionpb.ServerReflectionRequest) *reflectionpb.ServerReflectionResponse {
		t.Helper()
		require.NoError(t, stream.Send(r))
		return must.Get(stream.Recv())(t)
	}
	var services []string
	for _, service := range ask(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}}).GetListServicesResponse().GetService() {
		services = append(services, service.Name)
	}
	// A client requests the file of a service, and then all imported files, until it can resolve
	// them all.
	known := map[string]*descriptorpb.FileDescriptorProto{}
	take := func(r *reflectionpb.ServerReflectionRequest) {
		t.Helper()
		for _, b := range ask(r).GetFileDescriptorResponse().GetFileDescriptorProto() {
			file := &descriptorpb.FileDescriptorProto{}
			require.NoError(t, proto.Unmarshal(b, file))
			known[file.GetName()] = file
		}
	}
	for _, name := range []string{"etcdserverpb.KV", "etcdserverpb.Maintenance", "v3lockpb.Lock", "v3electionpb.Election", "grpc.health.v1.Health"} {
		assert.Contains(t, services, name)
		take(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: name}})
	}
	set := &descriptorpb.FileDescriptorSet{}
	for _, file := range known {
		set.File = append(set.File, file)
		for _, name := range file.Dependency {
			if known[name] == nil {
				t.Errorf("%s comes without %s", file.GetName(), name)
			}
		}
	}
	files := must.Get(protodesc.NewFiles(set))(t)
	for _, name := range []protoreflect.FullName{"etcdserverpb.KV.Txn", "etcdserverpb.KV.RangeStream", "mvccpb.KeyValue.lease", "v3electionpb.LeaderKey"} {
		_, err := files.FindDescriptorByName(name)
		assert.NoError(t, err)
	}
}

// TestManySnapshots requests more snapshots than the server makes at the same time.
func TestManySnapshots(t *testing.T) {
	begun, resume := make(chan struct{}, 100), make(chan struct{})
	write := func(_ mvcc.View, send func(io.Reader, int64) error) error {
		begun <- struct{}{}
		<-resume
		return send(bytes.NewReader(make([]byte, 512)), 512)
	}
	s := start(t, gatewaytest.Options{}, gateway.Options{SnapshotFile: write})
	ctx := testContext(t)
	const n, most = 10, 4
	done := make(chan error, n)
	for range n {
		c := s.client(t)
		go func() {
			r, err := c.Snapshot(ctx)
			if err == nil {
				_, err = readAll(r)
			}
			done <- err
		}()
	}
	for range most {
		<-begun
	}
	select {
	case <-begun:
		t.Error("too many snapshots run at the same time")
	case <-time.After(50 * time.Millisecond):
	}
	close(resume)
	for range n {
		assert.NoError(t, <-done)
	}
}

func TestSnapshot(t *testing.T) {
	data := bytes.Repeat([]byte("0123456789"), 234567)
	write := func(view mvcc.View, send func(io.Reader, int64) error) error {
		meta, err := mvcc.ReadMeta(view)
		if err != nil || meta.Revision != 2 {
			t.Errorf("meta %+v, %v; want revision 2", meta, err)
		}
		return send(bytes.NewReader(data), int64(len(data)))
	}
	s := start(t, gatewaytest.Options{}, gateway.Options{SnapshotFile: write})
	c, ctx := s.client(t), testContext(t)
	must.Get(c.Put(ctx, "k", "v"))(t)
	file := must.Get(readAll(must.Get(c.SnapshotWithVersion(ctx))(t).Snapshot))(t)
	sum := sha256.Sum256(data)
	if file != string(data)+string(sum[:]) {
		t.Errorf("%d bytes instead of %d and a sum", len(file), len(data))
	}
	stream := must.Get(pb.NewMaintenanceClient(c.ActiveConnection()).Snapshot(ctx, &pb.SnapshotRequest{}))(t)
	for left := len(data); ; {
		part, err := stream.Recv()
		if err == io.EOF {
			break
		}
		require.NoError(t, err)
		assert.LessOrEqual(t, part.Size(), 1<<20, "the message must fit a pooled buffer")
		left = max(0, left-len(part.Blob))
		if part.RemainingBytes != uint64(left) {
			t.Errorf("RemainingBytes is %d, want %d", part.RemainingBytes, left)
		}
	}
}

// Readers of lines have limits, which etcd's messages fit.
func TestSnapshotAsJSONHasShortLines(t *testing.T) {
	const size = 2 << 20
	write := func(_ mvcc.View, send func(io.Reader, int64) error) error {
		return send(bytes.NewReader(make([]byte, size)), size)
	}
	s := start(t, gatewaytest.Options{}, gateway.Options{SnapshotFile: write})
	const path = "/v3/maintenance/snapshot"
	request := must.Get(http.NewRequestWithContext(testContext(t), http.MethodPost,
		"http://"+s.addr+path, strings.NewReader("{}")))(t)
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	lines, total := bufio.NewScanner(response.Body), 0
	for lines.Scan() {
		total += len(lines.Bytes())
	}
	require.NoError(t, lines.Err())
	assert.Greater(t, total, size, "bytes in all lines")
}

// TestMemberURLs checks the client URLs of members if ClientURLs returns only some of them, and if
// it fails.
func TestMemberURLs(t *testing.T) {
	config := must.Get(quorum.ParseConfig("server.1=10.0.0.1:2888:3888;2181\nserver.2=10.0.0.2:2888:3888;2181\nserver.3=10.0.0.3:2888:3888;2181\nversion=0"))(t)
	var failure error
	ask := func(context.Context) (map[zebu.ServerID]string, error) {
		return map[zebu.ServerID]string{1: "https://one:1", 2: "http://two:2"}, failure
	}
	s := start(t, gatewaytest.Options{Config: config}, gateway.Options{ClientURLs: ask})
	c, ctx := s.client(t), testContext(t)
	_, port, _ := net.SplitHostPort(s.addr)
	for _, failure = range []error{nil, rpctypes.ErrGRPCNoLeader} {
		var got []string
		for _, m := range must.Get(c.MemberList(ctx))(t).Members {
			got = append(got, m.ClientURLs...)
		}
		assert.Equal(t, []string{"https://one:1", "http://two:2", "http://10.0.0.3:" + port}, got,
			"%v", failure)
	}
}

// TestStandaloneMember checks that a standalone server lists itself as an etcd with default flags
// does.
func TestStandaloneMember(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	members := must.Get(s.client(t).MemberList(testContext(t)))(t).Members
	require.Len(t, members, 1)
	assert.Equal(t, []string{"http://localhost:2380"}, members[0].PeerURLs)
	assert.Equal(t, []string{"http://" + s.addr}, members[0].ClientURLs)
}

// TestMembers changes the configuration of an ensemble with etcd's member calls.
func TestMembers(t *testing.T) {
	config := must.Get(quorum.ParseConfig("server.1=10.0.0.1:2888:3888;2181\nserver.2=10.0.0.2:2888:3999;2181\nserver.3=10.0.0.3:2888:3888:observer;2181\nversion=0"))(t)
	s := start(t, gatewaytest.Options{Config: config}, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	show := func(list []*pb.Member) (all []string) {
		for _, m := range list {
			all = append(all, fmt.Sprintf("%x %s %v %v", m.ID, m.Name, m.PeerURLs, m.IsLearner))
		}
		return all
	}
	check := func(what string, list []*pb.Member, want ...string) {
		t.Helper()
		if got := show(list); !slices.Equal(got, want) {
			t.Errorf("%s:\n%s\ninstead of\n%s", what, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	one, two := "1 server.1 [http://10.0.0.1:2888] false", "2 server.2 [http://10.0.0.2:2888?election=3999] false"
	three := "3 server.3 [http://10.0.0.3:2888] true"
	members := must.Get(c.MemberList(ctx))(t)
	check("at first", members.Members, one, two, three)
	_, port, _ := net.SplitHostPort(s.addr)
	assert.Equal(t, []string{"http://" + s.addr}, members.Members[0].ClientURLs)
	assert.Equal(t, []string{"http://10.0.0.2:" + port}, members.Members[1].ClientURLs)
	assert.Zero(t, members.Header.Revision)
	added := must.Get(c.MemberAddAsLearner(ctx, []string{"http://10.0.0.4:2888?client=10.0.0.4:2182"}))(t)
	check("added", added.Members, one, two, three, "4 server.4 [http://10.0.0.4:2888] true")
	assert.EqualValues(t, 4, added.Member.ID)
	promoted := must.Get(c.MemberPromote(ctx, 4))(t)
	check("promoted", promoted.Members, one, two, three, "4 server.4 [http://10.0.0.4:2888] false")
	updated := must.Get(c.MemberUpdate(ctx, 4, []string{"http://10.0.0.5:2888"}))(t)
	check("updated", updated.Members, one, two, three, "4 server.4 [http://10.0.0.5:2888] false")
	removed := must.Get(c.MemberRemove(ctx, 4))(t)
	check("removed", removed.Members, one, two, three)
	for what, err := range map[error]error{
		rpctypes.ErrMemberNotFound:   errorOf(c.MemberRemove(ctx, 4)),
		rpctypes.ErrMemberNotLearner: errorOf(c.MemberPromote(ctx, 1)),
		rpctypes.ErrPeerURLExist:     errorOf(c.MemberAdd(ctx, []string{"http://10.0.0.1:2888"})),
		rpctypes.ErrMemberBadURLs:    errorOf(c.MemberAdd(ctx, []string{"unix://somewhere"})),
		rpctypes.ErrBadLeaderTransferee: func() error {
			_, err := c.MoveLeader(ctx, 3)
			return err
		}(),
	} {
		if err == nil || err.Error() != what.Error() {
			t.Errorf("%v instead of %v", err, what)
		}
	}
	must.Get(c.MoveLeader(ctx, 2))(t)
	_, err := c.MoveLeader(ctx, 1)
	assert.EqualError(t, err, rpctypes.ErrNotLeader.Error())
}

func errorOf[T any](_ T, err error) error { return err }

// TestMetrics checks the metrics that dashboards use.
func TestMetrics(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	must.Get(c.Put(ctx, "k", "v"))(t)
	resp := must.Get(http.Get("http://" + s.addr + "/metrics"))(t)
	text := must.Get(readAll(resp.Body))(t)
	for _, line := range []string{
		"# TYPE etcd_debugging_lease_granted_total counter", "# HELP etcd_debugging_lease_total Number of leases. etcd has no such metric.",
		"test_node 1", "etcd_server_has_leader 1", "etcd_server_is_leader 1",
		`grpc_server_handled_total{grpc_code="OK",grpc_method="Put",grpc_service="etcdserverpb.KV",grpc_type="unary"} 1`,
		`grpc_server_started_total{grpc_method="Watch",grpc_service="etcdserverpb.Watch",grpc_type="bidi_stream"} 0`,
	} {
		if !slices.Contains(strings.Split(text, "\n"), line) {
			t.Errorf("no line %q in\n%s", line, text)
		}
	}
}

// TestStop stops a server while clients watch, renew leases and wait for a lock, and one connection
// is silent.
func TestStop(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	ctx := testContext(t)
	conn := s.dial(t)
	watch := must.Get(pb.NewWatchClient(conn).Watch(ctx))(t)
	keep := must.Get(pb.NewLeaseClient(conn).LeaseKeepAlive(ctx))(t)
	require.NoError(t, keep.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
	must.Get(keep.Recv())(t)
	for range 2 {
		lease := must.Get(pb.NewLeaseClient(conn).LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 60}))(t).ID
		go v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: []byte("l"), Lease: lease})
	}
	silent := must.Get(net.Dial("tcp", s.addr))(t)
	defer silent.Close()
	bounded, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	began := time.Now()
	s.Stop(bounded)
	took := time.Since(began)
	assert.LessOrEqual(t, took, testTimeout/2)
	_, err := watch.Recv()
	assert.Equal(t, codes.Unavailable, status.Code(err), "watch: %v", err)
	_, err = keep.Recv()
	assert.Equal(t, codes.Unavailable, status.Code(err), "keepalive: %v", err)
	_, err = silent.Read(make([]byte, 1))
	assert.Error(t, err, "a silent connection is still open")
	late := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	assert.NoError(t, s.Serve(late), "Serve after Stop")
	_, err = late.Accept()
	assert.ErrorIs(t, err, net.ErrClosed, "listener after Stop")
}

// TestLargeRequests checks etcd's size limits, for replicated requests and for gRPC messages.
func TestLargeRequests(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{MaxRequestBytes: 1000, MaxTxnOps: 2})
	kv, ctx := pb.NewKVClient(s.dial(t)), testContext(t)
	_, err := kv.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1000)})
	assert.EqualError(t, err, rpctypes.ErrGRPCRequestTooLarge.Error())
	_, err = kv.Put(ctx, &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1000+512<<10)})
	assert.Equal(t, codes.ResourceExhausted, status.Code(err), "a very large request: %v", err)
	body := fmt.Sprintf(`{"key": "%s"}`, strings.Repeat("QUFB", 1<<19))
	resp := must.Get(http.Post("http://"+s.addr+"/v3/kv/put", "application/json", strings.NewReader(body)))(t)
	if text := must.Get(readAll(resp.Body))(t); resp.StatusCode != http.StatusBadRequest {
		t.Errorf("a very large body: %s %s, want 400", resp.Status, text)
	}
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}}
	_, err = kv.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{op, op, op}})
	assert.EqualError(t, err, rpctypes.ErrGRPCTooManyOps.Error())
}
