package status

import (
	"bufio"
	"fmt"
	"math"
	"time"

	"zebu/internal/text/terminal"
)

// Problems that the operator should know are in the last line of srvr, after ProblemsLine, and in
// the line zk_problems of mntr. These lines exist only if there are problems.
const (
	ProblemsLine = "Problems"
	problemsKey  = "problems"
)

// Gauge is a metric of the server.
type Gauge struct {
	Name  string // name in ZooKeeper without zk_, or name in etcd
	Value any    // int64 or float64
}

// Gauges returns the values of mntr that package metrics does not contain
// (docs/protocol/administration.md#metrics), followed by those of the etcd API if the server has
// it.
func (r *Report) Gauges() []Gauge {
	s := r.Server()
	open, maximum := descriptors()
	gauges := []Gauge{
		{"ephemerals_count", int64(s.EphemeralCount)},
		{"num_alive_connections", int64(s.Connections)},
		{"avg_latency", s.LatencyAvg},
		{"outstanding_requests", s.Outstanding},
		{"znode_count", int64(s.NodeCount)},
		{"global_sessions", int64(s.GlobalSessions)},
		{"non_mtls_remote_conn_count", s.NonMTLSRemote},
		{"last_client_response_size", s.ResponseLast},
		{"packets_sent", s.Sent},
		{"packets_received", s.Received},
		{"max_client_response_size", s.ResponseMax},
		{"connection_drop_probability", s.DropProbability},
		{"watch_count", int64(s.WatchCount)},
		{"auth_failed_count", s.AuthFailed},
		{"min_latency", s.LatencyMin},
		{"max_file_descriptor_count", maximum},
		{"approximate_data_size", s.DataSize},
		{"open_file_descriptor_count", open},
		{"local_sessions", int64(s.LocalSessions)},
		{"uptime", s.Uptime().Milliseconds()},
		{"max_latency", s.LatencyMax},
		{"outstanding_tls_handshake", s.TLSHandshakes},
		{"min_client_response_size", s.ResponseMin},
		{"non_mtls_local_conn_count", s.NonMTLSLocal},
	}
	if end := r.TLS.End(); !end.IsZero() {
		days := math.Floor(time.Until(end).Hours() / 24)
		gauges = append(gauges, Gauge{"tls_expires_in_days", int64(days)},
			Gauge{"tls_overdue_certificates", r.overdueCertificates(time.Now())})
	}
	if e := r.Ensemble(); e != nil && s.Mode != ReadOnly {
		gauges = append(gauges, e.gauges()...)
	}
	if e := r.Etcd(); e != nil {
		for _, g := range e.Gauges() {
			gauges = append(gauges, Gauge{g.Name, g.Value})
		}
	}
	return gauges
}

// Monitor calls yield for each line of mntr. name has no prefix zk_, and value is a string, an
// int64 or a float64.
func (r *Report) Monitor(yield func(name string, value any)) {
	yield("version", r.Version.String())
	s := r.Server()
	yield("server_state", string(s.Mode))
	if e := r.Ensemble(); e != nil && s.Mode != ReadOnly {
		yield("peer_state", e.PeerState())
		if e.TLS != nil && len(e.TLS.PlainPeers) > 0 {
			yield("quorum_plain_text_peer_ids", e.TLS.plainPeers())
		}
		if s.Mode == Observer {
			yield("observer_master_id", int64(e.Master))
		}
	}
	if len(s.Problems) > 0 {
		yield(problemsKey, s.problems())
	}
	for _, g := range r.Gauges() {
		yield(g.Name, g.Value)
	}
	r.Metrics.Registry.Values(yield)
}

func (r *Report) mntr(w *bufio.Writer) {
	r.Monitor(func(name string, value any) {
		if f, ok := value.(float64); ok {
			value = Float(f)
		}
		line(w, "zk_", terminal.Line(name), "\t", terminal.Line(fmt.Sprint(value)))
	})
}

// overdueCertificates counts the certificates that should have been renewed.
func (r *Report) overdueCertificates(now time.Time) (n int64) {
	for _, source := range r.TLS.All() {
		for _, c := range source.Certificates() {
			if c.IsOverdue(now) {
				n++
			}
		}
	}
	return n
}
