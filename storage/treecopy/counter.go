package treecopy

// The number of a sequential node is the number of children that its parent has ever had. A copied
// parent has had only those that were copied. So new sequential nodes would get the names of copied
// ones, sort before them, or repeat the numbers of deleted ones.
//
// No request sets that counter. It is advanced by transactions that create and delete one child
// again and again. No reader sees that child, and an interruption leaves nothing behind.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"zebu/internal/client"
	"zebu/proto"
)

const (
	// CounterNode is the name of the child that advances a counter.
	CounterNode = ".zebu-counter"
	// DefaultCounterSteps is the default of Options.CounterSteps.
	DefaultCounterSteps = 10_000_000

	sequenceDigits = 10
	// noName stands in Mirror.sequential for the children that are not copied.
	noName = -1
	// smallNumber is the number below which each name with ten digits counts as sequential, because
	// that costs little. A higher number must be below the source's counter. Otherwise it is
	// something else, such as a time.
	smallNumber = 100_000
	// firstTime takes the place of the source's counter if that is unknown, as for etcd and old
	// exports. It is the first Unix time with ten digits.
	firstTime = 1_000_000_000
	// firstID takes its place for the end of a longer number. A date with seconds is above it.
	firstID = 100_000_000
	// maxDigits allows a prefix to end in a port number. Longer numbers are ids or offsets.
	maxDigits = sequenceDigits + 5
	// counterRequests is the number of transactions in flight that advance one counter, and also
	// the number of counters that are advanced by many steps at the same time.
	counterRequests = 4
)

// ErrCounterBehind reports that new sequential children of a node may get numbers that the
// source has given out.
var ErrCounterBehind = errors.New("the sequence counter is behind")

// ErrCounterLimit is the cause of [ErrCounterBehind] if Options.CounterSteps is too low.
var ErrCounterLimit = errors.New("that is above the limit")

// parents are the absolute paths of a node's parent at both ends.
type parents struct{ src, dst string }

// sequenceNumber returns the number of a path that ends like that of a sequential node.
func sequenceNumber(path string) (n int32, ok bool) {
	if len(path) < sequenceDigits {
		return 0, false
	}
	number, err := strconv.ParseUint(path[len(path)-sequenceDigits:], 10, 31)
	return int32(number), err == nil
}

// mayMatchNumber reports whether a pattern may match a name that ends in a digit.
func mayMatchNumber(pattern string) bool {
	pattern = strings.TrimRight(pattern, "/")
	return strings.TrimRight(pattern, "*?]0123456789") != pattern
}

// recordSequential records the number of a node that is copied, if it has one.
func (m *Mirror) recordSequential(path string) {
	src := m.o.Source.abs(path)
	if path == "/" && m.collected != nil {
		src = "/../" // a Tree does not have the parent of its root
	}
	dst := m.o.Destination.abs(path)
	n, ok := sequenceNumber(dst)
	switch {
	case ok && n < smallNumber, m.knowsCounter(parent(src)), path != "/" && isSequential(dst):
		m.recordNumber(src, dst)
	case path != "/": // a high number in the name of the root is the user's choice
		m.longNumbers.add(src, dst)
	}
}

// longNumbers has the nodes whose names end in more than ten digits, if the source has no counter.
// Such a name is sequential if its prefix ends in a digit, but it may be a time or an id instead.
// Then the last ten digits of it, or of a sibling, are nearly always high.
type longNumbers struct {
	nodes map[string][][2]string // the absolute paths at both ends, by the path without the digits
	isID  map[string]bool
}

func (l *longNumbers) add(src, dst string) {
	stem := strings.TrimRight(dst, "0123456789")
	digits := dst[len(stem):]
	isMilliseconds := len(digits) == 13 && digits > "13" && digits < "21" // the years 2011 to 2036
	if len(digits) <= sequenceDigits || len(digits) > maxDigits || isMilliseconds || l.isID[stem] {
		return
	}
	if n, ok := sequenceNumber(dst); ok && n < firstID {
		l.nodes[stem] = append(l.nodes[stem], [2]string{src, dst})
		return
	}
	l.isID[stem] = true
	delete(l.nodes, stem)
}

// recordLongNumbers records the long numbers that have not turned out to be ids.
func (m *Mirror) recordLongNumbers() {
	for _, nodes := range m.longNumbers.nodes {
		for _, paths := range nodes {
			m.recordNumber(paths[0], paths[1])
		}
	}
	clear(m.longNumbers.nodes)
}

