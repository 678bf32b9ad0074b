package treecopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"zebu/internal/client"
	"zebu/proto"
)

// ACLPolicy selects how access control lists are copied.
type ACLPolicy string

// ACLCopy copies ACLs. ACLOpen gives every node the open ACL. ACLSkip gives new nodes the open ACL
// and does not change the ACLs of existing nodes. A copy to or from etcd, which has no ACLs, always
// uses ACLSkip.
const (
	ACLCopy ACLPolicy = "copy"
	ACLOpen ACLPolicy = "open"
	ACLSkip ACLPolicy = "skip"
)

// Options configure a copy.
type Options struct {
	Source, Destination         Location
	SourceAuth, DestinationAuth []Auth
	ACL                         ACLPolicy
	Ephemerals                  bool     // copy ephemeral nodes, as persistent ones
	Delete                      bool     // delete nodes that the source does not have
	Include, Exclude            []string // patterns, see docs/reference/copy.md
	DryRun                      bool
	// Concurrency is the number of nodes read at the same time. The default is 128.
	Concurrency int
	// Patience is how long to try to reconnect when the connection to one end is lost.
	Patience time.Duration
	// CounterSteps is by how much the counter of one node's sequential children is advanced at
	// most. The default is [DefaultCounterSteps]. If it is negative, no counter is advanced.
	CounterSteps int
	// Report, if set, is called for every step of a dry run and every difference that a comparison
	// finds.
	Report func(Step)
	// Warn, if set, is called for every node that could not be copied, and with [ErrCounterBehind].
	Warn func(path string, err error)
	// Notify, if set, receives news from [Mirror.Follow], such as the loss of the source.
	Notify func(text string)
}

// Step is a change that a dry run would make (create, set, acl, delete, counter), a difference
// that a comparison has found (missing, data, acl, extra, counter), or a node that a restore leaves
// although it differs (differs). The path is relative to the root. In a restore it is the whole
// path or key.
type Step struct {
	What string `json:"what"`
	Path string `json:"path"`
}

// Mirror copies from one end to another. Only Progress may be called while another method runs.
type Mirror struct {
	o           Options
	src         source
	dst         store
	saved       *Saved // set in a restore
	filter      *filter
	emptyIsNull bool // one end does not distinguish null from empty data
	queue       *changeQueue
	verify      bool
	collected   *Plan // if set, it receives the changes, and a pass writes nothing
	sawSource   bool  // the source has had a node or key

	// present has paths that are known to exist at the destination; see createParents.
	present map[string]struct{}

	// sequential has the numbers of the sequential nodes that have been compared since the counters
	// were last advanced.
	sequential  map[parents][]int32
	longNumbers longNumbers
	// planned has, in a dry run, the number of creations below each absolute path. It has an
	// entry for each created node too.
	planned      map[string]int32
	longAdvances *semaphore.Weighted // see counterRequests

	// known is set by Follow. It has the paths that exist at the source. The value is false for a
	// path that exists only because etcd has keys below it.
	known map[string]bool
	seen  map[string]struct{} // the paths of known that the current pass has found

	// mu guards retry, kept and calls of Options.Warn. A pass writes one batch while it reads the
	// next.
	mu    sync.Mutex
	retry map[string]struct{} // set by Follow: paths to retry later
	kept  map[string]struct{} // paths that were not deleted, because they have children
	count counters
}

// counters are the values of Progress.
type counters struct {
	total, visited, created, updated, acls, deleted, differences   atomic.Int64
	ephemerals, unmappable, extra, kept, failed, bytes, sequential atomic.Int64
	passes, changes, differing                                     atomic.Int64
	advanced, behind, stepsLeft                                    atomic.Int64
	following, quotas                                              atomic.Bool
}

