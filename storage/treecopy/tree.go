package treecopy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"zebu/internal/client"
	"zebu/proto"
)

// Tree is a subtree in memory, such as an export. It has the nodes by their relative paths, and may
// omit parents.
type Tree map[string]Node

// Node is a node of a [Tree].
type Node struct {
	Data       []byte      // nil for null
	ACL        []proto.ACL // nil if it is unknown
	DefaultACL bool        // the ACL is only for a node that does not exist yet
	Counter    int32       // the next sequence number; 0 if the names of the children show it
	Ephemeral  bool
}

// NodeError is the error of one node.
type NodeError struct {
	Path string // absolute
	Err  error
}

func (e *NodeError) Error() string { return e.Path + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *NodeError) Unwrap() error { return e.Err }

// ReadOptions select what [Read] includes.
type ReadOptions struct{ ACLs, Ephemerals bool }

// Read reads a subtree, without the server's own nodes. It fails if it cannot read a node.
func Read(ctx context.Context, c *client.Client, root string, o ReadOptions) (Tree, error) {
	t, z := Tree{}, borrowZK(c, root)
	err := newMirror(Options{}).walk(ctx, z, []string{"/"}, o.ACLs, func(v *visit) (bool, error) {
		if v.err == nil && v.dst == nil && v.path == "/" {
			v.err = proto.ErrNoNode
		}
		if v.err != nil {
			return false, &NodeError{join(root, v.path), v.err}
		}
		if n := v.dst; n != nil && (o.Ephemerals || !n.ephemeral) {
			t[v.path] = Node{Data: n.data, ACL: n.acl, Counter: n.counter, Ephemeral: n.ephemeral}
		}
		return true, nil
	})
	t.dropImpliedCounters()
	return t, err
}

// dropImpliedCounters clears the counters that creating the children restores. A counter stays if a
// child has a higher number, because it shows that this child is not sequential.
func (t Tree) dropImpliedCounters() {
	children, needed := map[string]int32{}, map[string]bool{}
	for path := range t {
		if up := parent(path); path != "/" {
			children[up]++
			number, ok := sequenceNumber(path)
			needed[up] = needed[up] || (ok && number >= t[up].Counter)
		}
	}
	for path, count := range children {
		if n, ok := t[path]; ok && n.Counter <= count && !needed[path] {
			n.Counter = 0
			t[path] = n
		}
	}
}

// treeSource is a [Tree] as a source. It also has the parents that the tree omits.
type treeSource map[string]*node

func newTreeSource(t Tree) treeSource {
	s := treeSource{"/": {acl: client.OpenACL(), implied: true}}
	for _, path := range slices.Sorted(maps.Keys(t)) {
		from, n := t[path], s.add(path)
		n.data, n.counter, n.ephemeral = from.Data, from.Counter, from.Ephemeral
		n.implied, n.defaultACL = false, from.DefaultACL || from.ACL == nil
		if from.ACL != nil {
			n.acl = from.ACL
		}
	}
	return s
}

// add returns the node at path. It adds the node and its parents if they are missing.
func (s treeSource) add(path string) *node {
	if s[path] == nil {
		up := s.add(parent(path))
		up.children = append(up.children, lastName(path))
		s[path] = &node{acl: client.OpenACL(), implied: true}
	}
	return s[path]
}

func (s treeSource) begin(context.Context) (int, error) { return len(s), nil }

func (s treeSource) read(_ context.Context, path string, _ bool) (*node, error) {
	return s[path], nil
}

func (s treeSource) counter(_ context.Context, path string) (int32, error) {
	if n := s[path]; n != nil {
		return n.counter, nil
	}
	return 0, nil
}

func (s treeSource) reserved(string) bool { return false }

func (s treeSource) close() {}

// PlanOptions configure a [Plan].
type PlanOptions struct {
	Compare bool // the plan only lists all differences, and is not applied
	Delete  bool
	DryRun  bool
	// CounterSteps is as in [Options].
	CounterSteps int
	// Unconfirmed, if set, is called with the number of changes in a request that got no response.
	Unconfirmed func(changes int)
}