// knowsCounter reports whether the source has the counter of a node. The path is absolute.
func (m *Mirror) knowsCounter(abs string) bool {
	if tree, ok := m.src.(treeSource); ok {
		return tree[abs] != nil && tree[abs].counter > 0
	}
	return !m.o.Source.Etcd
}

// recordNumber is like recordSequential for the absolute paths at both ends.
func (m *Mirror) recordNumber(src, dst string) {
	n, ok := sequenceNumber(dst)
	if ok && m.advancesCounters() {
		p := parents{parent(src), parent(dst)}
		m.sequential[p] = append(m.sequential[p], n)
	}
}

// recordCounter records that the destination needs the counter of the source, because the names of
// the copied children do not show all numbers that were given out.
func (m *Mirror) recordCounter(p parents) {
	if m.advancesCounters() && !m.o.Source.Etcd {
		m.sequential[p] = append(m.sequential[p], noName)
	}
}

// recordOmitted records the counter of the parent if a sequential node is not copied.
func (m *Mirror) recordOmitted(path string) {
	if _, ok := sequenceNumber(path); ok {
		m.recordCounter(m.atBothEnds(parent(path)))
	}
}

// recordDeletions records the counter of a node that has had more children than it has now.
func (m *Mirror) recordDeletions(v *visit) {
	p, created := m.atBothEnds(v.path), int(v.src.counter)
	if p.src == "/" && m.collected == nil {
		created++ // the counter does not include /zookeeper
	}
	isBehind := v.dst == nil || v.dst.counter < v.src.counter
	if isBehind && created > len(v.src.children) {
		m.recordCounter(p)
	}
}

func (m *Mirror) atBothEnds(path string) parents {
	return parents{m.o.Source.abs(path), m.o.Destination.abs(path)}
}

func (m *Mirror) advancesCounters() bool {
	return !m.o.Destination.Etcd && m.o.CounterSteps >= 0
}

// advanceCounters advances the recorded counters of the destination, or only compares them.
func (m *Mirror) advanceCounters(ctx context.Context) error {
	m.recordLongNumbers()
	defer clear(m.sequential)
	defer clear(m.planned)
	list := slices.SortedFunc(maps.Keys(m.sequential),
		func(a, b parents) int { return cmp.Compare(a.dst, b.dst) })
	advanced := make([]bool, len(list))
	// A copy can have many parents whose children were never sequential, so they share one limit.
	unnamed := semaphore.NewWeighted(int64(max(0, m.stepLimit())))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(m.o.Concurrency)
	for i, p := range list {
		group.Go(func() (err error) {
			advanced[i], err = m.advanceCounter(ctx, p, unnamed)
			if !isNodeError(err) {
				return err
			}
			m.mu.Lock()
			defer m.mu.Unlock()
			m.count.behind.Add(1)
			if m.o.Warn != nil {
				m.o.Warn(m.counterPath(p), fmt.Errorf("%w: %w", ErrCounterBehind, err))
			}
			return nil
		})
	}
	err := group.Wait()
	for i, p := range list {
		if advanced[i] && m.verify {
			m.count.behind.Add(1)
			m.count.differences.Add(1)
		} else if advanced[i] {
			m.count.advanced.Add(1)
		}
		if advanced[i] && (m.o.DryRun || m.verify) {
			m.reportStep("counter", m.counterPath(p))
		}
	}
	return err
}

// counterPath returns the path of a counter as reports have it.
func (m *Mirror) counterPath(p parents) string {
	if path, ok := relative(m.o.Destination.Root, p.dst); ok {
		return m.displayPath(path)
	}
	if m.saved == nil {
		return "/.."
	}
	return p.dst
}

