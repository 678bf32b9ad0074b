package fault

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client/fourletter"
	"zebu/internal/dev/peertest"
	"zebu/internal/dev/wait"
	"zebu/proto"
)

// verify stops the load and checks everything. The members must agree, and their data must fit the
// answers that clients have received.
func (l *faultLoad) verify(c *peertest.FaultCluster) {
	t := l.t
	t.Helper()
	l.stop()
	awaitCommitting(t, c)
	l.verifyEphemerals(c)
	trees := make([]map[string]faultNode, len(c.Members))
	peertest.AwaitRecovery(t, "agreement of all members", func() bool {
		for i, m := range c.Members {
			var err error
			if trees[i], err = l.walk(m.Addr()); err != nil {
				t.Fatalf("member %d: %v", m.ID, err)
			}
		}
		for _, tree := range trees[1:] {
			if !maps.Equal(tree, trees[0]) {
				return false
			}
		}
		return true
	})
	if t.Failed() {
		return
	}
	l.verifyCreated(trees[0])
	l.verifyHistory()
	verifyDigests(t, c)
	t.Log(l.report())
	assert.Empty(t, l.violations, "see above")
}

// awaitCommitting waits until every member can open and close a session, which needs the leader.
// The mode of a member is not enough. After a short partition, TCP may retransmit so late that the
// link times out although the network works again. The member reports its old mode until then.
func awaitCommitting(t *testing.T, c *peertest.FaultCluster) {
	t.Helper()
	for _, m := range c.Members {
		wait.Within(t, peertest.RecoveryLimit, fmt.Sprintf("a session at member %d", m.ID), func() error {
			return peertest.WithSession(m, func(*peertest.RawClient) error { return nil })
		})
	}
}

// faultNode is the state of a node. It must be the same on every member.
type faultNode struct {
	data string
	stat proto.Stat
}

