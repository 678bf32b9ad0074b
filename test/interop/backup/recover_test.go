//go:build unix

package backup

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// The tests in this file follow docs/recovery.md.

// launchNodes starts servers that may not come to serve.
func launchNodes(nodes ...*node) {
	for _, n := range nodes {
		n.ensemble.Launch(n.member.ID)
		n.Server = n.member.Server
	}
}

func clients(nodes ...*node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.client)
	}
	return strings.Join(list, ",")
}

// awaitStatus waits until the output of zebu status contains all texts.
func awaitStatus(t *testing.T, servers string, texts ...string) {
	t.Helper()
	wait.NoError(t, fmt.Sprintf("a status with %q", texts), func() error {
		out, _ := exec.Command(peertest.Zebu(t).Binary, "status", servers).CombinedOutput()
		for _, text := range texts {
			if !strings.Contains(string(out), text) {
				return fmt.Errorf("it is:\n%s", out)
			}
		}
		return nil
	})
}

func (n *node) recover(code int, pattern string, flags ...string) {
	n.t.Helper()
	zebu(n.t, code, pattern,
		append([]string{"recover", "--config", n.path("zoo.cfg")}, flags...)...)
}

// empty kills the server, and takes its data away as the loss of a disk does.
func (n *node) empty() {
	n.Kill()
	require.NoError(n.t, os.Rename(n.path("data/version-2"), filepath.Join(n.t.TempDir(), "old")))
}

func (n *node) put(key string, options ...clientv3.OpOption) int64 {
	resp, err := n.connectEtcd("", "").Put(timeoutContext(n.t), key, "value", options...)
	require.NoError(n.t, err)
	return resp.Header.Revision
}

// require checks which znodes and keys exist, after a read through the leader.
func (n *node) require(want map[string]bool) {
	n.t.Helper()
	all := n.dump()
	for name, exists := range want {
		if _, found := all[name]; found != exists {
			n.t.Errorf("server %d has %s: %v, want %v", n.member.ID, name, found, exists)
		}
	}
}

// logs returns the names and sizes of the logs and snapshots.
func (n *node) logs() string {
	names, err := filepath.Glob(n.path("data/version-2/*.[0-9a-f]*"))
	require.NoError(n.t, err)
	epoch, err := os.ReadFile(n.path("data/version-2/acceptedEpoch"))
	require.NoError(n.t, err)
	return fmt.Sprint(names, string(epoch))
}

func killAll(nodes ...*node) {
	for _, n := range nodes {
		n.Kill()
	}
}

// TestEmptyMemberWaits loses the disk of one member while another one lags. Only the third one has
// the last write.
func TestEmptyMemberWaits(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	lagging, wiped, complete := nodes[0], nodes[1], nodes[2]
	lagging.create("/first")
	lagging.Kill()
	complete.create("/acknowledged")
	complete.Kill()
	wiped.empty()
	launchNodes(lagging, wiped)
	awaitStatus(t, clients(nodes...), wiped.client+" is looking: it is empty, and does not vote")
	wait.Until(t, "the file voters", func() bool {
		return contains(wiped.path("data/version-2/voters"), "empty")
	})
	killAll(lagging, wiped)
	launchNodes(wiped)
	awaitStatus(t, wiped.client, "it is empty")
	start(lagging, complete)
	wiped.ensemble.AwaitServing(wiped.member.ID)
	wiped.require(map[string]bool{"/acknowledged": true})
}

// TestMemberLosesItsLogs is like TestEmptyMemberWaits, but only the disk of dataLogDir is lost.
func TestMemberLosesItsLogs(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	lagging, damaged, complete := nodes[0], nodes[1], nodes[2]
	lagging.create("/first")
	lagging.Kill()
	damaged.create("/acknowledged")
	killAll(damaged, complete)
	logs, err := filepath.Glob(damaged.path("data/version-2/log.*"))
	require.NoError(t, err)
	for _, log := range logs {
		require.NoError(t, os.Remove(log))
	}
	launchNodes(lagging, damaged)
	awaitStatus(t, damaged.client, "there were transaction logs")
	start(complete)
	damaged.ensemble.AwaitServing(damaged.member.ID)
	damaged.require(map[string]bool{"/acknowledged": true})
}

