package top_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/cmd/zebu/internal/top"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tooltest"
)

// startForKeys starts a server, and returns a client of its etcd API. The server hashes passwords
// at the lowest cost. With the default, a login can time out on a busy machine.
func startForKeys(t *testing.T) *clientv3.Client {
	members, err := peers.NewEtcdCluster(t.TempDir(), "http", 1)
	require.NoError(t, err)
	m := members[0]
	program, err := peertest.Zebu(t).LinkAsEtcd(t.TempDir())
	require.NoError(t, err)
	require.NoError(t, m.Start(program, "--bcrypt-cost=4"))
	t.Cleanup(func() { m.End(os.Kill) })
	require.NoError(t, m.AwaitLog(t.Context(), peers.EtcdReady))
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{m.ClientURL}, Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func startTopForKeys(t *testing.T, endpoint, user string) recordedScreen {
	etcd, err := (&top.EtcdFlags{Endpoint: endpoint, User: user}).Resolve(time.Minute)
	require.NoError(t, err)
	return startTopWith(t, etcd, tooltest.FakeServer(t, tooltest.NotServing))
}

func TestTopKeys(t *testing.T) {
	c := startForKeys(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	must.Get(c.Get(ctx, "ready"))(t)
	for i := range 21 {
		var puts []clientv3.Op
		for j := range 100 {
			puts = append(puts, clientv3.OpPut(fmt.Sprintf("/many/%02d%02d", i, j), ""))
		}
		must.Get(c.Txn(ctx).Then(puts...).Commit())(t)
	}
	lease, err := c.Grant(ctx, 3600)
	must.Get(lease, err)(t)
	must.Get(c.Put(ctx, "/queue/\x1b[2J", `{"a":1}`, clientv3.WithLease(lease.ID)))(t)

	addr := strings.TrimPrefix(c.Endpoints()[0], "http://")
	s := startTopForKeys(t, addr, "not:needed")
	s.sendKeys(t, "6", `(?s)1000 examined: stopped at the limit.*> /many/0000`)
	s.sendKeys(t, "n", `limit\s+KEY\s+> /many/1000`)
	s.sendKeys(t, "/q\n", `(?s)1 found, 2101 examined: complete.*/queue/\\u001b\[2J`)
	s.sendKeys(t, "\n", fmt.Sprintf(`(?s)lease %x, \d+ s left.*  "a": 1`, lease.ID))
	s.sendKeys(t, "t", `\{"a":1\}`)
	s.sendKeys(t, "x", "7b 22 61")
	must.Get(c.Revoke(ctx, lease.ID))(t)
	s.sendKeys(t, "r", "has been deleted")
	s.sendKeys(t, "\x1br", "0 found, 2100 examined: complete")

	for _, name := range []string{"root", "reader"} {
		must.Get(c.UserAdd(ctx, name, "secret"))(t)
		must.Get(c.RoleAdd(ctx, name))(t)
		must.Get(c.UserGrantRole(ctx, name, name))(t)
	}
	must.Get(c.RoleGrantPermission(ctx, "reader", "/many/2", "/many/3",
		clientv3.PermissionType(clientv3.PermRead)))(t)
	must.Get(c.AuthEnable(ctx))(t)
	s.sendKeys(t, "r", "authentication failed")
	startTopForKeys(t, addr, "").sendKeys(t, "6", "use --etcd-user")
	s = startTopForKeys(t, "http://"+addr, "reader:secret")
	s.sendKeys(t, "6", "permission denied: choose a prefix")
	s.sendKeys(t, "p/many/2\n", "100 found, 100 examined: complete")
}

func TestTopEtcdFlags(t *testing.T) {
	const addr = "127.0.0.1:0"
	for f, want := range map[top.EtcdFlags]string{
		{User: "a:b"}:                                     "--etcd-endpoint",
		{Endpoint: addr + "," + addr}:                     "expected one",
		{Endpoint: addr, User: "a"}:                       "USER:PASSWORD",
		{Endpoint: addr, CACert: "a"}:                     "need an https://",
		{Endpoint: "https://" + addr, Key: "a"}:           "needs --etcd-cert",
		{Endpoint: "https://" + addr, CACert: "none.pem"}: "none.pem",
	} {
		_, err := f.Resolve(time.Second)
		assert.ErrorContains(t, err, want, "%+v", f)
	}
}
