package etcd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

func (c *cutover) fenceToFile(endpoints string) string {
	out, _ := exec.Command(peertest.Zebu(c.T).Binary, "fence-etcd", c.TempDir()+"/etcd.db",
		"--endpoints", endpoints).CombinedOutput()
	return string(out)
}

func (c *cutover) connectAs(user, password string) *clientv3.Client {
	client := must.Get(clientv3.New(clientv3.Config{
		Endpoints: []string{c.old[0].ClientURL},
		Username:  user,
		Password:  password,
	}))(c)
	c.Cleanup(func() { client.Close() })
	return client
}

func TestFenceNamesDivergedVoter(t *testing.T) {
	t.Parallel()
	for bucket, changesHash := range map[string]bool{"key": true, "lease": false} {
		t.Run(bucket, func(t *testing.T) {
			c := newCutover(t, 3)
			c.run("put a 1\nlease grant 5000\nput a 2")
			c.importSnapshot()
			c.old[1].End(os.Interrupt)
			assert.Contains(t, c.fenceToFile(c.old[0].ClientURL), `"m2" does not respond`)
			c.run("alarm disarm")

			db := must.Get(bbolt.Open(filepath.Join(c.old[1].DataDir, "member/snap/db"), 0, nil))(t)
			require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
				first, _ := tx.Bucket([]byte(bucket)).Cursor().First()
				return tx.Bucket([]byte(bucket)).Delete(first)
			}))
			require.NoError(t, db.Close())
			c.startEtcd(c.old[1])

			const named = `the data of "m2" at `
			c.fence(named)
			out := c.fenceToFile(c.old[1].ClientURL)
			assert.Contains(t, out, named)
			assert.Equal(t, changesHash, strings.Contains(out, "Nothing was changed"), out)
			c.run("put lifted 1")
		})
	}
}

func TestFenceThatFailsLiftsTheFenceOfAnEarlierRun(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 1)
	c.importSnapshot()
	c.fence("refuses writes now")
	report := filepath.Join(c.old[0].DataDir, "zebu", "cutover.json")
	require.NoError(t, os.WriteFile(report, []byte(`{"error":"disk full"}`), 0o600))
	c.fence("fence is lifted")
	c.run("put lifted 1")
}

func TestFenceWarnsThatAProxyHidesTheVoters(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c, proxy := newCutover(t, 1), newMembers(t, "http", 1)[0]
	address := strings.TrimPrefix(proxy.ClientURL, "http://")
	proxy.Process = must.Get(peers.StartProcess(proxy.DataDir+".log", c.etcd, "grpc-proxy", "start",
		"--endpoints", c.endpoints(), "--listen-addr", address, "--advertise-client-url", address,
		"--data-dir", proxy.DataDir))(t)
	c.await("started gRPC proxy", proxy)
	out := c.fenceToFile(address)
	assert.Contains(t, out, "the voters were not compared")
	assert.Contains(t, out, "refuses writes now")
}

// takeForeignLease makes a write that etcd 3.5.16 accepts, and zebu refuses.
func (c *cutover) takeForeignLease(lease clientv3.LeaseID) {
	put := clientv3.OpPut("/app/lock", "first", clientv3.WithLease(lease))
	must.Get(c.connectAs("app", "pw").Txn(c.Context()).Then(put).Commit())(c)
}

func (c *cutover) addUsersAndLease() clientv3.LeaseID {
	c.run(`user add root:pw
		user grant-role root root
		user add app:pw
		role add app
		role grant-permission app readwrite /app/ --prefix
		user grant-role app app
		auth enable`)
	root := c.connectAs("root", "pw")
	lease := must.Get(root.Grant(c.Context(), 5000))(c).ID
	must.Get(root.Put(c.Context(), "/host", "v", clientv3.WithLease(lease)))(c)
	return lease
}

func TestFenceRefusesReplayWithOtherRules(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	for _, zebuWaits := range []bool{true, false} {
		t.Run(fmt.Sprint("zebu waits: ", zebuWaits), func(t *testing.T) {
			c := newCutoverFrom(t, "3.5", 1)
			lease := c.addUsersAndLease()
			c.importSnapshot("--user=root:pw")
			if zebuWaits {
				c.startZebu(readyForCutover, c.new...)
			}
			c.takeForeignLease(lease)
			for range 2 {
				c.fence("does not match etcd's data", "--user=root:pw")
			}
			c.run("--user=root:pw put unfenced 1")
		})
	}
}