// TestMemberKeepsOnlyEpochs is like TestMemberLosesItsLogs, but all marks are lost too.
func TestMemberKeepsOnlyEpochs(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	e.Start(1, 2, 3)
	complete := e.Leader()
	lagging, damaged := complete%3+1, (complete+1)%3+1
	peertest.Connect(t, timeout, e.Member(lagging).Addr()).MustCreate("/first", "", 0)
	// The damaged member learns of its loss only from the lagging member's voting record.
	peertest.AwaitWritten(t, filepath.Join(e.Member(lagging).DataDir(), "version-2/voters"), "1 2 3")
	e.Stop(lagging)
	peertest.Connect(t, timeout, e.Member(damaged).Addr()).MustCreate("/acknowledged", "", 0)
	e.Kill(damaged)
	e.Kill(complete)
	files, err := filepath.Glob(filepath.Join(e.Member(damaged).DataDir(), "version-2", "*"))
	require.NoError(t, err)
	for _, file := range files {
		name := filepath.Base(file)
		if !strings.HasSuffix(name, "Epoch") && !strings.HasPrefix(name, "snapshot.") {
			require.NoError(t, os.RemoveAll(file))
		}
	}
	e.Launch(lagging)
	for range 2 { // the first start makes new marks
		e.Launch(damaged)
		awaitStatus(t, e.Member(damaged).Addr(), "it is empty, and does not vote")
		e.Kill(damaged)
	}
	e.Start(complete, damaged)
	_, _, err = peertest.Connect(t, timeout, e.Member(damaged).Addr()).Get("/acknowledged")
	require.NoError(t, err)
}

// TestEmptyMembersHaveALaterEpoch follows the advice of zebu status when two emptied members have
// formed an ensemble. Their snapshots have a higher zxid than the data of the third.
func TestEmptyMembersHaveALaterEpoch(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	survivor, emptied := nodes[0], nodes[1:]
	survivor.create("/kept")
	killAll(nodes...)
	for _, n := range emptied {
		n.empty()
		n.ensemble.SkipFirstStart(n.member.ID) // as under ZooKeeper, they need no third server
		n.member.Properties = []string{"zookeeper.forceSnapshotSync=true"}
	}
	for range 3 {
		start(emptied...)
		emptied[0].Kill()
		start(emptied[0])
		killAll(emptied...)
	}
	launchNodes(survivor)
	awaitStatus(t, survivor.client, "0x")
	for _, n := range emptied {
		launchNodes(n)
		awaitStatus(t, clients(nodes...), n.client+" is looking: it is empty",
			survivor.client+" has the most data")
	}
	survivor.Kill()
	survivor.recover(0, "Done", "--accept-loss")
	start(survivor)
	for _, n := range nodes {
		n.ensemble.AwaitServing(n.member.ID)
		n.require(map[string]bool{"/kept": true})
	}
}

// TestStandaloneBecomesEnsemble adds two empty servers to a standalone one.
func TestStandaloneBecomesEnsemble(t *testing.T) {
	t.Parallel()
	first := startNode(t)
	first.create("/kept")
	first.Kill()
	e := first.ensemble
	e.Standalone = false
	require.NoError(t, os.WriteFile(first.path("data/myid"), []byte("1"), 0o644))
	for range 2 {
		m := e.AddServer(peertest.Zebu(t))
		m.EtcdPort, m.Lines = peertest.FreePort(t), []string{fmt.Sprint("admin.serverPort=", peertest.FreePort(t))}
	}
	e.Start(1, 2)
	e.Start(3)
	_, _, err := peertest.Connect(t, timeout, e.Member(3).Addr()).Get("/kept")
	require.NoError(t, err)
}

