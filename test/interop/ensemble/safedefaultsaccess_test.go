package ensemble

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/test/harness/must"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// resumeAsOther derives the password from the session id, which ephemeral znodes show.
func resumeAsOther(t *testing.T, onZebu bool) string {
	e, _ := defaultEnsemble(t, onZebu, 1)
	e.Start(1)
	if hasSecretPasswords(t, e.Member(1)) {
		return "refused"
	}
	return "resumed"
}

// dumpAnonymously looks for an ephemeral znode whose parent only its owner may list.
func dumpAnonymously(t *testing.T, onZebu bool) string {
	e, admin := defaultEnsemble(t, onZebu, 1)
	e.Start(1)
	owner, acl := peertest.Connect(t, time.Minute, e.Member(1).Addr()), zk.AuthACL(zk.PermAll)
	require.NoError(t, owner.AddAuth("digest", []byte("owner:secret")))
	must.Get(owner.Create("/private", nil, 0, acl))(t)
	must.Get(owner.Create("/private/name", nil, zk.FlagEphemeral, acl))(t)
	var response *http.Response
	wait.NoError(t, "the AdminServer", func() (err error) {
		response, err = http.Get(admin[0] + "/commands/dump")
		return err
	})
	defer response.Body.Close()
	if strings.Contains(string(must.Get(io.ReadAll(response.Body))(t)), "/private/name") {
		return "path shown"
	}
	return fmt.Sprint(response.StatusCode)
}

func etcdClientAs(t *testing.T, url, user string) *clientv3.Client {
	c := must.Get(clientv3.New(clientv3.Config{
		Endpoints: []string{url},
		Username:  user,
		Password:  user,
		Logger:    zap.NewNop(),
	}))(t)
	t.Cleanup(func() { c.Close() })
	return c
}

func watchAsDeletedUser(t *testing.T, onZebu bool) string {
	url := defaultEtcd(t, onZebu)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Limit)
	defer cancel()
	c := etcdClientAs(t, url, "")
	for _, name := range []string{"root", "reader"} {
		must.Get(c.UserAdd(ctx, name, name))(t)
		must.Get(c.RoleAdd(ctx, name))(t)
		must.Get(c.UserGrantRole(ctx, name, name))(t)
	}
	read := clientv3.PermissionType(clientv3.PermRead)
	must.Get(c.RoleGrantPermission(ctx, "reader", "k", "", read))(t)
	must.Get(c.AuthEnable(ctx))(t)
	watch := etcdClientAs(t, url, "reader").Watch(ctx, "k", clientv3.WithCreatedNotify())
	created := <-watch
	require.True(t, created.Created && created.Err() == nil, "no watch: %v", created.Err())
	root := etcdClientAs(t, url, "root")
	must.Get(root.UserDelete(ctx, "reader"))(t)
	must.Get(root.Put(ctx, "k", "new value"))(t)
	if got := <-watch; len(got.Events) > 0 {
		return string(got.Events[0].Kv.Value)
	}
	require.NoError(t, ctx.Err(), "the watch has no event, and is not cancelled")
	return "cancelled"
}

// putWithOrigin sends a request for which a browser needs no preflight.
func putWithOrigin(t *testing.T, onZebu bool) string {
	url, body := defaultEtcd(t, onZebu), strings.NewReader(`{"key":"aw=="}`)
	request := must.Get(http.NewRequestWithContext(t.Context(), "POST", url+"/v3/kv/put", body))(t)
	request.Header = http.Header{"Origin": {"https://example.com"}, "Content-Type": {"text/plain"}}
	response := must.Get(http.DefaultClient.Do(request))(t)
	defer response.Body.Close()
	keys := must.Get(etcdClientAs(t, url, "").Get(t.Context(), "k"))(t).Count
	return fmt.Sprintf("%d, %d keys", response.StatusCode, keys)
}
