package discovery

import "zebu/internal/monitor/metrics"

// AddMetrics adds the metrics of discovery to those of the server.
func (s *Server) AddMetrics(r *metrics.Registry) {
	r.Gauge("discovery_services", func() int64 { return int64(s.catalog.counts().services) })
	r.Gauge("discovery_instances", func() int64 { return int64(s.catalog.counts().instances) })
	r.Gauge("discovery_invalid", func() int64 { return int64(s.catalog.counts().invalid) })
	r.Gauge("discovery_dns_questions", s.zone.questions.Load)
	r.Gauge("discovery_http_requests", s.http.requests.Load)
	r.Gauge("discovery_waiting", s.http.polls.Load)
}
