package etcd

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/mvcc"
	"zebu/storage/replicastore"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// These tests make the keys of members differ, in a way that no member can see on its own.

// comparedEnsemble is an ensemble of three whose key k has the value "right".
type comparedEnsemble struct{ *peertest.Ensemble }

// newComparedEnsemble returns the ensemble with all members stopped.
func newComparedEnsemble(t *testing.T) comparedEnsemble {
	e := comparedEnsemble{withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))}
	e.Lines = append(e.Lines, "4lw.commands.whitelist=*")
	e.putOnAllAndStop("right")
	return e
}

// putOnAllAndStop runs the ensemble until the files of all members have this value of k.
func (e comparedEnsemble) putOnAllAndStop(value string) {
	e.Start(1, 2, 3)
	e.put("k", value)
	awaitSameKeySpace(e.Ensemble)
	e.awaitWritten("log.*", value)
	e.awaitWritten("voters", "1 2 3")
	e.stop(1, 2, 3)
}

// awaitWritten waits until each member has the text in a file of this name.
func (e comparedEnsemble) awaitWritten(name, text string) {
	for _, m := range e.Members {
		peertest.AwaitWritten(e.T, filepath.Join(m.DataDir(), "version-2", name), text)
	}
}

func (e comparedEnsemble) stop(ids ...int) {
	for _, id := range ids {
		e.Stop(id)
	}
}

func (e comparedEnsemble) put(key, value string) {
	e.T.Helper()
	c := etcdClient(e.Ensemble)
	awaitSuccess(e.T, "a put", func(ctx context.Context) error {
		_, err := c.Put(ctx, key, value)
		return err
	})
}

// spoil replaces the stored value of the only key of a stopped member.
func (e comparedEnsemble) spoil(id int, value string) {
	e.T.Helper()
	keys := replicastore.BadgerKeys(e.Member(id).DataDir(), mvcc.Options{}, zap.NewNop())
	space, err := keys.OpenCurrent()
	require.NoError(e.T, err)
	defer func() { require.NoError(e.T, space.Close()) }()
	view := space.Storage.View()
	defer view.Close()
	var batch mvcc.Batch
	batch.Meta, err = mvcc.ReadMeta(view)
	require.NoError(e.T, err)
	deletion := mvcc.Batch{Meta: batch.Meta} // the storage relies on each change being new
	require.NoError(e.T, view.Scan([]byte{0}, []byte{0xff}, func(key, stored []byte) error {
		op := mvcc.Op{Key: []byte(string(key)), Value: []byte(string(stored))}
		if mvcc.IsChange(key) {
			deletion.Ops = append(deletion.Ops, mvcc.Op{Key: op.Key, Delete: true})
			var kv mvccpb.KeyValue
			require.NoError(e.T, kv.Unmarshal(stored))
			kv.Value = []byte(value)
			op.Value, err = kv.Marshal()
		}
		batch.Ops = append(batch.Ops, op)
		return err
	}))
	require.NoError(e.T, space.Storage.Commit(&deletion))
	require.NoError(e.T, space.Storage.Commit(&batch))
}

// requireValue waits until a server serves k. The first value that it serves must be the wanted
// one.
func requireValue(t *testing.T, c *clientv3.Client, want string) {
	t.Helper()
	awaitSuccess(t, "a read", func(ctx context.Context) error {
		resp, err := c.Get(ctx, "k")
		if err == nil && string(resp.Kvs[0].Value) != want {
			t.Fatalf("%v serves %q, want %q", c.Endpoints(), resp.Kvs[0].Value, want)
		}
		return err
	})
}

// awaitProblem waits until the problems of a member match a pattern, and returns the submatches.
func (e comparedEnsemble) awaitProblem(id int, pattern string) (match []string) {
	e.T.Helper()
	wait.Within(e.T, peertest.RecoveryLimit, "the problem "+pattern, func() error {
		problems := peertest.WordField(e.Member(id).Addr(), "srvr", "Problems: ")
		match = regexp.MustCompile(pattern).FindStringSubmatch(problems)
		if match == nil {
			return fmt.Errorf("the problems are %q", problems)
		}
		return nil
	})
	return match
}

