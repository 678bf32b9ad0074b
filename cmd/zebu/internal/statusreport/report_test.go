package statusreport

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/storage/datadir"
	"zebu/test/harness/tooltest"
)

// report returns the printed report about the servers, and whether they are healthy.
func report(t *testing.T, addrs []string, asJSON bool) (text string, healthy bool) {
	t.Helper()
	var out strings.Builder
	q := &Query{Servers: connect.Servers{Addrs: addrs, Dial: client.DialPlain}, Timeout: time.Minute}
	err := (&Printer{Out: &out, JSON: asJSON}).Run(t.Context(), q)
	if err != nil && !errors.Is(err, errUnhealthy) {
		t.Fatalf("got %v, want nil or errUnhealthy", err)
	}
	return withFixedPorts(out.String(), addrs), err == nil
}

// withFixedPorts replaces the random ports by 20001 and so on. The widths stay the same, because
// all ports have five digits.
func withFixedPorts(text string, addrs []string) string {
	var pairs []string
	for i, a := range addrs {
		pairs = append(pairs, a, fmt.Sprint("127.0.0.1:", 20001+i))
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

func TestReport(t *testing.T) {
	leader, follower := tooltest.Srvr(tooltest.ApacheVersion, "leader", "0x100000009"), tooltest.Srvr(tooltest.ApacheVersion, "follower", "0x100000006")
	for _, c := range []struct {
		name          string
		servers       []tooltest.Words
		json, healthy bool
	}{
		{"healthy", []tooltest.Words{tooltest.Full(follower), tooltest.Limited(tooltest.Srvr(tooltest.ZebuVersion, "follower", "0x10000000a")), tooltest.Limited(leader), tooltest.Limited(tooltest.Srvr(tooltest.ZebuVersion, "observer", "0x100000009"))}, false, true},
		{"new-epoch", []tooltest.Words{tooltest.Limited(tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x200000000")), tooltest.Limited(follower)}, false, true},
		{"old-epoch", []tooltest.Words{tooltest.Limited(tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x200000001")), tooltest.Limited(follower)}, false, true},
		{"standalone", []tooltest.Words{tooltest.Full(tooltest.Srvr(tooltest.ZebuVersion, "standalone", "0x5"))}, false, true},
		{"looking", []tooltest.Words{tooltest.NotServing, tooltest.Full(follower), tooltest.Full(tooltest.Srvr(tooltest.ApacheVersion, "read-only", "0x100000007"))}, false, false},
		{"two-leaders", []tooltest.Words{tooltest.Full(leader), tooltest.Full(leader)}, false, false},
		{"two-standalone", []tooltest.Words{tooltest.Full(leader), tooltest.Full(tooltest.Srvr(tooltest.ApacheVersion, "standalone", "0x5"))}, false, false},
		{"no-zookeeper", []tooltest.Words{tooltest.Full(leader), {"srvr": "HTTP/1.1 400 Bad Request\r\n\r\n"}, {"srvr": ""}}, false, false},
		{"json", []tooltest.Words{tooltest.Full(leader), tooltest.Limited(follower), tooltest.NotServing}, true, false},
		{"etcd", []tooltest.Words{tooltest.WithEtcd(leader), tooltest.Full(follower), tooltest.NotServing, tooltest.WithEtcd(follower)}, false, false},
		{"problems", []tooltest.Words{
			{"srvr": tooltest.ApacheNotServing + "its history is damaged\n"},
			{"srvr": leader + "Problems: the disk is full\n"}, tooltest.Full(follower),
		}, false, false},
		{"etcd-json", []tooltest.Words{tooltest.WithEtcd(leader), tooltest.Full(follower)}, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var addrs []string
			for i, w := range c.servers {
				if text, ok := w["conf"]; ok {
					w["conf"] = strings.Replace(text, "serverId=1", fmt.Sprint("serverId=", i+1), 1)
				}
				addrs = append(addrs, tooltest.FakeServer(t, w))
			}
			out, healthy := report(t, addrs, c.json)
			assert.Equal(t, c.healthy, healthy)
			tooltest.Golden(t, c.name+".golden", out)
		})
	}
}

// TestDown queries a server that works, and one that does not exist.
func TestDown(t *testing.T) {
	leader := tooltest.FakeServer(t, tooltest.Full(tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x100000009")))
	out, healthy := report(t, []string{leader, tooltest.UnusedAddr(t)}, false)
	assert.False(t, healthy, "the ensemble is healthy")
	tooltest.Golden(t, "down.golden", out)
}

func TestDiscovery(t *testing.T) {
	const mntr = "zk_discovery_services\t12\nzk_discovery_instances\t345\nzk_discovery_invalid\t1\n" +
		"zk_discovery_dns_questions\t6789\nzk_discovery_http_requests\t10\nzk_discovery_waiting\t2\n"
	w := tooltest.Words{"srvr": tooltest.Srvr(tooltest.ZebuVersion, "standalone", "0x5"), "mntr": tooltest.ApacheMntr + mntr}
	for name, asJSON := range map[string]bool{"discovery.golden": false, "discovery-json.golden": true} {
		out, healthy := report(t, []string{tooltest.FakeServer(t, w)}, asJSON)
		assert.True(t, healthy, "the server is not healthy")
		tooltest.Golden(t, name, out)
	}
}

// A member that differs still serves, so only its own report shows that something is wrong.
func TestDifferingTreeIsNotHealthy(t *testing.T) {
	leader := tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x100000009")
	for problem, want := range map[string]bool{
		datadir.TreeDiffers + " between the members":                        false,
		"its history differed from that of other members, and was replaced": true,
	} {
		server := tooltest.FakeServer(t, tooltest.Words{"srvr": leader + "Problems: " + problem + "\n"})
		out, healthy := report(t, []string{server}, false)
		if healthy != want || !strings.Contains(out, problem) {
			t.Errorf("got healthy %t, want %t and the problem %q in:\n%s", healthy, want, problem, out)
		}
	}
}
