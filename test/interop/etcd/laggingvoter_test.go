package etcd

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peertest"
)

// These tests cover "A voter with good keys lags" in docs/reference/recovery.md.

// withLaggingVoter returns a stopped ensemble in which only server 1 has good keys, and lacks the
// value "new" of k. The others have logged that write before their newest snapshots.
func withLaggingVoter(t *testing.T) comparedEnsemble {
	e := comparedEnsemble{withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))}
	e.Lines = append(e.Lines, "snapCount=20")
	e.putOnAllAndStop("old")
	e.Start(2, 3)
	e.put("k", "new")
	peertest.AwaitRecovery(t, "two snapshots of each member", func() bool {
		peertest.Connect(t, peertest.RecoveryLimit, e.Member(3).Addr()).Close()
		return e.countSnapshots(2) > 2 && e.countSnapshots(3) > 2
	})
	e.stop(2, 3)
	e.runOnDamagedMembers("rm etcd/*/MANIFEST")
	return e
}

// countSnapshots counts the snapshots of a member, including that of its first start.
func (e comparedEnsemble) countSnapshots(id int) int {
	names, err := fs.Glob(os.DirFS(e.Member(id).DataDir()), "version-2/snapshot.*")
	require.NoError(e.T, err)
	return len(names)
}

// runOnDamagedMembers runs a script in version-2 of the servers 2 and 3.
func (e comparedEnsemble) runOnDamagedMembers(script string) {
	e.T.Helper()
	for _, id := range []int{2, 3} {
		shell(e.T, e.Member(id).DataDir(), "cd version-2; "+script)
	}
}

func (e comparedEnsemble) copyKeysOfLaggingVoter() {
	e.T.Helper()
	e.runOnDamagedMembers(fmt.Sprintf(`mv etcd ../old-keys
		cp -a '%s/version-2/etcd' .
		rm -f etcd/*/ID`, e.Member(1).DataDir()))
}

// launchInVain starts all members, and waits until they have found that nobody can supply the keys.
func (e comparedEnsemble) launchInVain() {
	e.T.Helper()
	e.Launch(1, 2, 3)
	peertest.AwaitRecovery(e.T, "the end of a leader without keys", func() bool {
		logs := e.Member(2).LogSinceStart() + e.Member(3).LogSinceStart()
		return strings.Contains(logs, "no voter that has them")
	})
}

// The others have neither keys nor their first logs, so the write that the voter lacks is lost.
func TestLossIsAcceptedOnALaggingVoter(t *testing.T) {
	e := withLaggingVoter(t)
	e.runOnDamagedMembers("rm -r etcd log.*00000001")
	e.launchInVain()
	e.Stop(3)
	out, err := zebuOutput(t, "recover", "--accept-loss", e.config(3))
	require.Error(t, err, out)
	require.Contains(t, out, "server 1 has more data")
	e.Launch(3)

	e.followStatus(1)
	e.Start(1)
	for id := 1; id <= 3; id++ {
		requireValue(t, etcdClient(e.Ensemble, id), "old")
	}
	e.put("next", "x")
	awaitSameKeySpace(e.Ensemble)
}

func TestKeysAreMadeAgainFromUnlinkedLogs(t *testing.T) {
	e := withLaggingVoter(t)
	e.runOnDamagedMembers("rm link.*")
	e.launchInVain()
	e.Stop(1)
	out, err := zebuOutput(t, "recover", "--accept-loss", e.config(1))
	require.Error(t, err, out)
	require.Contains(t, out, "has more data")
	e.Launch(1)
	e.Stop(3)
	require.Contains(t, e.acceptLoss(3), "rebuilt from the logs")
	e.Start(3)
	for id := 1; id <= 3; id++ {
		requireValue(t, etcdClient(e.Ensemble, id), "new")
	}
}

// An operator has brought back older keys.
func TestCopiedKeysCatchUpWithUnlinkedLogs(t *testing.T) {
	e := withLaggingVoter(t)
	e.runOnDamagedMembers("rm link.*") // 0.2.0 writes no links
	e.launchInVain()
	e.stop(1, 2, 3)
	e.copyKeysOfLaggingVoter()
	e.Start(1, 2, 3)
	for id := 1; id <= 3; id++ {
		requireValue(t, etcdClient(e.Ensemble, id), "new")
	}
}

// The logs that remain have no etcd write, so only keysSynced shows that the copy is too old.
func TestCopiedKeysAreRefusedAfterAPurge(t *testing.T) {
	e := withLaggingVoter(t)
	e.runOnDamagedMembers("rm log.*00000001")
	e.copyKeysOfLaggingVoter()
	e.Launch(3)
	peertest.AwaitRecovery(t, "server 3 to refuse the keys", func() bool {
		return strings.Contains(e.Member(3).LogSinceStart(), "the logs do not lead from there")
	})
}
