package replica_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/election"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/zab"
)

// tickTime is that of every cluster.
const tickTime proto.Millis = 2000

// cluster is a small ensemble in memory, usually of three. Its network and its disks take no time.
// A member runs only after an input, once a tick, and when it has asked to be woken. So a test can
// tell exactly when something happens.
type cluster struct {
	t      *testing.T
	now    proto.Millis
	config *quorum.Config
	adjust []func(*nodeOptions)
	nodes  map[proto.ServerID]*node
	inputs []func()
	stores map[*mvcc.Store]*mvcc.Memory

	// Messages between these servers get lost, on election connections or on quorum links.
	meshCut, linkCut map[route]bool
	// filter may change a packet on a link. If it returns false, the packet gets lost.
	filter func(from, to proto.ServerID, p *proto.QuorumPacket) bool
	// hidesLineages removes them from notifications, as releases up to 0.9.0 send none.
	hidesLineages bool
}

type route struct{ from, to proto.ServerID }

// nodeOptions are what a member starts with.
type nodeOptions struct {
	replica.MemberOptions
	replica replica.Options
	disk    replica.Disk
	url     string
	master  proto.ServerID // it connects to this server instead of the leader

	load func(*replica.Replica) // gives it its state before the start; may be nil
}

// node is a member with its [replica.MemberIO].
type node struct {
	*replica.Member
	cluster *cluster
	id      proto.ServerID
	o       nodeOptions
	r       *replica.Replica
	io      replica.MemberIO
	wake    proto.Millis

	frozen    bool // it gets neither inputs nor the time
	mayFail   bool // an error of Run stops only this member, and not the test
	accepts   bool // learners can connect
	dials     bool
	links     map[proto.ServerID]*quorumLink
	diskHangs bool
	unwritten []zab.Write
	snapshots []replica.Snapshot // are not sent yet

	// What it has done.
	failure       error
	ends          []error // why its roles have ended
	refusals      []error // why it has not taken snapshots
	drops         []zab.Drop
	sent          []zab.Message
	notifications []election.Message
	outputs       []replica.Output
	calls         []*replica.Call // have been answered
}

type quorumLink struct{ learner proto.ServerID }

// configWith returns a configuration with a server for each letter: v is a voter, o an observer.
func configWith(t *testing.T, kinds string) *quorum.Config {
	t.Helper()
	var text strings.Builder
	for i, kind := range kinds {
		role := map[rune]string{'v': "participant", 'o': "observer"}[kind]
		fmt.Fprintf(&text, "server.%d=host%d:1:2:%s;3\n", i+1, i+1, role)
	}
	config, err := quorum.ParseConfig(text.String())
	require.NoError(t, err)
	return config
}

// stoppedCluster returns an ensemble of which no server has started.
func stoppedCluster(t *testing.T, kinds string, adjust ...func(*nodeOptions)) *cluster {
	return &cluster{
		t:       t,
		now:     10 * tickTime,
		config:  configWith(t, kinds),
		adjust:  adjust,
		nodes:   map[proto.ServerID]*node{},
		stores:  map[*mvcc.Store]*mvcc.Memory{},
		meshCut: map[route]bool{},
		linkCut: map[route]bool{},
	}
}

// servingCluster returns an ensemble that serves. Its last voter leads.
func servingCluster(t *testing.T, kinds string, adjust ...func(*nodeOptions)) *cluster {
	t.Helper()
	e := stoppedCluster(t, kinds, adjust...)
	for i := range e.config.Members {
		e.add(e.config.Members[i].ID)
	}
	e.pass(tickTime)
	e.wantLeader(proto.ServerID(strings.LastIndex(kinds, "v")+1), e.ids()...)
	return e
}

// restarted gives a server the epoch files of an unused ensemble. A first start needs all voters.
func restarted(o *nodeOptions) { o.disk.AcceptedEpoch, o.disk.CurrentEpoch = 1, 1 }

// withoutHeartbeats gives the named servers the timing of ZooKeeper.
func withoutHeartbeats(ids ...proto.ServerID) func(*nodeOptions) {
	return func(o *nodeOptions) { o.FastFailover = !slices.Contains(ids, o.ID) }
}

func (e *cluster) ids() []proto.ServerID { return slices.Sorted(maps.Keys(e.nodes)) }

