package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/status"
	"zebu/internal/monitor/status/statustest"
)

// dashboardNames are the metrics that ZooKeeper's dashboards and alerts use
// (docs/protocol/administration.md#metrics) and that a standalone server has.
const dashboardNames = `avg_latency min_latency max_latency packets_received packets_sent num_alive_connections
outstanding_requests uptime znode_count watch_count ephemerals_count approximate_data_size global_sessions
open_file_descriptor_count max_file_descriptor_count looking_count proposal_count commit_count diff_count snap_count
connection_request_count connection_drop_count connection_rejected stale_sessions_expired sessionless_connections_expired
request_throttle_wait_count large_requests_rejected throttled_ops bytes_received_count response_bytes watch_bytes
unrecoverable_error_count digest_mismatches_count
election_time_sum fsynctime_sum fsynctime_count snapshottime_sum dbinittime_sum readlatency_sum updatelatency_sum
propagation_latency_sum proposal_latency_sum quorum_ack_latency_sum prep_processor_queue_size_sum sync_processor_queue_size_sum
sync_processor_batch_size_sum prep_process_time_sum sync_process_time_sum commit_process_time_sum
node_created_watch_count_sum node_deleted_watch_count_sum node_changed_watch_count_sum node_children_watch_count_sum
follower_sync_time_sum startup_txns_loaded_sum
jvm_memory_bytes_used{area="heap"} jvm_memory_bytes_used{area="nonheap"} jvm_memory_bytes_max{area="heap"}
jvm_gc_collection_seconds_count{gc="Go"} jvm_gc_collection_seconds_sum{gc="Go"} jvm_pause_time_ms_sum jvm_pause_time_ms_count
jvm_threads_current process_cpu_seconds_total process_open_fds process_resident_memory_bytes go_goroutines`

func TestPrometheusNames(t *testing.T) {
	h := MetricsHandler(MetricsOptions{Report: statustest.New().Report(), ExportJVM: true})
	code, header, body := ask(t, h, http.MethodGet, "/metrics", "", "")
	require.Equal(t, 200, code, body)
	require.Regexp(t, `^text/plain; version=0\.0\.4`, header.Get("Content-Type"))
	for name := range strings.FieldsSeq(dashboardNames) {
		assert.Contains(t, body, "\n"+name+" ", "no %s", name)
	}
	assert.NotContains(t, body, "\nzk_", "names have mntr's prefix")
}

// TestPrometheusEtcd checks that the gauges of the etcd API have etcd's names, and that
// MetricsWriter omits them.
func TestPrometheusEtcd(t *testing.T) {
	f := statustest.New()
	f.KeySpace = &status.Etcd{Revision: 1234}
	o := MetricsOptions{Report: f.Report()}
	const want = "etcd_debugging_mvcc_current_revision 1234\n"
	_, _, body := ask(t, MetricsHandler(o), http.MethodGet, "/metrics", "", "")
	assert.Contains(t, body, want, "no")
	var b strings.Builder
	err := MetricsWriter(o)(&b)
	require.NoError(t, err)
	assert.NotContains(t, b.String(), "\netcd_")
	assert.Contains(t, b.String(), "znode_count 9\n")
}

func TestPrometheusText(t *testing.T) {
	f := statustest.New()
	report := f.Report()
	report.Metrics.CommitCount.Add(3)
	report.Metrics.FsyncTime.Observe(4)
	for v := range int64(101) {
		report.Metrics.ReadLatency.Observe(v / 10)
	}
	report.Metrics.QuotaExceededErrorPerNamespace.Add("bad\xffkey", 2)
	report.Metrics.Registry.GaugeSet("quota_count_limit_per_namespace", func(yield func(string, int64)) { yield("app", 9) })
	h := MetricsHandler(MetricsOptions{Report: report})
	_, _, body := ask(t, h, http.MethodGet, "/metrics", "", "")
	for _, want := range []string{
		"# TYPE commit_count counter\ncommit_count 3\n",
		"# TYPE znode_count gauge\nznode_count 9\n",
		"avg_latency 0.88079\n",
		"# TYPE fsynctime summary\nfsynctime{quantile=\"0.5\"} 4\nfsynctime_sum 4\nfsynctime_count 1\n",
		"readlatency{quantile=\"0.5\"} 5\nreadlatency{quantile=\"0.9\"} 9\nreadlatency{quantile=\"0.99\"} 9\nreadlatency_sum 460\nreadlatency_count 101\n",
		"updatelatency{quantile=\"0.99\"} NaN\n",
		"read_per_namespace{key=\"app\",quantile=\"0.5\"} 76\nread_per_namespace_sum{key=\"app\"} 313\nread_per_namespace_count{key=\"app\"} 4\n",
		"quota_exceeded_error_per_namespace{key=\"bad\uFFFDkey\"} 2\n",
		"quota_count_limit_per_namespace{key=\"app\"} 9\n",
	} {
		assert.Contains(t, body, want, "no")
	}
	assert.NotContains(t, body, "jvm_memory",
		"runtime metrics are exported although exportJvmInfo is off")
	assert.NotContains(t, body, "go_", "runtime metrics are exported although exportJvmInfo is off")
	code, _, _ := ask(t, h, http.MethodGet, "/other", "", "")
	assert.Equal(t, 404, code, "other path")
	code, _, _ = ask(t, h, http.MethodPost, "/metrics", "", "")
	assert.Equal(t, 405, code, "POST")
}

func TestAdminServerHasMetrics(t *testing.T) {
	g := startGuarded(t, nil)
	o := Options{Report: statustest.New().Report(), ExportJVM: true}
	body := get(t, g.with(o), "/metrics")
	assert.Contains(t, body, "\nzebu_serving 1\n")
	assert.Contains(t, body, "\ngo_goroutines ")
	o.CommandURL = "/metrics"
	assert.Contains(t, get(t, g.with(o), "/metrics"), "/metrics/ruok", "it is the commands' path")
}
