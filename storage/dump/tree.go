package dump

import (
	"cmp"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage"
)

// sizedNode is a node of a snapshot with the size of its subtree.
type sizedNode struct {
	path     string
	children []*sizedNode
	nodes    int   // number of nodes in the subtree, including this one
	bytes    int64 // size of the data in the subtree
	hash     uint64
}

// sizedTree maps the paths of a snapshot to its nodes. The root's path is "". Parents must be added
// before their children.
type sizedTree struct {
	storage.NopBuilder
	nodes map[string]*sizedNode
	seed  maphash.Seed
}

func readTree(file string, seed maphash.Seed) (*sizedTree, error) {
	t := &sizedTree{nodes: map[string]*sizedNode{}, seed: seed}
	_, err := readSnapshot(file, t)
	return t, err
}

// AddNode implements [storage.Builder]. It adds the node's size to all its ancestors.
func (t *sizedTree) AddNode(path string, data []byte, _ int64, _ *proto.StatPersisted) error {
	n := &sizedNode{path: strings.Clone(path), hash: maphash.Bytes(t.seed, data)}
	t.nodes[n.path] = n
	if parent := t.nodes[parentPath(path)]; parent != n {
		if parent == nil {
			return fmt.Errorf("node %q has no parent", path)
		}
		parent.children = append(parent.children, n)
	}
	for above := path; ; above = parentPath(above) {
		sum := t.nodes[above]
		sum.nodes++
		sum.bytes += int64(len(data))
		if above == "" {
			return nil
		}
	}
}

func parentPath(path string) string { return path[:max(0, strings.LastIndexByte(path, '/'))] }

// SnapshotSummary prints the size of each subtree below path, down to depth levels; 0 means all.
func SnapshotSummary(w ui.Results, file, path string, depth int) error {
	t, err := readTree(file, maphash.MakeSeed())
	if err != nil {
		return err
	}
	n := t.nodes[strings.TrimSuffix(path, "/")]
	if n == nil {
		return fmt.Errorf("%s: node %s does not exist", file, ui.Word(path))
	}
	if err := n.writeSummary(w, 0, depth); err != nil {
		return err
	}
	return w.Print(nil, "\n")
}

// writeSummary prints a node and its descendants, down to the given depth.
func (n *sizedNode) writeSummary(w ui.Results, level, depth int) error {
	tooDeep := depth > 0 && level > depth
	if len(n.children) == 0 || tooDeep {
		return nil
	}
	indent, path := strings.Repeat("--", level), cmp.Or(n.path, "/")
	text := fmt.Sprintf("%s %s\n%s   children: %d\n%s   data: %d\n",
		indent, ui.Word(path), indent, n.nodes-1, indent, n.bytes)
	err := w.Print(ui.Object{"path": path, "descendants": n.nodes - 1, "bytes": n.bytes}, text)
	if err != nil {
		return err
	}
	slices.SortFunc(n.children, func(x, y *sizedNode) int {
		return strings.Compare(x.path, y.path)
	})
	for _, child := range n.children {
		if err := child.writeSummary(w, level+1, depth); err != nil {
			return err
		}
	}
	return nil
}

// CompareSnapshots prints the differences between two snapshots. It leaves out those of at most
// that many bytes and nodes.
func CompareSnapshots(w ui.Results, leftFile, rightFile string, bytes int64, nodes int) error {
	seed := maphash.MakeSeed()
	left, err := readTree(leftFile, seed)
	if err != nil {
		return err
	}
	right, err := readTree(rightFile, seed)
	if err != nil {
		return err
	}
	return compareTrees(w, left, right, bytes, nodes)
}

func compareTrees(w ui.Results, left, right *sizedTree, bytes int64, nodes int) error {
	all := maps.Clone(left.nodes)
	maps.Copy(all, right.nodes)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		l, r := left.nodes[path], right.nodes[path]
		more, moreBytes := sizeDifference(l, r)
		var kind, text string
		switch {
		case max(more, -more) <= nodes && max(moreBytes, -moreBytes) <= bytes:
			if l == nil || r == nil || l.hash == r.hash || bytes != 0 {
				continue
			}
			kind, text = "data", "other data"
		case l == nil:
			kind = "onlyRight"
			text = fmt.Sprintf("only in the right one, nodes %d, bytes %d", more, moreBytes)
		case r == nil:
			kind = "onlyLeft"
			text = fmt.Sprintf("only in the left one, nodes %d, bytes %d", -more, -moreBytes)
		default:
			kind, text = "size", fmt.Sprintf("nodes %+d, bytes %+d", more, moreBytes)
		}
		path = cmp.Or(path, "/")
		result := ui.Object{"path": path, "difference": kind, "nodes": more, "bytes": moreBytes}
		if err := w.Print(result, ui.Word(path)+": "+text+"\n"); err != nil {
			return err
		}
	}
	return nil
}

// sizeDifference returns how much larger the right node is. Either node may be nil.
func sizeDifference(l, r *sizedNode) (nodes int, bytes int64) {
	if r != nil {
		nodes, bytes = r.nodes, r.bytes
	}
	if l != nil {
		nodes, bytes = nodes-l.nodes, bytes-l.bytes
	}
	return nodes, bytes
}