// TestLostMajority goes from two lost disks to three equal members, with a static configuration.
func TestLostMajority(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	survivor, e := nodes[0], nodes[0].ensemble
	survivor.create("/kept")
	session := survivor.connect()
	session.MustCreate("/ephemeral", "", 1)
	lease, err := survivor.connectEtcd("", "").Grant(timeoutContext(t), 600)
	require.NoError(t, err)
	survivor.put("leased", clientv3.WithLease(lease.ID))
	revision := survivor.put("kept")
	survivor.create("/logged") // waits until the log of the survivor has the puts too
	survivor.recover(1, "stop the server first")
	survivor.Kill()
	e.AwaitLeader(timeout, nodes[1].member, nodes[2].member)
	survivor.recover(1, "a quorum is running")
	nodes[2].empty()
	awaitStatus(t, nodes[1].client, "is looking")
	survivor.recover(1, "a quorum of members is intact")
	nodes[1].empty()

	launchNodes(survivor)
	awaitStatus(t, survivor.client, "0x")
	for _, n := range nodes[1:] {
		launchNodes(n)
		awaitStatus(t, clients(nodes...), n.client+" is looking: it is empty",
			survivor.client+" has the most data")
	}
	killAll(nodes...)
	nodes[1].recover(1, "has no data")
	before := survivor.logs()
	survivor.recover(0, "are lost.*sessions are closed.*margin of 1000.*stay stopped.*Nothing was changed",
		"--dry-run")
	assert.Equal(t, before, survivor.logs(), "the dry run has changed the files")
	survivor.recover(0, "Done: server 1 is the only member")
	survivor.recover(0, "already the only member")

	e.KeepConfig = true
	start(survivor)
	survivor.require(map[string]bool{"/kept": true, "etcd kept": true, "/ephemeral": false, "etcd leased": false})
	wait.Until(t, "the end of the session", session.Expired)
	_, err = survivor.connectEtcd("", "").Get(timeoutContext(t), "kept", clientv3.WithRev(revision))
	if next := survivor.put("later"); next < revision+1e9 ||
		!errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("revision %d follows %d, which gives %v; want a jump of 1e9 and ErrCompacted",
			next, revision, err)
	}

	e.KeepConfig = false // all servers get all lines
	killAll(survivor)
	nodes[1].empty()
	nodes[2].empty()
	launchNodes(survivor)
	nodes[1].member.Properties = []string{"zookeeper.db.autocreate=false"}
	launchNodes(nodes[1])
	awaitStatus(t, nodes[1].client, "it is empty, and does not vote", survivor.client+" has the most data")
	nodes[1].Kill()
	nodes[1].member.Properties = nil
	start(nodes[1])
	start(nodes[2])
	for _, n := range nodes {
		n.require(map[string]bool{"/kept": true, "etcd later": true})
	}
}

// TestOldMemberReturns recovers with a dynamic configuration. An old member then meets a later
// leader, in a configuration that contains it.
func TestOldMemberReturns(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t, "reconfigEnabled=true")
	survivor, added, old, e := nodes[0], nodes[1], nodes[2], nodes[0].ensemble
	survivor.create("/kept")
	survivor.Kill()
	old.create("/lost")
	killAll(added, old)
	survivor.recover(0, "Done")
	e.KeepConfig = true
	start(survivor)
	added.empty()
	start(added)
	for _, n := range nodes[1:] {
		line := fmt.Sprintf("server.%d=%s", n.member.ID, n.member.ServerLine())
		admin := survivor.connect()
		require.NoError(t, admin.AddAuth("digest", []byte("super:test")))
		require.NoError(t, errorOf(admin.IncrementalReconfig([]string{line}, nil, -1)))
	}
	killAll(survivor, added)
	start(survivor, added) // their histories are equal, so the higher id leads

	before := old.logs()
	launchNodes(old)
	awaitStatus(t, clients(nodes...),
		old.client+" is looking: it does not vote: it has data from before",
		added.client+": it refuses servers that have data of another history")
	if old.logs() != before {
		t.Errorf("the files of the old member were %s, and are %s", before, old.logs())
	}
	old.Kill()
	old.rejoin(0, "has been wiped.*Done")
	start(old)
	old.require(map[string]bool{"/kept": true, "/lost": false})
	zebu(t, 0, `^SERVER[^:]*(:\d+ [^:]*)*$`, "status", clients(nodes...)) // no warning is left
}

