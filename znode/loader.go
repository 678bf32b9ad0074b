package znode

import (
	"errors"
	"fmt"
	"strings"

	"zebu/proto"
)

// Loader builds a tree from a snapshot. It copies its arguments.
type Loader struct {
	t    *Tree
	acls map[int64]uint32

	// The parent of the previous node. In a snapshot, siblings without children follow one another.
	parentPath string
	parent     uint32
	// unindexed has the last nodes. They enter the index together, so that the processor waits for
	// all their slots at once; see [Tree.Prefetch].
	unindexed []lookup
}

// NewLoader returns a loader with an empty tree.
func NewLoader(opts Options) *Loader { return &Loader{t: newEmpty(opts), acls: map[int64]uint32{}} }

var (
	errNoParent  = errors.New("its parent is missing")
	errDuplicate = errors.New("it already exists")
	errNullACL   = errors.New("null access control list")
	errNoRoot    = errors.New("no root node")
)

// Tree returns the tree loaded so far. Only its size may be used.
func (l *Loader) Tree() *Tree { return l.t }

// AddACL defines the access control list that nodes of the snapshot refer to by id.
func (l *Loader) AddACL(id int64, acl []proto.ACL) error {
	if acl == nil {
		return fmt.Errorf("load ACL %d: %w", id, errNullACL)
	}
	if old, ok := l.acls[id]; ok {
		l.t.acls.release(old)
	}
	l.acls[id] = l.t.acls.acquire(acl)
	return nil
}

// AddNode adds a node. Its parent must have been added before. path is "" for the root, and nil
// data means null. If the node already exists, a later call or Finish may return the error.
//
// If AddACL has not defined aclID, only super users can access the node. This happens in a fuzzy
// snapshot, and replaying the log that belongs to the snapshot repairs it.
func (l *Loader) AddNode(path string, data []byte, aclID int64, st *proto.StatPersisted) error {
	parent, name := uint32(0), ""
	if path != "" {
		if !canSplit(path) {
			return fmt.Errorf("load node %q: %w", path, errTxnPath)
		}
		var parentPath string
		parentPath, name = split(path)
		if l.parent == 0 || l.parentPath != parentPath {
			if err := l.indexNodes(); err != nil {
				return err
			}
			l.parent = l.t.resolve(parentPath)
			if l.parent == 0 {
				return fmt.Errorf("load node %q: %w", path, errNoParent)
			}
			l.parentPath = strings.Clone(parentPath)
		}
		parent = l.parent
	}
	if path == "" && l.t.count > 0 {
		return fmt.Errorf("load node %q: %w", path, errDuplicate)
	}
	acl, ok := l.acls[aclID]
	switch {
	case aclID == -1:
		acl = aclOpen
	case !ok:
		acl = aclNoPermissions
	}
	l.t.acls.retain(acl)
	m := meta{
		czxid:    st.Czxid,
		mzxid:    st.Mzxid,
		pzxid:    st.Pzxid,
		ctime:    st.Ctime,
		mtime:    st.Mtime,
		owner:    st.EphemeralOwner,
		version:  st.Version,
		cversion: st.Cversion,
		aversion: st.Aversion,
	}
	if idx := l.t.insertWithoutIndex(parent, name, path, data, acl, &m); idx != root {
		l.unindexed = append(l.unindexed, lookup{node: idx, hash: l.t.hashOf(idx)})
	}
	if len(l.unindexed) < PrefetchSize {
		return nil
	}
	return l.indexNodes()
}

func (l *Loader) indexNodes() error {
	l.t.index.prefetchSlots(l.unindexed)
	for _, added := range l.unindexed {
		if n := l.t.node(added.node); l.t.find(n.parent, n.Name()) != 0 {
			return fmt.Errorf("load node %q: %w", l.t.pathOf(added.node), errDuplicate)
		}
		l.t.indexAdd(added.node)
	}
	l.unindexed = l.unindexed[:0]
	return nil
}

// Finish returns the complete tree, with z as its last transaction. It adds reserved nodes that the
// snapshot lacks, drops unused access control lists and computes the quotas' usage. The loader must
// not be used afterwards.
func (l *Loader) Finish(z proto.Zxid) (*Tree, error) {
	if l.t.count == 0 {
		return nil, fmt.Errorf("load snapshot: %w", errNoRoot)
	}
	if err := l.indexNodes(); err != nil {
		return nil, err
	}
	for _, acl := range l.acls {
		l.t.acls.release(acl)
	}
	l.t.addReserved()
	l.t.quotaSetup()
	l.t.last = z
	return l.t, nil
}
