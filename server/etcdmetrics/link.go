package etcdmetrics

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"zebu/proto"
)

// Label returns the id of a member as etcd writes it in labels.
func Label(id proto.ServerID) string { return strconv.FormatUint(uint64(id), 16) }

// linkMetrics has the metrics of links that begin and end.
type linkMetrics struct {
	active             *prometheus.GaugeVec
	disconnected, lost *prometheus.CounterVec
	sending, receiving transferMetrics
}

// transferMetrics has the metrics of snapshots in one direction.
type transferMetrics struct {
	inFlight            *prometheus.GaugeVec
	successes, failures *prometheus.CounterVec
	duration            *prometheus.HistogramVec
}

func newLinkMetrics(r Registry) linkMetrics {
	return linkMetrics{
		active: r.Gauges("etcd_network_active_peers",
			"1 while there is a link to a member.", "Local", "Remote"),
		disconnected: r.Counters("etcd_network_disconnected_peers_total",
			"Closed connections to a member.", "Local", "Remote"),
		lost: r.Counters("etcd_network_peer_received_failures_total",
			"Failed connections to a member.", "From"),
		sending:   newTransferMetrics(r, "etcd_network_snapshot_send_", "To"),
		receiving: newTransferMetrics(r, "etcd_network_snapshot_receive_", "From"),
	}
}

func newTransferMetrics(r Registry, prefix, label string) transferMetrics {
	const subject = "Synchronisations with a snapshot that "
	return transferMetrics{
		inFlight:  r.Gauges(prefix+"inflights_total", subject+"are in progress.", label),
		successes: r.Counters(prefix+"success", subject+"were completed.", label),
		failures:  r.Counters(prefix+"failures", subject+"were not completed.", label),
		duration: r.Histograms(prefix+"total_duration_seconds",
			"Duration of snapshot synchronisations.",
			prometheus.ExponentialBuckets(0.1, 2, 10), label),
	}
}

// Link records the life of one link to a member. One goroutine may use it. The methods of a nil
// Link do nothing.
type Link struct {
	metrics       *linkMetrics
	local, remote string
	transfer      *transferMetrics // nil unless a snapshot is in flight
	since         time.Time
}

// OpenLink records a new link. The previous one to that member must be closed.
func (s *Server) OpenLink(local, remote proto.ServerID) *Link {
	l := &Link{metrics: &s.links, local: Label(local), remote: Label(remote)}
	s.links.active.WithLabelValues(l.local, l.remote).Set(1)
	return l
}

// Observe records a packet of the leader's side. sent says whether this server has sent it.
func (l *Link) Observe(t proto.PacketType, sent bool) {
	switch {
	case l == nil:
	case t == proto.PacketSnap && l.transfer == nil:
		l.transfer, l.since = &l.metrics.receiving, time.Now()
		if sent {
			l.transfer = &l.metrics.sending
		}
		l.transfer.inFlight.WithLabelValues(l.remote).Set(1)
	case t == proto.PacketUpToDate && l.transfer != nil:
		l.transfer.duration.WithLabelValues(l.remote).Observe(time.Since(l.since).Seconds())
		l.endTransfer(l.transfer.successes)
	}
}

func (l *Link) endTransfer(outcome *prometheus.CounterVec) {
	outcome.WithLabelValues(l.remote).Inc()
	l.transfer.inFlight.WithLabelValues(l.remote).Set(0)
	l.transfer = nil
}

// Fail records that the link has broken. It must be closed too.
func (l *Link) Fail() {
	if l != nil {
		l.metrics.lost.WithLabelValues(l.remote).Inc()
	}
}

// Close records the end of the link.
func (l *Link) Close() {
	if l == nil {
		return
	}
	if l.transfer != nil {
		l.endTransfer(l.transfer.failures)
	}
	l.metrics.active.WithLabelValues(l.local, l.remote).Set(0)
	l.metrics.disconnected.WithLabelValues(l.local, l.remote).Inc()
}
