package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"zebu/internal/security/certs"
)

// collectTLS sends gauges for each certificate, and counters of failures.
func collectTLS(ch chan<- prometheus.Metric, now time.Time, links *certs.Links) {
	type series struct{ link, file, subject, serial string }
	sent := map[series]bool{}
	for _, source := range links.All() {
		link := source.Link()
		for _, c := range source.Certificates() {
			s := series{link, c.File, c.Subject, c.Serial}
			if sent[s] {
				continue
			}
			sent[s] = true
			labels := []string{
				"link", link, "file", c.File, "subject", c.Subject, "serial", c.Serial,
			}
			send(ch, prometheus.GaugeValue, "tls_certificate_expiry_seconds",
				c.NotAfter.Sub(now).Seconds(), labels...)
			send(ch, prometheus.GaugeValue, "tls_certificate_lifetime_seconds",
				c.NotAfter.Sub(c.NotBefore).Seconds(), labels...)
		}
		counters := source.Counters()
		send(ch, prometheus.CounterValue, "tls_reload_failures",
			float64(counters.ReloadFailures), "link", link)
		for reason, n := range counters.HandshakeFailures {
			send(ch, prometheus.CounterValue, "tls_handshake_failures", float64(n),
				"link", link, "reason", string(reason))
		}
	}
}
