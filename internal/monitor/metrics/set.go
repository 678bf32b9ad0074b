package metrics

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// MaxKeys limits the number of keys in a set, because clients can choose keys: a namespace is the
// first element of a path. Values for further keys are recorded under [OtherKey].
const (
	MaxKeys  = 256
	OtherKey = "other"
)

// metricMap is a map that only grows. It is read without a lock.
type metricMap[M any] struct {
	mu  sync.Mutex
	all atomic.Pointer[map[string]*M] // the stored map is never modified
}

// get returns the metric for key. It calls create if there is none. key may be a part of a buffer
// that changes later.
func (mm *metricMap[M]) get(key string, create func(key string) *M) *M {
	if all := mm.all.Load(); all != nil {
		if m := (*all)[key]; m != nil {
			return m
		}
		if m := (*all)[OtherKey]; m != nil && len(*all) >= MaxKeys {
			return m
		}
	}
	mm.mu.Lock()
	defer mm.mu.Unlock()
	var old map[string]*M
	if all := mm.all.Load(); all != nil {
		old = *all
	}
	if len(old) >= MaxKeys && key != OtherKey {
		key = OtherKey
	}
	if m := old[key]; m != nil {
		return m
	}
	key = strings.Clone(key)
	grown := make(map[string]*M, len(old)+1)
	maps.Copy(grown, old)
	m := create(key)
	grown[key] = m
	mm.all.Store(&grown)
	return m
}

// each calls yield for all keys in sorted order.
func (mm *metricMap[M]) each(yield func(key string, m *M)) {
	all := mm.all.Load()
	if all == nil {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(*all)) {
		yield(key, (*all)[key])
	}
}

// SummarySet is a set of summaries by key.
type SummarySet struct {
	name     string
	advanced bool
	byKey    metricMap[Summary]
}

// Observe adds a value under key. The key may be a part of a buffer that changes later.
func (s *SummarySet) Observe(key string, v int64) { s.byKey.get(key, s.create).Observe(v) }

func (s *SummarySet) create(key string) *Summary {
	m := newSummary(s.name, s.advanced)
	m.label = key + "_" + s.name
	return m
}

// Each calls yield for all keys in sorted order.
func (s *SummarySet) Each(yield func(key string, m *Summary)) { s.byKey.each(yield) }

// Name implements [Metric].
func (s *SummarySet) Name() string { return s.name }

// Values implements [Metric]. The key comes before the name.
func (s *SummarySet) Values(yield func(string, any)) {
	s.byKey.each(func(_ string, m *Summary) { m.Values(yield) })
}

// Reset implements [Metric]. It keeps the keys.
func (s *SummarySet) Reset() { s.byKey.each(func(_ string, m *Summary) { m.Reset() }) }

// CounterSet is a set of counters by key.
type CounterSet struct {
	name  string
	byKey metricMap[Counter]
}

// Add adds n under key. The key may be a part of a buffer that changes later.
func (s *CounterSet) Add(key string, n int64) { s.byKey.get(key, s.create).Add(n) }

func (s *CounterSet) create(key string) *Counter { return &Counter{name: key + "_" + s.name} }

// Each calls yield for all keys in sorted order.
func (s *CounterSet) Each(yield func(key string, m *Counter)) { s.byKey.each(yield) }

// Name implements [Metric].
func (s *CounterSet) Name() string { return s.name }

// Values implements [Metric]. The key comes before the name.
func (s *CounterSet) Values(yield func(string, any)) {
	s.byKey.each(func(_ string, m *Counter) { m.Values(yield) })
}

// Reset implements [Metric]. It keeps the keys.
func (s *CounterSet) Reset() { s.byKey.each(func(_ string, m *Counter) { m.Reset() }) }
