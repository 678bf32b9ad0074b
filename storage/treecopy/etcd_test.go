package treecopy_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"zebu/storage/treecopy"
	"zebu/test/harness/wait"
)

func dialKeys(t *testing.T, addr string, o ...grpc.DialOption) *grpc.ClientConn {
	o = append(o, grpc.WithTransportCredentials(insecure.NewCredentials()))
	conn, err := grpc.NewClient("passthrough:///"+addr, o...)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// beforeRequests calls f before each unary request. If f fails, the request is not sent.
func beforeRequests(f func(request any) error) grpc.DialOption {
	return grpc.WithUnaryInterceptor(func(
		ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
		send grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		if err := f(request); err != nil {
			return err
		}
		return send(ctx, method, request, reply, conn, o...)
	})
}

// wrapWatches passes each new watch stream through wrap.
func wrapWatches(wrap func(grpc.ClientStream) grpc.ClientStream) grpc.DialOption {
	return grpc.WithStreamInterceptor(func(
		ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		start grpc.Streamer, o ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		s, err := start(ctx, desc, conn, method, o...)
		if err != nil {
			return nil, err
		}
		return wrap(s), nil
	})
}

// openKeys opens a copy from /s to /d on one connection.
func openKeys(t *testing.T, conn *grpc.ClientConn) *treecopy.Mirror {
	m, err := treecopy.Open(t.Context(), treecopy.Options{
		Source:      treecopy.Location{Etcd: true, Root: "/s", Conn: conn},
		Destination: treecopy.Location{Etcd: true, Root: "/d", Conn: conn},
	})
	require.NoError(t, err)
	t.Cleanup(m.Close)
	return m
}

// keysWithPrefix returns the keys that begin with prefix, separated by spaces.
func keysWithPrefix(t *testing.T, addr, prefix string) string {
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true}
	r, err := pb.NewKVClient(dialKeys(t, addr)).Range(t.Context(), all)
	require.NoError(t, err)
	var keys []string
	for _, kv := range r.Kvs {
		if key := string(kv.Key); strings.HasPrefix(key, prefix) {
			keys = append(keys, key)
		}
	}
	return strings.Join(keys, " ")
}

// TestKeysAreListedAtOneRevision matters because the watch starts at that revision.
func TestKeysAreListedAtOneRevision(t *testing.T) {
	addr, write := startKeys(t, "/s/a /s/b /s/c /s/d")
	late := sync.OnceFunc(func() { write("/s/z") })
	m := openKeys(t, dialKeys(t, addr, beforeRequests(func(request any) error {
		if r, ok := request.(*pb.RangeRequest); ok && string(r.Key) == "/s/" {
			late()
		}
		return nil
	})))
	require.NoError(t, m.Copy(t.Context()))
	assert.Equal(t, "/d/a /d/b /d/c /d/d", keysWithPrefix(t, addr, "/d"))
}

func TestRefusedKeyFailsAlone(t *testing.T) {
	addr, _ := startKeys(t, "/s/a /s/b /s/c")
	isRefused := func(op *pb.RequestOp) bool { return string(op.GetRequestPut().Key) == "/d/b" }
	conn := dialKeys(t, addr, beforeRequests(func(request any) error {
		if r, ok := request.(*pb.TxnRequest); ok && slices.ContainsFunc(r.Success, isRefused) {
			return status.Error(codes.PermissionDenied, "refused")
		}
		return nil
	}))
	large := &pb.PutRequest{Key: []byte("/s/large"), Value: make([]byte, 600<<10)} // above a batch
	_, err := pb.NewKVClient(conn).Put(t.Context(), large)
	require.NoError(t, err)
	m := openKeys(t, conn)
	require.NoError(t, m.Copy(t.Context()))
	assert.EqualValues(t, 1, m.Progress().Failed)
	assert.Equal(t, "/d/a /d/c /d/large", keysWithPrefix(t, addr, "/d"))
}

