package daemon

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/server/admin"
	"zebu/test/harness/must"
	"zebu/test/harness/zoocfg"
)

// TestEventsGiveNoMoreThanTheClientPorts asks for events while the server gets more and more
// protection.
func TestEventsGiveNoMoreThanTheClientPorts(t *testing.T) {
	dir := t.TempDir()
	text := fmt.Sprintf("dataDir=%s\nclientPort=0\nclientPortAddress=127.0.0.1\n"+
		"etcd.clientPort=0\netcd.clientPortAddress=127.0.0.1\nadmin.enableServer=false\n"+
		"forceSync=no\npreAllocSize=64\nzebu.admin.anonymous=allow\n", dir)
	cfg := zoocfg.LoadMember(t, dir, 1, text)
	d, err := Open(Options{Config: cfg, Log: zap.NewNop()})
	require.NoError(t, err)
	done := make(chan error)
	go func() { done <- d.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
	j := d.server.Journal()
	j.Record(journal.Event{Kind: journal.Link, Text: "link"})
	j.Record(journal.Event{Kind: journal.Limit, Text: "znode"})
	j.Record(journal.Event{Kind: journal.Limit, Text: "key", Etcd: true})

	o := admin.Options{Node: d.server, Report: d.server.Report(), Guard: d.newGuard(), Log: d.log}
	adminServer := httptest.NewServer(admin.Handler(o))
	defer adminServer.Close()
	etcdPort := httptest.NewServer(admin.EtcdReports(d.server, o.Report, o.Guard, true))
	defer etcdPort.Close()
	expect := func(at *httptest.Server, authorization, etcdUser, want string) {
		t.Helper()
		r, _ := http.NewRequest(http.MethodGet, at.URL+journal.Path+"?kind=link&kind=limit", nil)
		r.Header.Set("Authorization", authorization)
		r.Header.Set(proto.EtcdUserHeader, base64.StdEncoding.EncodeToString([]byte(etcdUser)))
		resp, err := at.Client().Do(r)
		require.NoError(t, err)
		defer resp.Body.Close()
		var a journal.Answer
		err = json.NewDecoder(resp.Body).Decode(&a)
		var texts []string
		for _, in := range a.Events {
			texts = append(texts, in.Text)
		}
		if got := strings.Join(texts, " "); got != want || len(a.Withheld) != 3-len(texts) {
			t.Errorf("got %q, want %q; withheld: %q; %v", got, want, a.Withheld, err)
		}
	}
	expectRoster := func(etcdUser string, want int) {
		t.Helper()
		r := httptest.NewRequest(http.MethodGet, "/zebu/addresses", nil)
		r.Header.Set(proto.EtcdUserHeader, base64.StdEncoding.EncodeToString([]byte(etcdUser)))
		w := httptest.NewRecorder()
		etcdPort.Config.Handler.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("the roster for %q: status %d, want %d", etcdUser, w.Code, want)
		}
	}
	expect(adminServer, "", "", "link znode key")
	expect(etcdPort, "", "", "link key")
	expectRoster("", http.StatusOK)

	etcd, err := clientv3.New(clientv3.Config{
		Endpoints: []string{d.etcd.clients[0].listener.Addr().String()},
		Logger:    zap.NewNop(),
	})
	require.NoError(t, err)
	defer etcd.Close()
	must.Get(etcd.Grant(t.Context(), 60))(t)
	named := j.Latest(journal.Query{Kinds: []journal.Kind{journal.Lease}})
	require.Len(t, named, 1, "the client of the lease")
	assert.True(t, named[0].Etcd, "the client of the lease")
	must.Get(etcd.UserAdd(t.Context(), "root", "secret"))(t)
	must.Get(etcd.UserGrantRole(t.Context(), "root", "root"))(t)
	must.Get(etcd.AuthEnable(t.Context()))(t)
	expect(adminServer, "", "", "link znode")
	expect(etcdPort, "", "root:secret", "link key")
	expect(etcdPort, "", "root:wrong", "link")
	expectRoster("", http.StatusForbidden)
	expectRoster("root:secret", http.StatusOK)

	c, _, err := zk.Connect([]string{d.server.Addr().String()}, time.Minute, zk.WithLogInfo(false))
	require.NoError(t, err)
	defer c.Close()
	must.Get(c.SetACL("/", zk.DigestACL(zk.PermAll, "ops", "secret"), -1))(t)
	expect(adminServer, "", "", "link")
	expect(adminServer, "digest ops:wrong", "", "link")
	expect(adminServer, "digest ops:secret", "root:secret", "link znode key")
}