// walk reads a member's tree after a sync. It leaves out /zookeeper.
func (l *faultLoad) walk(addr string) (map[string]faultNode, error) {
	w, err := peertest.ConnectRaw(addr, sessionTimeout)
	if err != nil {
		return nil, err
	}
	defer w.Close()
	begin := l.now()
	if _, err := w.MustCall(proto.OpSync, &proto.PathRequest{Path: "/"}); err != nil {
		return nil, err
	}
	nodes := map[string]faultNode{}
	todo := []string{"/"}
	for len(todo) > 0 {
		path := todo[0]
		todo = todo[1:]
		b, err := w.MustCall(proto.OpGetData, &proto.PathWatchRequest{Path: path})
		if errors.Is(err, proto.ErrNoNode) && strings.HasPrefix(path, ephemeralDir+"/") {
			continue // its session has expired since the parent was listed
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		var n proto.GetDataResponse
		d := proto.NewDecoder(b)
		n.Decode(&d)
		nodes[path] = faultNode{string(n.Data), n.Stat}
		var key int
		if k, err := fmt.Sscanf(path, "/register%d", &key); k == 1 && err == nil {
			l.extra = append(l.extra, faultOp{client: faultClients, key: key, value: string(n.Data), mzxid: int64(n.Stat.Mzxid), call: begin, ret: l.now()})
		}
		if n.Stat.NumChildren == 0 {
			continue
		}
		if b, err = w.MustCall(proto.OpGetChildren2, &proto.PathWatchRequest{Path: path}); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		var children proto.GetChildren2Response
		d = proto.NewDecoder(b)
		children.Decode(&d)
		for _, name := range children.Children {
			if path != "/" || name != "zookeeper" {
				todo = append(todo, strings.TrimSuffix(path, "/")+"/"+strings.Clone(name))
			}
		}
	}
	_, err = w.MustCall(proto.OpCloseSession, nil)
	return nodes, err
}

// verifyEphemerals waits until exactly the live sessions have ephemeral nodes. Then it closes one
// session and checks again.
func (l *faultLoad) verifyEphemerals(c *peertest.FaultCluster) {
	t := l.t
	t.Helper()
	live := map[int64]bool{}
	for _, client := range l.clients {
		client.keepEphemeral()
		peertest.AwaitRecovery(t, "session", func() bool {
			client.keepEphemeral()
			return client.owned != 0 && client.owned == client.conn.SessionID() && client.conn.State() == zk.StateHasSession
		})
		live[client.owned] = true
	}
	await := func(what string) {
		for _, m := range c.Members {
			peertest.AwaitRecovery(t, what, func() bool {
				tree, err := l.walk(m.Addr())
				if err != nil {
					t.Fatalf("member %d: %v", m.ID, err)
				}
				owners := map[int64]bool{}
				for path, n := range tree {
					if strings.HasPrefix(path, ephemeralDir+"/") {
						owners[int64(n.stat.EphemeralOwner)] = true
					}
				}
				return maps.Equal(owners, live)
			})
		}
	}
	await("end of the ephemerals of sessions that have expired")
	first := l.clients[0]
	delete(live, first.owned)
	first.conn.Close()
	await("end of the ephemeral of a session that was closed")
}

// verifyCreated checks that all acknowledged nodes exist. It also checks that the nodes of each
// client were created in order.
func (l *faultLoad) verifyCreated(tree map[string]faultNode) {
	for _, c := range l.clients {
		for _, name := range c.created {
			if _, ok := tree[logDir+"/"+name]; !ok {
				l.reportViolation("client %d: the creation of %s was acknowledged, and it is gone", c.id, name)
			}
		}
		var last proto.Zxid
		for _, path := range slices.Sorted(maps.Keys(tree)) {
			if strings.HasPrefix(path, fmt.Sprintf("%s/%d-", logDir, c.id)) {
				if z := tree[path].stat.Czxid; z <= last {
					l.reportViolation("client %d: %s was created by %v, before the one sent before it, by %v", c.id, path, z, last)
				} else {
					last = z
				}
			}
		}
	}
}

// verifyHistory checks the reads and writes of registers.
func (l *faultLoad) verifyHistory() {
	history := slices.Clone(l.extra)
	for _, c := range l.clients {
		history = append(history, c.ops...)
	}
	versions := make([][]int64, faultKeys) // zxids of all known writes, by register
	for _, op := range history {
		if op.mzxid != 0 {
			versions[op.key] = append(versions[op.key], op.mzxid)
		}
	}
	for k := range versions {
		slices.Sort(versions[k])
		versions[k] = slices.Compact(versions[k])
	}
	for _, c := range l.clients {
		l.verifySession(c, versions)
	}
	if result := linearizable(history); result != porcupine.Ok {
		l.reportViolation("the history is not linearizable: %v", result)
	}
}

// verifySession checks that a session never reads older data than it has seen before, in any
// register.
func (l *faultLoad) verifySession(c *faultClient, versions [][]int64) {
	var session, seen, wrote int64
	for _, op := range c.ops {
		if op.mzxid == 0 {
			continue
		}
		if op.session != session {
			session, seen = op.session, 0
		}
		if op.write {
			if op.mzxid <= wrote {
				l.reportViolation("client %d: write %s has zxid %#x, the one before %#x", c.id, op.value, op.mzxid, wrote)
			}
			wrote = op.mzxid
		} else {
			later, _ := slices.BinarySearch(versions[op.key], op.mzxid+1)
			if later < len(versions[op.key]) && versions[op.key][later] <= seen {
				l.reportViolation("client %d, session %#x: saw %#x, then %s of %#x in register %d, which %#x had replaced", c.id, session, seen, op.value, op.mzxid,
					op.key, versions[op.key][later])
			}
		}
		if op.session != 0 {
			seen = max(seen, op.mzxid)
		}
	}
}

// linearizable checks each register separately. It uses all writes, and the reads after a sync. If
// the result of a write is unknown and no client has read it, it may never have happened, so it is
// left out. If a client has read it, it must have happened before that read returned.
func linearizable(history []faultOp) porcupine.CheckResult {
	read := map[string]int64{} // value -> end of the first read that returned it
	for _, op := range history {
		if before, ok := read[op.value]; !op.write && (!ok || op.ret < before) {
			read[op.value] = op.ret
		}
	}
	var ops []porcupine.Operation
	for _, op := range history {
		if op.plain {
			continue
		}
		if op.write && op.ret == never {
			first, ok := read[op.value]
			if !ok {
				continue
			}
			op.ret = first
		}
		ops = append(ops, porcupine.Operation{ClientId: op.client, Input: op, Call: op.call, Return: op.ret})
	}
	model := porcupine.Model{
		Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
			byKey := make([][]porcupine.Operation, faultKeys)
			for _, o := range history {
				key := o.Input.(faultOp).key
				byKey[key] = append(byKey[key], o)
			}
			return byKey
		},
		Init: func() any { return "" },
		Step: func(state, input, _ any) (bool, any) {
			op := input.(faultOp)
			if op.write {
				return true, op.value
			}
			return state == op.value, state
		},
	}
	return porcupine.CheckOperationsTimeout(model, ops, time.Minute)
}