// Progress counts what has been done so far.
type Progress struct {
	Total       int64 `json:"total"`   // nodes at the source, before filters; -1 if unknown
	Visited     int64 `json:"visited"` // nodes compared in this pass
	Created     int64 `json:"created"`
	Updated     int64 `json:"updated"`      // data replaced
	ACLs        int64 `json:"acls_changed"` // ACLs replaced, of existing nodes
	Deleted     int64 `json:"deleted"`
	Bytes       int64 `json:"bytes"`              // data read at the source
	Ephemerals  int64 `json:"ephemerals_skipped"` // or keys with a lease; in this pass
	Unmappable  int64 `json:"unmappable_keys"`    // nodes with names that cannot be copied
	Sequential  int64 `json:"sequential_nodes"`   // nodes named like sequential ones; in this pass
	Extra       int64 `json:"extra"`              // subtrees only at the destination; in this pass
	Kept        int64 `json:"kept"`               // not deleted, because they have extra children
	Failed      int64 `json:"failed"`
	Differences int64 `json:"differences"` // found by a comparison
	Passes      int64 `json:"passes"`      // finished passes over the whole tree
	Changes     int64 `json:"changes"`     // changes copied by Follow
	// Differing counts the nodes that a restore has not overwritten.
	Differing int64 `json:"differing,omitempty"`
	// The counters of sequential nodes that were advanced, and those that could not be.
	CountersAdvanced int64 `json:"counters_advanced"`
	CountersBehind   int64 `json:"counters_behind"`
	CounterStepsLeft int64 `json:"-"` // of the counters that are being advanced
	// Pending is the number of changes that are known but not copied yet. LagMillis is the age of
	// the oldest.
	Pending    int   `json:"pending"`
	LagMillis  int64 `json:"lag_ms"`
	Following  bool  `json:"following"` // the first pass has finished
	SourceLost bool  `json:"source_lost,omitempty"`
	Quotas     bool  `json:"quotas_omitted,omitempty"` // the source has quotas, which are not copied
}

// Open connects to both ends. It returns an *OptionError, or an *EndError that says which end has
// failed. An EndError may wrap an OptionError.
func Open(ctx context.Context, o Options) (*Mirror, error) { return openMirror(ctx, o, nil) }

func newMirror(o Options) *Mirror {
	if o.Concurrency <= 0 {
		o.Concurrency = 128
	}
	return &Mirror{
		o:            o,
		filter:       &filter{},
		longAdvances: semaphore.NewWeighted(counterRequests),
		queue:        newChangeQueue(),
		present:      map[string]struct{}{},
		sequential:   map[parents][]int32{},
		longNumbers:  longNumbers{map[string][][2]string{}, map[string]bool{}},
		kept:         map[string]struct{}{},
		planned:      map[string]int32{},
		emptyIsNull:  o.Source.Etcd || o.Destination.Etcd,
	}
}

// openMirror connects to the destination, and to the source unless there is a saved state.
func openMirror(ctx context.Context, o Options, saved *Saved) (*Mirror, error) {
	m := newMirror(o)
	m.saved = saved
	if o.Source.overlaps(o.Destination) {
		return nil, m.overlapError()
	}
	if m.emptyIsNull {
		m.o.ACL = ACLSkip
	}
	var err error
	if m.filter, err = newFilter(o.Include, o.Exclude); err == nil && o.Source.Etcd {
		err = checkKeyExclusions(o.Exclude)
	}
	if err != nil {
		return nil, &OptionError{err}
	}
	if saved != nil {
		m.src = &savedTree{saved, o.Source.Root}
	} else if m.src, err = open(ctx, o.Source, o.SourceAuth, o.Patience); err != nil {
		return nil, &EndError{Err: err}
	}
	if m.dst, err = open(ctx, o.Destination, o.DestinationAuth, o.Patience); err != nil {
		m.src.close()
		return nil, &EndError{Destination: true, Err: err}
	}
	if !o.Destination.Etcd && m.dst.reserved("/") {
		m.Close()
		return nil, &OptionError{fmt.Errorf("destination: %v: the server manages these nodes "+
			"itself", o.Destination)}
	}
	switch src := m.src.(type) {
	case *zkStore:
		m.count.quotas.Store(src.hasQuotas(ctx))
	case *etcdStore:
		src.allKeys = src.prefix == ""
		if dst, ok := m.dst.(*etcdStore); ok {
			dst.allKeys = src.allKeys && dst.prefix == ""
		}
	}
	return m, nil
}

// OptionError reports a wrong option.
type OptionError struct{ error }

func (e *OptionError) Unwrap() error { return e.error }

// EndError is an error of one end.
type EndError struct {
	Destination bool // otherwise the source
	Err         error
}

