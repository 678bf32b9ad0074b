package etcdmetrics

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"zebu/mvcc"
)

// State has the values that are read for each scrape, so that writes need not update metrics.
type State struct {
	mvcc.Counts
	Keys, LeasesExpired                      int64
	WatchStreams, SlowWatches, PendingEvents int64
}

// KeyMetrics has the metrics of keys, watches and compactions.
type KeyMetrics struct {
	// Ranges and Txns count the reads that do not pass through the log.
	Ranges, Txns   atomic.Int64
	Events         prometheus.Counter
	LastCompaction prometheus.Gauge
	// These times are in milliseconds.
	Compaction, IndexPause, StoragePause prometheus.Observer

	state atomic.Pointer[State]
}

// SetState replaces the values that the next scrape reports.
func (k *KeyMetrics) SetState(s *State) { k.state.Store(s) }

func (k *KeyMetrics) register(r Registry) {
	k.SetState(&State{})
	k.registerState(r)
	k.Events = r.Counter("etcd_debugging_mvcc_events_total", "Events that were sent to watches.")
	k.LastCompaction = r.Gauges("etcd_debugging_mvcc_db_compaction_last",
		"Unix time at which the last compaction ended; 0 if none has.").WithLabelValues()
	k.Compaction = r.Histograms("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
		"Time to delete all records made obsolete by a compaction.",
		prometheus.ExponentialBuckets(100, 2, 14)).WithLabelValues()
	k.IndexPause = r.Histograms("etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
		"Time for which a compaction step blocks requests.",
		prometheus.ExponentialBuckets(0.5, 2, 14)).WithLabelValues()
	k.StoragePause = r.Histograms("etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
		"Time to persist the deletions of a compaction round.",
		prometheus.ExponentialBuckets(1, 2, 13)).WithLabelValues()
}

func (k *KeyMetrics) registerState(r Registry) {
	now := k.state.Load
	r.counterFunc("etcd_mvcc_put_total", "Puts that this server has applied.",
		func() int64 { return now().Puts })
	r.counterFunc("etcd_mvcc_delete_total", "Deletions that this server has applied.",
		func() int64 { return now().Deletes })
	r.counterFunc("etcd_mvcc_range_total", "Range requests served by this server.",
		func() int64 { return now().Ranges + k.Ranges.Load() })
	r.counterFunc("etcd_mvcc_txn_total", "Transactions that this server has executed.",
		func() int64 { return now().Txns + k.Txns.Load() })
	r.counterFunc("etcd_debugging_mvcc_db_compaction_keys_total",
		"Key versions deleted by compaction.",
		func() int64 { return now().Compacted })
	r.counterFunc("etcd_debugging_server_lease_expired_total",
		"Leases that expired while this server was leader.",
		func() int64 { return now().LeasesExpired })
	r.gaugeFunc("etcd_debugging_mvcc_total_put_size_in_bytes",
		"Bytes of the keys and values of all puts.",
		func() int64 { return now().PutBytes })
	r.gaugeFunc("etcd_debugging_mvcc_keys_total", "Keys that exist.",
		func() int64 { return now().Keys })
	r.gaugeFunc("etcd_debugging_mvcc_watch_stream_total", "Open watch streams.",
		func() int64 { return now().WatchStreams })
	r.gaugeFunc("etcd_debugging_mvcc_slow_watcher_total", "Watches that are behind.",
		func() int64 { return now().SlowWatches })
	r.gaugeFunc("etcd_debugging_mvcc_pending_events_total", "Events waiting to be sent.",
		func() int64 { return now().PendingEvents })
}
