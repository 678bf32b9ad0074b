package treecopy

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"zebu/internal/client"
	"zebu/proto"
)

// ErrMasked reports an ACL with masked digests, which cannot be copied.
var ErrMasked = errors.New("the server hides the password hashes in this ACL, because the user " +
	"has no admin permission; use --src-auth, or --acl=skip to make new nodes open to anyone")

// errName reports a path that the destination does not accept.
var errName = errors.New("the destination cannot have a node or key with this name")

// errEphemeral reports that the destination has an ephemeral node of the same name.
var errEphemeral = errors.New("the destination has an ephemeral node with this name")

// plan returns the changes that make the destination's node equal to the source's. It also returns
// the children that only the destination has.
func (m *Mirror) plan(v *visit) (changes []change, extra []string) {
	s, d := v.src, v.dst
	switch {
	case v.err != nil:
		m.fail(v.path, v.err)
		return nil, nil
	case s == nil:
		m.recordOmitted(v.path)
		return nil, nil // deleted since its parent was read
	}
	if s.ephemeral && !m.o.Ephemerals {
		m.count.ephemerals.Add(1)
		if v.selected {
			m.recordOmitted(v.path)
		}
		if len(s.children) == 0 { // an etcd key with a lease can have keys below it
			if m.o.Source.Etcd && d != nil {
				extra = m.extraChildren(v)
			}
			return nil, extra
		}
		s.noKey, s.data = true, nil
	}
	if d != nil && !m.isUndo() {
		extra = m.extraChildren(v)
	}
	own := m.known[v.path]
	m.sawSource = m.sawSource || !s.noKey || len(s.children) > 0
	if !m.dst.accepts(v.path) {
		// The root of znodes only holds the others, unless it has data.
		holder := v.path == "/" && !m.o.Source.Etcd && len(s.data) == 0
		if v.selected && !s.noKey && !holder {
			m.count.unmappable.Add(1)
			m.fail(v.path, errName)
		}
		return nil, extra
	}
	m.recordSourceNode(v)
	if !v.selected || (s.implied && d != nil && !d.ephemeral) {
		return nil, extra
	}
	m.count.bytes.Add(int64(len(s.data)))
	if s.noKey && (m.o.Destination.Etcd || d != nil) {
		return m.removeData(v, own || m.wantsExtras()), extra
	}
	changes = m.planNode(v)
	writesACL := func(c change) bool { return c.kind != setData }
	// A file may have masked ACLs that it does not write. A copy cannot even compare them.
	needsHash := m.collected == nil || (!m.verify && slices.ContainsFunc(changes, writesACL))
	if needsHash && client.IsMasked(s.acl) {
		m.fail(v.path, ErrMasked)
		return nil, extra
	}
	return changes, extra
}

// wantsExtras reports whether all nodes that only the destination has are deleted or reported.
func (m *Mirror) wantsExtras() bool { return m.o.Delete || (m.verify && m.known == nil) }

// planNode returns the changes for a node that the source has.
func (m *Mirror) planNode(v *visit) []change {
	s, d := v.src, v.dst
	// An export with ephemeral nodes may meet them again.
	isTaken := d != nil && d.ephemeral && !m.o.Destination.Etcd && (m.collected == nil || !s.ephemeral)
	if d == nil || d.noKey || (isTaken && m.verify && m.collected != nil) {
		ch := creation(v.path, s, m.aclFor(s))
		ch.keepACL = m.o.ACL == ACLSkip
		return []change{ch}
	}
	if isTaken {
		m.fail(v.path, errEphemeral)
		return nil
	}
	return m.planUpdate(v)
}

// aclFor returns the ACL that the copy of a node gets.
func (m *Mirror) aclFor(src *node) []proto.ACL {
	if m.o.ACL == ACLCopy {
		return src.acl
	}
	return client.OpenACL()
}

