package recipes

import (
	"cmp"
	"hash/fnv"
	"slices"
	"strconv"
	"sync"
)

// Balancer selects one of the given instances, of which there is at least one. It must not modify
// the slice. The balancers of this package are safe for concurrent use.
type Balancer interface {
	Pick(from []Instance, key string) (Instance, func())
}

// RoundRobin picks the instances in turn. The zero value is ready to use.
type RoundRobin struct {
	mu sync.Mutex
	n  uint
}

// Pick implements [Balancer].
func (b *RoundRobin) Pick(from []Instance, _ string) (Instance, func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.n++
	return from[(b.n-1)%uint(len(from))], func() {}
}

// LeastConnections picks the instance with the fewest unfinished picks by this balancer. If several
// have the fewest, it picks the first in the list. The zero value is ready to use.
type LeastConnections struct {
	mu   sync.Mutex
	used map[string]int // by ID, without zeros
}

// Pick implements [Balancer].
func (b *LeastConnections) Pick(from []Instance, _ string) (Instance, func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used == nil {
		b.used = map[string]int{}
	}
	i := slices.MinFunc(from, func(x, y Instance) int {
		return cmp.Compare(b.used[x.ID], b.used[y.ID])
	})
	b.used[i.ID]++
	return i, sync.OnceFunc(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.used[i.ID]--
		if b.used[i.ID] == 0 {
			delete(b.used, i.ID)
		}
	})
}

// Weighted picks each instance in proportion to its weight. It alternates between instances instead
// of repeating a heavy one: the smooth weighted round-robin of nginx. The zero value is ready to
// use.
type Weighted struct {
	mu     sync.Mutex
	credit map[string]int // by ID
}

// Pick implements [Balancer].
func (b *Weighted) Pick(from []Instance, _ string) (Instance, func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	total, best := 0, 0
	if b.credit == nil {
		b.credit = map[string]int{}
	}
	for n, i := range from {
		total += i.weight()
		b.credit[i.ID] += i.weight()
		if b.credit[i.ID] > b.credit[from[best].ID] {
			best = n
		}
	}
	b.credit[from[best].ID] -= total
	if len(b.credit) > len(from) { // drop the instances that are gone
		old := b.credit
		b.credit = make(map[string]int, len(from))
		for _, i := range from {
			b.credit[i.ID] = old[i.ID]
		}
	}
	return from[best], func() {}
}

// ringPoints is the number of points that an instance of default weight has on the ring of
// [ConsistentHash].
const ringPoints = 100

// ConsistentHash picks the same instance for the same key, as long as the instance exists. When one
// of n instances is added or removed, about one key in n gets another instance. Instances get keys
// in proportion to their weights. The zero value is ready to use.
type ConsistentHash struct {
	mu        sync.Mutex
	instances []Instance // the instances on the ring
	ring      []point
}

type point struct {
	hash  uint64
	index int // index in ConsistentHash.instances
}

// Pick implements [Balancer].
func (b *ConsistentHash) Pick(from []Instance, key string) (Instance, func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	same := func(x, y Instance) bool { return x.ID == y.ID && x.weight() == y.weight() }
	if !slices.EqualFunc(b.instances, from, same) {
		b.build(from)
	}
	h := hash(key)
	n, _ := slices.BinarySearchFunc(b.ring, h, func(p point, h uint64) int {
		return cmp.Compare(p.hash, h)
	})
	return from[b.ring[n%len(b.ring)].index], func() {}
}

func (b *ConsistentHash) build(from []Instance) {
	b.instances, b.ring = slices.Clone(from), nil
	for at, i := range from {
		for n := range max(1, ringPoints*min(i.weight(), maxWeight)/100) {
			b.ring = append(b.ring, point{hash(i.ID + "#" + strconv.Itoa(n)), at})
		}
	}
	slices.SortFunc(b.ring, func(x, y point) int { return cmp.Compare(x.hash, y.hash) })
}

// hash returns the FNV-1a hash of s, after the final step of MurmurHash3. That step spreads strings
// that differ only at the end.
func hash(s string) uint64 {
	f := fnv.New64a()
	_, _ = f.Write([]byte(s)) // never fails
	h := f.Sum64()
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}
