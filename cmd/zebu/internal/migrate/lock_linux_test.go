package migrate

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/internal/client"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/zebutest"
)

func TestNoServerStopsWithoutLock(t *testing.T) {
	m := newSimulated(t)
	const refusal = "error: cannot lock the ensemble"
	m.lockErr = proto.ErrConnectionLoss
	m.expect(Options{}, refusal)
	m.requireOnly(zooKeeper)

	m.lockErr = nil
	m.kill(0, Options{})
	m.process.unit = "" // so the next run continues with the saved plan
	m.lockErr = proto.ErrConnectionLoss
	m.expect(Options{}, "was interrupted", refusal)

	m.lockErr = nil
	m.expect(Options{}, "zebu is serving")
	m.lockErr = proto.ErrConnectionLoss
	m.expect(undo, refusal)
	m.requireOnly(zebu)
}

func TestLockIsHeldFromAgreementToEnd(t *testing.T) {
	m := newSimulated(t)
	m.atChange = func() {
		require.True(t, m.isLocked, "the command changes something without the lock")
	}
	decline := func(context.Context, string) error { return errors.New("declined") }
	for _, isUndo := range []bool{false, true} {
		m.atLock = func() { t.Error("the command takes the lock without an agreement") }
		m.expect(Options{Undo: isUndo, DryRun: true})
		m.expect(Options{Undo: isUndo, Confirm: decline}, "error: declined")

		// Another machine has stopped its server, and its run was killed.
		m.atLock = func() { m.roles[2] = statusreport.Down }
		m.expect(Options{Undo: isUndo}, "error: stopping this server would cause quorum loss")

		m.atLock, m.roles[2] = func() {}, status.Follower
		m.expect(Options{Undo: isUndo}, " is serving a")
		assert.False(t, m.isLocked, "the lock is held after the end")
	}
}

func TestForbiddenLockNeedsSecondAgreement(t *testing.T) {
	m := newSimulated(t)
	m.lockErr = proto.ErrNoAuth
	decline := func(_ context.Context, question string) error {
		if strings.Contains(question, "without the lock") {
			return errors.New("declined")
		}
		return nil
	}
	m.expect(Options{Confirm: decline}, "--auth", "error: declined")
	m.requireOnly(zooKeeper)
	m.expect(Options{}, "not permitted to create its lock", "zebu is serving")
	m.expect(undo, "not permitted to create its lock", "ZooKeeper is serving")
}

func TestStoppedServerStartsWithoutLock(t *testing.T) {
	for want, o := range map[string]Options{"zebu is serving": {}, "ZooKeeper is serving": undo} {
		m := newSimulated(t)
		for point := 0; m.runs(zooKeeper); point++ {
			m.kill(point, Options{})
		}
		m.roles[1], m.roles[2] = statusreport.Looking, statusreport.Down
		m.expect(o, want)
	}
}

func TestOnlyVoterNeedsNoLock(t *testing.T) {
	m := newSimulated(t)
	alone, _, _ := strings.Cut(m.read("/zoo.cfg"), "server.2")
	m.setConfig(alone)
	m.lockErr = proto.ErrConnectionLoss
	m.expect(Options{}, "zebu is serving")
}

func lockTarget(t *testing.T, servers string) (*connect.Target, []string) {
	o := connect.Options{Servers: []string{servers}, Timeout: time.Minute}
	target, err := o.Target()
	require.NoError(t, err)
	return target, o.Servers
}

func TestLockExcludesOnlyOtherServers(t *testing.T) {
	target, addrs := lockTarget(t, zebutest.Start(t).ConnectString())
	take := func(id proto.ServerID) func() {
		t.Helper()
		l, err := takeLock(t.Context(), target, addrs, id)
		if err != nil {
			t.Errorf("server %d: got %v, want the lock", id, err)
		}
		return l.unlock
	}
	expire := take(2) // this run is killed, and its session stays
	defer expire()
	l, err := takeLock(t.Context(), target, addrs, 1)
	l.unlock()
	if err == nil || !strings.Contains(err.Error(), "is running for server 2") {
		t.Errorf("got %v, want an error that names server 2", err)
	}
	for _, id := range []proto.ServerID{2, 1, 3} {
		unlock := take(id)
		unlock()
	}
}

func TestWaysToForbidLock(t *testing.T) {
	protected := zebutest.Start(t).ConnectString()
	target, addrs := lockTarget(t, protected)
	session, err := target.Connect(t.Context(), addrs...)
	require.NoError(t, err)
	defer session.Close(t.Context())
	acl := client.OpenACL()
	acl[0].Perms = client.PermOf('r')
	_, err = session.SetACL(t.Context(), lockParent, acl, client.AnyVersion)
	require.NoError(t, err)
	enforcing := zebutest.Start(t, "enforce.auth.enabled=true", "enforce.auth.schemes=digest")
	local := zebutest.StartEnsemble(t, 2, "localSessionsEnabled=true")
	for name, servers := range map[string]string{
		"an ACL":         protected,
		"enforce.auth":   enforcing.ConnectString(),
		"local sessions": local.ConnectString(),
	} {
		target, addrs := lockTarget(t, servers)
		l, err := takeLock(t.Context(), target, addrs, 1)
		l.unlock()
		if !isForbidden(err) {
			t.Errorf("%s: got %v, want an error that lets the command go on", name, err)
		}
	}
}

func TestMembersWithoutIDs(t *testing.T) {
	m := newSimulated(t)
	m.hidesIDs = true
	m.expect(Options{}, "their ids", "--auth")
	m.requireOnly(zooKeeper)
}

func TestLostLockStopsNoServer(t *testing.T) {
	m := newSimulated(t)
	for _, server := range []string{zooKeeper, zebu} {
		o := Options{Undo: server == zebu}
		m.atChange = func() {
			m.isLocked = false
			if !m.runs(server) {
				t.Fatalf("%s has stopped without the lock", server)
			}
		}
		m.expect(o, "error:")
		m.requireOnly(server)
		m.atChange = func() {}
		m.expect(o, " is serving a")
	}
}

func TestOnlyEphemeralNodeHoldsLock(t *testing.T) {
	target, addrs := lockTarget(t, zebutest.Start(t).ConnectString())
	session, err := target.Connect(t.Context(), addrs...)
	require.NoError(t, err)
	defer session.Close(t.Context())
	node := client.Create{Path: "/zookeeper/migrating-9-0000000000", ACL: client.OpenACL()}
	_, _, err = session.Create(t.Context(), node)
	require.NoError(t, err)
	l, err := takeLock(t.Context(), target, addrs, 1)
	defer l.unlock()
	if err := errors.Join(err, l.check(t.Context())); err != nil {
		t.Fatalf("got %v, want the lock", err)
	}
	later, _ := takeLock(t.Context(), target, addrs, 1) // it deletes the earlier node
	defer later.unlock()
	if err := l.check(t.Context()); !errors.Is(err, proto.ErrNoNode) {
		t.Errorf("got %v, want an error for the deleted node", err)
	}
}

func TestLoserReadsOnlyThatLockIsHeld(t *testing.T) {
	m := newSimulated(t)
	m.lockErr = errLockHeld
	m.atLock = func() { m.roles[2] = statusreport.Down }
	out := m.migrate(t.Context(), Options{})
	if !strings.HasSuffix(out, "error: cannot lock the ensemble: "+m.lockErr.Error()+"\n") {
		t.Errorf("got this output, want only the error of the lock:\n%s", out)
	}
}
