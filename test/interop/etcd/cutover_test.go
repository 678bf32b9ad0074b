package etcd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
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
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"zebu/storage/etcddir"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

var (
	cutoverEtcd = flag.String("cutover.etcd", "3.6", "3.5, 3.6, 3.7, or the path of another etcd")
	cutoverMiB  = flag.Int("cutover.mib", 4, "size of the values in TestCutoverUnderLoad")
	cutoverKube = flag.String("cutover.apiserver", "", "path of a kube-apiserver to use as the load")
)

// cutover follows docs/replace-etcd.md.
type cutover struct {
	*testing.T
	etcd, zebu string
	old, new   []*peers.EtcdMember // with the same directories and ports
	ctl        peertest.EtcdTool
	flags      []string // etcd's
}

func newCutover(t *testing.T, members int) *cutover {
	return newCutoverFrom(t, *cutoverEtcd, members)
}

func newCutoverFrom(t *testing.T, version string, members int, flags ...string) *cutover {
	c := &cutover{T: t, flags: flags, old: newMembers(t, "http", members), new: newMembers(t, "http", members)}
	c.etcd, c.zebu = programs(t)
	switch version {
	case "3.5":
		c.etcd = must.Get(peers.Etcd35(t.Context()))(t)
	case "3.6":
	case "3.7":
		c.etcd = must.Get(peers.Etcd37(t.Context()))(t)
	default:
		c.etcd = version
	}
	for i, m := range c.old {
		*c.new[i] = *m
	}
	c.ctl = peertest.Etcdctl(t, c.old[0].ClientURL)
	c.startEtcd(c.old...)
	return c
}

func (c *cutover) startEtcd(members ...*peers.EtcdMember) {
	startMembers(c.T, c.etcd, append([]string{"--bcrypt-cost=4"}, c.flags...), members...)
}

func (c *cutover) endpoints() string {
	var urls []string
	for _, m := range c.old {
		urls = append(urls, m.ClientURL)
	}
	return strings.Join(urls, ",")
}

func (c *cutover) run(script string) {
	for line := range strings.Lines(script) {
		out := mustRun(c.T, c.ctl, strings.Fields(line)...)
		if id, granted := strings.CutPrefix(out, "lease "); granted {
			c.run("put leased v --lease=" + strings.Fields(id)[0])
		}
	}
}

func (c *cutover) importSnapshot(flags ...string) {
	file := filepath.Join(c.TempDir(), "etcd.db")
	out, err := exec.Command(c.ctl.Path, append(flags, "--endpoints", c.old[0].ClientURL, "snapshot", "save", file)...).CombinedOutput()
	require.NoError(c, err, "%s", out)
	for i, m := range c.old {
		if i > 0 && *cutoverMiB > 100 { // a copy is much faster
			require.NoError(c, exec.Command("cp", "-a", c.old[0].DataDir+"/zebu", m.DataDir).Run())
			continue
		}
		fromEtcd(c.T, file, filepath.Join(m.DataDir, "zebu"))
	}
	require.NoError(c, os.Remove(file))
}

const readyForCutover = "ready for the cutover"

// startZebu starts members, and waits for a text in their logs.
func (c *cutover) startZebu(text string, members ...*peers.EtcdMember) {
	for _, m := range members {
		m.Process = must.Get(peers.StartProcess(m.DataDir+".zebu.log", c.zebu, m.Flags()...))(c)
	}
	c.await(text, members...)
}

func (c *cutover) await(text string, members ...*peers.EtcdMember) {
	for _, m := range members {
		require.NoError(c, m.AwaitLog(c.Context(), text))
	}
}

func (c *cutover) runFence(flags ...string) []byte {
	args := []string{"fence-etcd", "--timeout=1m", "--data-dir", c.old[0].DataDir, "--endpoints", c.endpoints()}
	out, _ := exec.Command(peertest.Zebu(c.T).Binary, append(args, flags...)...).CombinedOutput()
	return out
}

func (c *cutover) fence(want string, flags ...string) {
	require.Contains(c, string(c.runFence(flags...)), want)
}

