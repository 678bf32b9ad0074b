// Package metrics records what a server does, under ZooKeeper's metric names. It has [Counter],
// [Summary], sets of them by key, and gauges whose value is computed when it is read.
//
// Recording takes a few atomic operations. It takes a lock and allocates only for the first
// value of a new key. So every request can be recorded.
//
// The four-letter word mntr, the AdminServer's monitor command and the Prometheus endpoint all read
// one [Registry].
package metrics

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Metric is a metric in a [Registry]: a *[Counter], *[Summary], *[Gauge], or a set of one of these.
type Metric interface {
	// Name returns ZooKeeper's name of the metric, without mntr's prefix zk_.
	Name() string
	// Values calls yield for each line that mntr prints for the metric. Names have no prefix zk_.
	// Values are int64 or float64.
	Values(yield func(name string, value any))
	// Reset resets the metric to its initial state. It has no effect on gauges.
	Reset()
}

// Counter is a number that only grows until it is reset.
type Counter struct {
	name  string
	v     atomic.Int64
	parts []*Counter // other counters that the value includes
	_     [16]byte   // keeps two busy counters in different cache lines
}

// Inc adds one.
func (c *Counter) Inc() { c.v.Add(1) }

// Add adds n.
func (c *Counter) Add(n int64) { c.v.Add(n) }

// Count returns the current value.
func (c *Counter) Count() int64 {
	n := c.v.Load()
	for _, part := range c.parts {
		n += part.Count()
	}
	return n
}

// Name implements [Metric].
func (c *Counter) Name() string { return c.name }

// Values implements [Metric].
func (c *Counter) Values(yield func(string, any)) { yield(c.name, c.Count()) }

// Reset implements [Metric].
func (c *Counter) Reset() { c.v.Store(0) }

// Gauge is a number that is computed when it is read.
type Gauge struct {
	name    string
	compute func() any
}

// Name implements [Metric].
func (g *Gauge) Name() string { return g.name }

// Value returns the current value, an int64.
func (g *Gauge) Value() any { return g.compute() }

// Values implements [Metric].
func (g *Gauge) Values(yield func(string, any)) { yield(g.name, g.compute()) }

// Reset implements [Metric]: it does nothing.
func (g *Gauge) Reset() {}

// GaugeSet is a set of gauges by key.
type GaugeSet struct {
	name    string
	compute func(yield func(key string, value int64))
}

// Each calls yield for each key, in the order of the function that computes the values.
func (g *GaugeSet) Each(yield func(key string, value int64)) { g.compute(yield) }

// Name implements [Metric].
func (g *GaugeSet) Name() string { return g.name }

// Values implements [Metric]. The key comes before the name.
func (g *GaugeSet) Values(yield func(string, any)) {
	g.compute(func(key string, v int64) { yield(key+"_"+g.name, v) })
}

// Reset implements [Metric]: it does nothing.
func (g *GaugeSet) Reset() {}

// Registry holds metrics in the order in which they were added. Its methods may be called
// concurrently.
type Registry struct {
	// HidesNamespaces, if it is set before the first use, reports whether [Registry.All] must leave
	// out the metrics whose keys are the names of top-level znodes.
	HidesNamespaces func() bool

	mu   sync.Mutex
	list []Metric // guarded by mu; append only
}

// Add appends m.
func (r *Registry) Add(m Metric) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, m)
}

// Counter adds a counter, whose value includes those of parts.
func (r *Registry) Counter(name string, parts ...*Counter) *Counter {
	c := &Counter{name: name, parts: parts}
	r.Add(c)
	return c
}

// Gauge adds a gauge with the value that compute returns. compute may be called concurrently and
// must not block.
func (r *Registry) Gauge(name string, compute func() int64) {
	r.Add(&Gauge{name: name, compute: func() any { return compute() }})
}

// GaugeSet adds a set of gauges. compute calls yield with each key and its value. Like the function
// of a gauge, it may be called concurrently and must not block.
func (r *Registry) GaugeSet(name string, compute func(yield func(key string, value int64))) {
	r.Add(&GaugeSet{name: name, compute: compute})
}

// All returns the metrics that may be shown, in order.
func (r *Registry) All() []Metric {
	if r.HidesNamespaces == nil || !r.HidesNamespaces() {
		return r.all()
	}
	return slices.DeleteFunc(slices.Clone(r.all()), func(m Metric) bool {
		return strings.HasSuffix(m.Name(), "_per_namespace")
	})
}

func (r *Registry) all() []Metric {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.list[:len(r.list):len(r.list)]
}

// Values calls yield for each line that mntr prints for the registry, in order. The many lines of
// the summaries come last, as in ZooKeeper, because some tools read only the first 8 KiB.
func (r *Registry) Values(yield func(name string, value any)) {
	var summaries []Metric
	for _, m := range r.All() {
		switch m.(type) {
		case *Summary, *SummarySet:
			summaries = append(summaries, m)
		default:
			m.Values(yield)
		}
	}
	for _, m := range summaries {
		m.Values(yield)
	}
}

// Reset resets all metrics. ZooKeeper's four-letter word srst does this, and also resets the
// server's own statistics.
func (r *Registry) Reset() {
	for _, m := range r.all() {
		m.Reset()
	}
}
