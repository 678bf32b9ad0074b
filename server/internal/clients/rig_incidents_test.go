package clients

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/delay"
	"zebu/test/harness/zktest"
)

func TestSlowRequestIsDescribed(t *testing.T) {
	long := "/" + strings.Repeat("x", 300)
	for _, c := range []struct {
		request            []byte
		op, size, path, of string
	}{
		{createFrame(1, "/a"), "create", "", "/a", ""},
		{createFrame(1, "/a/b"), "create", "", "/a/b", proto.ErrNoNode.Error()},
		{createFrame(1, "a"), "create", "", "", proto.ErrBadArguments.Error()},
		{createFrame(1, ""), "create", "", "", proto.ErrBadArguments.Error()},
		{createFrame(1, long), "create", "", long, ""},
		{setFrame(1, "/", 10<<10-14), "setData", "", "/", ""},
		{setFrame(1, "/", 10<<10-13), "setData", " (10 KiB)", "/", ""},
		{multiFrame(1, proto.OpMulti, createFrame(0, "/m")), "multi", "", "/m", ""},
		{closeFrame(1), "closeSession", "", "", ""},
	} {
		withRig(t, nil, func(r *rig) {
			client := r.connect().login("alice")
			r.holdsCommit = true
			client.send(c.request)
			r.pass(500)
			r.release()

			what, failure := c.op, ""
			if c.path != "" {
				what += " " + journal.Quote(c.path)
			}
			if c.of != "" {
				failure = " and failed (" + c.of + ")"
			}
			in := r.onlyEvent(journal.SlowRequest)
			r.equal("text", in.Text, fmt.Sprintf("slow request: %s%s from %s in session %v took "+
				"500 ms%s: 500 ms being logged and applied with other writes", what, c.size,
				journal.Who(client.addr, []string{"alice"}), client.session.SessionID, failure))
			r.equal("client", in.Client, client.addr)
			r.equal("session", in.Session, client.session.SessionID)
			r.equal("users", in.Users, []string{"alice"})
			r.equal("operation", in.Facts["operation"], c.op)
			r.equal("has a path", len(in.Paths) > 0, c.path != "")
			if len(c.path) < 100 {
				r.equal("path", strings.Join(in.Paths, " "), c.path)
			}
		})
	}
}

// slowRequests returns the operation, the path, the main stage and the time of each slow request.
func (r *rig) slowRequests() (all []string) {
	for _, in := range r.incidents(journal.SlowRequest) {
		all = append(all, fmt.Sprintf("%s %v %s %d",
			in.Facts["operation"], in.Paths, in.Facts["stage"], in.Millis))
	}
	return all
}

func TestSlowRequestNamesItsStage(t *testing.T) {
	multiRead := multiFrame(2, proto.OpMultiRead, getFrame(0, "/r"))
	for _, c := range []struct {
		queued, planned proto.Millis
		second          []byte
		want            []string
	}{
		{0, 499, getFrame(2, "/r"), nil},
		{100, 400, getFrame(2, "/r"),
			[]string{"create [/w] commit 500", "getData [/r] earlier-writes 500"}},
		{400, 100, multiRead, []string{"create [/w] queue 500", "multiRead [/r] queue 500"}},
		{0, 500, syncFrame(2), []string{"create [/w] commit 500", "sync [/] commit 500"}},
		{0, 500, pingFrame(), []string{"create [/w] commit 500", "ping [] earlier-writes 500"}},
		{0, 500, zktest.Request(2, proto.OpGetEphemerals, &proto.PathRequest{Path: "/e"}),
			[]string{"create [/w] commit 500", "getEphemerals [/e] connection 500"}},
	} {
		withRig(t, nil, func(r *rig) {
			client := r.connect()
			r.holdsInbox, r.holdsCommit = true, true
			client.send(createFrame(1, "/w"), c.second)
			r.pass(c.queued)
			r.holdsInbox = false
			r.settle()
			r.pass(c.planned)
			r.release()
			r.equal("slow requests", r.slowRequests(), c.want)
		})
	}
}

