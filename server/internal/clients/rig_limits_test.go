package clients

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/test/harness/zktest"
)

// tenASecond limits the requests of an address. A client may be one second ahead of that.
func tenASecond(c *conf.Config) { c.ClientLimits.AddressRequests.Max = 10 }

// owe makes the next request of a client with tenASecond wait for d.
func (c *rigClient) owe(d proto.Millis) {
	c.r.t.Helper()
	c.send(checksFrame(99, 10+int(d)/100))
	c.want("the request that uses up the rate", "99 OK")
}

func TestRestoredWatchesAreDelayedButNeverRefused(t *testing.T) {
	lists := proto.SetWatches{ExistWatches: []string{"/a"}}
	for op, body := range map[proto.OpCode][]byte{
		proto.OpSetWatches:  lists.Append(nil),
		proto.OpSetWatches2: append(lists.Append(nil), make([]byte, 8)...),
	} {
		for timeout, longest := range map[proto.Millis]proto.Millis{8000: 1000, 2000: 500} {
			withRig(t, tenASecond, func(r *rig) {
				c := r.dial().open(timeout)
				c.owe(5000)
				c.send(getFrame(1, "/"), append(zktest.Request(-8, op, nil), body...))
				r.pass(longest - 1)
				c.want("before the longest delay", "1 APIERROR")
				r.pass(1)
				c.want("after it", "-8 OK")
				r.equal("watches", r.replica.Watches().Count(c.conn().rc.ID), 1)
			})
		}
	}
}

func deleteFrame(xid int32, path string) []byte {
	return zktest.Request(xid, proto.OpDelete, &proto.PathVersion{Path: path, Version: -1})
}

func TestDeleteIsDelayedButNeverRefused(t *testing.T) {
	for timeout, longest := range map[proto.Millis]proto.Millis{8000: 1000, 2000: 500} {
		withRig(t, tenASecond, func(r *rig) {
			c := r.dial().open(timeout)
			c.send(createFrame(1, "/lock"))
			c.take()
			c.owe(5000)
			c.send(deleteFrame(2, "/lock"))
			r.pass(longest - 1)
			c.want("before the longest delay")
			r.pass(1)
			c.want("after it", "2 OK")
			assert.Contains(r.t, r.onlyEvent(journal.Limit).Text, "was delayed")
			c.send(getFrame(3, "/"))
			c.want("the earlier debt remains", "3 APIERROR")
		})
	}
}

func TestDeletesCountForTheRate(t *testing.T) {
	withRig(t, tenASecond, func(r *rig) {
		c := r.connect()
		c.owe(0)
		c.send(deleteFrame(1, "/a"), deleteFrame(2, "/a"))
		c.want("at once", "1 NONODE")
		r.pass(100)
		c.want("after a tenth of a second", "2 NONODE")
	})
}

// The C client sends no pings while it waits for replies.
func TestDeletesOfAClientWithoutPingsStayLimited(t *testing.T) {
	withRig(t, tenASecond, func(r *rig) {
		c := r.dial().open(2000)
		c.send(slices.Repeat([][]byte{deleteFrame(1, "/a")}, 200)...)
		r.pass(6000)
		assert.InDelta(r.t, 60, len(c.take()), 20)
	})
}

func TestDeletesAddDebtOnlyUpToTheLongestDelay(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.ClientLimits.AddressBytes.Max = 100 }, func(r *rig) {
		for range 5 {
			r.connect().send(deleteFrame(1, "/"+strings.Repeat("x", 500)))
		}
		c := r.connect()
		c.send(getFrame(1, "/"))
		r.pass(999)
		c.want("before the longest delay")
		r.pass(1)
		c.want("after it", "1 OK")
	})
}

// Otherwise clients that retry could keep each other above a rate for ever.
func TestRefusalsAddNoDebt(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.ClientLimits.AddressBytes.Max = 100 }, func(r *rig) {
		c := r.connect()
		c.send(setFrame(1, "/", 300))
		c.take()
		for range 50 {
			c.send(getFrame(2, "/"))
			c.want("over the limit", "2 APIERROR")
		}
		r.pass(4000)
		c.send(getFrame(3, "/"))
		c.want("once the write is paid for", "3 OK")
	})
}

