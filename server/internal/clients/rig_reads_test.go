package clients

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/test/harness/zktest"
)

// roomyFrame is a read that exceeds the first buffer. So the reader takes what follows it at once.
func roomyFrame(xid int32) []byte { return getFrame(xid, "/"+strings.Repeat("x", firstReadBuffer)) }

func listFrame(xid int32, op proto.OpCode, watch bool) []byte {
	return zktest.Request(xid, op, zktest.Read("/", watch))
}

// makeLongList gives the root so many children that their list is long, and returns their number.
func (r *rig) makeLongList() int {
	const children = longList
	create := zktest.Request(0, proto.OpCreate, zktest.Create("/n", proto.PersistentSequential))
	c := r.connect()
	c.send(multiFrame(1, proto.OpMulti, slices.Repeat([][]byte{create}, children)...))
	c.want("the creation of the children", "1 OK")
	return r.replica.Tree().Lookup("/").NumChildren()
}

// takeReadTurns leaves no turn for costly reads until the result is called.
func (r *rig) takeReadTurns() (release func()) {
	readings := []admission.Reading{
		r.turns.NewReading(&admission.Client{}), r.turns.NewReading(&admission.Client{}),
	}
	for i := range readings {
		require.NoError(r.t, readings[i].Continue(r.t.Context()))
	}
	return func() {
		for i := range readings {
			readings[i].Pause()
		}
		r.settle()
	}
}

// The steps share one list, because it takes long to make.
func TestLongListIsServedAsAnyOtherRead(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		children := r.makeLongList()
		for _, op := range []proto.OpCode{proto.OpGetChildren, proto.OpGetChildren2} {
			checkLongList(r, op, children)
			children = r.replica.Tree().Lookup("/").NumChildren()
		}
		checkLongListsOfASlowReader(r)

		c := r.connect().login("alice")
		acl := &proto.SetACLRequest{Path: "/", ACL: zktest.OnlyFor(proto.PermAll), Version: -1}
		c.send(zktest.Request(1, proto.OpSetACL, acl))
		other := r.connect()
		other.send(listFrame(1, proto.OpGetChildren, true), pingFrame())
		other.want("without the permission", "1 NOAUTH", "-2 OK")
	})
}

func checkLongList(r *rig, op proto.OpCode, children int) {
	c, what := r.connect(), op.String()+": "
	c.send(listFrame(1, op, true))
	frames := c.take()
	require.Len(r.t, frames, 1, what+"frames")
	var hdr proto.ReplyHeader
	d := proto.NewDecoder(frames[0])
	hdr.Decode(&d)
	r.equal(what+"children", d.Int32(), children)
	r.equal(what+"unsent bytes", c.conn().UnsentBytes(), 0)
	r.equal(what+"counted replies", c.conn().describe().Sent, 2)
	r.equal(what+"is busy", c.conn().IsBusy(), true)

	r.holdsCommit = true
	c.send(createFrame(2, "/"+op.String()), listFrame(3, op, false))
	r.equal(what+"requests in the loop", r.totals().Outstanding, 1)
	r.release()
	c.want(what+"behind a write", "-1 OK", "2 OK", "3 OK")
	c.send(roomyFrame(4), getFrame(5, "/"), listFrame(6, op, false), getFrame(7, "/"))
	c.want(what+"between other reads", "4 NONODE", "5 OK", "6 OK", "7 OK")

	c, leaves := r.connect(), r.connect()
	release, sent := r.takeReadTurns(), r.totals().Sent
	c.send(listFrame(1, op, false))
	leaves.send(listFrame(1, op, false))
	leaves.conn().abort()
	r.settle()
	c.want(what + "without a turn")
	r.equal(what+"replies without a turn", r.totals().Sent, sent)
	release()
	c.want(what+"with a turn", "1 OK")
}

