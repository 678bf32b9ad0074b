package discovery

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/proto"
	"zebu/znode"
)

// testTree is a tree of znodes as a server has it.
type testTree struct {
	t       testing.TB
	changes atomic.Uint64

	mu      sync.RWMutex
	tree    *znode.Tree
	changed map[string]struct{}
	all     bool
	zxid    proto.Zxid
	wake    chan struct{}

	leaderLost time.Time // zero while there is a leader
	unsynced   bool
	syncedAt   uint64
	readIndex  func() error // nil: it succeeds immediately
}

var (
	openACL    = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	privateACL = []proto.ACL{
		{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "192.0.2.1"}},
		{Perms: proto.PermAll &^ proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}},
	}
)

func newTestTree(t testing.TB) *testTree {
	return &testTree{t: t, tree: znode.New(znode.Options{}), changed: map[string]struct{}{}, wake: make(chan struct{}, 1)}
}

func (tt *testTree) apply(op proto.OpCode, body []byte) {
	tt.t.Helper()
	tt.mu.Lock()
	defer tt.mu.Unlock()
	tt.zxid++
	var res znode.Result
	require.NoError(tt.t,
		tt.tree.Apply(&proto.TxnHeader{Zxid: tt.zxid, Type: op, Time: 1}, body, &res))
	require.Equal(tt.t, proto.OK, res.Err, "%v", op)
	for _, c := range res.Changes {
		tt.changed[strings.Clone(c.Path)] = struct{}{}
	}
	if op == proto.OpSetACL {
		tt.changed[res.Path] = struct{}{}
	}
	tt.changes.Add(1)
	select {
	case tt.wake <- struct{}{}:
	default:
	}
}

// create creates a znode and its missing parents.
func (tt *testTree) create(path, data string) {
	tt.t.Helper()
	if i := strings.LastIndexByte(path, '/'); i > 0 && !tt.exists(path[:i]) {
		tt.create(path[:i], "")
	}
	tt.apply(proto.OpCreate, (&proto.CreateTxn{Path: path, Data: []byte(data), ACL: openACL}).Append(nil))
}

func (tt *testTree) set(path, data string) {
	tt.t.Helper()
	tt.apply(proto.OpSetData, (&proto.SetDataTxn{Path: path, Data: []byte(data), Version: 1}).Append(nil))
}

func (tt *testTree) remove(path string) {
	tt.t.Helper()
	tt.apply(proto.OpDelete, (&proto.DeleteTxn{Path: path}).Append(nil))
}

func (tt *testTree) setACL(path string, acl []proto.ACL) {
	tt.t.Helper()
	tt.apply(proto.OpSetACL, (&proto.SetACLTxn{Path: path, ACL: acl, Version: 1}).Append(nil))
}

func (tt *testTree) exists(path string) bool {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	return tt.tree.Lookup(path) != nil
}

func (tt *testTree) Read(read func(*znode.Tree, map[string]struct{}, bool)) {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	changed, all := tt.changed, tt.all
	tt.changed, tt.all = map[string]struct{}{}, false
	read(tt.tree, changed, all)
}

func (tt *testTree) Changed() <-chan struct{} { return tt.wake }

func (tt *testTree) Changes() uint64 { return tt.changes.Load() }

func (tt *testTree) Applied() proto.Zxid {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	return tt.zxid
}

func (tt *testTree) Leader() (string, time.Duration) {
	tt.mu.RLock()
	defer tt.mu.RUnlock()
	if !tt.leaderLost.IsZero() {
		return "", time.Since(tt.leaderLost)
	}
	return "127.0.0.1:2888", 0
}

func (tt *testTree) setLeaderLost(at time.Time) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	tt.leaderLost = at
}

func (tt *testTree) FirstSync() (uint64, bool) { return tt.syncedAt, !tt.unsynced }

func (tt *testTree) ReadIndex(context.Context) error {
	if tt.readIndex == nil {
		return nil
	}
	return tt.readIndex()
}

// unchangedTree hides the changes of a testTree from its watcher, so that a test can read it a
// second time.
type unchangedTree struct{ *testTree }

func (u unchangedTree) Read(read func(*znode.Tree, map[string]struct{}, bool)) {
	u.mu.RLock()
	defer u.mu.RUnlock()
	read(u.tree, nil, false)
}

func (tt *testTree) catalog(places ...Place) (*Catalog, *updater) {
	tt.t.Helper()
	c, u, err := newCatalog(tt, places, zap.NewNop())
	require.NoError(tt.t, err)
	return c, u
}

func curator(address string, port string, more ...string) string {
	return `{"name":"x","id":"i","address":"` + address + `","port":` + port + strings.Join(more, "") + `}`
}