func TestRateRefusesWhatWouldWaitTooLongForItsSession(t *testing.T) {
	for owed, want := range map[proto.Millis]string{500: "1 OK", 600: "1 APIERROR"} {
		withRig(t, tenASecond, func(r *rig) {
			c := r.dial().open(2000)
			c.owe(owed)
			c.send(createFrame(1, "/a"))
			r.pass(500)
			c.want(fmt.Sprint("with a wait of ", owed), want)
			r.equal("executed", r.has("/a"), owed == 500)
		})
	}
}

func TestDelayHoldsUpOnlyItsOwnRequest(t *testing.T) {
	for _, earlier := range [][]byte{getFrame(1, "/"), createFrame(1, "/a")} {
		withRig(t, tenASecond, func(r *rig) {
			c := r.connect()
			c.owe(0)
			c.send(earlier, getFrame(2, "/"), getFrame(3, "/"))
			c.want("at once", "1 OK")
			r.pass(99)
			c.want("during the delay")
			r.equal("last activity during the delay", c.conn().lastActivity(), 99)
			r.pass(101)
			c.want("after the delays", "2 OK", "3 OK")
			r.pass(50)
			r.equal("last activity afterwards", c.conn().lastActivity(), 200)
			r.equal("longest latency", r.totals().LatencyMax, 0)
		})
	}
}

func TestDelayedRequestEndsWithItsConnection(t *testing.T) {
	for name, end := range map[string]func(r *rig){
		"shed":    func(r *rig) { r.Shed(100) },
		"drained": func(r *rig) { go r.Drain(context.Background()) },
	} {
		withRig(t, tenASecond, func(r *rig) {
			c := r.connect()
			c.owe(500)
			c.send(createFrame(1, "/a"))
			end(r)
			r.pass(1000)
			c.want(name, "end")
			r.equal(name+": executed", r.has("/a"), false)
		})
	}
	withRig(t, tenASecond, func(r *rig) {
		c := r.connect()
		c.owe(500)
		c.send(createFrame(1, "/a"))
		r.stop()
		r.equal("time that the stop takes", r.env.Now(), 0)
	})
}

func TestPingsAndTheEndOfASessionAreFree(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.ClientLimits.AddressBytes.Max = 100 }, func(r *rig) {
		c := r.connect()
		c.send(watchFrame(1, "/a"))
		c.want("the first request", "1 NONODE")
		for range 20 {
			c.send(pingFrame())
		}
		c.take()
		c.send(setFrame(2, "/", 5000))
		c.want("after many pings", "2 OK")
		c.send(getFrame(3, "/"), pingFrame(), closeFrame(4))
		c.want("over the limit", "3 APIERROR", "-2 OK", "4 OK", "end")
	})
}

func TestAddressCountsOnceWhateverTheIdentities(t *testing.T) {
	remote := netip.MustParseAddrPort("192.0.2.1:1")
	for _, ids := range [][]proto.ID{nil, {{Scheme: "ip", ID: "192.0.2.1"}}} {
		withRig(t, tenASecond, func(r *rig) {
			nc, err := r.DialLocal(remote, ids)
			require.NoError(r.t, err)
			visitor := r.clientOn(nc, remote.String()).open(rigTimeout)
			visitor.owe(300)
			c := r.connect()
			c.send(getFrame(1, "/"))
			r.pass(299)
			c.want("during the delay")
			r.pass(1)
			c.want("after it", "1 OK")
			r.equal("identities of the visitor", visitor.conn().rc.IDs, ids)
			in := r.onlyEvent(journal.Limit)
			r.equal("client in the incident", in.Client, c.addr)
			r.equal("session in the incident", in.Session, c.session.SessionID)
		})
	}
}

func TestWatchLimitCountsOnlyNewWatches(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.ClientLimits.Watches.Max = 3 }, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(createFrame(1, "/x"), watchFrame(2, "/a"), watchFrame(3, "/a"), watchFrame(4, "/b"),
			watchFrame(5, "/c"), watchFrame(6, "/d"), watchFrame(7, "/c"))
		r.release()
		c.want("up to the limit", "1 OK", "2 NONODE", "3 NONODE", "4 NONODE", "5 NONODE",
			"6 BADARGUMENTS", "7 NONODE")
		r.onlyEvent(journal.Limit)
	})
}

func TestWatchLimitThatWarnsHoldsNothingUp(t *testing.T) {
	warn := func(c *conf.Config) { c.ClientLimits.Watches = conf.Limit{Max: 1, Warn: true} }
	withRig(t, warn, func(r *rig) {
		c := r.connect()
		c.send(watchFrame(1, "/a"), watchFrame(2, "/b"), watchFrame(3, "/a"))
		c.want("over the limit", "1 NONODE", "2 NONODE", "3 NONODE")
		r.onlyEvent(journal.Limit)
		r.holdsCommit = true
		c.send(createFrame(4, "/x"), watchFrame(5, "/c"), createFrame(6, "/y"))
		r.equal("writes in flight", len(r.txns), 2)
	})
}