func checkLongListsOfASlowReader(r *rig) {
	c := r.connect()
	open := c.reads.Close(r.t)
	defer open()
	c.send(pingFrame()) // the last frame that it reads
	c.send(syncFrame(1))
	list := listFrame(2, proto.OpGetChildren, true)
	c.send(slices.Repeat([][]byte{list}, 5)...)
	r.equal("replies for a client that reads nothing", c.conn().describe().Sent, 4)
	r.connect().send(createFrame(1, "/watched"))
	open()
	r.settle()
	c.want("when it reads", "-2 OK", "1 OK", "2 OK", "-1 OK", "2 OK", "2 OK", "2 OK", "2 OK")
}

func TestOnlyCostlyReadsWaitForATurn(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		cheap, costly, leaves := r.connect(), r.connect(), r.connect()
		cheap.send(setFrame(1, "/", admission.CheapRead))
		for _, c := range []*rigClient{costly, leaves} {
			c.send(getFrame(1, "/"))
			c.want("the first large answer", "1 OK")
		}
		release := r.takeReadTurns()
		cheap.send(getFrame(2, "/missing"))
		cheap.want("a cheap read", "1 OK", "2 NONODE")
		costly.send(pingFrame())
		costly.want("a ping", "-2 OK")
		costly.send(getFrame(2, "/"))
		costly.want("the next read")
		leaves.send(getFrame(2, "/"))
		leaves.conn().abort()
		r.settle()
		r.equal("connections after one has ended", r.totals().Connections, 2)
		r.equal("answered reads", r.metrics.ReadLatency.Count(), 4)
		r.pass(1)
		r.equal("last activity during the wait", costly.conn().lastActivity(), 1)
		release()
		costly.want("with a turn", "2 OK")
		r.pass(1)
		r.equal("last activity afterwards", costly.conn().lastActivity(), 1)
	})
}

func TestClientThatRestoresTooManyWatchesIsClosed(t *testing.T) {
	for most, want := range map[int64]string{1: "end", 2: "-8 OK"} {
		withRig(t, func(c *conf.Config) { c.ClientLimits.Watches.Max = most }, func(r *rig) {
			c := r.connect()
			lists := &proto.SetWatches{ExistWatches: []string{"/a", "/b"}}
			c.send(zktest.Request(-8, proto.OpSetWatches, lists))
			c.want(fmt.Sprint("with a limit of ", most), want)
			r.equal("incidents", len(r.incidents(journal.Limit)), 2-most)
		})
	}
}

func TestReadThatWaitsForAStalledLoopEndsWithItsConnection(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		r.stall(r.progress.Limit + 1)
		c.write(zktest.Encode([][]byte{getFrame(1, "/")}))
		r.equal("waiting readers", r.Waiters(), 1)
		c.conn().abort()
		r.stall(0)
		r.equal("waiting readers afterwards", r.Waiters(), 0)
		r.equal("connections", r.totals().Connections, 0)
	})
}

func TestManyEventsFollowTheReplyToTheirWrite(t *testing.T) {
	for _, writers := range []int{1, maxInlineConns + 1} {
		withRig(t, func(c *conf.Config) { c.Limits.MaxClientCnxns = 0 }, func(r *rig) {
			var watches, creates [][]byte
			for i := range manyOutputs {
				path := fmt.Sprint("/", i)
				watches = append(watches, watchFrame(1, path))
				creates = append(creates, createFrame(0, path))
			}
			watcher := r.connect()
			watcher.send(watches...)
			watcher.take()
			var all []*rigClient
			for range writers {
				all = append(all, r.connect())
			}
			r.holdsCommit = true
			for _, c := range all {
				c.send(multiFrame(1, proto.OpMulti, creates...))
				creates = creates[:1]
			}
			r.state.Lock()
			for _, txn := range r.txns {
				require.NoError(r.t, r.replica.Apply(txn))
			}
			r.txns = nil
			r.queueOutputs()
			r.state.Unlock()
			r.stall(0)
			r.equal(fmt.Sprint(writers, " writers: replies before the flush"),
				len(all[0].take()) == 1, writers == 1)
			r.equal("events before the flush", len(watcher.take()), 0)
			r.settle()
			r.equal("events", len(watcher.take()), manyOutputs)
		})
	}
}