func TestEachFailedRequestEndsCopyOfKeys(t *testing.T) {
	addr, write := startKeys(t, "/s/a")
	var left atomic.Int32
	m := openKeys(t, dialKeys(t, addr, beforeRequests(func(any) error {
		if left.Add(-1) == 0 {
			return status.Error(codes.Unknown, "injected")
		}
		return nil
	})))
	require.NoError(t, m.Copy(t.Context()))
	write("/s/b compact")
	for n := int32(1); ; n++ {
		left.Store(n)
		err := m.Copy(t.Context())
		if left.Load() > 0 {
			require.NoError(t, err)
			break
		}
		require.ErrorContains(t, err, "injected", "request %d", n)
	}
	assert.Equal(t, "/d/a /d/b", keysWithPrefix(t, addr, "/d"))
}

func TestPassRefusesRestoredKeys(t *testing.T) {
	src, _ := startKeys(t, "/s/a /s/lost")
	restored, _ := startKeys(t, "/s/a x x x")
	addr, set := startSwitch(t, src)
	m := open(t, treecopy.Options{Delete: true}, "etcd://"+addr+"/s", "etcd://"+src+"/d")
	require.NoError(t, m.Copy(t.Context()))
	set(restored)
	assert.ErrorIs(t, m.Copy(t.Context()), treecopy.ErrWentBack)
	assert.Equal(t, "/d/a /d/lost", keysWithPrefix(t, src, "/d"))
}

// TestRestoreTellsLostReplyFromConflict sends each transaction twice, as after a lost reply. Before
// the first, a client deletes a key that it overwrites, and writes one that it deletes.
func TestRestoreTellsLostReplyFromConflict(t *testing.T) {
	addr, write := startKeys(t, "/a/deleted /a/extra /a/written")
	conflict := sync.OnceFunc(func() { write("-/a/deleted /a/written") })
	direct := pb.NewKVClient(dialKeys(t, addr))
	conn := dialKeys(t, addr, beforeRequests(func(request any) (err error) {
		if r, ok := request.(*pb.TxnRequest); ok {
			conflict()
			_, err = direct.Txn(t.Context(), r)
		}
		return err
	}))
	var failed []string
	m, err := treecopy.OpenRestore(t.Context(), treecopy.Options{
		Source:      treecopy.Location{Root: "/a"},
		Destination: treecopy.Location{Etcd: true, Root: "/a", Conn: conn},
		Delete:      true,
		Warn:        func(path string, _ error) { failed = append(failed, path) },
	}, treecopy.Saved{Keys: savedKeys(t, "/a/deleted", "/a/missing"), Overwrite: true})
	require.NoError(t, err)
	defer m.Close()
	require.NoError(t, m.Copy(t.Context()))
	assert.Equal(t, []string{"/a/deleted", "/a/written"}, failed)
	assert.Equal(t, "/a/missing /a/written", keysWithPrefix(t, addr, "/a"))
}

func TestDestinationWithoutPrefix(t *testing.T) {
	t.Parallel()
	src, write := startKeys(t, "/s/a")
	dst, _ := startKeys(t, "own")
	run(t, treecopy.Options{Delete: true}, "etcd://"+src+"/s", "etcd://"+dst, (*treecopy.Mirror).Copy)
	assert.Equal(t, "/a own", keysWithPrefix(t, dst, ""), "a prefix has no keys without a slash")

	c, znodes := startServer(t)
	createNodes(t, c, "/b=")
	_, reported := run(t, treecopy.Options{}, znodes, "etcd://"+dst, (*treecopy.Mirror).Copy)
	assert.Empty(t, reported, "the root needs no key")

	m := open(t, treecopy.Options{}, "etcd://"+src, "etcd://"+dst)
	stop, done := follow(t, m)
	write("bare -/s/a")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, "/a /b bare own", keysWithPrefix(t, dst, ""))
}