// TestMistakenRecovery returns a recovered server to the old ensemble, which was only unreachable.
func TestMistakenRecovery(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	mistaken := nodes[0]
	mistaken.create("/old")
	killAll(nodes...)
	mistaken.recover(0, "Done")
	mistaken.ensemble.KeepConfig = true
	start(mistaken)
	mistaken.create("/new")

	mistaken.Kill()
	saved, err := filepath.Glob(mistaken.path("data/version-2/before-recovery.*/zoo.cfg"))
	require.NoError(t, err)
	old, err := os.ReadFile(saved[0])
	require.NoError(t, err)
	mistaken.empty()
	start(nodes[1:]...)
	launchNodes(mistaken) // with the configuration of the recovery, it must not lead
	awaitStatus(t, mistaken.client, "give this server their configuration")
	mistaken.Kill()
	require.NoError(t, os.WriteFile(mistaken.path("zoo.cfg"), old, 0o600))
	start(mistaken)
	mistaken.require(map[string]bool{"/old": true, "/new": false})
}

// TestEmptyServersServe stops an ensemble that two empty servers have formed without the third one.
func TestEmptyServersServe(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	survivor := nodes[0]
	survivor.create("/kept")
	survivor.Kill()
	nodes[1].empty()
	nodes[2].empty()
	survivor.ensemble.SkipFirstStart(2, 3) // as under ZooKeeper, they need no third server
	start(nodes[1:]...)
	survivor.recover(1, "If that ensemble has the wrong data, stop it first")
	killAll(nodes...)
	survivor.recover(0, "Done")
	survivor.ensemble.KeepConfig = true
	start(survivor)
	survivor.require(map[string]bool{"/kept": true})
}

// TestGiveUpAllData empties all servers, including one that was already waiting for a leader.
func TestGiveUpAllData(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	nodes[0].create("/old")
	nodes[1].empty()
	nodes[2].empty()
	launchNodes(nodes[1])
	awaitStatus(t, nodes[1].client, "it is empty")
	for _, n := range nodes[:2] {
		n.empty()
	}
	start(nodes...)
	nodes[0].create("/new")
	nodes[1].require(map[string]bool{"/old": false, "/new": true})
}

// TestRecoverEtcdDirectory recovers a member that was started with etcd's flags, and adds the
// others again.
func TestRecoverEtcdDirectory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program, err := peertest.Zebu(t).LinkAsEtcd(dir)
	require.NoError(t, err)
	members := peertest.NewEtcdCluster(t, dir, "http", 3)
	run := func(m *peers.EtcdMember, flags ...string) {
		require.NoError(t, m.Start(program, flags...))
		p := m.Process
		t.Cleanup(func() { p.End(os.Kill) })
	}
	for _, m := range members {
		run(m)
	}
	survivor := members[0]
	require.NoError(t, survivor.AwaitLog(timeoutContext(t), "ready to serve"))
	n := &node{t: t, etcd: survivor.ClientURL}
	n.put("kept")
	peertest.AwaitWritten(t, filepath.Join(survivor.DataDir, "zebu/version-2/log.*"), "kept")
	survivor.End(os.Kill)
	zebu(t, 1, "a quorum (is running|of the members)", "recover", "--data-dir", survivor.DataDir)
	members[1].End(os.Kill)
	members[2].End(os.Kill)
	require.NoError(t, os.Remove(filepath.Join(survivor.DataDir, "zebu/members.cfg"))) // it has a second copy
	zebu(t, 0, "keys 1,.*Done", "recover", "--data-dir", survivor.DataDir)
	run(survivor)
	resp, err := n.connectEtcd("", "").Get(timeoutContext(t), "kept")
	require.NoError(t, err)
	assert.EqualValues(t, 1, resp.Count)
	assert.GreaterOrEqual(t, resp.Header.Revision, int64(1e9))

	for i, m := range members[1:] {
		require.NoError(t, os.RemoveAll(m.DataDir)) // a new machine
		require.NoError(t, errorOf(n.connectEtcd("", "").MemberAdd(timeoutContext(t), []string{m.PeerURL})))
		m.InitialCluster = peers.InitialCluster(members[:i+2]...)
		run(m, "--initial-cluster-state=existing")
		require.NoError(t, m.AwaitLog(timeoutContext(t), peers.EtcdReady))
	}
	last := (&node{t: t, etcd: members[2].ClientURL}).connectEtcd("", "")
	wait.Until(t, "three voters", func() bool {
		list, err := last.MemberList(timeoutContext(t))
		return err == nil && len(list.Members) == 3 &&
			!slices.ContainsFunc(list.Members, (*pb.Member).GetIsLearner)
	})
	resp, err = last.Get(timeoutContext(t), "kept")
	require.NoError(t, err, "the third member")
	assert.EqualValues(t, 1, resp.Count, "the third member")
}

