package gateway

import (
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/mem"

	"zebu/internal/etcd/etcdmetrics"
)

// callMetrics has the times and sizes of calls. A histogram appears with its first value.
type callMetrics struct {
	etcdmetrics.Registry
	handling, requests *prometheus.HistogramVec
	received, sent     prometheus.Counter
}

func newCallMetrics() *callMetrics {
	r := etcdmetrics.NewRegistry()
	return &callMetrics{
		Registry: r,
		handling: r.Histograms("grpc_server_handling_seconds",
			"Time from the start of a call to its end.", prometheus.DefBuckets,
			"grpc_method", "grpc_service", "grpc_type"),
		requests: r.Histograms("etcd_server_request_duration_seconds",
			"Time to answer a request.", etcdmetrics.DurationBuckets, "type", "success"),
		received: r.Counter("etcd_network_client_grpc_received_bytes_total",
			"Bytes of the messages received from clients."),
		sent: r.Counter("etcd_network_client_grpc_sent_bytes_total",
			"Bytes of the messages sent to clients."),
	}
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
