package console

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/security/certs"
	"zebu/proto"
	"zebu/replica"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

func TestOtherMembersGetOnlyTheVisitorsPasswords(t *testing.T) {
	member := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/moved" {
			http.Redirect(w, r, "/", http.StatusFound)
			return
		}
		fmt.Fprintf(w, "%q", r.Header.Get("Authorization")+"|"+r.Header.Get(proto.EtcdUserHeader))
	}))
	defer member.Close()
	c := new(console)
	c.others = c.newOthersClient(false)
	page := "http://zk1:8080"
	m := &memberinfo.Member{Host: "127.0.0.1", Heard: true}
	m.Admin = member.Listener.Addr().String()
	ask := func(route, authorization string, state *tls.ConnectionState) (got string, err error) {
		r := &request{Request: httptest.NewRequest("POST", "/", nil), ctx: t.Context()}
		r.TLS = state
		r.Header.Set("Origin", page)
		r.Header.Set("Authorization", authorization)
		r.Header.Set(proto.EtcdUserHeader, "etcd")
		err = c.askOther(r, m, route, 100, &got)
		return got, err
	}
	for _, want := range []struct {
		authorization string
		state         *tls.ConnectionState
		sent          string
	}{
		{"", nil, anonymous + "|etcd"},
		{"ip", nil, anonymous + "|etcd"},
		{"x509", nil, anonymous + "|etcd"},
		{"digest ops:pw", nil, "digest ops:pw|etcd"},
		{"digest ops:pw", new(tls.ConnectionState), anonymous + "|"},
	} {
		got, err := ask("/", want.authorization, want.state)
		assert.Equal(t, want.sent, got, "%+v", want)
		assert.NoError(t, err, "%+v", want)
	}
	_, err := ask("/moved", "", nil)
	assert.ErrorIs(t, err, errNoAnswer, "after a redirection")
	_, port, _ := net.SplitHostPort(m.Admin)
	for _, want := range []struct {
		heard       bool
		bound, sent string
	}{
		{false, "127.0.0.1", anonymous + "|"},
		{true, "127.0.0.2", anonymous + "|"},
		{true, "0.0.0.0", "digest ops:pw|etcd"},
	} {
		m.Heard, m.Admin = want.heard, net.JoinHostPort(want.bound, port)
		got, err := ask("/", "digest ops:pw", nil)
		assert.Equal(t, want.sent, got, "%+v", want)
		assert.NoError(t, err, "%+v", want)
	}
	page = "https://proxy.example"
	got, err := ask("/", "digest ops:pw", nil)
	assert.Equal(t, anonymous+"|", got, "behind a proxy with HTTPS")
	assert.NoError(t, err, "behind a proxy with HTTPS")
}

func TestHandshakeWithHangingMemberEnds(t *testing.T) {
	member, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer member.Close()
	f := start(t)
	trust, err := certs.New(certs.Options{Link: "AdminServer", SystemTrust: true}, zap.NewNop())
	require.NoError(t, err)
	f.Server.Report().TLS.Add(trust)
	c := &console{Options: f.Options}
	c.others = c.newOthersClient(false)
	r := &request{Request: httptest.NewRequest("POST", "/", nil), ctx: t.Context()}
	m := &memberinfo.Member{Host: "127.0.0.1", Ports: memberinfo.Ports{SecureAdmin: member.Addr().String()}}
	err = c.askOther(r, m, "/", 100, nil)
	require.ErrorIs(t, err, errNoAnswer)
	conn, err := member.Accept()
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(5*othersTimeout)))
	_, err = io.Copy(io.Discard, conn)
	assert.NoError(t, err, "the connection stays open")
}

func TestExpiriesDoNotHideTheirCause(t *testing.T) {
	f := start(t)
	j := f.Server.Journal()
	j.Record(journal.Event{Kind: journal.Election, Text: "the cause"})
	for range eventsAsked {
		j.Record(journal.Event{Kind: journal.SessionExpired, Text: "expired"})
	}
	f.want(nil, "events", object{"recent": true}, 200, "the cause", "expired")
	f.want(nil, "events", object{"search": "CAUSE", "until": nil}, 200, "1000 sessions expired")
	f.want(nil, "events", object{"until": "2000-01-01T00:00:00Z"}, 200, "!the cause")
}

func TestOnlyHostsOfServerLinesAreAsked(t *testing.T) {
	for bound, want := range map[string]string{
		"0.0.0.0:8080":   "http://zk2:8080",
		"elsewhere:80":   "http://zk2:80",
		"127.0.0.1:8080": "",
		"zk2:80/x":       "",
		"":               "",
	} {
		m := memberinfo.Member{Host: "zk2", Ports: memberinfo.Ports{Admin: bound}}
		assert.Equal(t, want, adminURL(m), "%q", bound)
	}
}

func TestTrafficIsData(t *testing.T) {
	query := object{"order": "load", "past": true}
	f := start(t)
	f.create("/private", "")
	f.put("/key", "")
	f.want(nil, "traffic", query, 200, "/private", "digest:owner", "/key")
	f.want(nil, "traffic", object{"order": "size"}, 400)
	f.want(headers{"Origin": "http://other.example"}, "traffic", query, 403)
	f.want(headers{"Host": "other.example"}, "events", object{}, 403)
	must.Get(f.zk.SetACL(t.Context(), "/", creatorACL, -1))(t)
	f.want(nil, "traffic", query, 403, "!/private", "signIn")
	f.want(asOwner, "traffic", query, 200, "/private", "/key")
	f.enableUsers()
	f.want(asOwner, "traffic", query, 200, "/private", "!/key", "role root")

	f = start(t, func(o *Options) { o.Config.Admin.Snapshot = false })
	f.create("/private", "")
	f.want(asOwner, "traffic", query, 403, "!/private", "admin.snapshot.enabled")
}

func TestTrafficOfAStalledServer(t *testing.T) {
	level.NeedAll(t) // a stall takes two seconds
	f := start(t, func(o *Options) {
		o.Config.TickTime = 1000
		o.Config.Auth.SuperDigest = "super:D/InIHSb7yEEbrWz8b9l71RjZJU="
	})
	f.create("/busy", "")
	var writing sync.WaitGroup
	defer writing.Wait()
	f.Server.ReadState(func(*replica.Replica) { // the loop cannot apply the write meanwhile
		writing.Go(func() { _ = f.zk.Delete(t.Context(), "/busy", -1) })
		wait.Until(t, "the stall", f.Server.Stalled)
		asSuper := headers{"Authorization": "digest super:test"}
		f.want(asSuper, "traffic", object{"order": "load", "past": true}, 200, "/busy")
	})
}
