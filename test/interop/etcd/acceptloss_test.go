package etcd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func zebuOutput(t *testing.T, args ...string) (string, error) {
	out, err := exec.CommandContext(t.Context(), peertest.Zebu(t).Binary, args...).CombinedOutput()
	return string(out), err
}

// runZebu returns the output of a command that must succeed.
func runZebu(t *testing.T, args ...string) string {
	t.Helper()
	out, err := zebuOutput(t, args...)
	t.Logf("zebu %v\n%s", args, out)
	require.NoError(t, err)
	return out
}

// awaitAdvice waits until zebu status names a server, and returns the arguments of the command that
// it prints for it.
func awaitAdvice(t *testing.T, server string, all ...string) (args []string) {
	t.Helper()
	advice := regexp.MustCompile(regexp.QuoteMeta(server) + ` has the most data\..*: zebu (.*)`)
	wait.NoError(t, "the advice for "+server, func() error {
		out, _ := zebuOutput(t, "status", "--server", strings.Join(all, ","))
		match := advice.FindStringSubmatch(out)
		if match == nil {
			return fmt.Errorf("the status is:\n%s", out)
		}
		args = strings.Fields(match[1])
		return nil
	})
	return args
}

func (e comparedEnsemble) config(id int) string { return filepath.Join(e.Member(id).Dir, "zoo.cfg") }

// followStatus expects that zebu status names this member. It stops the member, runs the printed
// command, and returns its output.
func (e comparedEnsemble) followStatus(id int) string {
	e.T.Helper()
	args := awaitAdvice(e.T, e.Member(id).Addr(),
		e.Member(1).Addr(), e.Member(2).Addr(), e.Member(3).Addr())
	e.Stop(id)
	return runZebu(e.T, args...)
}

func (e comparedEnsemble) acceptLoss(id int) string {
	e.T.Helper()
	return runZebu(e.T, "recover", "--accept-loss", "--config", e.config(id))
}

// purgeKept removes the kept files of a running member, which must then report no problem.
func (e comparedEnsemble) purgeKept(id int) {
	e.T.Helper()
	runZebu(e.T, "datadir", "purge", "--kept", "--config", e.config(id))
	e.awaitProblem(id, `^$`)
}

// TestStatusLeadsOutOfALoss empties one member of 'zebu etcd', and empties or damages another.
func TestStatusLeadsOutOfALoss(t *testing.T) {
	t.Parallel()
	for name, loss := range map[string]string{"emptied": "rm -r zebu", "damaged": "rm zebu/version-2/log.*"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testStatusLeadsOut(t, loss)
		})
	}
}

func testStatusLeadsOut(t *testing.T, loss string) {
	zebu := must.Get(peertest.Zebu(t).LinkAsEtcd(t.TempDir()))(t)
	all := newMembers(t, "http", 3)
	emptied, intact, damaged := all[0], all[1], all[2]
	startMembers(t, zebu, nil, all...)
	c := connectTo(t, intact.ClientURL, nil)
	putKey(t, c, "kept")
	for _, m := range all {
		requireKeys(t, connectTo(t, m.ClientURL, nil), 1)
	}
	emptyMembers(t, emptied)
	killMembers(damaged)
	shell(t, damaged.DataDir, loss)
	for _, m := range []*peers.EtcdMember{emptied, damaged} {
		require.NoError(t, m.Start(zebu, existing...))
	}
	for _, m := range []*peers.EtcdMember{emptied, damaged} {
		require.NoError(t, m.AwaitLog(t.Context(), "zebu recover --accept-loss"))
	}

	args := awaitAdvice(t, strings.TrimPrefix(intact.ClientURL, "http://"),
		emptied.ClientURL, intact.ClientURL, damaged.ClientURL)
	assert.Equal(t, []string{"recover", "--accept-loss", "--data-dir", intact.DataDir}, args)
	intact.End(os.Interrupt)
	runZebu(t, args...)
	startMembers(t, zebu, nil, intact)
	awaitMembers(t, c, all...)
	for _, m := range all {
		requireKeys(t, connectTo(t, m.ClientURL, nil), 1)
	}
	assert.GreaterOrEqual(t, must.Get(c.Get(t.Context(), "kept"))(t).Header.Revision, int64(1e9))
}