func TestImportRefusesUnsavedWriteWithOtherRules(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutoverFrom(t, "3.5", 1, "--backend-batch-interval=1h")
	c.takeForeignLease(c.addUsersAndLease())
	killAll(c.old...)
	requireStartError(t, c.new[0], c.zebu, "may have acknowledged")
	c.startEtcd(c.old...)
	c.run("--user=root:pw put any 1")
	c.old[0].End(os.Interrupt)
	c.startZebu(peers.EtcdReady, c.new...)
	assert.Contains(t, mustRun(t, c.ctl, "--user=root:pw", "get", "/app/lock"), "first")
}

// The long batch interval leaves the fence out of etcd's database, unless fence-etcd has it saved.
func TestFenceOf35HoldsAfterNoSpace(t *testing.T) {
	t.Parallel()
	c := newCutoverFrom(t, "3.5", 1, "--backend-batch-interval=1h")
	c.importSnapshot()
	c.startZebu(readyForCutover, c.new...)
	load := startSteadyLoad(t, c.endpoints())
	c.fence("refuses writes now")
	c.run("alarm disarm\nput kept 1")
	load.awaitWrites()
	c.fence("refuses writes now")

	client := connectTo(t, c.old[0].ClientURL, nil)
	must.Get(pb.NewMaintenanceClient(client.ActiveConnection()).Alarm(t.Context(),
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 2}))(t)
	_, err := client.Delete(t.Context(), "kept")
	require.ErrorIs(t, err, rpctypes.ErrCorrupt)
	killAll(c.old...)
	c.await(peers.EtcdReady, c.new...)
	awaitDisarm(t, c.new[0])
	load.awaitWrites()
	load.stopAndCheck()
	assert.Contains(t, mustRun(t, c.ctl, "get", "kept"), "1")
}

// A hash depends on the compaction, and on the keys that were deleted around it.
func TestFenceHashesCompactedHistory(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 1)
	c.importSnapshot()
	for _, script := range []string{
		"",
		"put a 1\nput b 1\nput a 2\ncompact 4",
		"del b\ncompact 5",
		"put c 1\nput a 3",
		"del --from-key a",
		"compact 8",
	} {
		c.run(script)
		c.fence("refuses writes now")
		c.run("alarm disarm")
	}
}

// The second member starts late, and so compares all keys with etcd's database.
func TestCutoverDuringCompactions(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 3)
	c.fill(2)
	c.importSnapshot()
	c.startZebu(readyForCutover, c.new[0])
	client := connectTo(t, c.old[0].ClientURL, nil)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	compacted := make(chan bool, 1)
	go func() {
		for i := 0; ctx.Err() == nil; i++ {
			client.Delete(ctx, fmt.Sprint("/fill/0/", i))
			if resp, err := client.Put(ctx, fmt.Sprint("key", i%7), "v"); err == nil {
				client.Compact(ctx, resp.Header.Revision)
			}
			if i == 10 {
				compacted <- true
			}
		}
	}()
	<-compacted
	c.fence("refuses writes now")
	stop()
	killAll(c.old...)
	c.startZebu("up to the fence", c.new[1:]...)
	c.requireSameAsEtcd()
}

func TestMemberWithGapJoinsTheOthers(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutoverFrom(t, "3.6", 3, "--snapshot-count=20", "--snapshot-catchup-entries=5")
	c.importSnapshot()
	c.old[2].End(os.Interrupt)
	client, last := connectTo(t, c.old[0].ClientURL, nil), c.new[2]
	for i := range 100 {
		putKey(t, client, fmt.Sprint(i))
	}
	c.startEtcd(c.old[2])
	c.fence("refuses writes now")
	killAll(c.old...)
	requireStartError(t, last, c.zebu, "No other member serves with zebu yet")
	c.startZebu(peers.EtcdReady, c.new[:2]...)
	member, imported := filepath.Join(last.DataDir, "member"), filepath.Join(last.DataDir, "zebu")
	requireStartError(t, last, c.zebu, "move "+member+" and "+imported+" away")
	require.NoError(t, os.RemoveAll(imported))
	requireStartError(t, last, c.zebu, "already serves with zebu")
	require.NoError(t, os.RemoveAll(member))
	c.startZebu(peers.EtcdReady, last)
	requireKeys(t, connectTo(t, last.ClientURL, nil), 100)
}