func TestSlowHandshakeIsRecorded(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		r.holdsCommit = true
		r.dial().send(connectFrame(rigTimeout))
		r.pass(600)
		r.release()
		r.equal("slow requests", r.slowRequests(), []string{"createSession [] commit 600"})
	})
}

func TestRequestThatItsClientGivesUpIsRecorded(t *testing.T) {
	for waited, want := range map[proto.Millis][]string{499: nil, 500: {"create [/a] commit 500"}} {
		withRig(t, nil, func(r *rig) {
			c := r.connect()
			c.send(createFrame(1, "/answered"))
			r.holdsCommit = true
			c.send(createFrame(2, "/a"), createFrame(3, "/b"))
			r.pass(waited)
			c.hangUp()
			r.release()
			r.equal("slow requests", r.slowRequests(), want)
		})
	}
}

func TestSlowRequestsCanBeIgnored(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Log.SlowRequest = 0 }, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(createFrame(1, "/a"))
		r.pass(1000)
		r.release()
		c.send(getFrame(2, "/a"))
		r.equal("slow requests", r.slowRequests(), []string{})
	})
}

func TestExpiryIsRecordedWithItsClient(t *testing.T) {
	for hangsUp, cause := range map[bool]string{
		false: "its connection was open but idle, so the client was paused or partitioned",
		true:  "its connection closed 900 ms ago, and it did not reconnect to this server",
	} {
		withRig(t, nil, func(r *rig) {
			c := r.dial().open(1000).login("alice")
			r.pass(300)
			c.send(zktest.Request(1, proto.OpCreate, zktest.Create("/lock", proto.Ephemeral)))
			r.pass(200)
			if hangsUp {
				c.hangUp()
			}
			r.pass(2000)
			in := r.onlyEvent(journal.SessionExpired)
			want := cause + "; it loses 1 ephemeral node: " + journal.Quote("/lock")
			if !strings.HasSuffix(in.Text, want) {
				t.Errorf("got %q, want the end %q", in.Text, want)
			}
			r.equal("client", in.Client, c.addr)
			r.equal("users", in.Users, []string{"alice"})
			r.equal("silence", in.Millis, 1100)
			r.equal("facts", in.Facts, map[string]string{"timeout": "1000", "deleted": "1"})
			r.equal("clients that are remembered", len(r.sessions.bySession), 0)
		})
	}
}

func TestClosedSessionIsNoExpiry(t *testing.T) {
	for _, xid := range []int32{0, 1} { // the leader's own closeSession has the xid 0
		withRig(t, nil, func(r *rig) {
			r.connect().send(closeFrame(xid))
			r.equal("expiries", len(r.incidents(journal.SessionExpired)), 0)
		})
	}
}

// A learner sees only the cxid 0. It must know whether its client has sent that.
func TestLearnerRecordsTheExpiryOfItsClient(t *testing.T) {
	for _, closes := range []bool{false, true} {
		withRig(t, asMember, func(r *rig) {
			learner := replica.New(replica.Options{})
			learner.KeepEndings(journal.MaxNames)
			learn := func() {
				for _, txn := range r.txns {
					require.NoError(r.t, learner.Apply(txn))
				}
				r.RecordEndings(learner)
			}
			r.holdsCommit = true
			c := r.dial()
			c.send(connectFrame(1000))
			learn()
			r.release()
			r.holdsCommit = true
			want := []string{c.addr}
			if closes {
				c.send(closeFrame(0))
				want = nil
			}
			r.pass(2000)
			learn()
			var got []string
			for _, in := range r.incidents(journal.SessionExpired) {
				got = append(got, in.Client)
			}
			r.equal(fmt.Sprint("expired clients after closeSession: ", closes), got, want)
		})
	}
}

func TestExpiryNamesTheLastConnectionOfASession(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		first := r.dial().open(1000)
		s := &first.session
		resume := proto.ConnectRequest{Timeout: 1000, SessionID: s.SessionID, Passwd: s.Passwd}
		second := r.dial()
		second.send(resume.Append(nil))
		first.want("the first connection", "end")
		r.pass(2000)
		in := r.onlyEvent(journal.SessionExpired)
		r.equal("client", in.Client, second.addr)
		r.equal("was connected", strings.Contains(in.Text, "open but idle"), true)
	})
}

