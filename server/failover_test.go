package server

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// connectFor opens a session with a timeout in milliseconds.
func connectFor(t *testing.T, s *hangingServer, timeout int32) *zktest.Client {
	t.Helper()
	c := zktest.Dial(t, s)
	c.Connect(timeout)
	return c
}

// transferLeadership makes the leader hand over, and waits until the successor serves.
func transferLeadership(t *testing.T, leader, successor *hangingServer) {
	t.Helper()
	call := &replica.Call{Transfer: &replica.Transfer{To: successor.env.Config.Quorum.ServerID}}
	leader.loop.doOrStop(func(s loopState) error { s.member.Call(call); return nil })
	wait.Until(t, "the next leader", func() bool {
		st := successor.Server.Server()
		return st.Serving && st.Mode == status.Leader
	})
}

// Clients of all servers have writes, syncs and reads in flight while the leader changes. Each is
// answered once and in order, and a persistent watch reports each write once. It runs on real
// sockets, to which held replies are written by raw system calls.
func TestClientsStayThroughElection(t *testing.T) {
	t.Parallel()
	const rounds = 200
	leader, a, b := startHangingEnsemble(t)
	var all []*zktest.Client
	paths := []string{"/leader", "/a", "/b"}
	for i, s := range []*hangingServer{leader, a, b} {
		c := connectFor(t, s, 60_000)
		c.Must(1, proto.OpCreate, zktest.Create(paths[i], proto.Ephemeral))
		c.Must(2, proto.OpAddWatch, &proto.AddWatchRequest{Path: paths[i], Mode: proto.AddWatchPersistent})
		all = append(all, c)
	}
	send := func(from, to int32) {
		for i, c := range all {
			var frames [][]byte
			for n := from; n < to; n++ {
				frames = append(frames,
					zktest.Request(10+3*n, proto.OpSetData, zktest.Set(paths[i], nil)),
					zktest.Request(11+3*n, proto.OpSync, &proto.PathRequest{Path: paths[i]}),
					zktest.Request(12+3*n, proto.OpExists, zktest.Read(paths[i], false)))
			}
			c.Send(frames...)
		}
	}
	send(0, rounds/2)
	transferLeadership(t, leader, a)
	send(rounds/2, rounds)
	for i, c := range all {
		for n := range int32(rounds) {
			var stat proto.Stat
			for _, xid := range []int32{proto.XidWatcherEvent, 10 + 3*n, 11 + 3*n, 12 + 3*n} {
				hdr, body, ok := c.Next()
				if !ok || hdr.Xid != xid || hdr.Err != proto.OK {
					t.Fatalf("%s: got %+v instead of the reply to %d; connected: %t", paths[i], hdr, xid, ok)
				}
				d := proto.NewDecoder(body)
				stat.Decode(&d)
			}
			if stat.Version != n+1 {
				t.Fatalf("%s has version %d after %d writes", paths[i], stat.Version, n+1)
			}
		}
	}
}

// A server closes its connections when its role ends if zebu.fastFailover is off, and when it
// becomes a leader that serves no clients.
func TestClientsLeaveAtElection(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		for _, line := range []string{"zebu.fastFailover=false", "leaderServes=no"} {
			leader, a, _ := startHangingEnsemble(t, line)
			c := connectFor(t, a, 60_000)
			transferLeadership(t, leader, a)
			c.Closed()
		}
	})
}

// A follower that gets no leases stops answering, and closes the connection. Its role would last
// for 10 s.
func TestNoAnswerWithoutLease(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t)
		c := connectFor(t, a, shortSession)
		leader.hangLoop(t, false)
		b.hangLoop(t, false)
		last := a.env.Now()
		limit := last + shortSession/3 + shortSession/8
		for {
			sent := a.env.Now()
			c.Send(zktest.Request(proto.XidPing, proto.OpPing, nil))
			if c.Recv() == nil {
				break
			}
			last = sent
		}
		assert.LessOrEqual(t, last, limit,
			"a ping was answered %d ms after the lease allowed it", last-limit)
	})
}
