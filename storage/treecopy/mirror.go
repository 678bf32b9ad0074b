package treecopy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"zebu/proto"
)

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

	keysInherit bool // see inheritForKeys

	// sequential has the numbers of the sequential nodes that have been compared since the counters
	// were last advanced.
	sequential  map[parents][]int32
	longNumbers longNumbers
	// planned has, in a dry run, the number of creations below each absolute path. It has an
	// entry for each created node too.
	planned      map[string]int32
	longAdvances *semaphore.Weighted // see counterRequests

	// known is set by Follow. It has the paths that exist at the source. The value is false for a
	// path that exists only because etcd has keys below it. Such a path is left out if the
	// destination had it first.
	known map[string]bool
	seen  map[string]struct{} // the paths of known that the current pass has found
	acls  aclCheck
	// emptied has the znodes of deleted keys that stayed for their children, and go with the last.
	emptied map[string]bool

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
	Quotas     bool  `json:"quotas_omitted,omitempty"` // the source's quotas are not copied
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
		keysInherit:  o.Source.Etcd && !o.Destination.Etcd && o.ACL != ACLOpen && o.ACL != ACLSkip,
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
