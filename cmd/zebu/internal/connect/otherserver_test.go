package connect

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/memberinfo"
	"zebu/test/harness/must"
	"zebu/test/harness/tooltest"
)

// Server 2's machine has the myid of server 3. Nothing may be sent there, or to a closed port on
// this machine, but the operator must learn the id.
func TestMemberWithAnotherID(t *testing.T) {
	theirs := must.Get(json.Marshal(memberinfo.Roster{Self: 3, Members: []memberinfo.Member{member(3, 3, "")}}))(t)
	etcd := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/version" {
			fmt.Fprint(w, `{"etcdserver":"3.6.0"}`)
			return
		}
		w.Write(theirs)
	}))
	defer etcd.Close()
	var ours memberinfo.Roster
	first := adminServer(t, 1, &ours, new(atomic.Int64))
	clone, stopped := member(2, 2, ""), member(3, 3, "")
	clone.Client = tooltest.FakeServer(t, tooltest.Words{"srvr": tooltest.ApacheNotServing, memberinfo.Word: string(theirs)})
	clone.Etcd, stopped.Etcd = strings.TrimPrefix(etcd.URL, "http://"), tooltest.UnusedAddr(t)
	ours.Members = []memberinfo.Member{member(1, 1, first), clone, stopped}

	members := newTarget(t, Options{Servers: []string{"http://" + first}}).Find(t.Context())
	require.Len(t, members, 3)
	assert.Equal(t, "a different server responds at "+clone.Client+", with the id 3", members[1].NoClient)
	assert.Empty(t, members[1].Etcd)
	assert.Empty(t, members[2].Etcd)
}
