package top

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/traffic"
	"zebu/test/harness/tooltest"
)

func TestTrafficDoesNotWaitForTheSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		searches, found := 0, make(chan []connect.Member)
		s := &source{find: func(context.Context) []connect.Member {
			searches++
			return <-found
		}}
		q := TrafficQuery{Order: traffic.ByLoad}
		for range 2 {
			_, _ = s.traffic(t.Context(), q)
		}
		found <- []connect.Member{{ID: 2, NoAdmin: "down"}}
		synctest.Wait()
		_, err := s.traffic(t.Context(), q)
		if searches != 1 || err == nil || !strings.Contains(err.Error(), "server 2: down") {
			t.Errorf("after %d searches: %v, want one search and the error of server 2",
				searches, err)
		}
	})
}

func TestTrafficNamesARestart(t *testing.T) {
	var recorder traffic.Recorder
	recorder.Tick(time.Now().Add(-time.Minute))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		since, _ := traffic.ParseSince(r.URL.Query())
		_ = json.NewEncoder(w).Encode(recorder.Report(time.Now(), since))
	}))
	defer server.Close()
	o := connect.Options{Servers: []string{server.URL}, Timeout: time.Minute}
	target, err := o.Target()
	require.NoError(t, err)
	target.Find(t.Context()) // only then does the target send requests to the server
	members := []connect.Member{{ID: 2, Admin: server.URL}}
	for since, want := range map[time.Duration]bool{0: false, time.Second: false, time.Hour: true} {
		q := TrafficQuery{Since: since, Order: traffic.ByLoad}
		result, err := QueryTraffic(t.Context(), target, members, q)
		require.NoError(t, err)
		text := result.Text(q)
		assert.Equal(t, want, strings.Contains(text, "server 2: no data before"),
			"since %v: %s", since, text)
		assert.NotContains(t, text, "Partial")
	}
	q := TrafficQuery{Order: traffic.ByLoad}
	members = append(members, connect.Member{ID: 3, NoAdmin: "down"})
	result, err := QueryTraffic(t.Context(), target, members, q)
	require.NoError(t, err)
	assert.Regexp(t, `(?s)^Partial result.*--auth.*server 3: down.*No traffic`, result.Text(q))
}

func TestLargeRegistryIsNotDumped(t *testing.T) {
	s := Server{Summary: &fourletter.Summary{Nodes: 340_000}}
	assert.False(t, mayDump(&s))
	for count, want := range map[string]bool{"3": true, "270000": false} {
		s.Monitor = fourletter.ParseMonitor("zk_ephemerals_count\t" + count + "\n")
		assert.Equal(t, want, mayDump(&s), count)
	}
}

func TestSessionsViewDumpsOnlyASmallServer(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Words{
		"cons": " /127.0.0.1:9[1](sid=0x2)\n",
		"dump": "0x2:\n\t/lock\n",
	})
	target, err := (&connect.Options{Servers: []string{addr}, Timeout: time.Minute}).Target()
	require.NoError(t, err)
	a := &app{updates: make(chan func())}
	a.Target = target
	a.Member = func(context.Context, string) *connect.Member { return &connect.Member{Client: addr} }
	for count, want := range map[string]error{"3": nil, "270000": errManyEphemerals} {
		s := Server{Address: addr, Monitor: fourletter.ParseMonitor("zk_ephemerals_count\t" + count + "\n")}
		v := sessionsView{ensemble: &ensembleView{last: Sample{Servers: []Server{s}}}}
		v.start(&tasks{a, t.Context()})
		(<-a.updates)()
		assert.Equal(t, want, v.dumpErr, count)
	}
}