func (e comparedEnsemble) get(id int, path string) (code int, body string) {
	e.T.Helper()
	url := "http://" + e.Member(id).EtcdAddr() + path
	req, err := http.NewRequestWithContext(e.T.Context(), http.MethodGet, url, nil)
	require.NoError(e.T, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(e.T, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(e.T, err)
	return resp.StatusCode, string(text)
}

func shell(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s, out: %s", script, out)
}

// Member 3 wins the election, because all logs are equal.
func TestDifferentKeysAreReplacedAndKept(t *testing.T) {
	for name, wrong := range map[string]int{"follower": 1, "leader": 3} {
		t.Run(name, func(t *testing.T) {
			e := newComparedEnsemble(t)
			e.spoil(wrong, "wrong")
			e.Launch(3, 2, 1)
			for id := 1; id <= 3; id++ {
				requireValue(t, etcdClient(e.Ensemble, id), "right")
			}
			e.awaitProblem(wrong, `^its etcd keys differed`)
			e.Stop(wrong)
			e.Start(wrong)
			kept := e.awaitProblem(wrong, `The old keys are in (\S+)\. `)[1]

			// The steps of docs/reference/recovery.md to look at them.
			dir, port := t.TempDir(), peertest.FreePort(t)
			runZebu(t, "datadir", "from-keys", kept, filepath.Join(dir, "data"))
			peertest.StartServer(t, peertest.Zebu(t), peers.Config{
				Dir:   dir,
				Extra: []string{fmt.Sprint("etcd.clientPort=", port)},
			})
			c, err := clientv3.NewFromURL(fmt.Sprint("127.0.0.1:", port))
			require.NoError(t, err)
			defer c.Close()
			requireValue(t, c, "wrong")

			e.purgeKept(wrong)
			assert.NoDirExists(t, kept)

			runZebu(t, "copy", fmt.Sprintf("etcd://127.0.0.1:%d?prefix=k", port),
				"etcd://"+e.Member(wrong).EtcdAddr()+"?prefix=k")
			requireValue(t, etcdClient(e.Ensemble), "wrong")
		})
	}
}

// The history has only a session, so the member with good keys has an empty snapshot.
func TestMemberWithAnEmptySnapshotRepairsKeys(t *testing.T) {
	e := comparedEnsemble{withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))}
	e.Start(1, 2)
	peertest.Connect(t, peertest.RecoveryLimit, e.Member(1).Addr()).Close()
	e.stop(1, 2)
	e.Start(1, 2)
	e.Start(3)
	e.stop(3, 2, 1)
	shell(t, e.Member(3).DataDir(), "ls version-2; test -e version-2/snapshot.?00000000")
	for _, id := range []int{1, 2} {
		shell(t, e.Member(id).DataDir(), "rm version-2/etcd/*/MANIFEST")
	}
	e.Start(1, 2, 3)
	e.put("k", "right")
	awaitSameKeySpace(e.Ensemble)
}

// Server 1 has stopped before the first write. Server 3 has led then, so its logs continue
// snapshot.0.
func TestMemberWithoutTransactionsRepairsKeys(t *testing.T) {
	e := comparedEnsemble{withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))}
	e.Lines = append(e.Lines, "zebu.session.derivedPasswords=true") // a key would be a transaction
	e.Start(1, 3)
	e.Start(2)
	e.stop(1)
	cli := peertest.Zebu(t).Binary + " cli --server "
	shell(t, t.TempDir(), cli+e.Member(3).Addr()+" create /kept")
	e.stop(2, 3)
	shell(t, e.Member(1).DataDir(), "! ls version-2/log.*")
	shell(t, e.Member(3).DataDir(), "ls version-2/snapshot.0 && rm version-2/etcd/*/MANIFEST")
	e.Start(1, 3)
	shell(t, t.TempDir(), cli+e.Member(1).Addr()+" stat /kept")
	e.Start(2)
	e.put("k", "right")
	awaitSameKeySpace(e.Ensemble)
}

// Servers 1 and 2 have good keys and have entered epochs, but have no data. The command that
// zebu status prints makes the keys of the third member again.
func TestRebuildingKeysForAVoterWithoutData(t *testing.T) {
	e := comparedEnsemble{withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))}
	e.StartWithLeader(3)
	e.put("k", "right")
	awaitSameKeySpace(e.Ensemble)
	e.stop(1, 2, 3)
	e.Start(1, 2, 3)
	e.stop(1, 2, 3)
	for _, id := range []int{1, 2} {
		shell(t, e.Member(id).DataDir(), "rm -r version-2")
	}
	e.SkipFirstStart(1, 2)
	for range 2 {
		e.Start(1, 2)
		e.stop(1, 2)
	}
	shell(t, e.Member(3).DataDir(), "rm version-2/etcd/*/MANIFEST")
	e.Launch(3, 1)
	peertest.AwaitRecovery(t, "server 1 to abstain", func() bool {
		return strings.Contains(e.Member(1).LogSinceStart(), "it is empty, and does not vote")
	})

	assert.Contains(t, e.followStatus(3), "rebuilt from the logs")
	e.Start(3, 2)
	for id := 1; id <= 3; id++ {
		requireValue(t, etcdClient(e.Ensemble, id), "right")
	}
}

