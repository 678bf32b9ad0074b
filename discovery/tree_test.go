package discovery

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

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
	leader  string
	wake    chan struct{}
}

var (
	openACL    = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	privateACL = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "192.0.2.1"}}}
)

func newTestTree(t testing.TB) *testTree {
	return &testTree{t: t, tree: znode.New(znode.Options{}), changed: map[string]struct{}{}, leader: "127.0.0.1:2888", wake: make(chan struct{}, 1)}
}

func (f *testTree) apply(op proto.OpCode, body []byte) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.zxid++
	var res znode.Result
	if err := f.tree.Apply(&proto.TxnHeader{Zxid: f.zxid, Type: op, Time: 1}, body, &res); err != nil {
		f.t.Fatal(err)
	}
	if res.Err != proto.OK {
		f.t.Fatalf("%v: %v", op, res.Err)
	}
	for _, c := range res.Changes {
		f.changed[strings.Clone(c.Path)] = struct{}{}
	}
	if op == proto.OpSetACL {
		f.changed[res.Path] = struct{}{}
	}
	f.changes.Add(1)
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// create creates a znode and its missing parents.
func (f *testTree) create(path, data string) {
	f.t.Helper()
	if i := strings.LastIndexByte(path, '/'); i > 0 && !f.exists(path[:i]) {
		f.create(path[:i], "")
	}
	f.apply(proto.OpCreate, (&proto.CreateTxn{Path: path, Data: []byte(data), ACL: openACL}).Append(nil))
}

func (f *testTree) set(path, data string) {
	f.t.Helper()
	f.apply(proto.OpSetData, (&proto.SetDataTxn{Path: path, Data: []byte(data), Version: 1}).Append(nil))
}

func (f *testTree) remove(path string) {
	f.t.Helper()
	f.apply(proto.OpDelete, (&proto.DeleteTxn{Path: path}).Append(nil))
}

func (f *testTree) setACL(path string, acl []proto.ACL) {
	f.t.Helper()
	f.apply(proto.OpSetACL, (&proto.SetACLTxn{Path: path, ACL: acl, Version: 1}).Append(nil))
}

func (f *testTree) exists(path string) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.tree.Lookup(path) != nil
}

func (f *testTree) Read(read func(*znode.Tree, map[string]struct{}, bool)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	changed, all := f.changed, f.all
	f.changed, f.all = map[string]struct{}{}, false
	read(f.tree, changed, all)
}

func (f *testTree) Changed() <-chan struct{} { return f.wake }

func (f *testTree) Changes() uint64 { return f.changes.Load() }

func (f *testTree) Applied() proto.Zxid {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.zxid
}

func (f *testTree) Leader() (string, time.Duration) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.leader == "" {
		return "", 1500 * time.Millisecond
	}
	return f.leader, 0
}

func (f *testTree) ReadPoint(context.Context) error { return nil }

// unchangedTree hides the changes of a testTree from its watcher, so that a test can read it a
// second time.
type unchangedTree struct{ *testTree }

func (s unchangedTree) Read(read func(*znode.Tree, map[string]struct{}, bool)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	read(s.tree, nil, false)
}

func (f *testTree) catalog(places ...Place) (*Catalog, *updater) {
	f.t.Helper()
	c, u, err := newCatalog(f, places, zap.NewNop())
	if err != nil {
		f.t.Fatal(err)
	}
	return c, u
}

func curator(address string, port string, more ...string) string {
	return `{"name":"x","id":"i","address":"` + address + `","port":` + port + strings.Join(more, "") + `}`
}