// Error implements error.
func (e *EndError) Error() string {
	if e.Destination {
		return "destination: " + e.Err.Error()
	}
	return "source: " + e.Err.Error()
}

// Unwrap returns the cause.
func (e *EndError) Unwrap() error { return e.Err }

// ErrNoSource reports that the root of the source does not exist.
var ErrNoSource = errors.New("the source does not exist")

func open(
	ctx context.Context, l Location, auths []Auth, reconnectTimeout time.Duration,
) (store, error) {
	if l.Etcd {
		if len(auths) > 0 {
			return nil, &OptionError{errors.New("etcd's user and password are in its Location")}
		}
		e, err := openEtcd(ctx, l, reconnectTimeout)
		if err != nil {
			return nil, err
		}
		return e, nil
	}
	z, err := openZK(ctx, l, auths, reconnectTimeout)
	if err != nil {
		return nil, err
	}
	return z, nil
}

// Close closes both connections.
func (m *Mirror) Close() {
	m.src.close()
	m.dst.close()
}

// Progress returns the current counts. It may be called at any time.
func (m *Mirror) Progress() Progress {
	c := &m.count
	p := Progress{
		Total:       c.total.Load(),
		Visited:     c.visited.Load(),
		Created:     c.created.Load(),
		Updated:     c.updated.Load(),
		ACLs:        c.acls.Load(),
		Deleted:     c.deleted.Load(),
		Bytes:       c.bytes.Load(),
		Ephemerals:  c.ephemerals.Load(),
		Unmappable:  c.unmappable.Load(),
		Sequential:  c.sequential.Load(),
		Extra:       c.extra.Load(),
		Kept:        c.kept.Load(),
		Failed:      c.failed.Load(),
		Differences: c.differences.Load(),
		Passes:      c.passes.Load(),
		Changes:     c.changes.Load(),
		Following:   c.following.Load(),

		Quotas:           c.quotas.Load(),
		Differing:        c.differing.Load(),
		CountersAdvanced: c.advanced.Load(),
		CountersBehind:   c.behind.Load(),
		CounterStepsLeft: c.stepsLeft.Load(),
	}
	pending, lag, lost := m.queue.backlog()
	p.Pending, p.LagMillis, p.SourceLost = pending, lag.Milliseconds(), lost
	return p
}

// Copy makes the destination equal to the source in one pass. It skips nodes that cannot be copied
// and counts them as failed.
func (m *Mirror) Copy(ctx context.Context) error {
	m.verify = false
	if m.saved != nil {
		return contextCause(ctx, m.restore(ctx))
	}
	return m.checkedPass(ctx)
}

// Compare reports the differences between source and destination. It changes nothing.
func (m *Mirror) Compare(ctx context.Context) error {
	m.verify = true
	return m.checkedPass(ctx)
}

func (m *Mirror) checkedPass(ctx context.Context) error {
	if err := m.checkOverlap(ctx); err != nil {
		return contextCause(ctx, err)
	}
	return m.pass(ctx)
}

// fail counts and reports a node that could not be copied. While following, it schedules a retry if
// the error may be temporary.
func (m *Mirror) fail(path string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.count.failed.Add(1)
	if m.o.Warn != nil {
		m.o.Warn(m.displayPath(path), err)
	}
	if m.known != nil &&
		(errors.Is(err, proto.ErrConnectionLoss) || errors.Is(err, proto.ErrNoNode)) {
		m.retry[path] = struct{}{}
	}
}

// visit is a node that a pass compares.
type visit struct {
	path         string
	selected     bool // otherwise the node is visited only for its descendants
	missingAtDst bool // the destination does not have it, so it is not read there
	changed      bool // read it at the destination even if the source does not have it
	src, dst     *node
	err          error // concerns only this node
}

// forEach calls f for all visits, up to Options.Concurrency at a time. It stores errors that
// concern a single node in the visit.
func (m *Mirror) forEach(
	ctx context.Context, visits []*visit, f func(context.Context, *visit) error,
) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(m.o.Concurrency)
	for _, v := range visits {
		group.Go(func() error {
			err := f(ctx, v)
			if isNodeError(err) {
				v.err = err
				return nil
			}
			return err
		})
	}
	return group.Wait()
}

