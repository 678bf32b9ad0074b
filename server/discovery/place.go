package discovery

import (
	"slices"
	"strings"

	"zebu/proto"
	"zebu/recipes"
	"zebu/znode"
)

// place is the cached subtree of a [Place]. Only the updater uses it.
type place struct {
	Place
	layout layout
	number int
	root   *entry // nil if the znode does not exist, or if reading it needs an identity
	// absentIndex is the index of services that are not registered here. It grows when a service is
	// added or removed.
	absentIndex proto.Zxid
}

// entry is a znode below a place.
type entry struct {
	role
	children map[string]*entry
	current  *Instance // nil if the znode is not an instance
	invalid  bool      // it should be an instance or a rule, but cannot be read
	// childRules has the children that are rules with an effect, by name.
	childRules map[string]*recipes.Rule

	// The fields below are for directories of instances.

	registered bool // the directory is in updater.serviceDirs

	index   proto.Zxid  // zxid of the last change of the children
	list    []*Instance // sorted
	added   []*Instance // the instances that are newer than list
	removed map[*Instance]struct{}
}

// nodeState is what has been read of a znode under the state lock. Its data belongs to the tree,
// which never changes it in place.
type nodeState struct {
	place        *place
	elems        []string // elements of the path below the place
	found        bool     // the znode exists, and reading it needs no identity
	mzxid, pzxid proto.Zxid
	data         []byte
	isParent     bool
	children     []byte // names as a Jute vector, if the directory was not known
}

// nameSize is the usual size of a name in a list of children: a UUID, and its length.
const nameSize = 40

// noIDs is a client without an identity.
var noIDs []proto.ID

// relativePath returns the elements of path below the place. If the path is an ancestor of the
// place, the result is empty, because a missing place has the index of its ancestor.
func (p *place) relativePath(path string) (elems []string, ok bool) {
	switch {
	case path == p.Path || path == "/" || strings.HasPrefix(p.Path, path+"/"):
		return nil, true
	case strings.HasPrefix(path, p.Path+"/"):
		return strings.Split(path[len(p.Path)+1:], "/"), true
	}
	return nil, false
}

// read reads a znode. It returns false if the layout ignores the znode, or if its parent is not
// cached.
func (p *place) read(t *znode.Tree, elems []string) (r nodeState, ok bool) {
	if len(elems) > 0 && p.find(elems[:len(elems)-1]) == nil {
		return r, false // it is read when its parent is known
	}
	role := p.layout.role(p.Path, elems)
	if !role.instance && !role.rule && !role.directory() {
		return r, false
	}
	r = nodeState{place: p, elems: elems}
	n := t.Lookup(p.Path + strings.Join(append([]string{""}, elems...), "/"))
	if n == nil || !t.Permits(t.ACL(n), proto.PermRead, noIDs) {
		if len(elems) == 0 {
			r.pzxid = existingAncestor(t, p.Path).Pzxid()
		}
		return r, true
	}
	r.found, r.mzxid, r.pzxid, r.isParent = true, n.Mzxid(), n.Pzxid(), n.NumChildren() > 0
	if role.instance || role.rule {
		r.data = n.Data()
	}
	if known := p.find(elems); role.directory() && (known == nil || known.children == nil) {
		r.children = t.AppendChildren(make([]byte, 0, nameSize*(1+n.NumChildren())), n)
	}
	return r, true
}

// existingAncestor returns the znode at path, or the nearest ancestor that exists.
func existingAncestor(t *znode.Tree, path string) *znode.Node {
	for {
		if n := t.Lookup(path); n != nil {
			return n
		}
		path = path[:strings.LastIndexByte(path, '/')]
	}
}

// find returns the entry of a znode, or nil.
func (p *place) find(elems []string) *entry {
	e := p.root
	for _, name := range elems {
		if e == nil {
			return nil
		}
		e = e.children[name]
	}
	return e
}

// replaceInstance records a change in a directory. old is nil for a new instance, and current is
// nil for a removed one.
func (e *entry) replaceInstance(old, current *Instance) {
	if old != nil {
		if i := slices.Index(e.added, old); i >= 0 {
			e.added = slices.Delete(e.added, i, i+1)
		} else {
			if e.removed == nil {
				e.removed = map[*Instance]struct{}{}
			}
			e.removed[old] = struct{}{}
		}
	}
	if current != nil {
		e.added = append(e.added, current)
	}
}

// maxIncrementalChanges is the number of changes up to which the method instances updates the
// sorted list one by one. With more changes, it sorts the list again.
const maxIncrementalChanges = 16

// instances returns the sorted instances of a directory. It never changes a slice that it has
// returned.
func (e *entry) instances() []*Instance {
	if len(e.added)+len(e.removed) == 0 {
		return e.list
	}
	if len(e.added)+len(e.removed) <= maxIncrementalChanges {
		e.list = slices.Clone(e.list)
		for gone := range e.removed {
			i, _ := slices.BinarySearchFunc(e.list, gone, (*Instance).compare)
			i += slices.Index(e.list[i:], gone) // several can be equal
			e.list = slices.Delete(e.list, i, i+1)
		}
		for _, added := range e.added {
			i, _ := slices.BinarySearchFunc(e.list, added, (*Instance).compare)
			e.list = slices.Insert(e.list, i, added)
		}
	} else {
		list := slices.DeleteFunc(slices.Concat(e.list, e.added), func(i *Instance) bool {
			_, gone := e.removed[i]
			return gone
		})
		slices.SortFunc(list, (*Instance).compare)
		e.list = list
	}
	e.added, e.removed = nil, nil
	return e.list
}

// isLeaf reports whether a znode describes an instance or a rule. Where the layout also allows a
// directory, it must have data and no children.
func (n *nodeState) isLeaf(role role) bool {
	hasOnlyData := !n.isParent && len(n.data) > 0
	return (role.instance || role.rule) && (!role.directory() || hasOnlyData)
}

// decode returns the instance that a znode in a directory describes, or nil.
func (n *nodeState) decode(role role, dir *entry) (*Instance, error) {
	if !n.isLeaf(role) {
		return nil, nil
	}
	return n.place.layout.decode(dir.service, n.elems[len(n.elems)-1], n.data)
}