// planUpdate returns the changes for a node that both ends have.
func (m *Mirror) planUpdate(v *visit) (changes []change) {
	s, d, acl := v.src, v.dst, m.updatedACL(v)
	nullDiffers := !m.emptyIsNull && (s.data == nil) != (d.data == nil)
	dataDiffers := !bytes.Equal(s.data, d.data) || nullDiffers ||
		(d.ephemeral && !s.ephemeral) // a put takes the key from its lease
	if m.saved != nil && !m.saved.Overwrite {
		if dataDiffers || !mayBeSameACL(acl, d.acl) {
			m.keep(v.path)
		}
		return nil
	}
	if dataDiffers {
		ch := change{kind: setData, path: v.path, data: s.data, version: d.version, czxid: d.czxid}
		changes = append(changes, ch)
	}
	switch {
	case m.o.ACL == ACLSkip, client.SameACL(acl, d.acl), !m.verify && mayBeSameACL(d.acl, acl):
	case s.defaultACL && !m.verify && isMoreOpen(d.acl, acl) && addsContent(s, d):
		m.fail(v.path, ErrMoreOpen)
		return nil
	case s.defaultACL:
		if !client.SameACL(acl, client.OpenACL()) && !mayBeSameACL(acl, d.acl) {
			m.count.differing.Add(1)
		}
	default:
		ch := change{kind: setACL, path: v.path, acl: acl, version: d.aclVersion, czxid: d.czxid}
		if dataDiffers && hasOtherReaders(d.acl, acl) {
			changes[0].protection = new(ch)
			// Only the protection checks the czxid, because the session may not read it afterwards.
			changes[0].czxid, ch.czxid = 0, 0
			ch.version++
		}
		changes = append(changes, ch)
	}
	return changes
}

// addsContent reports whether the readers of dst would see data or names that only src has.
func addsContent(src, dst *node) bool {
	names := slices.Sorted(slices.Values(dst.children))
	isNew := func(name string) bool {
		_, exists := slices.BinarySearch(names, name)
		return !exists
	}
	hasOtherData := len(src.data) > 0 && !bytes.Equal(src.data, dst.data)
	return hasOtherData || slices.ContainsFunc(src.children, isNew)
}

// removeData handles a path without a key at the source, which exists only because there are keys
// below it. If data is true, it returns the change that removes the destination's data. The caller
// sets data if the source had a key there while it was followed, or if extra data must be deleted
// or reported.
func (m *Mirror) removeData(v *visit, data bool) []change {
	switch {
	case !data || v.dst == nil || v.dst.noKey || v.dst.ephemeral:
	case m.o.Destination.Etcd:
		return []change{{kind: remove, path: v.path}}
	case len(v.dst.data) > 0:
		return []change{{kind: setData, path: v.path, data: []byte{}}}
	}
	return nil
}

// recordSourceNode records that the source has a node.
func (m *Mirror) recordSourceNode(v *visit) {
	if v.selected {
		m.recordSequential(v.path)
	}
	// A parent numbers its included children too, even if none is left.
	if v.selected || slices.ContainsFunc(m.o.Include, mayMatchNumber) {
		m.recordDeletions(v)
	}
	if v.selected && isSequential(v.path) {
		m.count.sequential.Add(1)
	}
	// If the source only implies a path, a node that the destination had before is not a copy.
	_, isKnown := m.known[v.path]
	isForeign := v.src.noKey && v.dst != nil && !isKnown
	if m.known != nil && v.selected && !isForeign {
		m.known[v.path] = !v.src.noKey
		m.acls.record(v.path, v.src.aclVersion)
		if m.seen != nil {
			m.seen[v.path] = struct{}{}
		}
	}
}

// isSequential reports whether a path ends with ten digits, like that of a sequential node.
func isSequential(path string) bool {
	return len(path)-len(strings.TrimRight(path, "0123456789")) == sequenceDigits
}

// mayBeSameACL is like [client.SameACL], but the digests in got may be masked.
func mayBeSameACL(want, got []proto.ACL) bool {
	if client.IsMasked(got) {
		want = masked(want)
	}
	return client.SameACL(want, got)
}

// childVisits returns the children of a node that must be visited.
func (m *Mirror) childVisits(v *visit) []*visit {
	if v.err != nil || v.src == nil {
		return nil
	}
	list := make([]*visit, 0, len(v.src.children))
	exists := map[string]bool{}
	if v.dst != nil && !v.missingAtDst {
		for _, name := range v.dst.children {
			exists[name] = true
		}
	}
	for _, name := range v.src.children {
		path := client.Join(v.path, name)
		selected, descend := m.filter.selects(path)
		if !selected {
			m.recordOmitted(path)
		}
		if (!selected && !descend) || m.src.reserved(path) {
			continue
		}
		list = append(list, &visit{path: path, selected: selected, missingAtDst: !exists[name]})
	}
	return list
}

