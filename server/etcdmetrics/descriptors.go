package etcdmetrics

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// descriptors reports the file descriptors under etcd's own names, on systems that tell them.
type descriptors struct{ process *prometheus.Registry }

// descriptorMetrics has etcd's metrics by the names that Prometheus's collector has for them.
var descriptorMetrics = map[string]*prometheus.Desc{
	"process_open_fds": prometheus.NewDesc("os_fd_used", "Open file descriptors.", nil, nil),
	"process_max_fds":  prometheus.NewDesc("os_fd_limit", "File descriptor limit.", nil, nil),
}

func newDescriptors() descriptors {
	d := descriptors{prometheus.NewRegistry()}
	d.process.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return d
}

// Describe implements prometheus.Collector.
func (descriptors) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range descriptorMetrics {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (d descriptors) Collect(ch chan<- prometheus.Metric) {
	families, _ := d.process.Gather() // the collector leaves out what it cannot read
	for _, f := range families {
		if desc := descriptorMetrics[f.GetName()]; desc != nil {
			value := f.Metric[0].GetGauge().GetValue()
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value)
		}
	}
}
