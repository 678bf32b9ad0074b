package clients

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"zebu/conf"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/test/harness/zktest"
)

func TestEveryOperationHasAKind(t *testing.T) {
	ops := []proto.OpCode{proto.OpEtcd}
	for op := proto.OpCode(-1000); op < 10_000; op++ {
		if !strings.HasPrefix(op.String(), "op(") {
			ops = append(ops, op)
		}
	}
	kinds := zktest.Kinds("/d")
	for _, op := range ops {
		if !slices.ContainsFunc(kinds, func(k zktest.Kind) bool { return k.Op == op }) {
			t.Errorf("%v is not in zktest.Kinds: decide what holds it back", op)
		}
	}
}

// attempt is a request of one kind on a new rig.
type attempt struct {
	*rigClient
	zktest.Kind
	other *rigClient
}

// eachKind runs a test for each kind of request. Another client has prepared the nodes.
func eachKind(t *testing.T, change func(*conf.Config), test func(a *attempt)) {
	configure := func(c *conf.Config) {
		c.Tree.Keeper = true
		if change != nil {
			change(c)
		}
	}
	for _, k := range zktest.Kinds("/d") {
		t.Run(k.Op.String(), func(t *testing.T) {
			withRig(t, configure, func(r *rig) {
				other := r.clientOn(r.pipe(r.plain, "192.0.2.2")).open(60_000).login("other")
				other.send(createFrame(1, "/d"), createFrame(2, "/d/old"))
				other.want("the nodes", "1 OK", "2 OK")
				a := &attempt{r.dial().open(60_000), k, other}
				if k.Keeper && !r.env.Config.Auth.Enforce {
					a.send(getFrame(1, proto.KeeperFlagsPath))
					a.want("Keeper's flags", "1 OK")
				}
				test(a)
			})
		})
	}
}

func (a *attempt) is(classes ...zktest.Class) bool { return slices.Contains(classes, a.Class) }

func (a *attempt) reply(code proto.ErrCode) string {
	return fmt.Sprint(a.Xid(), " ", code.String())
}

// wantAnswer checks that the request has been carried out, after the replies in earlier.
func (a *attempt) wantAnswer(when string, earlier ...string) {
	a.r.t.Helper()
	want := append(earlier, a.reply(a.Code))
	if a.Closes {
		want = append(want, "end")
	}
	a.want(when, want...)
}

// effects describes what requests have changed so far, or are about to change.
func (a *attempt) effects() string {
	watches := 0
	for rc := range a.r.replica.Conns {
		watches += a.r.replica.Watches().Count(rc.ID)
	}
	return fmt.Sprint("zxid ", a.r.replica.Proposed(), ", watches ", watches)
}

// sendWithoutEffect sends the request, and checks that it changes nothing for now.
func (a *attempt) sendWithoutEffect() {
	a.r.t.Helper()
	before := a.effects()
	a.send(a.Frame())
	a.r.equal("effects", a.effects(), before)
}

func TestEachKindWaitsForAnEarlierRequest(t *testing.T) {
	for name, hold := range map[string]func(*attempt){
		"a write in the inbox": func(a *attempt) {
			a.r.holdsInbox = true
			a.send(setFrame(1, "/", 0))
		},
		"a write in the log": func(a *attempt) {
			a.r.holdsCommit = true
			a.send(setFrame(1, "/", 0))
		},
		"a sync": func(a *attempt) {
			a.r.holdsInbox = true
			a.send(syncFrame(1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, nil, func(a *attempt) {
				hold(a)
				if a.is(zktest.Writes, zktest.EndsSession, zktest.Syncs, zktest.LogsIn) {
					a.send(a.Frame())
				} else {
					a.sendWithoutEffect()
				}
				if a.is(zktest.LogsIn) { // as in ZooKeeper
					a.wantAnswer("at once")
					return
				}
				a.want("before the commit")
				a.r.release()
				a.wantAnswer("after the commit", "1 OK")
			})
		})
	}
}

// The reader has not passed the write to the loop yet when it finds the next request.
func TestEachKindWaitsForAWriteInTheSamePacket(t *testing.T) {
	eachKind(t, nil, func(a *attempt) {
		a.send(setFrame(1, "/", 0), a.Frame())
		if a.is(zktest.LogsIn) {
			a.want("replies", a.reply(proto.OK), "1 OK")
		} else {
			a.wantAnswer("replies", "1 OK")
		}
	})
}

func TestWhichKindsWaitForTheWritesOfOthers(t *testing.T) {
	for name, limit := range map[string]int{"no limit": 0, "one request in flight": 1} {
		t.Run(name, func(t *testing.T) {
			throttle := func(c *conf.Config) { c.Throttle.MaxRequests = limit }
			eachKind(t, throttle, func(a *attempt) {
				a.r.holdsCommit = true
				a.other.send(setFrame(1, "/", 0))
				if limit > 0 && a.is(zktest.Writes) {
					a.sendWithoutEffect()
				} else {
					a.send(a.Frame())
				}
				if a.is(zktest.Writes, zktest.EndsSession) || (limit > 0 && a.is(zktest.Syncs)) {
					a.want("before the commit")
					a.r.release()
				}
				a.wantAnswer("in the end")
			})
		})
	}
}