// fetch reads nodes at both ends.
func (m *Mirror) fetch(ctx context.Context, visits []*visit) error {
	return m.forEach(ctx, visits, func(ctx context.Context, v *visit) (err error) {
		v.src, err = m.src.read(ctx, v.path, v.selected && m.o.ACL == ACLCopy)
		if err != nil {
			return fmt.Errorf("source: %w", err)
		}
		switch {
		case v.missingAtDst, v.path != "/" && !m.dst.accepts(v.path):
		case m.isUndo() && m.saved.znode(m.o.Source.abs(v.path), false).IsAncestor:
			err = m.findAncestor(ctx, v)
		case v.src != nil || v.changed:
			v.dst, err = m.dst.read(ctx, v.path, v.selected && m.o.ACL != ACLSkip)
			v.releaseData()
		}
		if err != nil {
			return fmt.Errorf("destination: %w", err)
		}
		return nil
	})
}

// walk reads the subtrees at paths of one tree, in batches. It calls f with each node in dst,
// parents first. f reports whether to read the node's children.
func (m *Mirror) walk(
	ctx context.Context, tree source, paths []string, acl bool, f func(*visit) (bool, error),
) error {
	for len(paths) > 0 {
		visits := make([]*visit, min(len(paths), batchNodes))
		for i := range visits {
			visits[i] = &visit{path: paths[len(paths)-1-i]}
		}
		paths = paths[:len(paths)-len(visits)]
		err := m.forEach(ctx, visits, func(ctx context.Context, v *visit) (err error) {
			v.dst, err = tree.read(ctx, v.path, acl)
			return err
		})
		if err != nil {
			return err
		}
		for _, v := range visits {
			descend, err := f(v)
			if err != nil {
				return err
			}
			if !descend || v.dst == nil {
				continue
			}
			for _, name := range v.dst.children {
				if path := client.Join(v.path, name); !tree.reserved(path) {
					paths = append(paths, path)
				}
			}
		}
	}
	return nil
}

// batchNodes is the number of nodes in a batch: they are read, compared and written together.
const batchNodes = 1024

// pass copies or compares the whole tree, and then its counters.
func (m *Mirror) pass(ctx context.Context) error {
	if err := m.compareAll(ctx); err != nil {
		return err
	}
	if err := m.advanceCounters(ctx); err != nil {
		return contextCause(ctx, err)
	}
	m.count.passes.Add(1)
	return nil
}

// lacksSource reports whether the source's root is missing. An etcd prefix without keys is missing
// too. But Follow can see the last key deleted, and waits for the first unless it would delete.
func (m *Mirror) lacksSource(root *visit) bool {
	if root.err != nil || root.src == nil {
		return root.err == nil
	}
	mayWait := m.known != nil && !m.o.Delete && !m.verify
	return root.src.noKey && len(root.src.children) == 0 && !m.sawSource && !mayWait
}

// compareAll walks over the source. It reads each batch while the differences of the previous one
// are being written.
func (m *Mirror) compareAll(ctx context.Context) error {
	total, err := m.src.begin(ctx)
	if err == nil {
		_, err = m.dst.begin(ctx)
	}
	if err != nil {
		return contextCause(ctx, err)
	}
	c := &m.count
	perPass := []*atomic.Int64{&c.visited, &c.ephemerals, &c.sequential, &c.extra, &c.unmappable}
	for _, n := range perPass {
		n.Store(0)
	}
	c.total.Store(int64(total))
	root := &visit{path: "/"}
	root.selected, _ = m.filter.selects("/")
	stack := []*visit{root}
	var writing *writer
	for len(stack) > 0 || writing != nil {
		n := min(len(stack), batchNodes)
		visits := slices.Clone(stack[len(stack)-n:])
		stack = stack[:len(stack)-n]
		var w *writer
		if err := m.fetch(ctx, visits); err != nil {
			return contextCause(ctx, errors.Join(err, writing.wait()))
		}
		if err := writing.wait(); err != nil {
			return contextCause(ctx, err)
		}
		first := n > 0 && visits[0] == root
		if first && m.lacksSource(root) {
			return fmt.Errorf("%v: %w", m.o.Source, ErrNoSource)
		}
		if first && !m.verify && !m.o.DryRun && m.collected == nil {
			if err := m.dst.prepare(ctx); err != nil {
				return contextCause(ctx, err)
			}
		}
		if writing != nil {
			stack = append(stack, writing.next...)
		}
		if n > 0 {
			if w, err = m.startBatch(ctx, visits); err != nil {
				return contextCause(ctx, err)
			}
		}
		writing = w
	}
	return nil
}

