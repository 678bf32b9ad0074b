package treecopy

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

var errPlanLost = errors.New("the cluster is lost")

// planStore is a tree that ignores writes. Its calls, such as "read /a", return the errors in fails.
type planStore struct {
	store
	tree  treeSource
	fails map[string]error
}

func (s *planStore) begin(context.Context) (int, error) { return -1, s.fails["begin"] }
func (s *planStore) prepare(context.Context) error      { return s.fails["prepare"] }
func (s *planStore) reserved(string) bool               { return false }
func (s *planStore) accepts(string) bool                { return true }

func (s *planStore) counter(context.Context, string) (int32, error) { return 0, s.fails["counter"] }

func (s *planStore) write(context.Context, []change, outcome) error { return s.fails["write"] }

func (s *planStore) read(_ context.Context, path string, _ bool) (*node, error) {
	if err := s.fails["read "+path]; err != nil {
		return nil, err
	}
	return s.tree[path], nil
}

func planMirror(t *testing.T, o Options, from, to Tree) (m *Mirror, src, dst *planStore) {
	o.Source.Root, o.Destination.Root, o.ACL = "/s", "/d", ACLCopy
	src = &planStore{tree: newTreeSource(from), fails: map[string]error{}}
	dst = &planStore{tree: newTreeSource(to), fails: map[string]error{}}
	f, err := newFilter(o.Include, o.Exclude)
	require.NoError(t, err)
	m = newMirror(o)
	m.src, m.dst, m.filter = src, dst, f
	return m, src, dst
}

func TestPassFailsIfAnyCallFails(t *testing.T) {
	for _, call := range []string{"begin", "read /", "prepare", "read /extra", "write", "counter"} {
		m, _, dst := planMirror(t, Options{Delete: true}, Tree{"/": {Counter: 5}}, Tree{"/extra": {}})
		dst.fails[call] = errPlanLost
		assert.ErrorIs(t, m.pass(t.Context()), errPlanLost, call)
	}
}

func TestFailedPassWaitsForItsWrites(t *testing.T) {
	nodes := Tree{}
	for i := range batchNodes + 1 {
		nodes[fmt.Sprintf("/%04d", i)] = Node{}
	}
	m, src, dst := planMirror(t, Options{}, nodes, nil)
	src.fails["read /0000"], dst.fails["write"] = errPlanLost, proto.ErrConnectionLoss
	err := m.pass(t.Context())
	assert.ErrorIs(t, err, errPlanLost)
	assert.ErrorIs(t, err, proto.ErrConnectionLoss)
}

func TestOnlyAParentThatIsKnownToBeMissingIsCreated(t *testing.T) {
	m, src, dst := planMirror(t, Options{}, Tree{"/a/b": {}}, nil)
	missing, err := m.createParents(t.Context(), "/a/b")
	require.NoError(t, err)
	require.Len(t, missing, 1)
	assert.True(t, missing[0].keepACL, "a client may create it first")

	for _, end := range []*planStore{src, dst} {
		for cause, want := range map[error]error{
			&nodeError{proto.ErrNoAuth}: nil,
			errPlanLost:                 errPlanLost,
		} {
			clear(m.present)
			end.fails["read /a"] = cause
			missing, err := m.createParents(t.Context(), "/a/b")
			assert.Equal(t, want, err)
			assert.Empty(t, missing)
		}
		clear(end.fails)
	}
}

func TestLastComparisonFindsCopiedNodeBelowOneThatIsNotCopied(t *testing.T) {
	for _, o := range []Options{{Include: []string{"/p/a"}}, {Destination: Location{Etcd: true}}} {
		m, _, _ := planMirror(t, o, nil, Tree{"/p/a": {}, "/p/own": {}})
		m.verify, m.known = true, map[string]bool{"/p/a": true}
		found, err := m.planExtraSubtrees(t.Context(), []string{"/p"})
		require.NoError(t, err)
		assert.Equal(t, []change{{kind: remove, path: "/p/a"}}, found)
	}
}

func TestExtraNodeMayBeDeletedMeanwhile(t *testing.T) {
	m, _, _ := planMirror(t, Options{Delete: true}, nil, nil)
	found, err := m.planExtraSubtrees(t.Context(), []string{"/gone"})
	assert.NoError(t, err)
	assert.Empty(t, found)
}

func TestInterruptedCopyStartsNoLongAdvance(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	m := newMirror(Options{})
	require.True(t, m.longAdvances.TryAcquire(counterRequests))
	_, err := m.takeSteps(ctx, parents{}, batchOps)
	assert.ErrorIs(t, err, context.Canceled)
}
