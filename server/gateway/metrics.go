package gateway

import (
	"io"
	"runtime"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/mem"

	"zebu/internal/monitor/status"
	"zebu/server/etcdmetrics"
)

// callMetrics has the times and sizes of calls. A histogram appears with its first value.
type callMetrics struct {
	etcdmetrics.Registry
	handling, requests *prometheus.HistogramVec
	received, sent     prometheus.Counter
	unary, streams     clientVersions
	snapshots          prometheus.Observer
	health             healthMetrics
}

func newCallMetrics() *callMetrics {
	r := etcdmetrics.NewRegistry()
	versions := r.Counters("etcd_server_client_requests_total",
		"Client requests by client API version.", "type", "client_api_version")
	r.Gauges("etcd_server_go_version", "Go version that the server was built with.",
		"server_go_version").WithLabelValues(runtime.Version()).Set(1)
	return &callMetrics{
		Registry: r,
		unary:    clientVersions{all: versions, callType: "unary"},
		streams:  clientVersions{all: versions, callType: "stream"},
		health:   newHealthMetrics(r),
		snapshots: r.Histograms("etcd_disk_backend_snapshot_duration_seconds",
			"Time to make a snapshot and send it to a client.",
			prometheus.ExponentialBuckets(0.01, 2, 17)).WithLabelValues(),
		handling: r.Histograms("grpc_server_handling_seconds",
			"Total duration of gRPC calls.", prometheus.DefBuckets,
			"grpc_method", "grpc_service", "grpc_type"),
		requests: r.Histograms("etcd_server_request_duration_seconds",
			"Request latency.", etcdmetrics.DurationBuckets, "type", "success"),
		received: r.Counter("etcd_network_client_grpc_received_bytes_total",
			"Bytes received from clients."),
		sent: r.Counter("etcd_network_client_grpc_sent_bytes_total",
			"Bytes sent to clients."),
	}
}

// healthMetrics has the results of /health, and those of the checks of /livez and /readyz.
type healthMetrics struct {
	successes, failures prometheus.Counter
	lastChecks          *prometheus.GaugeVec
	checks              *prometheus.CounterVec
}

func newHealthMetrics(r etcdmetrics.Registry) healthMetrics {
	return healthMetrics{
		successes: r.Counter("etcd_server_health_success", "Successful /health checks."),
		failures:  r.Counter("etcd_server_health_failures", "Failed /health checks."),
		lastChecks: r.Gauges("etcd_server_healthcheck",
			"1 if the last /livez or /readyz check passed.", "type", "name"),
		checks: r.Counters("etcd_server_healthchecks_total",
			"Number of /livez and /readyz checks by result.", "type", "name", "status"),
	}
}

// recordCheck records a check of a path such as /readyz or /readyz/data_corruption.
func (m *healthMetrics) recordCheck(path, name string, err error) {
	kind, _, _ := strings.Cut(path[1:], "/")
	result, passed := "success", 1.0
	if err != nil {
		result, passed = "error", 0
	}
	m.lastChecks.WithLabelValues(kind, name).Set(passed)
	m.checks.WithLabelValues(kind, name, result).Inc()
}

// writeMembers writes the ids of this server and of all members.
func writeMembers(w io.Writer, node *status.Etcd) error {
	r, self := etcdmetrics.NewRegistry(), strconv.FormatUint(MemberID(node.ServerID), 16)
	r.Gauges("etcd_server_id", "The id of this member.", "server_id").WithLabelValues(self).Set(1)
	known := r.Gauges("etcd_network_known_peers", "1 for each member.", "Local", "Remote")
	known.WithLabelValues(self, self).Set(1)
	if node.Config != nil {
		for _, m := range node.Config.Members {
			known.WithLabelValues(self, strconv.FormatUint(MemberID(m.ID), 16)).Set(1)
		}
	}
	return r.Write(w)
}

// lazyHistogram returns a histogram. It looks it up only at the first call.
type lazyHistogram func() prometheus.Observer

func lazy(all *prometheus.HistogramVec, labels ...string) lazyHistogram {
	return sync.OnceValue(func() prometheus.Observer { return all.WithLabelValues(labels...) })
}

// handlingTimes returns nil for the unary calls that wait for other clients. etcd's alert about
// slow requests would fire whenever a lock is held for a while.
func (m *callMetrics) handlingTimes(service, method, kind string) lazyHistogram {
	if method == "Lock" || method == "Campaign" {
		return nil
	}
	return lazy(m.handling, method, service, kind)
}

// requestTimes has the histograms of one type of request, as in etcd 3.7.
type requestTimes struct{ succeeded, failed lazyHistogram }

// requestTimes returns nil for an empty type.
func (m *callMetrics) requestTimes(requestType string) *requestTimes {
	if requestType == "" {
		return nil
	}
	return &requestTimes{
		succeeded: lazy(m.requests, requestType, strconv.FormatBool(true)),
		failed:    lazy(m.requests, requestType, strconv.FormatBool(false)),
	}
}

func (t *requestTimes) observe(seconds float64, err error) {
	switch {
	case t == nil:
	case err == nil:
		t.succeeded().Observe(seconds)
	default:
		t.failed().Observe(seconds)
	}
}

// requestType returns etcd's name for the requests of a method, or "" if etcd does not time them.
func requestType(service, method string) string {
	switch {
	case method == "Compact":
		return "Compaction"
	case service == "etcdserverpb.Auth":
		return "Auth" + strings.TrimPrefix(method, "Auth")
	}
	switch method {
	case "Range", "Put", "DeleteRange", "Txn", "LeaseGrant", "LeaseRevoke", "Alarm":
		return method
	}
	return ""
}

// countingCodec counts the bytes of messages.
type countingCodec struct {
	codec
	calls *calls
}

// Marshal implements encoding.CodecV2.
func (c countingCodec) Marshal(v any) (mem.BufferSlice, error) {
	data, err := c.codec.Marshal(v)
	if err == nil {
		c.calls.metrics.sent.Add(float64(data.Len()))
	}
	return data, err
}

// Unmarshal implements encoding.CodecV2.
func (c countingCodec) Unmarshal(data mem.BufferSlice, v any) error {
	c.calls.metrics.received.Add(float64(data.Len()))
	return c.codec.Unmarshal(data, v)
}
