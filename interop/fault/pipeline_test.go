package fault

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/internal/dev/level"
	"zebu/internal/dev/peertest"
	"zebu/internal/dev/wait"
	"zebu/proto"
)

// TestFaultPipelines kills the leader while sessions have many writes in flight, on the leader and
// on followers. All acknowledged writes must exist. Other writes of a session may exist only if all
// writes before them do. Sessions must continue on other members.
func TestFaultPipelines(t *testing.T) {
	t.Parallel()
	c := peertest.NewFaultCluster(t, 3, nil)
	seed := uint64(time.Now().UnixNano())
	r := rand.New(rand.NewPCG(seed, 0))
	var clients []*durableClient
	for i := range 6 {
		client := &durableClient{dir: fmt.Sprintf("/c%d", i), rand: rand.New(rand.NewPCG(seed, uint64(i+1)))}
		if err := client.resume(c.Members[i%3].Addr()); err != nil {
			t.Fatal(err)
		}
		clients = append(clients, client)
	}
	for round := range level.Rounds(8) {
		leader := c.Leader()
		killed := make(chan struct{})
		var g errgroup.Group
		for _, client := range clients {
			g.Go(func() error { return client.load(killed) })
		}
		// A slow machine may commit almost nothing before the kill, and then has no digests.
		for _, m := range c.Members {
			wait.Until(t, "a digest", func() bool {
				return peertest.WordField(m.Addr(), "hash", "") != ""
			})
		}
		<-time.After(time.Duration(50+r.IntN(150)) * time.Millisecond) // kill at a random time
		close(killed)
		c.Kill(leader)
		if err := g.Wait(); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		next := c.Leader(c.Others(leader)...)
		c.Start(leader)
		c.AwaitServing(c.Members...)
		for i, client := range clients {
			if err := client.moveTo(c.Members[(i+round)%3].Addr()); err != nil {
				t.Errorf("round %d, member %d killed, %d took over: %v", round, leader.ID, next.ID, err)
			}
		}
		if t.Failed() {
			return
		}
	}
	total := 0
	for _, client := range clients {
		total += client.total
	}
	t.Logf("%d acknowledged writes", total)
	verifyDigests(t, c)
}

// moveTo resumes the session on another member and checks its writes.
func (c *durableClient) moveTo(addr string) error {
	c.w.Close()
	w, err := peertest.ResumeRaw(addr, c.w)
	if err != nil {
		return fmt.Errorf("%s: resume after zxid %v: %w", c.dir, c.w.LastZxid, err)
	}
	w.Xid = c.w.Xid
	c.w = w
	if _, err := w.MustCall(proto.OpSync, &proto.PathRequest{Path: c.dir}); err != nil {
		return err
	}
	got, err := c.read()
	if err != nil {
		return err
	}
	return c.check(got)
}