// verifyDigests compares the digests of all members. No member may have found a difference between
// its own digest and the leader's.
func verifyDigests(t *testing.T, c *peertest.FaultCluster) {
	t.Helper()
	at := map[string]string{}
	for _, m := range c.Members {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		monitor, err := fourletter.Ask(ctx, m.Addr(), "mntr")
		require.NoError(t, err)
		if !strings.Contains(monitor, "zk_digest_mismatches_count\t0\n") {
			t.Errorf("member %d reports digest mismatches:\n%s", m.ID, monitor)
		}
		hash, err := fourletter.Ask(ctx, m.Addr(), "hash")
		// The member has just answered mntr, so it does not refuse connections. Only every 128th
		// zxid is recorded. A member that has received fewer transactions after a snapshot has
		// none, and sends an empty answer.
		if err != nil && !errors.Is(err, fourletter.ErrNoAnswer) {
			t.Fatal(err)
		}
		for line := range strings.Lines(hash) {
			zxid, digest, _ := strings.Cut(line, ": ")
			if other, ok := at[zxid]; ok && other != digest {
				t.Errorf("digest at %s: %s and %s", zxid, other, digest)
			}
			at[zxid] = digest
		}
	}
	assert.NotEmpty(t, at, "no member has kept a digest")
}

// TestFaultChecks tests the checks with wrong histories.
func TestFaultChecks(t *testing.T) {
	w := func(value string, call, ret int64) faultOp {
		return faultOp{write: true, value: value, call: call, ret: ret}
	}
	r := func(value string, call, ret int64) faultOp { return faultOp{value: value, call: call, ret: ret} }
	tests := []struct {
		name    string
		history []faultOp
		want    porcupine.CheckResult
	}{
		{"lost write", []faultOp{w("a", 1, 2), r("", 3, 4)}, porcupine.Illegal},
		{"stale read", []faultOp{w("a", 1, 2), w("b", 3, 4), r("a", 5, 6)}, porcupine.Illegal},
		{"unknown, never seen", []faultOp{w("a", 1, 2), w("b", 3, never), r("a", 5, 6)}, porcupine.Ok},
		{"unknown, seen", []faultOp{w("a", 1, 2), w("b", 3, never), r("a", 5, 6), r("b", 7, 8)}, porcupine.Ok},
		{"unknown, seen and gone", []faultOp{w("a", 1, 2), w("b", 3, never), r("b", 5, 6), r("a", 7, 8)}, porcupine.Illegal},
	}
	for _, tt := range tests {
		assert.Equal(t, tt.want, linearizable(tt.history), tt.name)
	}
	l := &faultLoad{}
	versions := [][]int64{{1, 5}, {3}}
	l.verifySession(&faultClient{ops: []faultOp{{session: 1, key: 0, mzxid: 1}, {session: 1, key: 1, mzxid: 3}, {session: 1, key: 0, mzxid: 5}}}, versions)
	l.verifySession(&faultClient{ops: []faultOp{{session: 1, key: 0, mzxid: 5}, {session: 2, key: 0, mzxid: 1}}}, versions)
	assert.Empty(t, l.violations, "sessions in order")
	l.verifySession(&faultClient{ops: []faultOp{{session: 1, key: 0, mzxid: 5}, {session: 1, key: 0, mzxid: 1}}}, versions)
	assert.Len(t, l.violations, 1, "a session that reads an older version")
}