func TestRequestOverItsRateKeepsThatRefusal(t *testing.T) {
	withRig(t, func(c *conf.Config) {
		tenASecond(c)
		c.ClientLimits.Watches.Max = 1
	}, func(r *rig) {
		c := r.connect()
		c.send(watchFrame(1, "/a"))
		c.want("the first watch", "1 NONODE")
		c.owe(5000)
		c.send(watchFrame(2, "/b"))
		c.want("over both limits", "2 APIERROR")
	})
}

func TestClosedConnectionsMakeRoomForOthers(t *testing.T) {
	for _, limits := range [][2]int{{2, 0}, {0, 2}} {
		withRig(t, func(c *conf.Config) {
			c.Limits.MaxClientCnxns, c.Limits.MaxCnxns = limits[0], limits[1]
		}, func(r *rig) {
			first, second := r.dial(), r.dial()
			r.dial().want("the third connection", "end")
			first.hangUp()
			third := r.dial()
			third.want("in the place of the first")
			r.dial().want("one more", "end")
			r.equal("rejections", r.metrics.ConnectionRejected.Count(), 2)
			r.equal("warnings", r.logs.FilterMessageSnippet("maxClientCnxns").Len(), 2)
			second.hangUp()
			third.hangUp()
			r.equal("addresses that are remembered", len(r.capacity.addresses.count), 0)
		})
	}
}

func TestWhichRequestsWaitForRoom(t *testing.T) {
	for _, c := range []struct {
		name                  string
		outstanding, throttle int
		// The requests in flight after five writes of one client, and one of another.
		first, second int
	}{
		{"no limit", 0, 0, 5, 6},
		{"globalOutstandingLimit", 2, 0, 3, 4},
		{"request_throttle_max_requests", 0, 2, 2, 2},
	} {
		withRig(t, func(cfg *conf.Config) {
			cfg.Limits.Outstanding, cfg.Throttle.MaxRequests = c.outstanding, c.throttle
		}, func(r *rig) {
			busy, other := r.connect(), r.connect()
			r.holdsCommit = true
			for xid := range int32(5) {
				busy.send(setFrame(xid, "/", 0))
			}
			r.equal(c.name+": in flight", r.totals().Outstanding, c.first)
			other.send(setFrame(1, "/", 0))
			r.equal(c.name+": with another client", r.totals().Outstanding, c.second)
			r.equal(c.name+": waits", r.metrics.RequestThrottleWaitCount.Count(),
				min(1, 5-c.first)+c.first+1-c.second)
			r.release()
			busy.want(c.name, "0 OK", "1 OK", "2 OK", "3 OK", "4 OK")
			other.want(c.name, "1 OK")
			r.equal(c.name+": in flight in the end", r.totals().Outstanding, 0)
		})
	}
}

func TestPingDoesNotWaitForRoom(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Throttle.MaxRequests = 1 }, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(setFrame(1, "/", 0))
		c.send(pingFrame())
		c.send(closeFrame(2))
		r.equal("in flight", r.totals().Outstanding, 3)
	})
}

func TestBytesOfLargeRequestsAreReturned(t *testing.T) {
	size := len(setFrame(1, "/", 1000))
	withRig(t, func(c *conf.Config) {
		c.Limits.LargeRequestThreshold, c.Limits.LargeRequestMaxBytes = size-1, 2*size
	}, func(r *rig) {
		first, second, third := r.connect(), r.connect(), r.connect()
		r.holdsCommit = true
		first.send(setFrame(1, "/", 999), setFrame(2, "/", 1000))
		second.send(setFrame(1, "/", 1000))
		third.send(setFrame(1, "/", 1000))
		third.want("over the limit", "end")
		r.equal("rejections", r.metrics.LargeRequestsRejected.Count(), 1)
		r.equal("bytes at the limit", r.LargeBytes(), 2*size)
		second.hangUp()
		r.equal("bytes after a client has gone", r.LargeBytes(), size)
		r.release()
		first.send(setFrame(3, "/", 0))
		first.want("within the limit", "1 OK", "2 OK", "3 OK")
		first.hangUp()
		r.equal("bytes in the end", r.LargeBytes(), 0)
	})
}

