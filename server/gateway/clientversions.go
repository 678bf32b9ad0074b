package gateway

import (
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// Clients choose the text of their version, so only this many, of this length, get their own label.
const (
	maxClientVersions      = 16
	maxClientVersionLength = 16
	unknownClientVersion   = "unknown"
)

// clientVersions counts one type of call by the version of the API that the client names.
type clientVersions struct {
	all      *prometheus.CounterVec
	callType string
	counters sync.Map // prometheus.Counter by version
	size     atomic.Int64
}

func (c *clientVersions) count(version string) {
	counter, known := c.counters.Load(version)
	if !known {
		isAllowed := len(version) <= maxClientVersionLength && c.size.Load() < maxClientVersions
		if !isAllowed && version != unknownClientVersion {
			c.count(unknownClientVersion)
			return
		}
		counter = c.all.WithLabelValues(c.callType, version)
		_, known = c.counters.LoadOrStore(version, counter)
		if !known {
			c.size.Add(1)
		}
	}
	counter.(prometheus.Counter).Inc()
}