// add makes an empty server, which runs when the inputs are handled next.
func (e *cluster) add(id proto.ServerID) *node {
	var o nodeOptions
	o.ID, o.Committed, o.Reconfig, o.FastFailover = id, e.config, true, true
	o.Timing = zab.Timing{Tick: tickTime, InitLimit: 10, SyncLimit: 5}
	o.disk.Log = zab.NewCommitLog(100)
	o.replica = replica.Options{ServerID: id, Tick: tickTime, MaxSessionTimeout: 40000, Etcd: true}
	o.replica.Znode.Reconfig = true
	for _, adjust := range e.adjust {
		adjust(&o)
	}
	n := &node{cluster: e, id: id, o: o, links: map[proto.ServerID]*quorumLink{}}
	n.io = nodeIO{n}
	n.r = replica.New(o.replica)
	if o.load != nil {
		o.load(n.r)
	}
	if o.replica.Etcd {
		n.r.AttachEtcd(e.open(new(mvcc.Memory)))
	}
	n.Member = replica.NewMember(o.MemberOptions, n.r, o.disk)
	n.SetClientURL(o.url)
	e.nodes[id] = n
	n.r.Advance(replica.Clock{Mono: e.now, Wall: e.now})
	n.Start()
	n.post(func() {})
	return n
}

func (e *cluster) open(memory *mvcc.Memory) *mvcc.Store {
	store, err := mvcc.Open(memory, mvcc.Options{})
	require.NoError(e.t, err)
	e.stores[store] = memory
	return store
}

// settle handles inputs until there are none left.
func (e *cluster) settle() {
	for handled := 0; len(e.inputs) > 0; handled++ {
		if handled > 100_000 {
			e.t.Fatal("got inputs without end, want the members to wait")
		}
		next := e.inputs[0]
		e.inputs = e.inputs[1:]
		next()
	}
}

// pass lets d milliseconds pass.
func (e *cluster) pass(d proto.Millis) { e.await(d, func() bool { return false }) }

// await lets time pass until done is true, and returns how much has passed. It stops at the limit.
func (e *cluster) await(limit proto.Millis, done func() bool) proto.Millis {
	start := e.now
	for e.settle(); !done() && e.now < start+limit; e.settle() {
		next := min(start+limit, (e.now/tickTime+1)*tickTime)
		for _, n := range e.nodes {
			if n.wake != 0 && !n.frozen {
				next = min(next, max(n.wake, e.now+1))
			}
		}
		e.now = next
		for _, id := range e.ids() {
			if n := e.nodes[id]; e.now%tickTime == 0 {
				n.post(n.Tick)
			} else if n.wake != 0 && n.wake <= e.now {
				n.post(func() {})
			}
		}
	}
	return e.now - start
}

// wantAfter checks that done becomes true within the given range of time from now.
func (e *cluster) wantAfter(what string, earliest, latest proto.Millis, done func() bool) {
	e.t.Helper()
	if got := e.await(latest+5*tickTime, done); got < earliest || got > latest {
		e.t.Fatalf("%s: got %v after %d ms, want true after %d to %d ms", what, done(), got,
			earliest, latest)
	}
}

// wantLeader checks that the servers serve with a leader.
func (e *cluster) wantLeader(leader proto.ServerID, ids ...proto.ServerID) {
	e.t.Helper()
	for _, id := range ids {
		if n := e.nodes[id]; !n.Serving() || n.Leader() != leader {
			e.t.Fatalf("server %d: got leader %d, serving %v, ends %v; want it to serve with %d",
				id, n.Leader(), n.Serving(), n.ends, leader)
		}
	}
}

// wantNoEnd checks that no role of the servers has ended.
func (e *cluster) wantNoEnd(ids ...proto.ServerID) {
	e.t.Helper()
	for _, id := range ids {
		if ends := e.nodes[id].ends; len(ends) > 0 {
			e.t.Fatalf("server %d: got the ends of roles %v, want none", id, ends)
		}
	}
}

// cutBetween makes the messages between a server and some others get lost.
func cutBetween(cut map[route]bool, id proto.ServerID, others ...proto.ServerID) {
	for _, other := range others {
		cut[route{id, other}], cut[route{other, id}] = true, true
	}
}

// post queues an input.
func (n *node) post(input func()) {
	e := n.cluster
	e.inputs = append(e.inputs, func() {
		if n.frozen {
			return
		}
		n.Advance(replica.Clock{Mono: e.now, Wall: e.now})
		input()
		var err error
		n.wake, err = n.Run(n.io)
		if err != nil && n.mayFail {
			n.failure, n.frozen = err, true
			return
		}
		require.NoError(e.t, errors.Join(err, n.CheckInvariants()), "server %d", n.id)
		n.calls = append(n.calls, n.r.TakeCalls()...)
	})
}

// do passes in an input, and handles all that follows from it at once.
func (n *node) do(input func()) {
	n.post(input)
	n.cluster.settle()
}

func (n *node) call(c replica.Call) *replica.Call {
	n.do(func() { n.Call(&c) })
	return &c
}

