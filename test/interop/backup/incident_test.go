//go:build unix

package backup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peertest"
)

// TestDeletedSubtree stages an incident on three servers: a client deletes a queue and a prefix of
// keys. One command says who did that and when, and one brings the data back. Both work with a
// backup, and with the directory of a running member.
func TestDeletedSubtree(t *testing.T) {
	t.Parallel()
	nodes := startEnsemble(t, "audit.enable=true")
	dir := filepath.Join(t.TempDir(), "backup")
	zebu(t, 0, "", "backup", admins(nodes), dir)

	owner, keys := nodes[0].connect(), nodes[2].connectEtcd("", "")
	require.NoError(t, owner.AddAuth("digest", []byte("ops:secret")))
	acl := zk.DigestACL(zk.PermAll, "ops", "secret")
	require.NoError(t, errorOf(owner.Create("/queue", []byte("settings"), 0, acl)))
	var items []string
	for i := range 5 {
		item, err := owner.Create("/queue/item-", fmt.Append(nil, i), zk.FlagSequence, acl)
		require.NoError(t, err)
		items = append(items, item)
	}
	require.NoError(t, errorOf(owner.Multi(&zk.DeleteRequest{Path: items[0]}, &zk.DeleteRequest{Path: items[1]})))
	require.NoError(t, errorOf(owner.Create("/queue/lock", nil, zk.FlagEphemeral, acl)))
	require.NoError(t, errorOf(keys.Put(timeoutContext(t), "/app/colour", "blue")))

	culprit := nodes[1].connect()
	require.NoError(t, culprit.AddAuth("digest", []byte("ops:secret")))
	deleteAll := func() {
		children, _, err := culprit.Children("/queue")
		require.NoError(t, err)
		for _, name := range children {
			require.NoError(t, culprit.Delete("/queue/"+name, -1))
		}
		require.NoError(t, culprit.Delete("/queue", -1))
		require.NoError(t, errorOf(keys.Delete(timeoutContext(t), "/app/", clientv3.WithPrefix())))
	}
	deleteAll()
	// A member that has joined late got a snapshot, so its logs do not show the earlier etcd keys.
	founder := nodes[0]
	if _, err := os.Stat(filepath.Join(founder.path("data"), "version-2/snapshot.0")); err != nil {
		founder = nodes[1]
	}
	founder.create("/end") // waits for the log of this member
	follower := follow(t, admins(nodes), dir)
	awaitSaved(t, dir, nodes[0].create("/saved"))
	follower.stop()

	var audit []string
	for _, n := range nodes {
		audit = append(audit, "--audit", n.path("server.log"))
	}
	who := fmt.Sprintf(
		`Z 0x\w+ delete /queue; client 127.0.0.1 user ops session %#x opened on server `+
			`%d at .*Z, timeout 2m0s\n`,
		culprit.SessionID(),
		nodes[1].member.ID,
	)
	const advice = `.*deleted last: zebu (restore [^\n]*)\n`
	for _, source := range []string{founder.path("data"), dir} {
		if source == dir { // backups do not know their servers
			audit = append(audit, "--server", nodes[2].client)
		}
		command := zebu(
			t,
			0,
			who+advice,
			slices.Concat([]string{"history", "/queue", source}, audit)...)
		restore := strings.Fields(command[1] + " --auth digest:ops:secret")
		zebu(t, 0, "counter +/queue.*nothing was changed", append(restore, "--dry-run")...)
		zebu(t, 0, "done: 4 created.*1 ephemeral", restore...)
		checkQueue(t, owner, acl)

		command = zebu(t, 0, `etcdDelete /app/colour revision 3 \(range prefix /app/\); client `+
			`127.0.0.1 through server 3`+advice,
			slices.Concat([]string{"history", "/app", source, "-r"}, audit)...)
		zebu(t, 0, "done: 1 created", strings.Fields(command[1])...)
		colour, err := keys.Get(timeoutContext(t), "/app/colour")
		require.NoError(t, err)
		require.Len(t, colour.Kvs, 1)
		assert.Equal(t, "blue", string(colour.Kvs[0].Value))
		require.NoError(t, errorOf(culprit.Sync("/")))
		deleteAll()
	}

	log := filepath.Join(backups(t, dir)[0].Path, "log")
	zebu(t, 0, "^0x[^\n]* create /end [^\n]*\n$", "txnlog", "dump", log, "--path", "/end")
	zebu(t, 0, "log: ok, ", "txnlog", "verify", log)

	// A further snapshot leaves a gap, after which the keys are known again.
	zebu(t, 0, "", "backup", admins(nodes), dir)
	require.NoError(t, errorOf(keys.Put(timeoutContext(t), "/app/colour", "red")))
	follower = follow(t, admins(nodes), dir)
	awaitSaved(t, dir, nodes[2].create("/saved again"))
	follower.stop()
	zebu(t, 0, "revision 3 [^\n]*\n# transactions are missing between [^\n]*\n"+
		"[^\n]* etcdPut /app/colour 3 bytes revision 8;", "history", "/app/colour", dir)
}

// checkQueue checks the restored queue, and that a new item follows the old ones. The lock
// has advanced the counter too.
func checkQueue(t *testing.T, c *peertest.Client, want []zk.ACL) {
	t.Helper()
	require.NoError(t, errorOf(c.Create("/queue/item-", nil, zk.FlagSequence, want)))
	children, _, err := c.Children("/queue")
	require.NoError(t, err)
	slices.Sort(children)
	acl, _, err := c.GetACL("/queue/item-0000000002")
	require.NoError(t, err)
	const items = "item-0000000002 item-0000000003 item-0000000004 item-0000000006"
	if strings.Join(children, " ") != items || !slices.Equal(acl, want) {
		t.Errorf("the queue has %q, with the ACL %v; want %q and %v", children, acl, items, want)
	}
}