func TestReadsBehindAWriteAreLimited(t *testing.T) {
	count := zktest.Request(2, proto.OpGetAllChildrenNumber, &proto.PathRequest{Path: "/"})
	for _, c := range []struct {
		name           string
		stored, writes int
		read           []byte
		queued         int
	}{
		{"small reads", 0, 0, getFrame(2, "/"), maxQueuedReads},
		{"syncs", 300_000, 0, syncFrame(2), maxQueuedReads},
		{"pings", 300_000, 300_000, pingFrame(), maxQueuedReads},
		{"reads of a large node", 300_000, 0, getFrame(2, "/"), 3},
		{"reads of a node that grows", 0, 300_000, getFrame(2, "/"), 3},
		{"reads that visit many nodes", 0, 0, count, 0},
	} {
		withRig(t, nil, func(r *rig) {
			client := r.connect()
			for range 2 { // the first round must leave nothing behind
				client.send(setFrame(1, "/", c.stored))
				client.take()
				r.holdsCommit = true
				client.send(setFrame(1, "/", c.writes))
				for range c.queued + 2 {
					client.send(c.read)
				}
				r.equal(c.name+": in flight", r.totals().Outstanding, 1+c.queued)
				r.release()
				r.equal(c.name+": replies", len(client.take()), 3+c.queued)
			}
		})
	}
}

func TestAnsweredReadIsSentBeforeAWriteWaitsForRoom(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Throttle.MaxRequests = 1 }, func(r *rig) {
		first, c := r.connect(), r.connect()
		r.holdsCommit = true
		first.send(createFrame(1, "/a"))
		c.send(getFrame(1, "/"), syncFrame(2))
		c.want("while the sync waits", "1 OK")
	})
}

func TestOnlyMembersGiveSessionsTheWeightOfLocalOnes(t *testing.T) {
	for _, c := range []struct {
		member, local bool
		want          int
	}{{true, true, 1}, {true, false, 3}, {false, true, 3}} {
		withRig(t, func(cfg *conf.Config) {
			cfg.Quorum.Standalone, cfg.Quorum.LocalSessions = !c.member, c.local
			cfg.Throttle.ConnTokens, cfg.Throttle.ConnWeighted = 10, true
		}, func(r *rig) {
			r.connect()
			r.equal(fmt.Sprintf("%+v: tokens", c), r.metrics.ConnectionTokenDeficit.Sum(), c.want)
		})
	}
}

func TestOnlyTheFirstRepliesOfAnIterationGetLargeBuffers(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Limits.MaxClientCnxns = 0 }, func(r *rig) {
		for range 2 * maxInlineConns {
			r.connect()
		}
		r.holdsCommit = true
		for _, c := range r.clients {
			c.send(setFrame(1, "/", 0))
		}
		for _, txn := range r.txns {
			require.NoError(r.t, r.replica.Apply(txn))
		}
		r.queueOutputs()
		large := 0
		r.each(func(c *conn) { large += cap(c.out) / busyReadBuffer })
		r.equal("large buffers", large, maxInlineConns)
	})
}

func TestRepliesCountForTheRateOfBytes(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.ClientLimits.AddressBytes.Max = 1000 }, func(r *rig) {
		r.clientOn(r.pipe(r.plain, "192.0.2.2")).open(rigTimeout).send(setFrame(1, "/", 10_000))
		c := r.connect()
		c.send(getFrame(1, "/"))
		c.send(getFrame(2, "/"))
		c.want("after a large answer", "1 OK", "2 APIERROR")
	})
}

func TestBatchKeepsItsRoomUntilItsLastAnswer(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(roomyFrame(1), createFrame(2, "/a"), createFrame(3, "/b"))
		for _, want := range []int{1, 0} {
			r.state.Lock()
			require.NoError(r.t, r.replica.Apply(r.txns[0]))
			r.state.Unlock()
			r.txns = r.txns[1:]
			r.settle()
			r.equal("batches in the window", len(c.conn().admitted), want)
		}
	})
}

// Each request shows that the client is alive, however long the delays are in total.
func TestSynchronousClientUnderARateIsOnlySlowed(t *testing.T) {
	withRig(t, tenASecond, func(r *rig) {
		c := r.connect()
		c.owe(100)
		for range 100 {
			c.send(getFrame(1, "/"))
			r.pass(100)
			c.want("after its delay", "1 OK")
		}
	})
}
