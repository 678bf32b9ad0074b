package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// durableClient is a session that survives every crash. Only this client writes to its subtree.
type durableClient struct {
	dir   string
	w     *peertest.RawClient
	rand  *rand.Rand
	tree  *durableTree // the tree after all acknowledged writes
	sent  []durableOp  // all writes of this round, in order
	zxids []proto.Zxid // zxids of the acknowledged writes, which are the first ones in sent
	total int
}

// TestKill repeatedly kills a server under load at a random time, and restarts it with the same
// data. After each restart, all acknowledged writes must exist. Other writes may exist only if all
// writes before them do. Sessions and their ephemeral nodes must survive.
func TestKill(t *testing.T) {
	rounds := 15
	if level.Long() {
		rounds = 200
	}
	if s := os.Getenv("INTEROP_ROUNDS"); s != "" {
		rounds, _ = strconv.Atoi(s)
	}
	seed := uint64(1)
	if s := os.Getenv("INTEROP_SEED"); s != "" {
		seed, _ = strconv.ParseUint(s, 10, 64)
	}
	t.Logf("again with INTEROP_SEED=%d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	var factory peers.Factory = peertest.Zebu(t)
	if os.Getenv("INTEROP_ONLY") == "apache" {
		factory = peertest.Apache39(t)
	}
	config := peers.Config{
		Dir:        t.TempDir(),
		Extra:      []string{"tickTime=2000", "maxSessionTimeout=600000", "autopurge.purgeInterval=0"},
		Properties: []string{"zookeeper.snapCount=2000", "zookeeper.preAllocSize=256", "zookeeper.extendedTypesEnabled=true"},
	}
	clients := make([]*durableClient, 4)
	for i := range clients {
		clients[i] = &durableClient{dir: fmt.Sprintf("/c%d", i), rand: rand.New(rand.NewPCG(seed, uint64(i+1)))}
	}
	for round := range rounds {
		s, err := peers.Start(t.Context(), factory, config)
		require.NoError(t, err, "round %d", round)
		if err := durableRound(t.Context(), s, clients, r); err != nil {
			s.Kill()
			t.Fatalf("round %d: %v\nits log ends:\n%s", round, err, s.LogTail(20))
		}
	}
	total := 0
	for _, c := range clients {
		total += c.total
	}
	t.Logf("%d rounds, %d acknowledged writes", rounds, total)
}

// durableRound checks the data, starts the load and kills the server.
func durableRound(ctx context.Context, s *peers.Server, clients []*durableClient, r *rand.Rand) error {
	for _, c := range clients {
		if err := c.resume(s.Addr); err != nil {
			return err
		}
	}
	g, _ := errgroup.WithContext(ctx)
	killed := make(chan struct{})
	for _, c := range clients {
		g.Go(func() error { return c.load(killed) })
	}
	time.AfterFunc(time.Duration(r.IntN(250))*time.Millisecond, func() {
		close(killed)
		s.Kill()
	})
	if err := g.Wait(); err != nil {
		return err
	}
	<-s.Done()
	return nil
}

// resume resumes the session and checks the data. The first call opens the session and creates its
// nodes.
func (c *durableClient) resume(addr string) error {
	if c.w == nil {
		w, err := peertest.ConnectRaw(addr, 10*time.Minute)
		if err != nil {
			return err
		}
		c.w, c.tree = w, &durableTree{nodes: map[string]durableNode{}}
		if _, err := w.Create(c.dir, "", 0, peertest.OpenACL); err != nil {
			return err
		}
		_, err = w.Create("/ephemeral"+c.dir[1:], "", proto.Ephemeral, peertest.OpenACL)
		return err
	}
	c.w.Close()
	w, err := peertest.ResumeRaw(addr, c.w)
	if err != nil {
		return fmt.Errorf("%s: resume after zxid %v: %w", c.dir, c.w.LastZxid, err)
	}
	w.Xid = c.w.Xid
	c.w = w
	got, err := c.read()
	if err != nil {
		return err
	}
	return c.check(got)
}

// read reads the client's subtree and checks its ephemeral node.
func (c *durableClient) read() (*durableTree, error) {
	got := &durableTree{nodes: map[string]durableNode{}}
	b, err := c.w.MustCall(proto.OpGetChildren2, &proto.PathWatchRequest{Path: c.dir})
	if err != nil {
		return nil, err
	}
	var children proto.GetChildren2Response
	d := proto.NewDecoder(b)
	children.Decode(&d)
	// The cversion in the protocol counts creations and deletions.
	got.creations = (children.Stat.Cversion + children.Stat.NumChildren) / 2
	for _, name := range children.Children {
		b, err := c.w.MustCall(proto.OpGetData, &proto.PathWatchRequest{Path: c.dir + "/" + name})
		if err != nil {
			return nil, fmt.Errorf("%s/%s: %w", c.dir, name, err)
		}
		var n proto.GetDataResponse
		d := proto.NewDecoder(b)
		n.Decode(&d)
		got.nodes[strings.Clone(name)] = durableNode{data: string(n.Data), version: n.Stat.Version, mzxid: n.Stat.Mzxid}
	}
	b, err = c.w.MustCall(proto.OpExists, &proto.PathWatchRequest{Path: "/ephemeral" + c.dir[1:]})
	if err != nil {
		return nil, fmt.Errorf("the ephemeral: %w", err)
	}
	var st proto.Stat
	d = proto.NewDecoder(b)
	st.Decode(&d)
	if st.EphemeralOwner != c.w.ConnectResponse.SessionID {
		return nil, fmt.Errorf("the ephemeral belongs to %v, not to %v", st.EphemeralOwner, c.w.ConnectResponse.SessionID)
	}
	return got, nil
}

// check compares the server's data with the model after each possible number of writes. This number
// must be at least that of the acknowledged writes.
func (c *durableClient) check(got *durableTree) error {
	state := c.tree
	for k := len(c.zxids); ; k++ {
		if state.same(got) {
			// Now the zxids of the other writes are known as well.
			state.nodes = got.nodes
			c.tree, c.sent, c.zxids = state, nil, nil
			return nil
		}
		if k == len(c.sent) {
			return fmt.Errorf("%s: %d writes were sent, %d acknowledged; no prefix with all acknowledged writes gives the server's state\n"+
				"want at least %v\n got %v", c.dir, len(c.sent), len(c.zxids), c.tree, got)
		}
		if k == len(c.zxids) {
			state = state.clone()
		}
		state.apply(c.sent[k], 0)
	}
}

// durableDepth is the number of writes in flight on each connection.
const durableDepth = 32

// load keeps writes in flight until the kill. A broken connection is an error if no
// server was killed.
func (c *durableClient) load(killed <-chan struct{}) error {
	broken := func(err error) error {
		select {
		case <-killed:
			return nil
		default:
			return fmt.Errorf("%s: %w", c.dir, err)
		}
	}
	ahead := c.tree.clone() // the tree after all writes in sent
	var expect []proto.ErrCode
	first := c.w.Xid + 1
	for {
		for len(c.sent)-len(c.zxids) < durableDepth {
			op := ahead.nextOp(c.rand, c.total+len(c.sent))
			code, body := op.encode(c.dir)
			c.sent = append(c.sent, op)
			expect = append(expect, ahead.apply(op, 0))
			if _, err := c.w.Send(code, body); err != nil {
				return broken(err)
			}
		}
		f, err := c.w.ReadReply()
		if err != nil {
			return broken(err)
		}
		k := len(c.zxids)
		if f.Xid != first+int32(k) || f.Err != expect[k] {
			return fmt.Errorf("%s: write %d, %+v: reply xid %d, %v; want xid %d, %v", c.dir, k, c.sent[k], f.Xid, f.Err, first+int32(k), expect[k])
		}
		c.tree.apply(c.sent[k], f.Zxid)
		c.zxids = append(c.zxids, f.Zxid)
		c.total++
	}
}