func killAll(members ...*peers.EtcdMember) {
	for _, m := range members {
		m.Signal(os.Kill)
	}
	for _, m := range members {
		m.Wait()
	}
}

// describe returns a member's keys and history up to a revision, its leases, users and roles.
func (c *cutover) describe(m *peers.EtcdMember, revision int64) string {
	client, ctx := connectTo(c.T, m.ClientURL, nil), c.Context()
	defer client.Close()
	keys := must.Get(client.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithRev(revision)))(c)
	hash := must.Get(client.HashKV(ctx, m.ClientURL, revision))(c)
	lines := []string{fmt.Sprintln(keys.Count, hash.Hash, hash.CompactRevision, cmp.Or(revision, keys.Header.Revision))}
	for _, l := range must.Get(client.Leases(ctx))(c).Leases {
		ttl := must.Get(client.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys()))(c)
		slices.SortFunc(ttl.Keys, bytes.Compare)
		if ttl.GrantedTTL >= 4000 { // the API server's come and go
			lines = append(lines, fmt.Sprintf("lease %x %d %s\n", l.ID, ttl.GrantedTTL, ttl.Keys))
		}
	}
	for _, user := range must.Get(client.UserList(ctx))(c).Users {
		lines = append(lines, fmt.Sprintln("user", user, must.Get(client.UserGet(ctx, user))(c).Roles))
	}
	for _, role := range must.Get(client.RoleList(ctx))(c).Roles {
		lines = append(lines, fmt.Sprintln("role", role, must.Get(client.RoleGet(ctx, role))(c).Perm))
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// fill puts values of 8 KiB, a typical size of a Kubernetes object.
func (c *cutover) fill(mib int) {
	client, value := connectTo(c.T, c.old[0].ClientURL, nil), make([]byte, 8<<10)
	defer client.Close()
	var all errgroup.Group
	all.SetLimit(2)
	for i := range mib {
		var puts []clientv3.Op
		for j := range 128 {
			rand.Read(value)
			puts = append(puts, clientv3.OpPut(fmt.Sprint("/fill/", i, "/", j), string(value)))
		}
		all.Go(func() (err error) {
			for range 10 { // a busy machine causes elections
				if _, err = client.Txn(c.Context()).Then(puts...).Commit(); err == nil {
					break
				}
			}
			return err
		})
	}
	require.NoError(c, all.Wait())
}

// TestCutoverUnderLoad replaces three members under one writer and one watch, and logs the pause.
// To measure a large store, add -cutover.mib=1024 -timeout 20m.
func TestCutoverUnderLoad(t *testing.T) {
	c := newCutover(t, 3)
	c.run("lease grant 5000\nuser add early:pw")
	c.fill(*cutoverMiB)
	c.importSnapshot()
	c.run(importScript)
	load := startSteadyLoad(t, c.endpoints())
	c.startZebu(readyForCutover, c.new...)
	load.awaitWrites()

	load.takePause()
	began := time.Now()
	done := func(what string) { t.Logf("%s after %.2f s", what, time.Since(began).Seconds()) }
	c.fence("refuses writes now")
	done("verified and fenced")
	metrics := must.Get(http.Get(c.old[0].ClientURL + "/metrics"))(t)
	defer metrics.Body.Close()
	assert.True(t, bytes.Contains(must.Get(io.ReadAll(metrics.Body))(t),
		[]byte("etcd_mvcc_hash_rev_duration_seconds_count 0\n")), "HashKV blocks etcd's writes")
	killAll(c.old...)
	done("etcd stopped")
	c.await(peers.EtcdReady, c.new[0])
	done("zebu serves")
	awaitDisarm(t, c.new[0])
	done("disarmed")
	load.awaitWrites()
	t.Logf("no write succeeded for %.2f s", load.takePause().Seconds())
	load.stopAndCheck()
	c.requireSameAsEtcd()
}

// requireSameAsEtcd compares each member with what etcd has when it is started again.
func (c *cutover) requireSameAsEtcd() {
	c.await(peers.EtcdReady, c.new...)
	var revision int64
	_, applied, _ := strings.Cut(c.new[0].Log(), "up to the fence")
	_, number, _ := strings.Cut(applied, `"revision":`)
	must.Get(fmt.Sscanf(number, "%d", &revision))(c)
	var got []string
	for _, m := range c.new {
		got = append(got, c.describe(m, revision))
		assert.Empty(c, must.Get(filepath.Glob(m.DataDir+"/zebu/version-2/replaced.*"))(c),
			"%s was sent a snapshot", m.Name)
	}
	killAll(c.new...)
	for _, m := range c.old {
		if etcddir.IsTombstone(memberPath(m)) {
			stepBack(c.T, m)
		}
	}
	c.startEtcd(c.old...)
	assert.Equal(c, slices.Repeat([]string{c.describe(c.old[0], 0)}, len(got)), got)
}

// TestCutoverIsInterrupted interrupts each step. The last member starts late, as a static pod does.
func TestCutoverIsInterrupted(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 3)
	c.fence("has no import")
	c.importSnapshot()
	c.fence("must list every voter", "--endpoints", c.old[0].ClientURL)
	c.startZebu(readyForCutover, c.new[:2]...)
	c.run(importScript + "\ndefrag")
	c.fence("refuses writes now")
	c.run("user add behind:pw\nalarm disarm\nput lifted 1")
	c.fill(70) // etcd begins another log file
	require.False(t, c.new[0].Ended(), "zebu waits")
	killAll(c.new[0], c.old[1])
	c.await("without a committed fence", c.new[1])
	assert.Positive(t, c.new[1].Wait())
	c.startEtcd(c.old[1])
	c.startZebu(readyForCutover, c.new[:2]...)

	c.fence("refuses writes now")
	c.fence("refuses writes now")
	requireFenced(t, c.old[0])
	killAll(c.old...)
	c.await("etcd has stopped", c.new[1])
	killAll(c.new[1])
	c.startZebu(peers.EtcdReady, c.new[1])
	disarm(t, c.new[0])
	client := connectTo(t, c.new[0].ClientURL, nil)
	for i := range 600 { // more than a leader keeps in memory
		putKey(t, client, fmt.Sprint("later", i))
	}
	c.startZebu(peers.EtcdReady, c.new[2])
	c.requireSameAsEtcd()
}

