package metrics

import (
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func lines(m Metric) string {
	var b strings.Builder
	m.Values(func(name string, v any) { fmt.Fprintf(&b, "%s=%v\n", name, v) })
	return b.String()
}

func TestSummaryLines(t *testing.T) {
	s := newSummary("readlatency", true)
	got, want := lines(s), "avg_readlatency=0\nmin_readlatency=0\nmax_readlatency=0\ncnt_readlatency=0\nsum_readlatency=0\n"+
		"p50_readlatency=0\np95_readlatency=0\np99_readlatency=0\np999_readlatency=0\n"
	assert.Equal(t, want, got, "empty")
	for v := range int64(3) {
		s.Observe(v*v + 1) // 1, 2, 5
	}
	got, want = lines(s), "avg_readlatency=2.6667\nmin_readlatency=1\nmax_readlatency=5\ncnt_readlatency=3\nsum_readlatency=8\n"+
		"p50_readlatency=2\np95_readlatency=5\np99_readlatency=5\np999_readlatency=5\n"
	assert.Equal(t, want, got, "three values")
}

func TestQuantilesWithinAnEighth(t *testing.T) {
	s := newSummary("x", true)
	for v := int64(1); v <= 100_000; v++ {
		s.Observe(v)
	}
	for i, q := range s.Quantiles(0.5, 0.95, 0.99, 0.999, 1) {
		want := []float64{50_000, 95_000, 99_000, 99_900, 100_000}[i]
		if math.Abs(float64(q)-want) > want/8 {
			t.Errorf("quantile %d: %d, want about %v", i, q, want)
		}
	}
}

func TestRecentForgets(t *testing.T) {
	s := newSummary("x", true)
	now := time.Unix(1e9, 0)
	expect := func(want int64, wantN uint64) {
		t.Helper()
		if q, n := s.Recent(now, 0.5); q[0] != want || n != wantN {
			t.Errorf("after %v: median %d of %d, want %d of %d", now.Sub(time.Unix(1e9, 0)), q[0], n, want, wantN)
		}
	}
	expect(0, 0)
	s.Observe(1)
	expect(1, 1)
	for range 5 {
		now = now.Add(step)
		s.Observe(5)
		s.Observe(5)
		s.Recent(now)
	}
	expect(5, 11)
	now = now.Add(3 * step)
	expect(5, 4) // only two of the last five steps have values
	now = now.Add(2 * Window)
	expect(0, 0)
	s.Observe(7)
	expect(7, 1)
	s.Reset()
	expect(0, 0)
}

func TestBucketsCoverEveryValue(t *testing.T) {
	if bucket(math.MaxInt64) != buckets-1 {
		t.Errorf("bucket of the greatest value is %d of %d", bucket(math.MaxInt64), buckets)
	}
	last := -1
	for _, v := range []int64{math.MinInt64, -1, 0, 1, 7, 8, 15, 16, 17, 18, 31, 32, 1000, 1 << 40, 1<<maxBits - 1} {
		b := bucket(v)
		if b < last || b >= buckets {
			t.Fatalf("bucket(%d) = %d after %d of %d, want rising buckets in range",
				v, b, last, buckets)
		}
		last = b
		if m := middle(b); v >= 0 && math.Abs(float64(m)-float64(v)) > float64(v)/8 {
			t.Errorf("middle(bucket(%d)) = %d, want it within an eighth", v, m)
		}
	}
}

func TestSetsPutTheKeyFirst(t *testing.T) {
	s := New()
	s.ReadPerNamespace.Observe("b", 3)
	key := []byte("a")
	s.ReadPerNamespace.Observe(string(key), 1)
	got := lines(s.ReadPerNamespace)
	want := "avg_a_read_per_namespace=1\nmin_a_read_per_namespace=1\nmax_a_read_per_namespace=1\ncnt_a_read_per_namespace=1\nsum_a_read_per_namespace=1\n" +
		"avg_b_read_per_namespace=3\nmin_b_read_per_namespace=3\nmax_b_read_per_namespace=3\ncnt_b_read_per_namespace=1\nsum_b_read_per_namespace=3\n"
	assert.Equal(t, want, got)
	s.QuotaExceededErrorPerNamespace.Add("q", 2)
	got = lines(s.QuotaExceededErrorPerNamespace)
	assert.Equal(t, "q_quota_exceeded_error_per_namespace=2\n", got)
}

func TestSetIsBounded(t *testing.T) {
	var s CounterSet
	for i := range 2 * MaxKeys {
		s.Add(fmt.Sprint(i), 1)
	}
	keys, sum := 0, int64(0)
	s.Each(func(_ string, c *Counter) { keys++; sum += c.Count() })
	assert.Equal(t, MaxKeys+1, keys)
	assert.EqualValues(t, 2*MaxKeys, sum)
}

func TestFullSetTakesNoLock(t *testing.T) {
	var s CounterSet
	for i := range MaxKeys + 1 {
		s.Add(fmt.Sprint(i), 1)
	}
	s.byKey.mu.Lock()
	unlock := time.AfterFunc(time.Minute, s.byKey.mu.Unlock)
	s.Add("new", 1)
	assert.True(t, unlock.Stop(), "Add has waited for the lock")
}

func TestServerRegistersEveryField(t *testing.T) {
	s := New()
	v := reflect.ValueOf(s).Elem()
	names := map[string]bool{}
	for i := 1; i < v.NumField(); i++ {
		if v.Field(i).IsNil() {
			t.Errorf("%s is nil", v.Type().Field(i).Name)
		}
		names[v.Field(i).Interface().(Metric).Name()] = true
	}
	assert.Equal(t, len(names), len(s.Registry.All()), "metrics, compared with their distinct names")
	isOwn := func(name string, _ bool) bool { return strings.HasPrefix(name, "zebu_") }
	maps.DeleteFunc(names, isOwn)
	assert.Equal(t, 122+2, len(names),
		"ZooKeeper 3.9 has 122 metrics, and 3.10 adds 2; the names of zebu's own begin with zebu_")
	s.Registry.Gauge("g", func() int64 { return 7 })
	found := any(nil)
	s.Registry.Values(func(name string, v any) {
		if name == "g" {
			found = v
		}
	})
	assert.Equal(t, int64(7), found)
	s.CommitCount.Inc()
	s.ReadLatency.Observe(5)
	s.ReadPerNamespace.Observe("a", 5)
	s.Registry.Reset()
	s.Registry.Values(func(name string, v any) {
		if name != "g" && v != int64(0) && v != float64(0) {
			t.Errorf("%s is %v after Reset, want 0", name, v)
		}
	})
}

func TestSummariesComeLast(t *testing.T) {
	var r Registry
	set := &SummarySet{name: "set"}
	set.Observe("key", 1)
	r.Add(set)
	r.Gauge("gauge", func() int64 { return 0 })
	r.Add(newSummary("summary", false))
	r.Counter("counter")
	r.GaugeSet("gauges", func(yield func(string, int64)) { yield("key", 0) })
	var names []string
	r.Values(func(name string, _ any) { names = append(names, name) })
	assert.Equal(t, "gauge counter key_gauges "+
		"avg_key_set min_key_set max_key_set cnt_key_set sum_key_set "+
		"avg_summary min_summary max_summary cnt_summary sum_summary", strings.Join(names, " "))
}

func TestConcurrentObservationsAddUp(t *testing.T) {
	s := New()
	var wg sync.WaitGroup
	for g := range 8 {
		wg.Go(func() {
			for i := range 1000 {
				s.ReadLatency.Observe(int64(i))
				s.ReadPerNamespace.Observe(fmt.Sprint((g+i)%10), 1)
			}
		})
	}
	wg.Wait()
	assert.EqualValues(t, 8000, s.ReadLatency.Count())
	assert.EqualValues(t, 8*999*500, s.ReadLatency.Sum())
	assert.Zero(t, s.ReadLatency.Min())
	assert.EqualValues(t, 999, s.ReadLatency.Max())
	total := int64(0)
	s.ReadPerNamespace.Each(func(_ string, m *Summary) { total += m.Count() })
	assert.EqualValues(t, 8000, total)
}

func BenchmarkObserve(b *testing.B) {
	s := New().ReadLatency
	for i := range b.N {
		s.Observe(int64(i & 7))
	}
}

func BenchmarkObserveParallel(b *testing.B) {
	s := New().ReadLatency
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			s.Observe(3)
		}
	})
}

func BenchmarkSetObserve(b *testing.B) {
	s := New().ReadPerNamespace
	for i := range b.N {
		s.Observe("app", int64(i&7))
	}
}

func TestHiddenNamespacesStayRegistered(t *testing.T) {
	s, hides := New(), false
	s.Registry.HidesNamespaces = func() bool { return hides }
	has := func() bool { return slices.Contains(s.Registry.All(), Metric(s.ReadPerNamespace)) }
	hides = true
	assert.False(t, has())
	hides = false
	assert.True(t, has())
}
