package replica

import (
	"testing"

	"zebu/proto"
	"zebu/znode"
)

// newHolder returns a replica with a connection whose lease is too old.
func newHolder(opt Options) (*Replica, *Conn) {
	r, c := New(opt), &Conn{Session: 1, Timeout: 1000}
	r.keepsClients = true
	r.startLeases(true)
	r.attach(c)
	r.Advance(Clock{Mono: 1000})
	return r, c
}

// emitBytes emits an output of n bytes.
func emitBytes(r *Replica, o Output, n int) {
	o.Start = len(r.buf)
	r.buf = append(r.buf, make([]byte, n)...)
	o.End = len(r.buf)
	r.emit(o)
}

// The audit log gets a committed write whose client leaves while the reply is held.
func TestHeldWriteIsAudited(t *testing.T) {
	r, c := newHolder(Options{Audit: true})
	emitBytes(r, Output{Conn: c, Reply: true, Xid: 1, Op: proto.OpGetData}, 20)
	emitBytes(r, Output{Conn: c, Reply: true, Xid: 2, Op: proto.OpSetData}, 30)
	if outs, _ := r.Outputs(); len(outs) != 0 {
		t.Fatalf("sent without a lease: %+v", outs)
	}
	r.Disconnect(c)
	outs, _ := r.Outputs()
	if len(outs) != 1 || !outs[0].Lost || outs[0].Xid != 2 || outs[0].End-outs[0].Start != 30 {
		t.Errorf("got %+v", outs)
	}
}

func TestHeldEventsAreLimited(t *testing.T) {
	r, c := newHolder(Options{})
	for range 3 {
		emitBytes(r, Output{Conn: c, Xid: proto.XidWatcherEvent}, maxHeldBytes/2+1)
	}
	outs, _ := r.Outputs()
	if len(outs) != 1 || !outs[0].Close || outs[0].End != outs[0].Start || c.held != nil {
		t.Errorf("got %+v", outs)
	}
}

// An event closes a connection, whose held writes then go to the audit log through the same buffer.
// The other watchers must get nothing of that.
func TestSharedEventHasNoHeldOutput(t *testing.T) {
	r, full := newHolder(Options{Audit: true})
	emitBytes(r, Output{Conn: full, Reply: true, Xid: 1, Op: proto.OpSetData}, 30)
	emitBytes(r, Output{Conn: full, Xid: proto.XidWatcherEvent}, maxHeldBytes)
	other := &Conn{Session: 2, Timeout: 1000, lease: lease{start: r.now.Mono}}
	r.attach(other)
	r.Register(full, Watch{Path: "/a"})
	r.Register(other, Watch{Path: "/a"})
	r.res.Changes = []znode.Change{{Type: proto.EventNodeDataChanged, Path: "/a", ACL: openACL}}
	r.sendEvents(1)
	outs, _ := r.Outputs()
	last, want := outs[len(outs)-1], len(appendEvent(nil, proto.EventNodeDataChanged, "/a", 1))
	if full.open || last.Conn != other || last.End-last.Start != want {
		t.Errorf("the event has %d bytes instead of %d", last.End-last.Start, want)
	}
}

// The time under a leader that grants no leases does not count as waiting for one.
func TestLeasesAfterLeaderWithout(t *testing.T) {
	r, c := newHolder(Options{})
	r.wantLease(c)
	r.startLeases(false)
	r.Advance(Clock{Mono: 60_000})
	r.startLeases(true)
	r.wantLease(c)
	r.checkLeases()
	if !c.open {
		t.Error("the connection was closed before its first lease could arrive")
	}
}