func TestFollowKeysAfterCompaction(t *testing.T) {
	t.Parallel() // it takes a second until the watch is set again
	addr, write := startKeys(t, "/s/a /s/b")
	compacted := make(chan struct{})
	m := openKeys(t, dialKeys(t, addr, wrapWatches(func(s grpc.ClientStream) grpc.ClientStream {
		select {
		case <-compacted:
		case <-t.Context().Done():
		}
		return s
	})))
	stop, done := follow(t, m)
	write("-/s/a /s/c compact")
	close(compacted)
	wait.Until(t, "the deletion", func() bool { return m.Progress().Deleted > 0 })
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, "/d/b /d/c", keysWithPrefix(t, addr, "/d"))
}

// slowWatch holds back events until the client requests a progress notification.
type slowWatch struct {
	grpc.ClientStream
	held    context.Context
	release func()
}

func (s slowWatch) SendMsg(m any) error {
	if m.(*pb.WatchRequest).GetProgressRequest() != nil {
		s.release()
	}
	return s.ClientStream.SendMsg(m)
}

func (s slowWatch) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if len(m.(*pb.WatchResponse).Events) > 0 {
		<-s.held.Done()
	}
	return err
}

func TestStoppedFollowWaitsForEventsOfKeys(t *testing.T) {
	addr, write := startKeys(t, "/s/a")
	held, release := context.WithCancel(t.Context())
	defer release()
	stop, done := follow(t, openKeys(t, dialKeys(t, addr, wrapWatches(
		func(s grpc.ClientStream) grpc.ClientStream { return slowWatch{s, held, release} }))))
	write("/s/b")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, "/d/a /d/b", keysWithPrefix(t, addr, "/d"))
}

func TestFollowCopiesKeysBelowLeasedKeys(t *testing.T) {
	t.Parallel()
	src, write := startKeys(t, "/s/a /s/a/old")
	c, dst := startServer(t)
	conn := dialKeys(t, src)
	lease, err := pb.NewLeaseClient(conn).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 3600})
	require.NoError(t, err)
	putLeased := func(key string) {
		r := &pb.PutRequest{Key: []byte(key), Value: []byte("leased"), Lease: lease.ID}
		_, err := pb.NewKVClient(conn).Put(t.Context(), r)
		require.NoError(t, err)
	}
	putLeased("/s/b")
	putLeased("/s/e")
	m := open(t, treecopy.Options{Delete: true}, "etcd://"+src+"/s", dst+"/d")
	stop, done := follow(t, m)
	putLeased("/s/a")
	putLeased("/s/c")
	write("/s/b/new")
	write("/s/e/x/y")
	stop()
	require.NoError(t, <-done)
	want := "/d/a= /d/a/old= /d/b= /d/b/new= /d/e= /d/e/x= /d/e/x/y="
	assert.Equal(t, want, strings.Join(tree(t, c, "/d"), " "))
	assert.Zero(t, m.Progress().Failed)
	assert.Zero(t, m.Progress().Differences)
}

func TestFollowKeepsKeyThatSourceOnlyImplied(t *testing.T) {
	addr, write := startKeys(t, "/s/own/a /d/own")
	stop, done := follow(t, openKeys(t, dialKeys(t, addr)))
	write("-/s/own/a")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, "/d/own", keysWithPrefix(t, addr, "/d"))
}

func TestFollowDeletesKeyThatItHasCreated(t *testing.T) {
	addr, write := startKeys(t, "/s/a")
	stop, done := follow(t, openKeys(t, dialKeys(t, addr)))
	write("-/s/a")
	stop()
	require.NoError(t, <-done)
	assert.Empty(t, keysWithPrefix(t, addr, "/d"))
}

func TestFollowKeepsZnodeWithDataThatSourceOnlyImplied(t *testing.T) {
	src, write := startKeys(t, "/s/own/a")
	c, dst := startServer(t)
	createNodes(t, c, "/d", "/d/own=mine")
	stop, done := follow(t, open(t, treecopy.Options{}, "etcd://"+src+"/s", dst+"/d"))
	write("-/s/own/a")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, []string{"/d/own=mine"}, tree(t, c, "/d"))
}

