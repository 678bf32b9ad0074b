package fault

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/dev/level"
	"zebu/internal/dev/peers"
	"zebu/internal/dev/peertest"
	"zebu/proto"
)

// TestFaultKillTwoOfFive kills the leader and a follower of five members at the same time.
func TestFaultKillTwoOfFive(t *testing.T) {
	t.Parallel()
	c := peertest.NewFaultCluster(t, 5, nil)
	l := startFaultLoad(t, c.Addrs())
	for i := range level.Rounds(3) {
		l.awaitProgress(200)
		leader := c.Leader()
		targets := []*peertest.Member{leader, c.Others(leader)[i%4]}
		c.Kill(targets...)
		l.awaitProgress(200)
		for _, m := range targets {
			c.Start(m)
		}
		c.AwaitServing(c.Members...)
	}
	l.awaitProgress(200)
	l.verify(c)
}

// TestFaultPause suspends the leader until another server leads, while requests wait in its
// sockets. After it continues, it must not acknowledge writes that the new leader does not have. It
// also must not answer reads after a sync with old data.
func TestFaultPause(t *testing.T) {
	t.Parallel()
	c := peertest.NewFaultCluster(t, 3, nil)
	l := startFaultLoad(t, c.Addrs())
	for range level.Rounds(3) {
		l.awaitProgress(200)
		old := c.Leader()
		w, err := peertest.ConnectRaw(old.Addr(), sessionTimeout)
		require.NoError(t, err)
		c.Signal(old, peers.SIGSTOP)
		stale := l.sendStaleRequests(t, w, old.ID)
		next := c.Leader(c.Others(old)...)
		l.awaitProgress(200)
		c.Signal(old, peers.SIGCONT)
		l.readStaleReplies(w, stale)
		w.Close()
		peertest.AwaitRecovery(t, "return of the old leader as a follower", func() bool { return old.Mode() == "follower" })
		if peertest.WordField(next.Addr(), "srvr", "Mode: ") != "leader" {
			t.Errorf("member %d lost the leadership when member %d returned", next.ID, old.ID)
		}
	}
	l.awaitProgress(200)
	l.verify(c)
}

// sendStaleRequests sends requests to a suspended member: a write, a sync and a read of register 0.
func (l *faultLoad) sendStaleRequests(t *testing.T, w *peertest.RawClient, id int) [2]faultOp {
	t.Helper()
	l.mu.Lock()
	n := len(l.extra)
	l.mu.Unlock()
	value := fmt.Sprintf("stale-%d-%d", id, n)
	ops := [2]faultOp{
		{client: faultClients + 1, write: true, value: value, call: l.now(), ret: never},
		{client: faultClients + 2, call: l.now(), ret: never},
	}
	path := registerPath(0)
	for _, r := range []struct {
		op   proto.OpCode
		body peertest.Record
	}{
		{proto.OpSetData, &proto.SetDataRequest{Path: path, Data: []byte(value), Version: -1}},
		{proto.OpSync, &proto.PathRequest{Path: path}},
		{proto.OpGetData, &proto.PathWatchRequest{Path: path}},
	} {
		_, err := w.Send(r.op, r.body)
		require.NoError(t, err)
	}
	return ops
}

// readStaleReplies reads the answers to these requests, if there are any, and adds them to the
// history.
func (l *faultLoad) readStaleReplies(w *peertest.RawClient, ops [2]faultOp) {
	var replies []peertest.Reply
	for len(replies) < 3 {
		f, err := w.ReadReply()
		if err != nil || f.Err != proto.OK {
			break
		}
		replies = append(replies, f)
	}
	if len(replies) > 0 {
		ops[0].ret, ops[0].mzxid = l.now(), int64(replies[0].Zxid)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.extra = append(l.extra, ops[0])
	if len(replies) == 3 {
		var n proto.GetDataResponse
		d := proto.NewDecoder(replies[2].Body)
		n.Decode(&d)
		ops[1].ret, ops[1].value, ops[1].mzxid = l.now(), string(n.Data), int64(n.Stat.Mzxid)
		l.extra = append(l.extra, ops[1])
	}
	l.t.Logf("the resumed leader answered %d of 3", len(replies))
}
