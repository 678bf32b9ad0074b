package main

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"zebu/internal/sys/terminal"
	"zebu/proto"
	"zebu/storage"
)

// sizedNode is a node of a snapshot with the size of its subtree.
type sizedNode struct {
	path     string
	children []*sizedNode
	nodes    int   // in the subtree, including this one
	bytes    int64 // of the data in the subtree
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

func newSnapshotSummaryCommand() *cobra.Command {
	depth := 0
	cmd := &cobra.Command{
		Use:   "summary FILE [PATH]",
		Short: "Print the size of each subtree of a snapshot",
		Long: `Print the number of nodes and bytes of data below each node that has children,
starting with PATH. The output is that of ZooKeeper's
zkSnapshotRecursiveSummaryToolkit.sh, sorted by name.`,
		Example: `  zebu snapshot summary /var/lib/zookeeper/version-2/snapshot.1c / --depth 2`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) > 2 {
				return &exitError{exitInvalid, usageError{cmd, errors.New("expected FILE [PATH]")}}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/"
			if len(args) == 2 {
				path = args[1]
			}
			t, err := readTree(args[0], maphash.MakeSeed())
			if err != nil {
				return err
			}
			n := t.nodes[strings.TrimSuffix(path, "/")]
			if n == nil {
				return fmt.Errorf("%s: node %s does not exist", args[0], printable(path))
			}
			var b strings.Builder
			n.writeSummary(&b, 0, depth)
			_, err = fmt.Fprintln(terminal.Writer(cmd.OutOrStdout()), b.String())
			return err
		},
	}
	cmd.Flags().IntVar(&depth, "depth", 0, "number of levels below PATH to print; 0 prints all")
	return cmd
}

// writeSummary prints a node and its descendants, down to the given depth.
func (n *sizedNode) writeSummary(b *strings.Builder, level, depth int) {
	if len(n.children) == 0 || depth > 0 && level > depth {
		return
	}
	indent, path := strings.Repeat("--", level), n.path
	if path == "" {
		path = "/"
	}
	fmt.Fprintf(b, "%s %s\n%s   children: %d\n%s   data: %d\n", indent, printable(path), indent, n.nodes-1, indent, n.bytes)
	slices.SortFunc(n.children, func(x, y *sizedNode) int { return strings.Compare(x.path, y.path) })
	for _, child := range n.children {
		child.writeSummary(b, level+1, depth)
	}
}

func newSnapshotCompareCommand() *cobra.Command {
	var bytes int64
	var nodes int
	cmd := &cobra.Command{
		Use:   "compare LEFT RIGHT",
		Short: "Print the differences between two snapshots",
		Long: `Print the nodes that only one snapshot has, the nodes whose data differs, and the
nodes whose subtrees differ in size. With --bytes or --nodes, print only larger
differences.`,
		Example: `  zebu snapshot compare snapshot.1c snapshot.2a0
  zebu snapshot compare snapshot.1c snapshot.2a0 --bytes 100000 --nodes 1000   # only large changes`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return &exitError{exitInvalid, usageError{cmd, fmt.Errorf("expected two files, got %d", len(args))}}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			seed := maphash.MakeSeed()
			left, err := readTree(args[0], seed)
			if err != nil {
				return err
			}
			right, err := readTree(args[1], seed)
			if err != nil {
				return err
			}
			return compareTrees(terminal.Writer(cmd.OutOrStdout()), left, right, bytes, nodes)
		},
	}
	cmd.Flags().Int64VarP(&bytes, "bytes", "b", 0,
		"omit differences of at most this many bytes, if --nodes omits them too")
	cmd.Flags().IntVarP(&nodes, "nodes", "n", 0,
		"omit differences of at most this many nodes, if --bytes omits them too")
	return cmd
}

func compareTrees(w io.Writer, left, right *sizedTree, bytes int64, nodes int) error {
	all := maps.Clone(left.nodes)
	maps.Copy(all, right.nodes)
	var b strings.Builder
	for _, path := range slices.Sorted(maps.Keys(all)) {
		l, r := left.nodes[path], right.nodes[path]
		name := printable(path)
		if path == "" {
			name = "/"
		}
		more, moreBytes := sizeDifference(l, r)
		switch {
		case max(more, -more) <= nodes && max(moreBytes, -moreBytes) <= bytes:
			if l != nil && r != nil && l.hash != r.hash && bytes == 0 {
				fmt.Fprintf(&b, "%s: other data\n", name)
			}
		case l == nil:
			fmt.Fprintf(&b, "%s: only in the right one, nodes %d, bytes %d\n", name, more, moreBytes)
		case r == nil:
			fmt.Fprintf(&b, "%s: only in the left one, nodes %d, bytes %d\n", name, -more, -moreBytes)
		default:
			fmt.Fprintf(&b, "%s: nodes %+d, bytes %+d\n", name, more, moreBytes)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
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