// wantAnswer checks that a call has been answered, with this error or nil.
func (n *node) wantAnswer(c *replica.Call, want error) {
	n.cluster.t.Helper()
	if answered := slices.Contains(n.calls, c); !answered || !errors.Is(c.Err, want) {
		n.cluster.t.Fatalf("server %d, call %d: got answered %v with %v, want an answer with %v",
			n.id, c.Kind, answered, c.Err, want)
	}
}

func (n *node) propose(request mvcc.Message) *replica.Call {
	record, err := mvcc.NewRecord(request).Encode()
	require.NoError(n.cluster.t, err)
	return n.call(replica.Call{Kind: replica.Propose, Record: record})
}

func (n *node) put() *replica.Call {
	return n.propose(&pb.PutRequest{Key: []byte("key"), Value: []byte("the value")})
}

// connect opens a session, which is a write.
func (n *node) connect() *replica.Conn {
	c := &replica.Conn{}
	request := proto.ConnectRequest{Timeout: 30000, ReadOnly: true}
	n.do(func() { n.r.Connect(c, &request, n.cluster.now) })
	return c
}

func (n *node) hasClosed(c *replica.Conn) bool {
	closes := func(o replica.Output) bool { return o.Conn == c && o.Close }
	return slices.ContainsFunc(n.outputs, closes)
}

func (n *node) hasEnded() bool { return len(n.ends) > 0 }

// wantEnd checks the text of the reason why the first role has ended.
func (n *node) wantEnd(text string) {
	n.cluster.t.Helper()
	if !n.hasEnded() || !strings.Contains(fmt.Sprint(n.ends[0]), text) {
		n.cluster.t.Fatalf("server %d: got the ends of roles %v, want first %q", n.id, n.ends, text)
	}
}

// wantDrop checks that the last link that the member has closed is this one, and the reason.
func (n *node) wantDrop(id proto.ServerID, text string) {
	n.cluster.t.Helper()
	last := len(n.drops) - 1
	if last < 0 || n.drops[last].ID != id || !strings.Contains(n.drops[last].Err.Error(), text) {
		n.cluster.t.Fatalf("server %d: got the closed links %v, want that of %d for %q",
			n.id, n.drops, id, text)
	}
}

// count returns how many packets of a type the member has sent to a server.
func (n *node) count(kind proto.PacketType, to proto.ServerID) (count int) {
	for _, m := range n.sent {
		if m.Packet.Type == kind && m.To == to {
			count++
		}
	}
	return count
}

// heartbeats returns those that the member has sent to a server.
func (n *node) heartbeats(to proto.ServerID) (all []proto.Heartbeat) {
	for _, m := range n.notifications {
		if m.Heartbeat != nil && m.To == to {
			all = append(all, *m.Heartbeat)
		}
	}
	return all
}

func (n *node) lastHeartbeat(to proto.ServerID) proto.Heartbeat {
	all := n.heartbeats(to)
	if len(all) == 0 {
		n.cluster.t.Fatalf("server %d: got no heartbeat to %d, want one", n.id, to)
	}
	return all[len(all)-1]
}

// peer returns the name under which a learner knows the server at the other end of its link.
func (n *node) peer(id proto.ServerID) proto.ServerID {
	if id == n.o.master {
		return n.Leader()
	}
	return id
}

// hangUp closes a link. Only the other end is told, after what is on its way.
func (n *node) hangUp(id proto.ServerID) {
	link, other := n.links[id], n.cluster.nodes[id]
	delete(n.links, id)
	if link == nil || n.cluster.linkCut[route{n.id, id}] {
		return
	}
	other.post(func() {
		if other.links[n.id] == link {
			delete(other.links, n.id)
			other.LinkDown(other.peer(n.id), io.EOF)
		}
	})
}

// breakLink closes a link, and tells both ends.
func (n *node) breakLink(id proto.ServerID) {
	n.do(func() {
		n.hangUp(id)
		n.LinkDown(n.peer(id), io.EOF)
	})
}

// dial connects the learners that wait for a server which accepts them now.
func (e *cluster) dial() {
	for _, id := range e.ids() {
		n := e.nodes[id]
		to := e.nodes[n.Leader()]
		if n.o.master != 0 {
			to = e.nodes[n.o.master]
		}
		if !n.dials || to == nil || !to.accepts || to.frozen || e.linkCut[route{id, to.id}] {
			continue
		}
		link := &quorumLink{learner: id}
		n.dials, n.links[to.id], to.links[id] = false, link, link
		to.post(func() { to.LinkUp(id) })
		n.post(func() { n.LinkUp(n.Leader()) })
	}
}

// write completes the writes so far, unless the disk hangs.
func (n *node) write() {
	if n.diskHangs {
		return
	}
	for _, w := range n.unwritten {
		n.post(func() {
			if w.Kind == zab.AppendTxn {
				n.Synced(w.Txn.Zxid)
			} else {
				n.DiskWriteDone(nil)
			}
		})
	}
	n.unwritten = nil
}

