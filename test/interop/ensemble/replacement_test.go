package ensemble

import (
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// javaPatience limits a step for which several JVMs compete with other tests.
const javaPatience = 5 * time.Minute

// replacement is an ensemble with production timeouts, which is replaced under an application.
type replacement struct {
	*peertest.Ensemble
	client *peertest.Client
}

// startReplacement starts three ZooKeeper servers.
func startReplacement(t *testing.T) *replacement {
	t.Helper()
	e := peertest.NewEmptyEnsemble(t, "tickTime=2000", "initLimit=10", "syncLimit=5")
	for range 3 {
		e.Add("3.9")
	}
	e.Start(1, 2, 3)
	return &replacement{e, peertest.Connect(t, 40*time.Second, e.Addrs()...)}
}

// replaceAll replaces the servers one by one, the leader last. It calls check while each server is
// down, and when its successor serves.
func (r *replacement) replaceAll(kind string, check func()) {
	r.T.Helper()
	if kind != "zebu" && r.Member(1).Factory.Name() == "zebu" { // the manual's step before a rollback
		lines := r.Lines
		r.Lines = append(slices.Clip(lines), "zebu.session.derivedPasswords=true")
		r.replaceAll("zebu", check)
		r.Lines = lines
	}
	leader := r.Leader()
	for i := range 3 {
		id := (leader+i)%3 + 1
		awaitApplied(r.Ensemble)
		r.Stop(id)
		check()
		r.Member(id).Factory = peertest.Factory(r.T, kind)
		r.Start(id)
		check()
	}
}

// killLeader kills the leader and restarts it. It calls check after each step.
func (r *replacement) killLeader(check func()) {
	r.T.Helper()
	id := r.Leader()
	r.Kill(id)
	check()
	r.Start(id)
	check()
}

// get returns the latest state of a znode. It waits until that exists.
func (r *replacement) get(path string) (data []byte, stat *zk.Stat) {
	r.T.Helper()
	wait.Within(r.T, javaPatience, path, func() (err error) {
		if _, err = r.client.Sync("/"); err == nil {
			data, stat, err = r.client.Get(path)
		}
		return err
	})
	return data, stat
}

// registrations identifies the children of a znode. It changes even if one only disappears briefly.
type registrations struct {
	count      int32
	lastChange int64
}

func (r *replacement) registrations(parent string) registrations {
	r.T.Helper()
	_, stat := r.get(parent)
	return registrations{stat.NumChildren, stat.Pzxid}
}

// lightJava returns the command for a JVM that needs little CPU time.
func lightJava(args ...string) *exec.Cmd {
	options := []string{"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}
	cmd := exec.Command("java", slices.Concat(options, args)...)
	peers.KillWithParent(cmd)
	return cmd
}

func startJavaDriver(t *testing.T, args ...string) peertest.Driver {
	t.Helper()
	return peertest.StartSlowProcess(t, javaPatience, lightJava(args...))
}

func askDriver(t *testing.T, d peertest.Driver, line string) string {
	t.Helper()
	answer, err := d.Do(line)
	require.NoError(t, err, line)
	return answer
}
