package etcd

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"zebu/internal/dev/peers"
	"zebu/internal/dev/peertest"
	"zebu/internal/dev/wait"
)

// scrape returns the sum of all series of each metric. For a histogram that is the count.
func scrape(t *testing.T, m *peers.EtcdMember) map[string]float64 {
	t.Helper()
	response, err := http.Get(m.ClientURL + "/metrics")
	noError(t, err)
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	noError(t, err)
	sums := map[string]float64{}
	for name, family := range families {
		for _, s := range family.Metric {
			sums[name] += s.GetCounter().GetValue() + s.GetGauge().GetValue() +
				float64(s.GetHistogram().GetSampleCount())
		}
	}
	return sums
}

func awaitGrowth(t *testing.T, m *peers.EtcdMember, before, growth map[string]float64) {
	t.Helper()
	wait.Within(t, peertest.RecoveryLimit, "the metrics of "+m.Name, func() error {
		now := scrape(t, m)
		for name, least := range growth {
			if value, ok := now[name]; !ok || value-before[name] < least {
				return fmt.Errorf("%s was %v and is %v, expected %v more", name, before[name], value, least)
			}
		}
		return nil
	})
}

// TestMetricsOfEtcdsAlerts checks the metrics that etcd's mixin uses.
func TestMetricsOfEtcdsAlerts(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	startMembers(t, zebu, []string{"--election-timeout=10000"}, all...)
	at := slices.IndexFunc(all, func(m *peers.EtcdMember) bool { return scrape(t, m)["etcd_server_is_leader"] == 1 })
	leader, follower, other := all[at], all[(at+1)%3], all[(at+2)%3]
	c := connectTo(t, follower.ClientURL, nil)
	const puts, size = 5, 10_000
	before, leaderBefore := scrape(t, follower), scrape(t, leader)
	for range puts {
		_, err := c.Put(t.Context(), "key", string(make([]byte, size)))
		noError(t, err)
	}
	_, err := c.Get(t.Context(), "key")
	noError(t, err)
	awaitGrowth(t, follower, before, map[string]float64{
		"etcd_disk_wal_fsync_duration_seconds":          1,
		"etcd_disk_backend_commit_duration_seconds":     1,
		"etcd_server_proposals_committed_total":         puts,
		"etcd_server_proposals_applied_total":           puts,
		"etcd_server_request_duration_seconds":          puts + 1,
		"grpc_server_handling_seconds":                  puts + 1,
		"etcd_network_client_grpc_received_bytes_total": puts * size,
		"etcd_network_client_grpc_sent_bytes_total":     size,
		"etcd_network_peer_sent_bytes_total":            puts * size,
		"etcd_network_peer_received_bytes_total":        puts * size,
		"etcd_server_proposals_pending":                 0,
		"etcd_server_proposals_failed_total":            0,
	})
	awaitGrowth(t, leader, leaderBefore, map[string]float64{
		"etcd_network_peer_sent_bytes_total":        2 * puts * size,
		"etcd_network_peer_round_trip_time_seconds": 4,
	})
	now := scrape(t, follower)
	if now["etcd_server_proposals_pending"] != 0 || now["etcd_server_proposals_failed_total"] != 0 ||
		now["etcd_server_proposals_applied_total"] != before["etcd_server_proposals_applied_total"]+puts ||
		now["etcd_server_leader_changes_seen_total"] != before["etcd_server_leader_changes_seen_total"] {
		t.Errorf("the metrics were\n%v\nand are\n%v", before, now)
	}

	leader.End(os.Kill)
	awaitGrowth(t, follower, before, map[string]float64{"etcd_server_leader_changes_seen_total": 1})
	leader = other
	if scrape(t, follower)["etcd_server_is_leader"] == 1 {
		leader = follower
	}
	awaitGrowth(t, leader, scrape(t, leader), map[string]float64{"etcd_network_peer_sent_failures_total": 1})

	other.End(os.Kill)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	wait.Until(t, "the loss of the leader", func() bool { return scrape(t, follower)["etcd_server_has_leader"] == 0 })
	go c.Put(ctx, "key", "")
	awaitGrowth(t, follower, nil, map[string]float64{"etcd_server_proposals_pending": 1})
	cancel()
	awaitGrowth(t, follower, nil, map[string]float64{"etcd_server_proposals_failed_total": 1})
}