func TestExpiryOfAnUnknownClientIsRecorded(t *testing.T) {
	for want, change := range map[string]func(*conf.Config){
		"its client has not connected since this server started": nil,
		"it was opened on server 0":                              asMember,
	} {
		withRig(t, change, func(r *rig) {
			r.dial().open(1000).hangUp()
			clear(r.sessions.bySession)
			r.pass(2000)
			want += "; it had no ephemeral nodes"
			if got := r.onlyEvent(journal.SessionExpired).Text; !strings.HasSuffix(got, want) {
				t.Errorf("got %q, want the end %q", got, want)
			}
		})
	}
}

// A snapshot from the leader can end sessions without a transaction.
func TestClientsOfVanishedSessionsAreForgotten(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		away := r.connect()
		away.hangUp()
		all := r.sessions.bySession
		all[1] = &sessionClient{conn: &conn{}}
		for id := range proto.SessionID(1100) {
			all[id+2] = &sessionClient{timeout: rigTimeout}
		}
		r.settle()
		r.equal("clients", len(all), 2)
		r.equal("has the client of a living session", all[away.session.SessionID] != nil, true)
	})
}

func TestExpiryOfALeaseIsDescribed(t *testing.T) {
	in := describeLeaseExpiry(&replica.Ending{Lease: 0x1f, Names: []string{"k"}, Total: 1})
	if want := proto.SessionID(0x1f).String(); in.Session != want || !in.Etcd {
		t.Errorf("got %+v, want an incident of etcd with the session %s", in, want)
	}
}

// auditLines returns the fields of the new lines of the audit log, from the operation on.
func (r *rig) auditLines() (lines []string) {
	for _, entry := range r.logs.TakeAll() {
		if _, rest, found := strings.Cut(entry.Message, "operation="); found {
			lines = append(lines, strings.ReplaceAll(rest, "\t", " "))
		}
	}
	return lines
}

func withAuditLog(c *conf.Config) { c.Audit = true }

func TestAuditLogHasEachWrite(t *testing.T) {
	request := func(op proto.OpCode, body zktest.Body) []byte { return zktest.Request(1, op, body) }
	remove := request(proto.OpDelete, &proto.PathVersion{Path: "/m", Version: -1})
	ttl := proto.CreateTTLRequest{TTL: 5000}
	ttl.Path, ttl.ACL, ttl.Flags = "/t", zktest.OpenACL, proto.PersistentTTL
	withRig(t, withAuditLog, func(r *rig) {
		c := r.connect()
		for _, step := range []struct {
			request []byte
			want    []string
		}{
			{getFrame(1, "/"), nil},
			{request(proto.OpCreate, zktest.Create("/e", proto.EphemeralSequential)), []string{
				"create znode=/e0000000000 znode_type=ephemeral_sequential result=success",
			}},
			{createFrame(1, "/a/b"),
				[]string{"create znode=/a/b znode_type=persistent result=failure"}},
			{request(proto.OpCreateTTL, &ttl), []string{
				"create znode=/t znode_type=persistent_with_ttl result=success",
			}},
			{request(proto.OpSetACL, &proto.SetACLRequest{Path: "/t", ACL: zktest.OpenACL}),
				[]string{"setAcl znode=/t acl=world:anyone:cdrwa result=success"}},
			{multiFrame(1, proto.OpMulti,
				request(proto.OpCreate2, zktest.Create("/m", proto.Persistent)),
				request(proto.OpCheck, &proto.PathVersion{Path: "/m"}),
				setFrame(1, "/m", 1), remove, createFrame(1, "/n"),
			), []string{
				"create znode=/m znode_type=persistent result=success",
				"setData znode=/m result=success",
				"delete znode=/m result=success",
				"create znode=/n znode_type=persistent result=success",
			}},
			{multiFrame(1, proto.OpMulti, setFrame(1, "/", 1), remove),
				[]string{"multiOperation result=failure"}},
			{request(proto.OpReconfig, &proto.ReconfigRequest{}),
				[]string{"reconfig result=failure"}},
			{closeFrame(1), []string{
				"ephemeralZNodeDeletionOnSessionCloseOrExpire znode=/e0000000000 result=success",
			}},
		} {
			c.send(step.request)
			r.equal("lines", r.auditLines(), step.want)
		}
	})
}

