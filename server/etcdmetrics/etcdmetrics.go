// Package etcdmetrics has the metrics that etcd's alerts, dashboards and monitoring agents
// use, with etcd's names, labels and buckets.
//
// Recording takes a few atomic operations, and no lock.
package etcdmetrics

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"

	"zebu/proto"
)

// DurationBuckets are etcd's usual buckets, from 1 ms to 8 s.
var DurationBuckets = prometheus.ExponentialBuckets(0.001, 2, 14)

// Registry creates metrics and writes them.
type Registry struct{ all *prometheus.Registry }

// NewRegistry returns a registry without metrics.
func NewRegistry() Registry { return Registry{prometheus.NewRegistry()} }

// Counters adds a counter for each combination of values of the labels.
func (r Registry) Counters(name, help string, labels ...string) *prometheus.CounterVec {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	r.all.MustRegister(c)
	return c
}

// Counter adds a counter without labels.
func (r Registry) Counter(name, help string) prometheus.Counter {
	return r.Counters(name, help).WithLabelValues()
}

// Gauges adds a gauge for each combination of values of the labels.
func (r Registry) Gauges(name, help string, labels ...string) *prometheus.GaugeVec {
	g := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: name, Help: help}, labels)
	r.all.MustRegister(g)
	return g
}

func (r Registry) gaugeFunc(name, help string, value func() int64) {
	o := prometheus.GaugeOpts{Name: name, Help: help}
	r.all.MustRegister(prometheus.NewGaugeFunc(o, func() float64 { return float64(value()) }))
}

func (r Registry) counterFunc(name, help string, value func() int64) {
	o := prometheus.CounterOpts{Name: name, Help: help}
	r.all.MustRegister(prometheus.NewCounterFunc(o, func() float64 { return float64(value()) }))
}

// Histograms adds a histogram for each combination of values of the labels.
func (r Registry) Histograms(
	name, help string, buckets []float64, labels ...string,
) *prometheus.HistogramVec {
	o := prometheus.HistogramOpts{Name: name, Help: help, Buckets: buckets}
	h := prometheus.NewHistogramVec(o, labels)
	r.all.MustRegister(h)
	return h
}

// Write writes all metrics in the text format of Prometheus.
func (r Registry) Write(w io.Writer) error {
	families, err := r.all.Gather()
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(w, f); err != nil {
			return err
		}
	}
	return err
}

// Server has the metrics of one server. Times are in seconds.
type Server struct {
	Registry
	LogSync, BackendCommit prometheus.Observer
	LeaderChanges          prometheus.Counter
	ProposalsFailed        prometheus.Counter
	LogBytes               atomic.Int64
	SnapshotSave           prometheus.Observer
	Keys                   KeyMetrics

	ReadIndexesFailed, ReadIndexesSlow prometheus.Counter

	links                    linkMetrics
	slowApplies              prometheus.Counter
	pending, applied         atomic.Int64
	sent, received, failures *prometheus.CounterVec
	roundTrip                *prometheus.HistogramVec
}

// New returns the metrics of a server.
func New() *Server {
	r := NewRegistry()
	s := &Server{Registry: r}
	s.LogSync = r.Histograms("etcd_disk_wal_fsync_duration_seconds",
		"Transaction log fsync latency.", DurationBuckets).WithLabelValues()
	s.BackendCommit = r.Histograms("etcd_disk_backend_commit_duration_seconds",
		"Time to write a batch of changes to the key space.", DurationBuckets).WithLabelValues()
	s.LeaderChanges = r.Counter("etcd_server_leader_changes_seen_total",
		"Number of times this server became leader or joined a leader.")
	s.ProposalsFailed = r.Counter("etcd_server_proposals_failed_total",
		"Writes of this server's clients that were not committed, or whose outcome is unknown.")
	r.gaugeFunc("etcd_server_proposals_pending",
		"Writes from this server's clients that are waiting to be applied.", s.pending.Load)
	// A server applies a transaction in the same step in which it learns of the commit. etcd
	// reports its index here, but a zxid jumps with each leader, which would spoil rates.
	r.gaugeFunc("etcd_server_proposals_committed_total",
		"Transactions that were committed while this server was serving.", s.applied.Load)
	r.gaugeFunc("etcd_server_proposals_applied_total",
		"Transactions applied while this server was serving.", s.applied.Load)
	s.sent = r.Counters("etcd_network_peer_sent_bytes_total",
		"Bytes sent over the link between a leader and a learner.", "To")
	s.received = r.Counters("etcd_network_peer_received_bytes_total",
		"Bytes received over the link between a leader and a learner.", "From")
	s.failures = r.Counters("etcd_network_peer_sent_failures_total",
		"Number of times, at most once per second, that the leader had no link to a member.", "To")
	s.roundTrip = r.Histograms("etcd_network_peer_round_trip_time_seconds",
		"Round-trip time of the leader's pings.",
		prometheus.ExponentialBuckets(0.0001, 2, 16), "To")
	s.registerForAgents()
	return s
}

func (s *Server) registerForAgents() {
	r := s.Registry
	s.Keys.register(r)
	s.links = newLinkMetrics(r)
	r.all.MustRegister(newDescriptors())
	r.gaugeFunc("etcd_disk_wal_write_bytes_total", // a gauge in etcd too
		"Bytes written to the transaction log.", s.LogBytes.Load)
	s.SnapshotSave = r.Histograms("etcd_debugging_snap_save_total_duration_seconds",
		"Time to write a snapshot of the server's state.", DurationBuckets).WithLabelValues()
	s.slowApplies = r.Counter("etcd_server_slow_apply_total",
		"Batches of transactions that took 100 ms or more to apply.")
	s.ReadIndexesFailed = r.Counter("etcd_server_read_indexes_failed_total",
		"Linearizable reads for which no leader has confirmed the state.")
	s.ReadIndexesSlow = r.Counter("etcd_server_slow_read_indexes_total",
		"Linearizable reads that have waited half a second for that confirmation.")
}

// AddPending changes the number of proposals in progress.
func (s *Server) AddPending(n int64) { s.pending.Add(n) }

// slowApply is the default of etcd's --warning-apply-duration.
const slowApply = 100 * time.Millisecond

// AddApplied counts transactions that were applied together, from start until now.
func (s *Server) AddApplied(n int64, start time.Time) {
	s.applied.Add(n)
	if time.Since(start) >= slowApply {
		s.slowApplies.Inc()
	}
}

// Peer has the metrics of the link to another member.
type Peer struct {
	Sent, Received, Failures prometheus.Counter
	RoundTrip                prometheus.Observer
}

// Peer returns the metrics of a member. They stay until the server ends.
func (s *Server) Peer(id proto.ServerID) *Peer {
	label := Label(id)
	return &Peer{
		Sent:      s.sent.WithLabelValues(label),
		Received:  s.received.WithLabelValues(label),
		Failures:  s.failures.WithLabelValues(label),
		RoundTrip: s.roundTrip.WithLabelValues(label),
	}
}
