package clients

import (
	"runtime"
	"strings"
	"sync"
	"weak"

	"zebu/proto"
	"zebu/replica"
	"zebu/znode"
)

// sharedLists encodes each version of a large list of children once for all its readers. It holds
// the lists weakly, so it needs no size limit: the garbage collector frees a list that is in no
// outbox.
type sharedLists struct {
	mu    sync.Mutex
	parts map[listVersion]weak.Pointer[replica.SharedPart]
}

// listVersion identifies the children of a node at one time. Each creation or deletion of a child
// changes it, so nothing has to be invalidated.
type listVersion struct {
	tree            *znode.Tree // zxids can repeat after the state has been replaced
	path            string
	czxid, pzxid    proto.Zxid
	cversion, count int32
}

// Share returns the encoded children of n. The caller holds the state lock.
func (l *sharedLists) Share(tree *znode.Tree, path string, n *znode.Node) *replica.SharedPart {
	part, isNew := l.find(tree, path, n, func() func() []byte {
		return func() []byte { return encodeChildren(tree, n) }
	})
	if isNew {
		part.Bytes() // before the tree can change
	}
	return part
}

// shareLazily is like Share, but leaves the encoding to the first user of the result. The caller
// holds the state lock for writing.
func (l *sharedLists) shareLazily(
	tree *znode.Tree, path string, n *znode.Node,
) *replica.SharedPart {
	part, _ := l.find(tree, path, n, func() func() []byte {
		list := tree.ChildList(n)
		return func() []byte { return list.Append(nil) }
	})
	return part
}

// find returns the part for the current children of n. It calls newEncoder if there is none yet.
func (l *sharedLists) find(
	tree *znode.Tree, path string, n *znode.Node, newEncoder func() func() []byte,
) (part *replica.SharedPart, isNew bool) {
	var stat proto.Stat
	tree.Stat(n, &stat)
	version := listVersion{tree, path, stat.Czxid, stat.Pzxid, stat.Cversion, stat.NumChildren}
	l.mu.Lock()
	defer l.mu.Unlock()
	if part := l.parts[version].Value(); part != nil {
		return part, false
	}
	if l.parts == nil {
		l.parts = map[listVersion]weak.Pointer[replica.SharedPart]{}
	}
	version.path = strings.Clone(path) // it points into the request
	part = &replica.SharedPart{Bytes: sync.OnceValue(newEncoder())}
	l.parts[version] = weak.Make(part)
	runtime.AddCleanup(part, l.forget, version)
	return part, true
}

func (l *sharedLists) forget(version listVersion) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.parts[version].Value() == nil {
		delete(l.parts, version)
	}
}

func encodeChildren(tree *znode.Tree, n *znode.Node) []byte {
	size := 4
	for child := range tree.Children(n) {
		size += 4 + len(child.Name())
	}
	return tree.AppendChildren(make([]byte, 0, size), n)
}