// The read buffer has other requests by the time that the writes are answered.
func TestAuditLogHasWritesOfAClientThatHasGone(t *testing.T) {
	withRig(t, withAuditLog, func(r *rig) {
		c := r.connect().login("alice")
		r.holdsCommit = true
		acl := &proto.SetACLRequest{Path: "/a", ACL: zktest.OpenACL}
		ttl := proto.CreateTTLRequest{TTL: 5000}
		ttl.Path, ttl.ACL, ttl.Flags = "/t/t", zktest.OpenACL, proto.PersistentTTL
		c.send(createFrame(1, "/a"), zktest.Request(2, proto.OpSetACL, acl), setFrame(3, "/a", 0),
			zktest.Request(4, proto.OpDelete, &proto.PathVersion{Path: "/b"}),
			createFrame(5, "/c/c"), zktest.Request(6, proto.OpCreateTTL, &ttl))
		c.send(setFrame(7, "/", 1000))
		c.hangUp()
		r.release()
		r.equal("lines with the user", r.logs.FilterMessageSnippet("user=192.0.2.1,alice").Len(), 7)
		r.equal("lines", r.auditLines(), []string{
			"create znode=/a znode_type=persistent result=success",
			"setAcl znode=/a acl=world:anyone:cdrwa result=success",
			"setData znode=/a result=success",
			"delete znode=/b result=failure",
			"create znode=/c/c znode_type=persistent result=failure",
			"create znode=/t/t znode_type=persistent_with_ttl result=failure",
			"setData znode=/ result=success",
		})
		r.equal("stale replies", r.metrics.StaleReplies.Count(), 7)
	})
}

// A write that is refused without a transaction gets no reply after its client has gone.
func TestAuditLogKeepsItsOrderAfterAWriteWithoutAReply(t *testing.T) {
	withRig(t, func(c *conf.Config) {
		withAuditLog(c)
		tenASecond(c)
	}, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(checksFrame(1, 25), createFrame(2, "/refused"))
		r.pass(2000)
		c.send(setFrame(3, "/", 0))
		c.hangUp()
		r.release()
		r.equal("lines", r.auditLines(), []string{"setData znode=/ result=success"})
	})
}

func TestAuditLogHasAMultiThatIsCutOff(t *testing.T) {
	withRig(t, withAuditLog, func(r *rig) {
		const end = 9 // the size of the last header
		multi := multiFrame(1, proto.OpMulti, createFrame(0, "/a"))
		r.connect().send(multi[:len(multi)-end])
		r.equal("lines", r.auditLines(), []string{"multiOperation result=failure"})
	})
}

// The request is in a buffer of the pool, which has the next request before the reply.
func TestAuditLogKeepsNoPartOfTheReadBuffer(t *testing.T) {
	path := "/" + strings.Repeat("a", firstReadBuffer) + "/b"
	ttl := proto.CreateTTLRequest{TTL: 5000}
	ttl.Path, ttl.ACL, ttl.Flags = path, zktest.OpenACL, proto.PersistentTTL
	for op, body := range map[proto.OpCode]zktest.Body{
		proto.OpCreate:    zktest.Create(path, proto.Persistent),
		proto.OpCreateTTL: &ttl,
		proto.OpDelete:    &proto.PathVersion{Path: path},
		proto.OpSetData:   zktest.Set(path, nil),
		proto.OpSetACL:    &proto.SetACLRequest{Path: path, ACL: zktest.OpenACL},
	} {
		withRig(t, withAuditLog, func(r *rig) {
			c := r.connect()
			r.holdsCommit = true
			c.send(zktest.Request(1, op, body))
			c.send(getFrame(2, "/"+strings.Repeat("x", 1000)))
			r.release()
			lines := r.auditLines()
			if len(lines) != 1 || !strings.Contains(lines[0], " znode="+path+" ") {
				t.Errorf("%v: got the lines %q, want one with %s", op, lines, path)
			}
			if op == proto.OpSetACL && !strings.Contains(fmt.Sprint(lines), "=world:anyone:") {
				t.Errorf("got the lines %q, want the ACL world:anyone", lines)
			}
		})
	}
}

