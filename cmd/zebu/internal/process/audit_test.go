package process

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/server/daemon"
	"zebu/test/harness/peertest"
	"zebu/test/harness/zoocfg"
)

// TestAuditCoversEveryPort runs a server at the level error, and reads the audit lines in its log.
func TestAuditCoversEveryPort(t *testing.T) {
	base := peertest.FreePorts(t, 3)
	cfg, err := conf.Load(conf.Options{File: zoocfg.WriteSettings(t, fmt.Sprintf(`audit.enable=true
		clientPort=%d clientPortAddress=127.0.0.1 admin.serverPort=%d admin.serverAddress=127.0.0.1
		etcd.clientPort=%d preAllocSize=64 forceSync=no zebu.pprof=true
		admin.rateLimiterIntervalInMS=0 zebu.admin.anonymous=allow`, base, base+1, base+2))})
	require.NoError(t, err)
	logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer logFile.Close()
	encoder, _ := logEncoder("console")
	level := zap.NewAtomicLevelAt(zap.WarnLevel)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	logger := newLog(encoder, logFile, level)
	d, err := daemon.Open(daemon.Options{Config: cfg, Log: logger, Level: &level})
	require.NoError(t, err)
	running.Go(func() {
		assert.NoError(t, d.Run(ctx))
	})
	send := func(port int, route, body string, header ...string) string {
		method, path, _ := strings.Cut(route, " ")
		url := fmt.Sprint("http://127.0.0.1:", port, path)
		r, _ := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
		r.Close = true
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return ""
		}
		defer resp.Body.Close()
		answer, _ := io.ReadAll(resp.Body)
		return string(answer)
	}
	admin := func(route, body string) string {
		return send(base+1, route, body, "Authorization", "digest ann:SECRET")
	}
	admin("POST /commands/log_level?level=error", "")
	admin("POST /commands/restore", admin("GET /commands/snapshot", ""))
	admin("GET /zebu/backup/snapshot", "")
	admin("GET /debug/pprof/heap", "")
	admin("POST /console/api/znode/create", `{"Path":"/z"}`)
	admin("POST /console/api/etcd/put", `{"Key":"Yw=="}`)
	admin("POST /console/api/znode/history", `{"Name":"L3o="}`)
	send(base+1, "GET /commands/snapshot", "", "Authorization", "SECRET SECRET")
	send(base+1, "GET /zebu/backup/log", "", "Authorization", "digest SECRET SECRET")
	send(base+1, "POST /console/api/znode/delete", "{}")
	send(base+2, "POST /v3/kv/put", `{"key":"ag=="}`, "Grpc-Metadata-Zebu-Caller-Bin", "U0VDUkVU")
	useEtcd(ctx, t, fmt.Sprint("127.0.0.1:", base+2))
	send(base+1, "POST /console/api/etcd/list", "{}") // without a token
	cancel()
	running.Wait()
	logger.Sync()

	log, _ := os.ReadFile(logFile.Name())
	text := strings.ReplaceAll(string(log), "\t", " ")
	const ann, root, ip = "user=ann ip=127.0.0.1 ", "user=root ip=127.0.0.1 ", "audit ip=127.0.0.1 "
	for _, line := range []string{
		ann + "operation=setLogLevel target=error result=success",
		ann + "operation=snapshot result=success",
		ann + "operation=restore result=success",
		ann + "operation=backup target=snapshot result=success",
		ann + "operation=profile target=/debug/pprof/heap result=success",
		ann + "operation=create znode=/z znode_type=persistent result=success",
		ann + "operation=etcdPut key=c result=success",
		ann + "operation=console target=/api/znode/history result=success",
		ip + "operation=console target=/api/etcd/list result=failure",
		ip + "operation=snapshot result=failure",
		ip + "operation=backup target=log result=failure",
		ip + "operation=console target=/api/znode/delete result=failure",
		ip + "operation=etcdPut key=j result=success",
		ip + "operation=etcdUserAdd target=root result=success",
		ip + "operation=etcdUserGrantRole target=root,root result=success",
		ip + "operation=etcdAuthEnable result=success",
		ip + "operation=etcdPut key=refused result=failure",
		ip + "operation=etcdAuthenticate target=root result=failure",
		root + `operation=etcdPut key=a\nb result=success`,
		root + "operation=etcdDeleteRange key=p range_end=q result=success",
		root + "operation=etcdMemberRemove target=ff result=",
		root + "operation=etcdUserChangePassword target=root result=success",
		root + "operation=etcdSnapshot result=success",
	} {
		if n := strings.Count(text, line); n != 1 {
			t.Errorf("%d lines with %q, want 1", n, line)
		}
	}
	if strings.Contains(text, "SECRET") || strings.Contains(text, "unused") || t.Failed() {
		t.Errorf("the log must have no secrets, and no reads or unused branches:\n%s", text)
	}
}

// useEtcd makes calls of each kind, before and after it enables users.
func useEtcd(ctx context.Context, t *testing.T, addr string) {
	connect := func(user, password string) *clientv3.Client {
		c, err := clientv3.New(clientv3.Config{
			Endpoints: []string{addr},
			Username:  user,
			Password:  password,
			Logger:    zap.NewNop(),
		})
		require.NoError(t, err)
		return c
	}
	c := connect("", "")
	defer c.Close()
	c.UserAdd(ctx, "root", "SECRET")
	c.UserGrantRole(ctx, "root", "root")
	c.AuthEnable(ctx)
	pb.NewKVClient(c.ActiveConnection()).Put(ctx, &pb.PutRequest{Key: []byte("refused")})
	c.Authenticate(ctx, "root", "wrong SECRET")
	root := connect("root", "SECRET")
	defer root.Close()
	root.Put(ctx, "a\nb", "SECRET")
	root.Get(ctx, "unused")
	nested := clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpDelete("p", clientv3.WithPrefix())}, nil)
	root.Txn(ctx).Then(clientv3.OpGet("unused"), nested).Else(clientv3.OpPut("unused", "")).Commit()
	root.MemberRemove(ctx, 0xff)
	if snapshot, err := root.SnapshotWithVersion(ctx); err == nil {
		io.Copy(io.Discard, snapshot.Snapshot)
		snapshot.Snapshot.Close()
	}
	root.UserChangePassword(ctx, "root", "new SECRET")
}
