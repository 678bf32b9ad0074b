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
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// scrape returns the sum of all series of each metric. For a histogram that is the count.
func scrape(t *testing.T, m *peers.EtcdMember) map[string]float64 {
	t.Helper()
	response, err := http.Get(m.ClientURL + "/metrics")
	require.NoError(t, err)
	defer response.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	require.NoError(t, err)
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
		require.NoError(t, err)
	}
	_, err := c.Get(t.Context(), "key")
	require.NoError(t, err)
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
		t.Errorf("want %d more proposals applied, none pending or failed, "+
			"and the same leader:\n%v\nthen\n%v", puts, before, now)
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

// TestMetricsOfAgentsAsInEtcd runs the same requests on etcd and on zebu. The metrics that Zabbix
// and Datadog read must then have the same values.
func TestMetricsOfAgentsAsInEtcd(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	want := map[string]float64{
		"etcd_mvcc_put_total":                                           5,
		"etcd_mvcc_delete_total":                                        1,
		"etcd_mvcc_txn_total":                                           1,
		"etcd_debugging_mvcc_keys_total":                                3,
		"etcd_debugging_mvcc_total_put_size_in_bytes":                   12,
		"etcd_debugging_mvcc_events_total":                              4,
		"etcd_debugging_mvcc_pending_events_total":                      0,
		"etcd_debugging_mvcc_watch_stream_total":                        1,
		"etcd_debugging_mvcc_slow_watcher_total":                        0,
		"etcd_debugging_mvcc_db_compaction_keys_total":                  3,
		"etcd_debugging_mvcc_db_compaction_total_duration_milliseconds": 1,
		"etcd_debugging_server_lease_expired_total":                     1,
		"etcd_server_health_success":                                    1,
		"etcd_server_health_failures":                                   0,
		"etcd_server_read_indexes_failed_total":                         0,
		"etcd_server_client_requests_total":                             9,
		"etcd_server_id":                                                1,
		"etcd_network_known_peers":                                      1,
		"grpc_server_msg_received_total":                                9,
		"grpc_server_msg_sent_total":                                    12,
	}
	for name, program := range map[string]string{"etcd": etcd, "zebu": zebu} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMembers(t, "http", 1)[0]
			startMembers(t, program, nil, m)
			useKeys(t, m)
			wait.Within(t, peertest.RecoveryLimit, "the metrics", func() error {
				now := scrape(t, m)
				for name, value := range want {
					if got, ok := now[name]; !ok || got != value {
						return fmt.Errorf("%s is %v (present: %v), expected %v", name, got, ok, value)
					}
				}
				return nil
			})
		})
	}
}

// useKeys makes eight unary calls and one health check, and leaves a watch open.
func useKeys(t *testing.T, m *peers.EtcdMember) {
	t.Helper()
	c, ctx := connectTo(t, m.ClientURL, nil), t.Context()
	_, err := c.Grant(ctx, 1)
	require.NoError(t, err)
	events := c.Watch(ctx, "a", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-events
	for _, op := range []clientv3.Op{
		clientv3.OpPut("a", "1"), clientv3.OpPut("c", "1"), clientv3.OpDelete("c"), clientv3.OpPut("a", "2"),
		clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpPut("ab", "1"), clientv3.OpPut("ac", "1")}, nil),
		clientv3.OpGet("a"),
	} {
		_, err := c.Do(ctx, op)
		require.NoError(t, err)
	}
	for seen := 0; seen < 4; {
		seen += len((<-events).Events)
	}
	_, err = c.Compact(ctx, 6)
	require.NoError(t, err)
	require.NoError(t, httpGet(ctx, m.ClientURL+"/health", nil))
}

// TestMetricsOfLinks adds a member, which gets a snapshot, and kills it.
func TestMetricsOfLinks(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 2)
	leader, learner := all[0], all[1]
	leader.InitialCluster = peers.InitialCluster(leader)
	startMembers(t, zebu, nil, leader)
	addLearner(t, connectTo(t, leader.ClientURL, nil), learner)
	startMembers(t, zebu, existing, learner)
	for m, direction := range map[*peers.EtcdMember]string{leader: "send", learner: "receive"} {
		prefix := "etcd_network_snapshot_" + direction
		awaitGrowth(t, m, nil, map[string]float64{
			"etcd_network_active_peers":        1,
			"etcd_network_known_peers":         2,
			"etcd_disk_wal_write_bytes_total":  0,
			prefix + "_success":                1,
			prefix + "_total_duration_seconds": 1,
		})
	}
	learner.End(os.Kill)
	awaitGrowth(t, leader, nil, map[string]float64{
		"etcd_network_disconnected_peers_total":     1,
		"etcd_network_peer_received_failures_total": 1,
	})
	now := scrape(t, leader)
	for _, name := range []string{"etcd_network_active_peers", "etcd_network_snapshot_send_inflights_total"} {
		if now[name] != 0 {
			t.Errorf("%s is %v without a link, expected 0", name, now[name])
		}
	}
}