// Plan has the changes that make a live subtree equal to a [Tree].
type Plan struct {
	m       *Mirror
	changes []change
	err     error // the first failure of a node
}

// NewPlan compares the subtree at root with t. It changes nothing, and fails if it finds a node
// that cannot be written.
func NewPlan(
	ctx context.Context, c *client.Client, root string, t Tree, o PlanOptions,
) (*Plan, error) {
	p := &Plan{}
	p.m = newMirror(Options{
		Source:       Location{Root: "/"},
		Destination:  Location{Root: root},
		ACL:          ACLCopy,
		Ephemerals:   true,
		Delete:       o.Delete,
		DryRun:       o.DryRun,
		CounterSteps: o.CounterSteps,
		Warn: func(path string, err error) {
			if p.err == nil {
				p.err = &NodeError{join(root, path), err}
			}
		},
	})
	src, z := newTreeSource(t), borrowZK(c, root)
	z.unconfirmed = o.Unconfirmed
	p.m.src, p.m.dst, p.m.verify, p.m.collected = src, z, o.Compare, p
	if err := p.m.compareAll(ctx); err != nil {
		return nil, err
	}
	if len(t) == 0 { // there is nothing to put below the root
		p.changes = slices.DeleteFunc(p.changes, func(c change) bool { return c.kind == create })
	}
	if len(t) == 0 && o.Compare { // and no node implies the root
		n, err := z.read(ctx, "/", false)
		if err != nil {
			return nil, err
		}
		if n != nil && !n.ephemeral {
			p.changes = append(p.changes, change{kind: remove, path: "/"})
		}
	}
	slices.SortStableFunc(p.changes, compareChanges)
	for i := 1; i < len(p.changes); i++ {
		p.changes[i-1].continued = p.changes[i-1].path == p.changes[i].path
	}
	if p.err == nil && !o.Compare {
		p.err = p.inheritACLs(ctx, src, z)
	}
	return p, p.err
}

// Steps returns one step per node that differs: create, set, acl or delete. Paths are relative.
func (p *Plan) Steps() (steps []Step) {
	for i := range p.changes {
		if ch := &p.changes[i]; !ch.continued {
			steps = append(steps, Step{stepNames[ch.kind][0], ch.path})
		}
	}
	return steps
}

// Nodes returns the number of nodes in the tree, including the parents that it omits.
func (p *Plan) Nodes() int { return int(p.m.count.total.Load()) }

// Progress returns the counts. Differing counts the existing nodes that lack their default ACL.
func (p *Plan) Progress() Progress { return p.m.Progress() }

// Apply makes the changes, and calls done for each step that the server has acknowledged. It stops
// at the first failure, and never overwrites a node that has changed since the comparison.
func (p *Plan) Apply(ctx context.Context, done func(Step) error) error {
	root := p.m.o.Destination.Root
	report := func(ch *change, err error) error {
		if errors.Is(err, proto.ErrConnectionLoss) {
			err = &RequestError{ch.size(), err}
		}
		if err != nil {
			return &NodeError{join(root, ch.path), err}
		}
		if ch.continued {
			return nil
		}
		return done(Step{stepNames[ch.kind][0], ch.path})
	}
	if p.m.o.DryRun {
		p.m.report(p.changes)
		for _, s := range p.Steps() {
			if err := done(s); err != nil {
				return err
			}
		}
		return nil
	}
	if len(p.changes) > 0 && p.changes[0].path == "/" && p.changes[0].kind == create {
		if err := p.m.dst.prepare(ctx); err != nil {
			return err
		}
	}
	return p.m.dst.write(ctx, p.changes, report)
}

// AdvanceCounters advances the sequence counters. It must follow [Plan.Apply].
func (p *Plan) AdvanceCounters(ctx context.Context) error {
	if err := p.m.advanceCounters(ctx); err != nil {
		return fmt.Errorf("advance the sequence counters: %w", err)
	}
	return p.err
}

// RequestError reports that the connection broke at each attempt to send a change.
type RequestError struct {
	Size int // in bytes, roughly
	error
}

// Unwrap returns the cause.
func (e *RequestError) Unwrap() error { return e.error }
