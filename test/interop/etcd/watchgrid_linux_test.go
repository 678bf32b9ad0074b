package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

const (
	containerBytes         = 256 << 20
	smallValue, largeValue = 8_000, 500_000
	slowLink               = 1_000_000 // bytes per second
	bystanderPatience      = 10 * time.Second
	// usualWatchers fit into the container with one event each, so none of them may be closed.
	usualWatchers = 60
)

// manner is how the watchers of a cell behave.
type manner string

const (
	fast         manner = "fast"
	slow         manner = "slow"
	frozen       manner = "frozen"
	unread       manner = "unread" // the client keeps a lease, but does not read its watch
	resumingFast manner = "resuming fast"
	resumingSlow manner = "resuming slow"
)

func (m manner) resumes() bool { return m == resumingFast || m == resumingSlow }
func (m manner) isSlow() bool  { return m == slow || m == resumingSlow }
func (m manner) reads() bool   { return m != frozen && m != unread }

// watchCell is a group of watchers.
type watchCell struct {
	manner
	watchers   int
	keyEach    bool
	prevKV     bool
	valueBytes int
	via        string // "gRPC", "JSON", or "one connection" for all watchers
}

func (c watchCell) String() string {
	return fmt.Sprintf("%d %s,keyEach=%t,prevKV=%t,%d kB,%s",
		c.watchers, c.manner, c.keyEach, c.prevKV, c.valueBytes/1000, c.via)
}

// TestWatchGridSample has cells that take little time.
func TestWatchGridSample(t *testing.T) {
	runWatchCells(t, []watchCell{
		{unread, usualWatchers, true, true, largeValue, "gRPC"},
		{resumingSlow, usualWatchers, false, true, largeValue, "gRPC"},
	})
}

// TestWatchGrid checks that no group of watchers exceeds a container's memory, or delays others.
func TestWatchGrid(t *testing.T) {
	level.NeedLong(t)
	var cells []watchCell
	for _, m := range []manner{fast, slow, frozen, unread, resumingFast, resumingSlow} {
		for i := range 8 {
			size := []int{smallValue, largeValue}[i/4]
			cells = append(cells, watchCell{m, usualWatchers, i&1 != 0, i&2 != 0, size, "gRPC"})
		}
	}
	runWatchCells(t, append(cells, []watchCell{
		{slow, usualWatchers, true, false, largeValue, "JSON"},
		{frozen, usualWatchers, false, true, largeValue, "JSON"},
		{resumingSlow, usualWatchers, false, false, smallValue, "JSON"},
		{slow, usualWatchers, true, true, smallValue, "one connection"},
		{unread, usualWatchers, true, true, largeValue, "one connection"},
		{resumingSlow, usualWatchers, false, true, largeValue, "one connection"},
		// One event for each of these is more than the memory.
		{slow, 250, true, true, largeValue, "gRPC"},
		{frozen, 250, true, true, largeValue, "gRPC"},
		{unread, 250, true, true, largeValue, "gRPC"},
		{frozen, 250, false, true, largeValue, "gRPC"},
		{resumingSlow, 250, false, true, largeValue, "gRPC"},
	}...))
}

// TestWatchersOfAHugeRevision has slow watchers that resume before the deletion of many keys, which
// each must get in one response.
func TestWatchersOfAHugeRevision(t *testing.T) {
	level.NeedLong(t)
	runCells(t, (*watchGroup).runDeletion, []watchCell{
		{resumingSlow, usualWatchers, false, true, 1000, "gRPC"},
		{resumingSlow, usualWatchers, false, true, smallValue, "gRPC"},
		{resumingSlow, usualWatchers, false, true, smallValue, "JSON"},
	})
}

func runWatchCells(t *testing.T, cells []watchCell) { runCells(t, (*watchGroup).run, cells) }

func runCells(t *testing.T, run func(*watchGroup), cells []watchCell) {
	for _, cell := range cells {
		t.Run(cell.String(), func(t *testing.T) {
			limit := newMemoryLimit(t, containerBytes)
			e := peertest.NewEmptyEnsemble(t, "tickTime=2000", "forceSync=no")
			e.AddServer(limit)
			limit.start(withEtcd(e), 1)
			g := &watchGroup{watchCell: cell, t: t, isFree: make(chan struct{})}
			g.addr = fmt.Sprint("127.0.0.1:", e.Member(1).EtcdPort)
			g.free = sync.OnceFunc(func() { close(g.isFree) })
			defer g.free()
			limit.step("memory", func() { run(g) })
		})
	}
}

// watchGroup is a cell that runs.
type watchGroup struct {
	watchCell
	t       *testing.T
	addr    string
	conn    *grpc.ClientConn // of the writer
	isFree  chan struct{}    // closed when all clients read at full speed
	free    func()
	group   []*watcher
	version int64 // of the group's keys
	newest  int64 // revision
}