// extraChildren returns the children that the destination has and the source does not have.
func (m *Mirror) extraChildren(v *visit) (paths []string) {
	exists := map[string]bool{}
	for _, name := range v.src.children {
		exists[name] = true
	}
	for _, name := range v.dst.children {
		path := client.Join(v.path, name)
		selected, descend := m.filter.selects(path)
		reserved := m.dst.reserved(path) || m.src.reserved(path)
		if !exists[name] && (selected || descend) && !reserved {
			paths = append(paths, path)
		}
	}
	return paths
}

// planExtraSubtrees counts subtrees that only the destination has. For a comparison or with
// Options.Delete it also returns the removals, children first. It skips nodes that the filter does
// not select, and the znodes above excluded ones. It also skips ephemeral nodes, which end with
// their sessions; only in etcd, Options.Ephemerals includes keys with a lease.
func (m *Mirror) planExtraSubtrees(ctx context.Context, paths []string) ([]change, error) {
	m.count.extra.Add(int64(len(paths)))
	if !m.o.Delete && !m.verify {
		return nil, nil
	}
	var found []change
	spared := map[string]bool{}
	includeLeased := m.o.Destination.Etcd && m.o.Ephemerals
	err := m.walk(ctx, m.dst, paths, false, func(v *visit) (bool, error) {
		selected, descend := m.filter.selects(v.path)
		if !selected && !descend {
			for path := v.path; path != "/" && !m.o.Destination.Etcd; path = parent(path) {
				spared[path] = true
			}
			return false, nil // even if it is unreadable
		}
		// The last comparison of Follow reports only nodes that the source has had.
		_, copied := m.known[v.path]
		if !copied && !m.wantsExtras() {
			return m.o.Destination.Etcd || !selected, nil
		}
		if v.err != nil {
			m.fail(v.path, v.err)
			return false, nil
		}
		if d := v.dst; selected && d != nil && !d.noKey && (!d.ephemeral || includeLeased) {
			found = append(found, change{kind: remove, path: v.path, version: d.version, czxid: d.czxid})
		}
		return true, nil
	})
	found = slices.DeleteFunc(found, func(c change) bool { return spared[c.path] })
	// Reverse order puts children first: a child's path begins with its parent's.
	slices.SortFunc(found, func(a, b change) int { return cmp.Compare(b.path, a.path) })
	return found, err
}

// withParents adds the creation of missing parents before the creation of a node. Parents can be
// missing only if the filter has include patterns.
func (m *Mirror) withParents(ctx context.Context, changes []change) ([]change, error) {
	if len(m.o.Include) == 0 || m.verify || m.o.Destination.Etcd || len(changes) == 0 ||
		changes[0].kind != create {
		return changes, nil
	}
	above, err := m.createParents(ctx, changes[0].path)
	m.present[changes[0].path] = struct{}{}
	return append(above, changes...), err
}

// createParents returns the changes that create the missing parents of a path at the destination.
// These are nodes that the filter does not select, but that have selected descendants.
func (m *Mirror) createParents(ctx context.Context, path string) ([]change, error) {
	var missing []change
	for path != "/" {
		path = parent(path)
		if _, exists := m.present[path]; exists {
			break
		}
		d, err := m.dst.read(ctx, path, false)
		if err != nil && !isNodeError(err) {
			return nil, err
		}
		m.present[path] = struct{}{}
		if err != nil || d != nil {
			break
		}
		s, err := m.src.read(ctx, path, m.o.ACL == ACLCopy)
		if err != nil && !isNodeError(err) {
			return nil, err
		}
		if s == nil || err != nil || client.IsMasked(s.acl) {
			break // the creation of the node itself will fail and report the problem
		}
		if s.ephemeral && !m.o.Ephemerals { // an etcd key with a lease
			s.data = nil
		}
		ch := creation(path, s, m.aclFor(s))
		ch.keepACL = true
		missing = append(missing, ch)
	}
	slices.Reverse(missing)
	return missing, nil
}