// advanceCounter advances one counter if that is necessary, and reports whether it has done so.
// In a comparison, it reports whether that would be necessary.
// unnamed has the steps that a copy may still take beyond the names of the copied children.
func (m *Mirror) advanceCounter(
	ctx context.Context, p parents, unnamed *semaphore.Weighted,
) (advanced bool, err error) {
	current, err := m.dst.counter(ctx, p.dst)
	_, isPlanned := m.planned[p.dst]
	if errors.Is(err, proto.ErrNoNode) && (!m.o.DryRun || !isPlanned) {
		return false, nil // it is not included, its creation has failed, or a client has deleted it
	}
	if err != nil && !errors.Is(err, proto.ErrNoNode) {
		return false, err
	}
	current += m.planned[p.dst]
	needsCounter := slices.Contains(m.sequential[p], noName)
	if !needsCounter && slices.Max(m.sequential[p]) < current {
		return false, nil
	}
	limit, err := m.src.counter(ctx, p.src)
	if err != nil && !errors.Is(err, proto.ErrNoNode) {
		return false, err
	}
	steps, bound := 0, max(cmp.Or(limit, firstTime), smallNumber)
	for _, n := range m.sequential[p] {
		if n < bound {
			steps = max(steps, int(n)+1-int(current))
		}
	}
	needed := steps
	if needsCounter {
		needed = max(steps, int(limit)-int(current))
	}
	if m.verify {
		return needed > 0, nil
	}
	fits := needed <= m.stepLimit()
	if fits && m.saved == nil {
		fits = unnamed.TryAcquire(int64(needed - steps))
	}
	if fits {
		return m.takeSteps(ctx, p, needed)
	}
	if toSaved := int(m.saved.savedCounter(p.src) - current); toSaved <= m.stepLimit() {
		steps = max(steps, toSaved)
	}
	if steps <= m.stepLimit() { // new children can at least follow the copied ones
		if _, err := m.takeSteps(ctx, p, steps); err != nil {
			return false, err
		}
	}
	return false, &nodeError{fmt.Errorf("it needs %d steps; %w", needed, ErrCounterLimit)}
}

func (m *Mirror) stepLimit() int { return cmp.Or(m.o.CounterSteps, DefaultCounterSteps) }

// takeSteps advances the destination's counter by steps, and reports whether it has done so.
func (m *Mirror) takeSteps(ctx context.Context, p parents, steps int) (advanced bool, err error) {
	if steps == 0 || m.o.DryRun {
		return steps > 0, nil
	}
	if steps > batchOps/counterRequests {
		if err := m.longAdvances.Acquire(ctx, 1); err != nil {
			return false, err
		}
		defer m.longAdvances.Release(1)
	}
	err = m.dst.(*zkStore).advance(ctx, p.dst, steps, &m.count.stepsLeft)
	if errors.Is(err, proto.ErrNoNode) {
		return false, nil
	}
	return err == nil, err
}

func (z *zkStore) counter(ctx context.Context, abs string) (n int32, err error) {
	err = z.do(ctx, func(c *client.Client) error {
		stat, err := c.Exists(ctx, abs, false)
		n = counterOf(&stat)
		return err
	})
	return n, err
}

// counterOf returns the number of creations of children. Cversion counts deletions too.
func counterOf(s *proto.Stat) int32 { return int32(uint32(s.Cversion+s.NumChildren) / 2) }

// advance advances the counter of a node by at least steps. It keeps the remaining steps in left.
func (z *zkStore) advance(ctx context.Context, abs string, steps int, left *atomic.Int64) error {
	ch := change{path: client.Join(abs, CounterNode), acl: client.OpenACL()}
	pair := []client.Op{
		{Op: proto.OpCreate, Path: ch.path, ACL: ch.acl},
		{Op: proto.OpDelete, Path: ch.path, Version: client.AnyVersion},
	}
	perRequest := max(1, min(batchOps, z.batch/ch.size())/len(pair))
	ops := slices.Repeat(pair, min(steps, perRequest))
	left.Add(int64(steps))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(counterRequests)
	for steps > 0 && ctx.Err() == nil {
		n := min(steps, perRequest)
		steps -= n
		group.Go(func() error {
			defer left.Add(-int64(n))
			return z.advanceBy(ctx, ops[:n*len(pair)])
		})
	}
	left.Add(-int64(steps))
	stopped := ctx.Err()
	return cmp.Or(group.Wait(), stopped)
}

// advanceBy executes pairs of operations. It splits a transaction that the server does not accept.
func (z *zkStore) advanceBy(ctx context.Context, pairs []client.Op) error {
	err := z.do(ctx, func(c *client.Client) error { return c.Multi(ctx, pairs) })
	tooLarge := isNodeError(err) && errors.Is(err, proto.ErrConnectionLoss)
	if half := len(pairs) / 4 * 2; tooLarge && half > 0 {
		if err = z.advanceBy(ctx, pairs[:half]); err == nil {
			err = z.advanceBy(ctx, pairs[half:])
		}
	}
	return err
}
