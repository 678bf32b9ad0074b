package discovery

import (
	"fmt"
	"testing"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"zebu/znode"
)

// timedTree measures the longest time for which a reader holds the state lock.
type timedTree struct {
	*testTree
	longest time.Duration
}

func (tt *timedTree) Read(read func(*znode.Tree, map[string]struct{}, bool)) {
	start := time.Now()
	tt.testTree.Read(read)
	tt.longest = max(tt.longest, time.Since(start))
}

// BenchmarkUpdate changes one of 10,000 instances of a service. It also reports for how long the
// first reading of all instances and each later one hold the state lock.
func BenchmarkUpdate(b *testing.B) {
	f := newTestTree(b)
	const n = 10000
	for i := range n {
		f.create(fmt.Sprintf("/services/web/%08d-0000-0000-0000-000000000000", i), curator(fmt.Sprintf("192.0.%d.%d", i/256, i%256), "80"))
	}
	s := &timedTree{testTree: f}
	start := time.Now()
	var c *Catalog
	var u *updater
	var err error
	if c, u, err = newCatalog(s, allPlaces, zap.NewNop()); err != nil {
		b.Fatal(err)
	}
	first, hold := time.Since(start), s.longest
	s.longest = 0
	for i := 0; b.Loop(); i++ {
		f.set(fmt.Sprintf("/services/web/%08d-0000-0000-0000-000000000000", i%n), curator("192.0.2.1", fmt.Sprint(1000+i%60000)))
		u.update()
	}
	if found, _ := c.service("web"); len(found.Instances) == 0 {
		b.Error("no instances")
	}
	b.ReportMetric(float64(first.Microseconds()), "µs/first-reading")
	b.ReportMetric(float64(hold.Microseconds()), "µs/first-lock")
	b.ReportMetric(float64(s.longest.Microseconds()), "µs/longest-lock")
}

func BenchmarkDNS(b *testing.B) {
	for _, n := range []int{10, 10000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			f := newTestTree(b)
			for i := range n {
				f.create(fmt.Sprintf("/services/web/%d", i), curator(fmt.Sprintf("192.0.%d.%d", i/256, i%256), "80"))
			}
			c, _ := f.catalog(allPlaces...)
			z := &zone{c: c, o: &Options{Datacenter: "dc1"}}
			q := new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeSRV)
			for b.Loop() {
				if len(z.answer(q, 512).Answer) == 0 {
					b.Fatal("no answer")
				}
			}
		})
	}
}
