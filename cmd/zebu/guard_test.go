package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/access/guard"
	"zebu/internal/dev/peertest"
	"zebu/status"
	"zebu/status/statustest"
)

func writeZooCfg(t *testing.T, lines string) string {
	t.Helper()
	dir := t.TempDir()
	path := filepath.Join(dir, "zoo.cfg")
	text := "dataDir=" + dir + "\n" + strings.Join(strings.Fields(lines), "\n") + "\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// TestConfigCheckWarnsAboutAccess opens no port.
func TestConfigCheckWarnsAboutAccess(t *testing.T) {
	const (
		plain     = "clientPort=2181 "
		loopback  = plain + "clientPortAddress=127.0.0.1 "
		secure    = "secureClientPort=2281 ssl.keyStore.location=/a ssl.trustStore.location=/a "
		sasl      = plain + "sessionRequireClientSASLAuth=true authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider "
		discovery = "discovery.httpPort=8500 discovery.from.1=curator:/services admin.enableServer=false "
		open      = guard.OpenProblem
		shows     = "discovery shows"
	)
	for lines, want := range map[string]string{
		plain:                                   open,
		plain + "admin.serverAddress=127.0.0.1": "",
		plain + "zebu.admin.anonymous=deny":     "",
		plain + "admin.enableServer=false":      "",
		plain + "admin.snapshot.enabled=false":  open,
		plain + "admin.snapshot.enabled=false admin.restore.enabled=false": "",
		plain + "clientPortAddress=192.0.2.1":                              open,
		loopback:                                                           "",
		loopback + "etcd.clientPort=2379 etcd.clientPortAddress=0.0.0.0":   open,
		secure:                                "",
		secure + "ssl.clientAuth=want":        open,
		secure + "zebu.admin.anonymous=allow": open,
		sasl:                                  "",
		plain + discovery:                     "",
		secure + discovery:                    shows,
		sasl + discovery:                      shows,
		secure + loopback + discovery + "discovery.address=0.0.0.0": shows,
	} {
		out, _ := run(t, "config", "check", "--other-machine", "--given", writeZooCfg(t, lines))
		for _, text := range []string{open, shows} {
			if !strings.Contains(out, "Valid") || strings.Contains(out, text) != (text == want) {
				t.Errorf("%s: want the warning %q:\n%s", lines, want, out)
			}
		}
	}
}

// TestStartWarnsAboutAccess opens no port.
func TestStartWarnsAboutAccess(t *testing.T) {
	open := &guard.Guard{Policy: conf.AnonymousAllow}
	open.Inspect = func(_ context.Context, _ guard.Need, _ *guard.Visit, f *guard.Facts) error {
		f.Standing = guard.Anonymous
		return nil
	}
	for ip, want := range map[string]int64{"0.0.0.0": 1, "127.0.0.1": 0} {
		core, logged := observer.New(zap.WarnLevel)
		l, report := launch{cfg: conf.Default(), log: zap.New(core)}, statustest.New().Report()
		l.reportOpenAdmin(report, open, &net.TCPAddr{IP: net.ParseIP(ip), Port: 8080})
		gauge := status.Gauge{Name: "zebu_admin_open", Value: want}
		if int64(logged.Len()) != want || !slices.Contains(report.Gauges(), gauge) {
			t.Errorf("%s: %v, %v", ip, logged.All(), report.Gauges())
		}
	}
}

// TestAuditSeesEveryDoor runs a server at the level error, and reads the audit lines in its log.
func TestAuditSeesEveryDoor(t *testing.T) {
	base := peertest.FreePorts(t, 3)
	cfg, err := conf.Load(conf.Options{File: writeZooCfg(t, fmt.Sprintf(`audit.enable=true
		clientPort=%d clientPortAddress=127.0.0.1 admin.serverPort=%d admin.serverAddress=127.0.0.1
		etcd.clientPort=%d preAllocSize=64 forceSync=no zebu.pprof=true
		admin.rateLimiterIntervalInMS=0`, base, base+1, base+2))})
	if err != nil {
		t.Fatal(err)
	}
	logFile, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer logFile.Close()
	encoder, _ := logEncoder("console")
	level := zap.NewAtomicLevelAt(zap.WarnLevel)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() {
		l := launch{cfg: cfg, log: newLog(encoder, logFile, level), level: level, out: io.Discard}
		if err := l.run(ctx); err != nil {
			t.Error(err)
		}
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
	var seen string
	peertest.Poll(t, time.Minute, "start",
		func() bool { return admin("GET /commands/ruok", "") != "" }, &seen)

	admin("POST /commands/log_level?level=error", "")
	admin("POST /commands/restore", admin("GET /commands/snapshot", ""))
	admin("GET /zebu/backup/snapshot", "")
	admin("GET /debug/pprof/heap", "")
	admin("POST /console/api/znode/create", `{"Path":"/z"}`)
	admin("POST /console/api/etcd/put", `{"Key":"Yw=="}`)
	send(base+1, "GET /commands/snapshot", "", "Authorization", "SECRET SECRET")
	send(base+1, "GET /zebu/backup/log", "", "Authorization", "digest SECRET SECRET")
	send(base+1, "POST /console/api/znode/delete", "{}")
	send(base+2, "POST /v3/kv/put", `{"key":"ag=="}`, "Grpc-Metadata-Zebu-Caller-Bin", "U0VDUkVU")
	useEtcd(ctx, t, fmt.Sprint("127.0.0.1:", base+2))
	cancel()
	running.Wait()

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
			t.Errorf("%d lines with %q", n, line)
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
		if err != nil {
			t.Fatal(err)
		}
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
