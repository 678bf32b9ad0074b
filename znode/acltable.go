package znode

import (
	"hash/crc32"

	"zebu/proto"
)

// Fixed indexes in aclTable.entries.
const (
	aclOpen          uint32 = 0 // world:anyone with all permissions; its id in snapshots is -1
	aclNoPermissions uint32 = 1 // replaces an id that the snapshot does not define
)

var (
	openACL     = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	readOnlyACL = []proto.ACL{{Perms: proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	// noPermissionsACL replaces a list that a snapshot refers to but does not contain. It denies
	// access to all except super users, whereas a null list would allow everything. The replacement
	// is itself written to later snapshots.
	noPermissionsACL = []proto.ACL{{Perms: 0, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
)

// aclTable stores each distinct access control list once and counts the nodes that use it. Lists
// never change, so callers can keep them.
type aclTable struct {
	entries []aclEntry
	numbers map[string]uint32 // index of a list by its encoding
	free    []uint32          // indexes to reuse
	key     []byte            // buffer for an encoding
	digest  uint64            // the sum of the lists' checksums, once for each reference
}

type aclEntry struct {
	list []proto.ACL
	refs int
	sum  uint32 // the checksum of its encoding
}

func newACLTable() aclTable {
	a := aclTable{numbers: map[string]uint32{}}
	for _, l := range [][]proto.ACL{aclOpen: openACL, aclNoPermissions: noPermissionsACL} {
		a.acquire(l) // never released
	}
	return a
}

// lookup returns the index of l if the table contains it. It leaves the encoding of l in a.key.
func (a *aclTable) lookup(l []proto.ACL) (id uint32, ok bool) {
	a.key = a.key[:0]
	for i := range l {
		a.key = l[i].Append(a.key)
	}
	id, ok = a.numbers[string(a.key)]
	return id, ok
}

// clone returns a list equal to l that never changes.
func (a *aclTable) clone(l []proto.ACL) []proto.ACL {
	if id, ok := a.lookup(l); ok {
		return a.entries[id].list
	}
	return cloneACL(l)
}

// acquire adds a reference to list l and returns its index. A null list counts as openACL.
func (a *aclTable) acquire(l []proto.ACL) uint32 {
	if l == nil {
		l = openACL
	}
	id, ok := a.lookup(l)
	if !ok {
		if n := len(a.free); n > 0 {
			id, a.free = a.free[n-1], a.free[:n-1]
		} else {
			id = uint32(len(a.entries))
			a.entries = append(a.entries, aclEntry{})
		}
		a.numbers[string(a.key)] = id
		a.entries[id] = aclEntry{list: cloneACL(l), sum: crc32.ChecksumIEEE(a.key)}
	}
	a.retain(id)
	return id
}

// retain adds a reference to a list of the table.
func (a *aclTable) retain(id uint32) {
	e := &a.entries[id]
	e.refs++
	a.digest += uint64(e.sum)
}

// release drops a reference to a list, and removes the list after the last one.
func (a *aclTable) release(id uint32) {
	e := &a.entries[id]
	e.refs--
	a.digest -= uint64(e.sum)
	if e.refs > 0 {
		return
	}
	a.lookup(e.list)
	delete(a.numbers, string(a.key))
	*e = aclEntry{}
	a.free = append(a.free, id)
}

func cloneACL(l []proto.ACL) []proto.ACL {
	c := make([]proto.ACL, len(l))
	n := 0
	for i := range l {
		n += len(l[i].ID.Scheme) + len(l[i].ID.ID)
	}
	b := make([]byte, 0, n)
	for i := range l {
		b = append(append(b, l[i].ID.Scheme...), l[i].ID.ID...)
	}
	s := string(b)
	for i := range l {
		k := len(l[i].ID.Scheme)
		id := proto.ID{Scheme: s[:k], ID: s[k : k+len(l[i].ID.ID)]}
		c[i] = proto.ACL{Perms: l[i].Perms, ID: id}
		s = s[k+len(l[i].ID.ID):]
	}
	return c
}