// The file acceptEtcdKeys works on all members at once, as scripts for 0.3.0 expect.
func TestGoingBackToReplacedKeys(t *testing.T) {
	e := newComparedEnsemble(t)
	e.spoil(1, "replaced")
	e.Launch(3, 2, 1)
	requireValue(t, etcdClient(e.Ensemble, 1), "right")
	kept := e.awaitProblem(1, `The old keys are in (\S+)\. `)[1]
	e.put("k", "later")
	awaitSameKeySpace(e.Ensemble)
	e.awaitWritten("log.*", "later")

	e.stop(1, 2, 3)
	dir := func(id int) string { return filepath.Join(e.Member(id).DataDir(), "version-2") }
	shell(t, dir(1), fmt.Sprintf("echo '%s 0' >etcd/CURRENT", filepath.Base(kept)))
	for _, id := range []int{2, 3} {
		shell(t, dir(id), fmt.Sprintf("mv etcd ..; cp -a %[1]s/etcd %[1]s/keysSynced .", dir(1)))
	}
	for id := 1; id <= 3; id++ {
		shell(t, dir(id), "touch acceptEtcdKeys")
	}
	e.Start(1, 2, 3)
	for id := 1; id <= 3; id++ {
		requireValue(t, etcdClient(e.Ensemble, id), "replaced")
	}
	e.put("next", "x")
	awaitSameKeySpace(e.Ensemble)
}

func TestDifferentKeysWithoutQuorum(t *testing.T) {
	e := newComparedEnsemble(t)
	e.spoil(2, "two")
	e.spoil(3, "three")
	e.Start(1, 2, 3)
	for id := 1; id <= 3; id++ {
		e.awaitProblem(id, `the etcd keys differ .* no quorum`)
		e.requireNoKeysServed(id)
	}
	e.Connect(peertest.RecoveryLimit)[0].MustCreate("/znodes-work", "", 0)
	all := e.Member(1).Addr() + "," + e.Member(2).Addr() + "," + e.Member(3).Addr()
	for _, command := range []string{"status", "doctor"} {
		out, err := exec.CommandContext(t.Context(), peertest.Zebu(t).Binary, command,
			all).CombinedOutput()
		assert.Error(t, err, "zebu %s", command)
		assert.Contains(t, string(out), "keys differ", "zebu %s", command)
	}

	// A member still knows after a restart, before it has a leader.
	e.stop(1, 2, 3)
	e.Launch(3)
	peertest.AwaitRecovery(t, "the start", func() bool {
		return strings.Contains(e.Member(3).LogSinceStart(), "does not serve etcd keys")
	})
	e.requireNoKeysServed(3)
	e.Stop(3)

	// The advice of the problem, with member 2 as the choice.
	assert.Contains(t, e.acceptLoss(2), "Its etcd keys differ")

	// In the wrong order, the others continue the old history. The command then works again.
	e.Start(1, 3)
	e.Launch(2)
	peertest.AwaitRecovery(t, "server 2 to stay outside", func() bool {
		return strings.Contains(e.Member(2).LogSinceStart(), "has diverged and refuses to join")
	})
	e.stop(1, 2, 3)
	e.acceptLoss(2)

	e.Start(2, 1)
	e.Start(3)
	for id := 1; id <= 3; id++ {
		requireValue(t, etcdClient(e.Ensemble, id), "two")
	}
	e.awaitProblem(2, `^$`)
	for _, id := range []int{1, 3} {
		e.awaitProblem(id, `The old keys are in`)
		e.purgeKept(id)
	}
	e.put("next", "x")
	awaitSameKeySpace(e.Ensemble)
}

func (e comparedEnsemble) requireNoKeysServed(id int) {
	e.T.Helper()
	post := func(path, body string) string {
		url := "http://" + e.Member(id).EtcdAddr() + path
		req, err := http.NewRequestWithContext(e.T.Context(), http.MethodPost, url,
			strings.NewReader(body))
		require.NoError(e.T, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(e.T, err)
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		return string(text)
	}
	for _, request := range [][2]string{
		{"/v3/kv/range", `{"key":"aw=="}`},
		{"/v3/kv/range", `{"key":"aw==","serializable":true}`},
		{"/v3/kv/put", `{"key":"aw=="}`},
		{"/v3/watch", `{"create_request":{"key":"aw==","start_revision":1}}`},
		{"/v3/maintenance/snapshot", `{}`},
		{"/v3/lease/leases", `{}`},
		{"/v3/lease/timetolive", `{"ID":1}`},
	} {
		if answer := post(request[0], request[1]); !strings.Contains(answer, "members differ") {
			e.T.Errorf("member %d answers %v with %s, want \"members differ\"", id, request, answer)
		}
	}
	if status := post("/v3/maintenance/status", `{}`); !regexp.MustCompile(`"errors":.*members differ`).MatchString(status) {
		e.T.Errorf("member %d has the status %s", id, status)
	}
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/health": 503} {
		if code, body := e.get(id, path); code != want {
			e.T.Errorf("member %d answers %s with %d: %s, want %d", id, path, code, body, want)
		}
	}
	_, metrics := e.get(id, "/metrics")
	assert.Contains(e.T, metrics, "\nzebu_etcd_keys_differ 1\n",
		"member %d has no metric zebu_etcd_keys_differ of 1", id)
}