func (g *watchGroup) newLink() *link { return &link{addr: g.addr, isFree: g.isFree} }

func (g *watchGroup) key(watcher int) []byte {
	if !g.keyEach {
		watcher = 0
	}
	return fmt.Appendf(nil, "/watched/%03d", watcher)
}

func (g *watchGroup) put(key string, value []byte) int64 {
	request := &pb.PutRequest{Key: []byte(key), Value: value}
	return must.Get(pb.NewKVClient(g.conn).Put(g.t.Context(), request))(g.t).Header.Revision
}

// write gives each of the group's keys n new versions. Small values share their revision.
func (g *watchGroup) write(n int) {
	keys := 1
	if g.keyEach {
		keys = g.watchers
	}
	for range n {
		g.version++
		value, txn := valueOf(g.version, g.valueBytes), &pb.TxnRequest{}
		for i := range keys {
			put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: g.key(i), Value: value}}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
			if i == keys-1 || len(txn.Success)*g.valueBytes >= largeValue {
				g.newest = must.Get(pb.NewKVClient(g.conn).Txn(g.t.Context(), txn))(g.t).Header.Revision
				txn.Success = nil
			}
		}
	}
}

// watch opens a watch that expects the second version of a key next. conn is nil for JSON.
func (g *watchGroup) watch(l *link, conn *grpc.ClientConn, r *pb.WatchCreateRequest) *watcher {
	w := &watcher{link: l, request: r}
	w.version.Store(1)
	if conn == nil {
		w.openJSON(g.t)
	} else {
		w.openGRPC(g.t, conn)
	}
	require.True(g.t, must.Get(w.receive())(g.t).Created)
	return w
}

// watchAlone starts a healthy client's watch.
func (g *watchGroup) watchAlone(key []byte, size int) *watcher {
	l := g.newLink()
	w := g.watch(l, l.connect(g.t), &pb.WatchCreateRequest{Key: key, PrevKv: true})
	go w.read(size)
	return w
}

// openWatches opens the group's watches one after the other.
func (g *watchGroup) openWatches(from int64) {
	var l *link
	var conn *grpc.ClientConn
	for i := range g.watchers {
		if i == 0 || g.via != "one connection" {
			l = g.newLink()
			if g.isSlow() {
				l.rate = slowLink
			}
			if g.via == "one connection" {
				l.rate *= g.watchers / 2
			}
			if g.via != "JSON" {
				conn = l.connect(g.t)
			}
			if g.manner == unread {
				keepLease(g.t, conn)
			}
		}
		r := &pb.WatchCreateRequest{Key: g.key(i), PrevKv: g.prevKV, StartRevision: from}
		w := g.watch(l, conn, r)
		l.isFrozen.Store(g.manner == frozen)
		g.group = append(g.group, w)
		go func() {
			if g.manner == unread {
				<-g.isFree
			}
			w.read(g.valueBytes)
		}()
	}
}

func keepLease(t *testing.T, conn *grpc.ClientConn) {
	leases := pb.NewLeaseClient(conn)
	id := must.Get(leases.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 60}))(t).ID
	stream := must.Get(leases.LeaseKeepAlive(t.Context()))(t)
	go func() {
		for range time.Tick(time.Second) {
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // Recv returns the error
			if _, err := stream.Recv(); err != nil {
				return
			}
		}
	}()
}

// await waits until each watcher has a version or has ended, and fails for errors that are not
// excused.
func (g *watchGroup) await(
	limit time.Duration, version int64, isExcused func(error) bool, watchers ...*watcher,
) {
	g.t.Helper()
	wait.Within(g.t, limit, fmt.Sprint("version ", version), func() error {
		for i, w := range watchers {
			if got := w.version.Load(); got < version && w.err() == nil {
				return fmt.Errorf("watcher %d has version %d", i, got)
			}
		}
		return nil
	})
	for i, w := range watchers {
		if err := w.err(); isExcused == nil || !isExcused(err) {
			require.NoError(g.t, err, "watcher %d of %d", i, len(watchers))
		}
	}
}

func (g *watchGroup) compact(revision int64) {
	request := &pb.CompactionRequest{Revision: revision}
	must.Get(pb.NewKVClient(g.conn).Compact(g.t.Context(), request))(g.t)
}

func (g *watchGroup) awaitProgress(watchers ...*watcher) {
	for _, w := range watchers {
		if w.stream == nil {
			continue
		}
		before := w.progress.Load()
		ask := &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}
		require.NoError(g.t, w.stream.Send(&pb.WatchRequest{RequestUnion: ask}))
		wait.Until(g.t, "a progress reply", func() bool { return w.progress.Load() > before })
	}
}