func TestFirstWriteNamesItsSession(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		r.connect().send(syncFrame(1))
		c := r.connect()
		c.send(createFrame(1, "/a"), createFrame(2, "/b"))
		r.equal("client", r.onlyEvent(journal.Session).Client, c.addr)
	})
}

func TestExpiryNamesTheServersOwnFault(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		r.dial().open(1000)
		r.env.Delays.Add(delay.Election, 0, 800)
		r.pass(2000)
		const want = "this server had no leader for 800 ms of that time"
		assert.Contains(t, r.onlyEvent(journal.SessionExpired).Text, want)
	})
}

func TestSessionThatIsClosedElsewhereHasNotExpired(t *testing.T) {
	withRig(t, asMember, func(r *rig) {
		c := r.connect()
		rc := &c.conn().rc
		r.state.Lock()
		r.replica.Submit(rc, &replica.Request{Xid: 1, Op: proto.OpCloseSession})
		r.replica.Disconnect(rc)
		r.state.Unlock()
		r.settle()
		r.equal("sessions", r.replica.Sessions().Len(), 0)
		r.equal("expiries", len(r.incidents(journal.SessionExpired)), 0)
	})
}

func TestAuditLogIsOffByDefault(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		r.connect().send(createFrame(1, "/a"))
		r.equal("lines", r.auditLines(), []string{})
	})
}

func TestTraceKeepsNothingOfAnsweredRequests(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		c := r.connect()
		r.holdsCommit = true
		c.send(createFrame(1, "/a"))
		kept := c.conn().trace.inFlight
		r.release()
		r.equal("requests and paths", len(kept.taken)+len(kept.paths), 0)
	})
}

func TestExpiryNamesWhatTheServerHasDone(t *testing.T) {
	for want, happen := range map[string]func(*rig, *rigClient){
		"jute.maxbuffer":       func(_ *rig, c *rigClient) { c.write([]byte{0x7f, 0, 0, 0}) },
		"not valid":            func(_ *rig, c *rigClient) { c.send([]byte{1}) },
		"shedding connections": func(r *rig, _ *rigClient) { r.Shed(100) },
		"maxClientCnxns": func(r *rig, c *rigClient) {
			c.hangUp()
			r.connect()
			r.dial()
			r.onlyEvent(journal.Limit)
		},
	} {
		withRig(t, func(c *conf.Config) { c.Limits.MaxClientCnxns = 1 }, func(r *rig) {
			happen(r, r.dial().open(1000))
			r.pass(2000)
			got := r.onlyEvent(journal.SessionExpired).Text
			if !strings.Contains(got, want) || strings.Contains(got, "did not reconnect") {
				t.Errorf("got %q, want %q as the cause", got, want)
			}
		})
	}
}

func TestOversizedRequestIsNamed(t *testing.T) {
	withRig(t, func(c *conf.Config) { c.Limits.MaxBuffer = 1000 }, func(r *rig) {
		c := r.connect()
		c.write(append(proto.AppendInt32(nil, 2000), createFrame(1, "/big")...))
		got := r.onlyEvent(journal.Limit)
		assert.Equal(t, fmt.Sprintf("create /big from %s in session %v has 2000 bytes, but "+
			"jute.maxbuffer is 1000; the connection was closed", c.addr, c.session.SessionID),
			got.Text)
		assert.Equal(t, []string{"/big"}, got.Paths)
		assert.Equal(t, c.session.SessionID.String(), got.Session)
	})
}
