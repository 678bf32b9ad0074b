package replica

import (
	"errors"
	"strings"
	"testing"

	"zebu/proto"
	"zebu/quorum"
	"zebu/session"
	"zebu/zab"
)

// Each group of invariants notices a state that breaks it.
func TestInvariantsNoticeBrokenStates(t *testing.T) {
	config, err := quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2")
	if err != nil {
		t.Fatal(err)
	}
	newer := *config
	newer.Version = proto.MakeZxid(1, 5)
	suspendWith := func(m *Member, c *Conn) {
		m.r.suspension.active = true
		m.r.attach(c)
	}
	for want, breakState := range map[string]func(m *Member){
		"having a role is false":         func(m *Member) { m.phase = inRole },
		"the member serves in phase":     func(m *Member) { m.serving = true },
		"the replica has role":           func(m *Member) { m.readOnly = true },
		"but has logged":                 func(m *Member) { m.writes.lastLogged++ },
		"is accepted":                    func(m *Member) { m.current++ },
		"the election has configuration": func(m *Member) { m.committed = &newer },
		"which its history lacks":        func(m *Member) { m.setProposal(&newer) },
		"is not saved":                   func(m *Member) { m.reconfig.mustSave = true },
		"has outlived the leader":        func(m *Member) { m.owners[2] = -1 },
		"a linearizable read waits":      func(m *Member) { m.readers = make([]pendingReadPoint, 1) },
		"do not fit role":                func(m *Member) { m.r.tracker = session.NewTracker(1) },
		"sessions have one":              func(m *Member) { m.r.bySession[7] = &Conn{} },
		"that does not serve":            func(m *Member) { m.r.attach(&Conn{Session: 7}) },
		"but 0 are queued":               func(m *Member) { suspendWith(m, &Conn{submitted: 1}) },
		"the held output of session":     func(m *Member) { suspendWith(m, &Conn{held: &heldOutput{}}) },
		"an etcd call waits":             func(m *Member) { m.r.kv.readers = []*Call{{}} },
	} {
		o := MemberOptions{ID: 1, Committed: config, Reconfig: true, FastFailover: true}
		m := NewMember(o, New(Options{}), Disk{Log: zab.NewCommitLog(10)})
		m.r.applied = proto.MakeZxid(1, 1)
		m.Start()
		check := func() error { return errors.Join(m.checkCheapInvariants(), m.CheckInvariants()) }
		if err := check(); err != nil {
			t.Fatalf("a new member: got %v, want no error", err)
		}
		breakState(m)
		if err := check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