// checkBystander checks a large event and a list of 5 MB, at the same time.
func (g *watchGroup) checkBystander(w *watcher) {
	ctx, cancel := context.WithTimeout(g.t.Context(), bystanderPatience)
	defer cancel()
	began, kv := time.Now(), pb.NewKVClient(g.newLink().connect(g.t))
	var listing errgroup.Group
	listing.Go(func() error {
		list, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("/list/"), RangeEnd: []byte("/list0")})
		assert.Len(g.t, list.GetKvs(), 10)
		return err
	})
	defer func() { assert.NoError(g.t, listing.Wait(), "the bystander's list") }()
	next := w.version.Load() + 1
	g.put("/bystander", valueOf(next, largeValue))
	g.await(bystanderPatience, next, nil, w)
	g.t.Logf("the bystander's event: %v", time.Since(began).Round(time.Millisecond))
	g.awaitProgress(w)
}

// startBystander connects, writes the list, and returns the bystander's watch.
func (g *watchGroup) startBystander() *watcher {
	g.conn = g.newLink().connect(g.t)
	for i := range 10 {
		g.put(fmt.Sprint("/list/", i), make([]byte, largeValue))
	}
	g.put("/bystander", valueOf(1, largeValue))
	return g.watchAlone([]byte("/bystander"), largeValue)
}

func (g *watchGroup) runDeletion() {
	bystander, keys := g.startBystander(), 8_000_000/g.valueBytes
	for i := range keys {
		g.put(fmt.Sprint("/deleted/", i), make([]byte, g.valueBytes))
	}
	deletion := &pb.DeleteRangeRequest{Key: []byte("/deleted/"), RangeEnd: []byte("/deleted0")}
	revision := must.Get(pb.NewKVClient(g.conn).DeleteRange(g.t.Context(), deletion))(g.t).Header.Revision
	var readers errgroup.Group
	for range g.watchers {
		l := g.newLink()
		l.rate = slowLink
		var conn *grpc.ClientConn
		if g.via != "JSON" {
			conn = l.connect(g.t)
		}
		w := g.watch(l, conn, &pb.WatchCreateRequest{
			Key:           deletion.Key,
			RangeEnd:      deletion.RangeEnd,
			PrevKv:        true,
			StartRevision: revision,
		})
		readers.Go(func() error {
			r, err := w.receive()
			if err == nil && len(r.Events) != keys {
				return fmt.Errorf("%d events, want %d; %q", len(r.Events), keys, r.CancelReason)
			}
			return err
		})
		g.checkBystander(bystander)
	}
	g.free()
	require.NoError(g.t, readers.Wait())
}

func (g *watchGroup) run() {
	bystander := g.startBystander()
	g.write(1)
	neighbour := g.watchAlone(g.key(0), g.valueBytes)

	// All watchers together get more than the container has.
	versions := 8_000_000 * usualWatchers / g.watchers / g.valueBytes
	if g.keyEach {
		versions = max(2, versions/2)
	}
	if from := g.newest + 1; g.resumes() {
		g.write(versions)
		g.openWatches(from)
	} else {
		g.openWatches(0)
		g.write(versions)
	}
	g.await(bystanderPatience, g.version, nil, neighbour)
	g.checkBystander(bystander)
	if g.reads() {
		g.checkReaders(bystander)
	} else {
		g.checkNonReaders(bystander)
	}
}

// checkReaders checks that the group gets all events, and then keeps up.
func (g *watchGroup) checkReaders(bystander *watcher) {
	g.await(time.Minute, 1+int64(largeValue/g.valueBytes), nil, g.group...)
	g.checkBystander(bystander)
	g.free()
	g.await(2*time.Minute, g.version, nil, g.group...)
	g.awaitProgress(g.group...)
	if g.watchers == usualWatchers || !g.keyEach {
		g.write(1)
		g.compact(g.newest)
		g.await(time.Minute, g.version, nil, g.group...)
	}
}

// checkNonReaders checks that the bystander survives a compaction, and that the group has no gaps
// when it reads again.
func (g *watchGroup) checkNonReaders(bystander *watcher) {
	next := bystander.version.Load() + 1
	g.compact(g.put("/bystander", valueOf(next, largeValue)))
	g.await(bystanderPatience, next, nil, bystander)
	g.free()
	mayBeClosed := g.via == "JSON" || (g.keyEach && g.watchers > usualWatchers)
	g.await(2*time.Minute, g.version, func(err error) bool {
		isClosed := status.Code(err) == codes.Unavailable || errors.Is(err, io.ErrUnexpectedEOF)
		return errors.Is(err, errWatchCompacted) || (mayBeClosed && isClosed)
	}, g.group...)
}