// TestBackupOfSurvivor saves a member whose keys are only in its log, as after a power cut.
func TestBackupOfSurvivor(t *testing.T) {
	t.Parallel()
	nodes, dir := startEnsemble(t), t.TempDir()
	survivor, keys := nodes[0], nodes[0].path("data/version-2/etcd")
	survivor.put("first")
	nodes[2].Kill() // so the survivor logs each acknowledged write
	survivor.ensemble.Stop(1)
	synced := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.CopyFS(synced, os.DirFS(keys)))
	start(survivor)
	survivor.create("/logged")
	survivor.put("logged")
	killAll(nodes...)
	require.NoError(t, errors.Join(os.RemoveAll(keys), os.Rename(synced, keys)))
	launchNodes(survivor)
	awaitStatus(t, survivor.client, "highest zxid")

	snapshot, err := survivor.connectEtcd("", "").Snapshot(timeoutContext(t))
	if err == nil {
		_, err = io.Copy(io.Discard, snapshot)
	}
	assert.ErrorContains(t, err, "could be missing writes from its log", "etcd's snapshot")
	answer, err := io.ReadAll(survivor.request(http.MethodGet, "/commands/snapshot", nil).Body)
	require.NoError(t, err, "the AdminServer's snapshot")
	assert.Contains(t, string(answer), "not currently serving", "the AdminServer's snapshot")
	zebu(t, 0, "may be missing writes.*Saved", "backup", admins(nodes), dir)

	for _, n := range nodes {
		n.restore(dir, "--seen-epoch", "1000", "--seen-revision", "1000000000")
	}
	start(nodes...)
	nodes[2].require(map[string]bool{"/logged": true, "etcd logged": true})
}

func TestRecoverKeepsSessionsOnRequest(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t)
	survivor := nodes[0]
	holder, err := peertest.ConnectRaw(survivor.client, time.Minute)
	require.NoError(t, err)
	defer holder.Close()
	_, err = holder.Create("/lock", "", 1, peertest.OpenACL)
	require.NoError(t, err)
	lease, err := survivor.connectEtcd("", "").Grant(timeoutContext(t), 600)
	require.NoError(t, err)
	survivor.put("leased", clientv3.WithLease(lease.ID))
	survivor.create("/logged") // waits until the log of the survivor has the put too
	killAll(nodes...)

	survivor.recover(0, `"keptSessions": ?false`, "-n", "--output=json")
	survivor.recover(0, "(?s)Sessions and leases are kept.*two holders", "--end-sessions=false")
	survivor.ensemble.KeepConfig = true
	start(survivor)
	resumed, err := peertest.ResumeRaw(survivor.client, holder)
	require.NoError(t, err)
	defer resumed.Close()
	survivor.require(map[string]bool{"/lock": true, "etcd leased": true})
}