func TestFollowDeletesOnlyImpliedZnodesThatItHasCreated(t *testing.T) {
	t.Parallel()
	for deletes, want := range map[bool][]string{
		false: {"/d/early=", "/d/late=", "/d/stays=", "/d/used=mine"},
		true:  {"/d/stays="},
	} {
		src, write := startKeys(t, "/s/stays /s/early/a /s/key /s/key/new/a /s/used /s/used/a")
		c, dst := startServer(t)
		createNodes(t, c, "/d", "/d/early", "/d/late", "/d/key")
		m := open(t, treecopy.Options{Delete: deletes}, "etcd://"+src+"/s", dst+"/d")
		stop, done := follow(t, m)
		write("-/s/used /s/late/new/a")
		wait.Until(t, "the new key", func() bool {
			return slices.Contains(tree(t, c, "/d"), "/d/late/new/a=")
		})
		_, err := c.Set(t.Context(), "/d/used", []byte("mine"), -1)
		require.NoError(t, err)
		write("-/s/early/a -/s/late/new/a -/s/key -/s/key/new/a -/s/used/a")
		stop()
		require.NoError(t, <-done)
		assert.Equal(t, want, tree(t, c, "/d"), "with Delete: %t", deletes)
		assert.Zero(t, m.Progress().Differences)
	}
}

// A key's deletion can be copied before the events of the keys below it have been handled.
func TestFollowDeletesAnEmptiedZnodeWithItsLastChild(t *testing.T) {
	t.Parallel()
	src, write := startKeys(t, "/s/stays /s/key=value")
	c, dst := startServer(t)
	createNodes(t, c, "/d", "/d/key", "/d/key/a")
	stop, done := follow(t, open(t, treecopy.Options{}, "etcd://"+src+"/s", dst+"/d"))
	await := func(node string) {
		wait.Until(t, node, func() bool { return slices.Contains(tree(t, c, "/d"), node) })
	}
	await("/d/key=value")
	write("-/s/key")
	await("/d/key=")
	write("/s/key/a=value")
	await("/d/key/a=value")
	write("-/s/key/a")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, []string{"/d/stays="}, tree(t, c, "/d"))
}

func TestRestartedFollowRemovesTheValueOfADeletedKey(t *testing.T) {
	t.Parallel()
	src, write := startKeys(t, "/s/stays /s/svc /s/svc/nodes/a")
	c, dst := startServer(t)
	require.NoError(t, open(t, treecopy.Options{}, "etcd://"+src+"/s", dst+"/d").Copy(t.Context()))
	m := open(t, treecopy.Options{}, "etcd://"+src+"/s", dst+"/d")
	stop, done := follow(t, m)
	write("/s/svc=secret")
	wait.Until(t, "the value", func() bool { return slices.Contains(tree(t, c, "/d"), "/d/svc=secret") })
	write("-/s/svc -/s/svc/nodes/a")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, []string{"/d/stays=", "/d/svc=", "/d/svc/nodes="}, tree(t, c, "/d"))
	assert.Zero(t, m.Progress().Differences+m.Progress().Kept)
}

func TestDeleteRemovesCopiesBelowALeasedKey(t *testing.T) {
	src, _ := startKeys(t, "/s/other")
	conn := dialKeys(t, src)
	lease, err := pb.NewLeaseClient(conn).LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 3600})
	require.NoError(t, err)
	_, err = pb.NewKVClient(conn).Put(t.Context(), &pb.PutRequest{Key: []byte("/s/a"), Lease: lease.ID})
	require.NoError(t, err)
	c, dst := startServer(t)
	createNodes(t, c, "/d", "/d/a", "/d/a/stale")
	m := open(t, treecopy.Options{Delete: true}, "etcd://"+src+"/s", dst+"/d")
	require.NoError(t, m.Copy(t.Context()))
	assert.Equal(t, []string{"/d/a=", "/d/other="}, tree(t, c, "/d"))
}