func TestWhichKindsWaitForAdmission(t *testing.T) {
	eachKind(t, nil, func(a *attempt) {
		var inFlight []admission.Write
		for ok := true; ok; { // fills the window, and the allowances beside it
			var w admission.Write
			w, ok = a.r.turns.TryWrite(new(admission.Client), 16<<10)
			inFlight = append(inFlight, w)
		}
		release := sync.OnceFunc(func() {
			for _, w := range inFlight {
				a.r.turns.EndWrite(w, false)
			}
		})
		defer release()
		if a.is(zktest.Writes, zktest.Syncs) {
			a.sendWithoutEffect()
			a.want("while the window is full")
			release()
			a.r.settle()
		} else {
			a.send(a.Frame())
		}
		a.wantAnswer("in the end")
	})
}

func TestNoKindIsExecutedAfterTheEndOfItsSession(t *testing.T) {
	eachKind(t, nil, func(a *attempt) {
		stat := func() (stat proto.Stat) {
			tree := a.r.replica.Tree()
			tree.Stat(tree.Lookup("/d"), &stat)
			return stat
		}
		before := stat()
		a.r.holdsCommit = true
		a.send(closeFrame(1), a.Frame())
		a.r.release()
		if a.is(zktest.LogsIn) {
			a.want("replies", a.reply(proto.OK), "1 OK", "end")
		} else {
			a.want("replies", "1 OK", "end")
		}
		a.r.equal("the node", stat(), before)
	})
}

// The reader may still have requests when the replica gives up waiting for a leader or a lease.
func TestNoLoginIsAnsweredAfterTheReplicaDropsItsConnection(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		rc := &c.conn().rc
		r.state.Lock()
		r.replica.Disconnect(rc)
		r.state.Unlock()
		c.send(zktest.Request(proto.XidAuth, proto.OpAuth, &proto.AuthPacket{Scheme: "ip"}))
		c.want("replies", "end")
	})
}

func TestEachKindWaitsForAStalledStandaloneServer(t *testing.T) {
	eachKind(t, nil, func(a *attempt) {
		a.r.stall(a.r.progress.Limit + 1)
		a.write(zktest.Encode([][]byte{a.Frame()}))
		a.want("during the stall")
		a.r.settle()
		a.wantAnswer("after it")
	})
}

func TestNoKindIsServedByAMemberThatSendsItsClientsAway(t *testing.T) {
	for name, begin := range map[string]func(*attempt){
		"late without leases": func(a *attempt) {
			a.conn().timeout = rigTimeout
			a.r.stall(rigTimeout/4 + 1)
		},
		"stalled": func(a *attempt) {
			a.r.SetUsesLeases(true)
			a.r.stall(a.r.progress.Limit + 1)
		},
		"draining": func(a *attempt) { a.conn().leaving.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			eachKind(t, asMember, func(a *attempt) {
				before := a.effects()
				begin(a)
				a.write(zktest.Encode([][]byte{a.Frame()}))
				a.r.stall(1000)
				a.r.settle()
				a.want("replies", "end")
				a.r.equal("effects", a.effects(), before)
			})
		})
	}
}

func TestWhichKindsNeedALogin(t *testing.T) {
	enforce := func(c *conf.Config) {
		c.Auth.Enforce, c.Auth.EnforceSchemes = true, []string{"digest"}
	}
	eachKind(t, enforce, func(a *attempt) {
		if a.is(zktest.LogsIn, zktest.EndsSession) {
			a.send(a.Frame())
			a.wantAnswer("without a login")
			return
		}
		a.sendWithoutEffect()
		a.want("without a login", a.reply(proto.ErrSessionClosedRequireSASL), "end")
	})
}

func TestWhichKindsCountForARate(t *testing.T) {
	const short, long = 500, 5000 // a request waits a second at most
	for _, owed := range []proto.Millis{short, long} {
		t.Run(fmt.Sprint(owed, " ms"), func(t *testing.T) {
			eachKind(t, tenASecond, func(a *attempt) {
				a.r.pass(rigTick) // for Keeper's flags
				a.owe(owed)
				switch {
				case a.is(zktest.Pings, zktest.EndsSession, zktest.LogsIn):
					a.send(a.Frame())
				case owed == short || a.is(zktest.Restores) || a.Op == proto.OpDelete:
					a.sendWithoutEffect()
					a.want("during the delay")
					a.r.pass(1000)
				default:
					a.sendWithoutEffect()
					a.Code, a.Closes = proto.ErrAPIError, false
					if a.Op == proto.OpMulti {
						a.Code = proto.OK // its operations have the error
					}
				}
				a.wantAnswer("in the end")
			})
		})
	}
}

func TestWhichKindsCountForTheLimitOfWatches(t *testing.T) {
	oneWatch := func(c *conf.Config) { c.ClientLimits.Watches.Max = 1 }
	eachKind(t, oneWatch, func(a *attempt) {
		a.send(watchFrame(1, "/zookeeper"))
		a.want("the first watch", "1 OK")
		switch {
		case a.is(zktest.Restores):
			a.send(a.Frame())
			a.want("replies", "end")
		case a.Watch:
			a.sendWithoutEffect()
			a.want("replies", a.reply(proto.ErrBadArguments))
		default:
			a.send(a.Frame())
			a.wantAnswer("replies")
		}
	})
}
