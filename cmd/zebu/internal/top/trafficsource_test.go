package top

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/monitor/traffic"
	"zebu/test/harness/wait"
	"zebu/zebutest"
)

// TestTrafficOfAnotherMember asks server 1 about a client of server 3.
func TestTrafficOfAnotherMember(t *testing.T) {
	e := zebutest.StartEnsemble(t, 3, "admin.enableServer=true", "admin.serverPort=0")
	zk, err := client.New(client.Options{Servers: e.Member(3).ConnectString()})
	require.NoError(t, err)
	defer zk.Close(t.Context())
	wait.NoError(t, "a session", func() error { return zk.Connected(t.Context()) })
	for i := range 200 {
		_, _ = zk.Exists(t.Context(), fmt.Sprint("/jobs/", i), false)
	}

	o := connect.Options{Servers: []string{e.Member(1).ConnectString()}, Timeout: wait.Limit}
	target, err := o.Target()
	require.NoError(t, err)
	want := regexp.MustCompile(`127.0.0.1:\d+ .* /jobs/\* +\S+ +exists +3 .*` + zk.SessionID().String())
	wait.NoError(t, want.String(), func() error {
		q := TrafficQuery{Since: traffic.History, Order: traffic.ByLoad, Limit: 1}
		result, err := QueryTraffic(t.Context(), target, target.Find(t.Context()), q)
		if err == nil && !want.MatchString(result.Text(q)) {
			err = fmt.Errorf("got %s", result.Text(q))
		}
		return err
	})
}
