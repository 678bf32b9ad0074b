package clients

import (
	"runtime"
	"strings"
	"sync"
	"weak"

	"zebu/proto"
	"zebu/znode"
)

// sharedLists encodes each version of a large list of children once for all its readers. It holds
// the lists weakly, so it needs no size limit: the garbage collector frees a list that is in no
// outbox.
type sharedLists struct {
	mu    sync.Mutex
	lists map[listVersion]weak.Pointer[encodedList]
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
func (l *sharedLists) Share(tree *znode.Tree, path string, n *znode.Node) func() [][]byte {
	list, isNew := l.find(tree, path, n, func() listEncoder {
		return func(dst []byte) []byte { return tree.AppendChildren(dst, n) }
	})
	if isNew {
		list.get() // before the tree can change
	}
	return list.get
}

// shareLazily is like Share, but leaves the encoding to the first user of the result. The caller
// holds the state lock for writing.
func (l *sharedLists) shareLazily(tree *znode.Tree, path string, n *znode.Node) *encodedList {
	list, _ := l.find(tree, path, n, func() listEncoder { return tree.ChildList(n).Append })
	return list
}

// find returns the list for the current children of n. It calls newEncoder if there is none yet.
func (l *sharedLists) find(
	tree *znode.Tree, path string, n *znode.Node, newEncoder func() listEncoder,
) (list *encodedList, isNew bool) {
	var stat proto.Stat
	tree.Stat(n, &stat)
	version := listVersion{tree, path, stat.Czxid, stat.Pzxid, stat.Cversion, stat.NumChildren}
	l.mu.Lock()
	defer l.mu.Unlock()
	if list := l.lists[version].Value(); list != nil {
		return list, false
	}
	if l.lists == nil {
		l.lists = map[listVersion]weak.Pointer[encodedList]{}
	}
	version.path = strings.Clone(path) // it points into the request
	list = &encodedList{encode: newEncoder()}
	l.lists[version] = weak.Make(list)
	runtime.AddCleanup(list, l.forget, version)
	return list, true
}

func (l *sharedLists) forget(version listVersion) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lists[version].Value() == nil {
		delete(l.lists, version)
	}
}