// contextCause returns the cause of ctx if ctx has ended, because err is then only a consequence.
// Otherwise it returns err.
func contextCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// writer writes the differences of a batch in its own goroutine.
type writer struct {
	next []*visit // nodes to visit after the write
	done sync.WaitGroup
	err  error
}

func (w *writer) wait() error {
	if w == nil {
		return nil
	}
	w.done.Wait()
	return w.err
}

// startBatch compares the nodes of a batch and starts to write the differences.
func (m *Mirror) startBatch(ctx context.Context, visits []*visit) (*writer, error) {
	w := &writer{}
	var changes []change
	var extras []string
	for _, v := range visits {
		m.count.visited.Add(1)
		planned, extra := m.plan(v)
		planned, err := m.withParents(ctx, planned)
		if err != nil {
			return nil, err
		}
		changes = append(changes, planned...)
		extras = append(extras, extra...)
		w.next = append(w.next, m.childVisits(v)...)
	}
	removals, err := m.planExtraSubtrees(ctx, extras)
	if err != nil {
		return nil, err
	}
	if p := m.collected; p != nil {
		p.changes = append(append(p.changes, changes...), removals...)
		return w, nil
	}
	if m.verify || m.o.DryRun {
		m.report(changes, removals)
		return w, nil
	}
	w.done.Go(func() {
		w.err = m.commit(ctx, changes)
		if w.err == nil {
			w.err = m.commit(ctx, removals)
		}
	})
	return w, nil
}

// stepNames has the name of each kind of change, in a dry run and in a comparison.
var stepNames = map[kind][2]string{
	create:  {"create", "missing"},
	setData: {"set", "data"},
	setACL:  {"acl", "acl"},
	remove:  {"delete", "extra"},
}

func (m *Mirror) report(lists ...[]change) {
	for _, changes := range lists {
		for i := range changes {
			w := stepNames[changes[i].kind][0]
			if m.verify {
				w = stepNames[changes[i].kind][1]
				m.count.differences.Add(1)
			} else {
				m.countChange(&changes[i])
			}
			if changes[i].kind == create {
				abs := m.o.Destination.abs(changes[i].path)
				m.planned[abs] += 0
				m.planned[parent(abs)]++
			}
			m.reportStep(w, m.displayPath(changes[i].path))
		}
	}
}

func (m *Mirror) reportStep(what, path string) {
	if m.o.Report != nil {
		m.o.Report(Step{what, path})
	}
}

// displayPath returns a relative path as reports have it.
func (m *Mirror) displayPath(path string) string {
	if m.saved == nil && path != "/" {
		return suffixOf(path)
	}
	if m.saved == nil || m.o.Destination.Etcd {
		return path
	}
	return join(m.o.Destination.Root, path)
}

// countChange counts a change that has been made.
func (m *Mirror) countChange(ch *change) {
	n := map[kind]*atomic.Int64{
		create:  &m.count.created,
		setData: &m.count.updated,
		setACL:  &m.count.acls,
		remove:  &m.count.deleted,
	}
	n[ch.kind].Add(1)
}

// commit writes changes and counts them. In a dry run, it reports them instead of writing them.
func (m *Mirror) commit(ctx context.Context, changes []change) error {
	if len(changes) == 0 {
		return nil
	}
	if m.o.DryRun {
		m.report(changes)
		return nil
	}
	return m.dst.write(ctx, changes, func(ch *change, err error) error {
		switch {
		case err == nil:
			m.countChange(ch)
		case errors.Is(err, errNotEmpty):
			m.mu.Lock()
			defer m.mu.Unlock()
			m.kept[ch.path] = struct{}{}
			m.count.kept.Add(1)
		default:
			m.fail(ch.path, fmt.Errorf("destination: %w", err))
		}
		return nil
	})
}

// openACL is the ACL of nodes whose own ACL is not copied.
func openACL() []proto.ACL { return client.OpenACL() }