func TestCutoverFenceRefusesImportAheadOfTheLog(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c, other := newCutover(t, 1), newCutover(t, 1)
	client := connectTo(t, other.old[0].ClientURL, nil)
	for range 50 {
		putKey(t, client, "other")
	}
	other.importSnapshot()
	require.NoError(t, os.Rename(other.old[0].DataDir+"/zebu", c.old[0].DataDir+"/zebu"))
	c.fence("has no new entries after the import")
	c.run("put lifted 1")
}

func TestCutoverWithAuthentication(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c, root := newCutover(t, 1), "--user=root:secret"
	c.importSnapshot()
	c.startZebu(readyForCutover, c.new...)
	c.run(importScript + "\nauth enable")
	id := strings.Fields(mustRun(t, c.ctl, root, "lease", "grant", "3"))[1]
	c.ctl.Run(t.Context(), root, "put", "expires", "v", "--lease="+id)
	awaitSuccess(t, "the expiry", func(context.Context) error {
		if strings.Contains(mustRun(t, c.ctl, root, "lease", "list"), id) {
			return errors.New("the lease exists")
		}
		return nil
	})
	_, _, ok := c.ctl.Run(t.Context(), "--user=u:pw", "put", "refused", "1")
	require.False(t, ok, "a put without permission")
	c.fence("refuses writes now", root)
	want := mustRun(t, c.ctl, root, "get", "--from-key", "a")
	killAll(c.old...)
	c.await(peers.EtcdReady, c.new...)
	assert.Equal(t, want, mustRun(t, c.ctl, root, "get", "--from-key", "a"))
	c.run(root + " alarm disarm\n--user=u:pw get a")
	_, _, ok = c.ctl.Run(t.Context(), "get", "a")
	assert.False(t, ok, "a read without a user")
}
