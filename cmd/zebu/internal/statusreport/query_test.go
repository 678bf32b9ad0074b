package statusreport

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/timeline"
	"zebu/internal/monitor/journal"
)

func TestEtcdPortThatWithholdsItsMembers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/version":
			fmt.Fprint(w, `{"etcdserver":"3.6.0"}`)
		case journal.Path:
			fmt.Fprintf(w, `{"server":1,"now":%q}`, time.Now().Format(time.RFC3339))
		case "/zebu/addresses", "/v3/cluster/member/list":
			w.WriteHeader(http.StatusForbidden)
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	o := connect.Options{Servers: []string{server.URL}, Timeout: time.Minute}
	target, err := o.Target()
	require.NoError(t, err)
	q := NewClientPortQuery(t.Context(), target).AlsoByHTTP(target)
	r := q.Run(t.Context())
	require.Len(t, r.Servers, 1)
	assert.Equal(t, Unknown, r.Servers[0].Role)
	assert.False(t, r.Healthy)
	assert.Contains(t, r.Problems[0], "--etcd-user")
	events := timeline.Collect(t.Context(), timeline.Members(target, q.Members), journal.Query{})
	require.Len(t, events.Asked, 1)
	require.Len(t, events.Missing, 1)
	assert.Contains(t, events.Missing[0].Reason, "--etcd-user")
}