func (n *node) repairDisk() {
	n.diskHangs = false
	n.do(n.write)
}

// nodeIO is the [replica.MemberIO] of a node.
type nodeIO struct{ n *node }

func (o nodeIO) SendNotifications(messages []election.Message) error {
	n, e := o.n, o.n.cluster
	for _, m := range messages {
		if m.Heartbeat != nil {
			h := *m.Heartbeat
			h.Unreachable = slices.Clone(h.Unreachable)
			m.Heartbeat = &h
		}
		if e.hidesLineages {
			m.Notification.Recovery.Lineage = ""
		}
		n.notifications = append(n.notifications, m)
		switch to := e.nodes[m.To]; {
		case to == nil || e.meshCut[route{n.id, m.To}]:
		case m.Heartbeat != nil:
			to.post(func() { to.HandleHeartbeat(n.id, m.Heartbeat) })
		default:
			to.post(func() { _ = to.HandleNotification(n.id, &m.Notification) })
		}
	}
	return nil
}

func (o nodeIO) SendMessages(messages []zab.Message) error {
	n, e := o.n, o.n.cluster
	for _, m := range messages {
		if n.o.master != 0 {
			m.To = n.o.master
		}
		m.Packet.Data = slices.Clone(m.Packet.Data)
		n.sent = append(n.sent, m)
		link, to := n.links[m.To], e.nodes[m.To]
		load := func() {}
		if m.Packet.Type == proto.PacketSnap {
			load = n.sendSnapshot(to, m.Packet.Zxid)
		}
		lost := link == nil || e.linkCut[route{n.id, m.To}]
		if lost || (e.filter != nil && !e.filter(n.id, m.To, &m.Packet)) {
			continue
		}
		to.post(func() {
			if to.links[n.id] == link {
				to.Recv(to.peer(n.id), m.Packet)
				load()
			}
		})
		if m.EndsBatch {
			n.post(func() { n.BatchSent(m.To) })
		}
	}
	return nil
}

// sendSnapshot copies the state for a learner. It returns the input with which that loads it.
func (n *node) sendSnapshot(to *node, z proto.Zxid) func() {
	e := n.cluster
	n.snapshots = append(n.snapshots, n.TakeSnapshots()...)
	s := n.snapshots[0]
	n.snapshots = n.snapshots[1:]
	var tree bytes.Buffer
	require.NoError(e.t, storage.EncodeSnapshot(&tree, s.Image))
	loader := to.NewLoader()
	require.NoError(e.t, storage.DecodeSnapshot(&tree, loader))
	if s.Etcd {
		memory := e.stores[n.r.Etcd()]
		for _, b := range s.Batches {
			memory.Commit(b)
			n.r.Etcd().BatchCommitted(b)
		}
		loader.Etcd = e.open(memory.Copy())
		for _, txn := range s.Tail {
			_, err := loader.Etcd.Apply(txn.Zxid, txn.Record)
			require.NoError(e.t, err)
		}
	}
	return func() {
		if err := to.SnapshotLoaded(loader, z); err != nil {
			to.refusals = append(to.refusals, err)
			to.hangUp(n.id)
			to.LinkDown(to.peer(n.id), err)
		}
	}
}

func (o nodeIO) SetRole(role *replica.Role) error {
	n := o.n
	for _, id := range slices.Sorted(maps.Keys(n.links)) {
		n.hangUp(id)
	}
	if role.State == proto.Looking {
		n.ends = append(n.ends, role.Err)
	}
	n.accepts = role.State == proto.Leading
	n.dials = role.State == proto.Following || role.State == proto.Observing
	n.cluster.dial()
	return nil
}

func (o nodeIO) ServeObservers() error {
	o.n.accepts = true
	o.n.cluster.dial()
	return nil
}

func (o nodeIO) CloseLink(d zab.Drop) error {
	o.n.drops = append(o.n.drops, d)
	o.n.hangUp(d.ID)
	return nil
}

func (o nodeIO) Write(writes []zab.Write) error {
	o.n.unwritten = append(o.n.unwritten, writes...)
	o.n.write()
	return nil
}

func (o nodeIO) Deliver() (err error) {
	for more := true; more && err == nil; {
		more, err = o.n.Deliver(100)
	}
	outputs, _ := o.n.r.Outputs()
	o.n.outputs = append(o.n.outputs, outputs...)
	o.n.r.LendBuffer(nil)
	return err
}

func (o nodeIO) QueryLog(q zab.LogQuery) error {
	o.n.post(func() { o.n.LogQueryResult(q, zab.LogAnswer{}) }) // the log has been purged
	return nil
}

func (nodeIO) SetConfig(*quorum.Config) error { return nil }
