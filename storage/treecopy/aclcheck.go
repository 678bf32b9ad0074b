package treecopy

// A change of an ACL causes no event, so Follow polls the ACL versions of the source. It reads few
// nodes at a time, so that the load and the delay of other changes do not grow with the tree.

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"zebu/proto"
)

const (
	aclCheckNodes = 128
	aclCheckPause = 100 * time.Millisecond
	// unreadable stands for the ACL version of a node that the session may not read.
	unreadable = -1
)

// aclCheck is the state of the polling.
type aclCheck struct {
	versions  map[string]int32 // the last seen ACL versions, except 0
	unchecked []string         // the remaining paths of the current round
	due       <-chan time.Time // nil between rounds
}

// record stores the ACL version of a node, and reports whether it has changed.
func (a *aclCheck) record(path string, version int32) bool {
	old := a.versions[path]
	if version == 0 {
		delete(a.versions, path)
	} else {
		a.versions[path] = version
	}
	return version != old
}

// startACLCheck starts a round over all copied nodes, unless one is running.
func (m *Mirror) startACLCheck() {
	if m.o.ACL == ACLCopy && m.acls.due == nil {
		m.acls.unchecked, m.acls.due = slices.Collect(maps.Keys(m.known)), time.After(0)
	}
}

// checkACLs reads the next nodes of the round, and queues those whose ACL has changed. It leaves
// other errors to the monitor, and to the next round.
func (m *Mirror) checkACLs(ctx context.Context) {
	a, z := &m.acls, m.src.(*zkStore)
	paths := a.unchecked[:min(len(a.unchecked), aclCheckNodes, m.o.Concurrency)]
	stats, errs := make([]proto.Stat, len(paths)), make([]error, len(paths))
	var requests sync.WaitGroup
	for i, path := range paths {
		requests.Go(func() { stats[i], errs[i] = z.session().Exists(ctx, join(z.root, path), false) })
	}
	requests.Wait()
	for i, path := range paths {
		if errors.Is(errs[i], proto.ErrNoAuth) {
			stats[i].Aversion, errs[i] = unreadable, nil
		}
		if errs[i] == nil && a.record(path, stats[i].Aversion) {
			m.queue.add(path)
		}
	}
	a.unchecked, a.due = a.unchecked[len(paths):], nil
	if len(a.unchecked) > 0 {
		a.due = time.After(aclCheckPause)
	}
}
