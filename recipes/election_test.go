package recipes

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

func TestElectionRun(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		ctx, dir := testContext(t), uniquePath(t)
		observer := NewElection(client(t), dir, ElectionOptions{Layout: layout})
		leaders := make(chan Leader, 10)
		go func() {
			// Ends with the test.
			_ = observer.Observe(ctx, func(l Leader) error { leaders <- l; return nil })
		}()
		l := receive(t, leaders, "the state before")
		assert.Empty(t, l.ID)
		assert.Zero(t, l.Token)
		fa := newFaults(-1, requestLost)
		a, b := NewElection(faultyClient(t, fa), dir, ElectionOptions{layout, "a"}), NewElection(client(t), dir, ElectionOptions{layout, "b"})
		terms, ended := make(chan int64, 10), make(chan error, 1)
		runA, stopA := context.WithCancel(ctx)
		go func() {
			ended <- a.Run(runA, func(ctx context.Context, token int64) error {
				terms <- token
				<-ctx.Done()
				return context.Cause(ctx)
			})
		}()
		first := receive(t, terms, "a to lead")
		if l := receive(t, leaders, "the observer to see a"); l != (Leader{"a", first}) {
			t.Errorf("%+v leads, expected a with %d", l, first)
		}
		bLeads := make(chan *Lease, 1)
		go func() {
			if l, err := b.Campaign(ctx); err == nil {
				bLeads <- l
			}
		}()
		awaitChildCount(t, client(t), dir, 2)
		fa.expire(t) // a notices it and joins again, behind b
		second := receive(t, bLeads, "b to lead")
		if l := receive(t, leaders, "the observer to see b"); l != (Leader{"b", second.Token()}) {
			t.Errorf("%+v leads, expected b", l)
		}
		awaitChildCount(t, client(t), dir, 2)
		all, err := observer.Candidates(ctx)
		require.NoError(t, err)
		require.Len(t, all, 2)
		assert.Equal(t, "b", all[0].ID)
		assert.Equal(t, "a", all[1].ID)
		require.NoError(t, second.Release(ctx))
		third := receive(t, terms, "a to lead again")
		assert.Greater(t, third, second.Token())
		assert.Greater(t, second.Token(), first)
		stopA()
		assert.ErrorIs(t, receive(t, ended, "Run to end"), context.Canceled)
		awaitNoChildren(t, client(t), dir)
	}
}

func TestElectionRunReturnsWhatLeadDoes(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	failure := errors.New("failure")
	c := client(t)
	err := NewElection(c, dir, ElectionOptions{}).Run(ctx, func(context.Context, int64) error { return failure })
	assert.ErrorIs(t, err, failure)
	awaitNoChildren(t, c, dir)
}

func TestElectionEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, dir := testContext(t), uniquePath(t)
		terms := 0
		require.NoError(t, NewElection(c, dir, ElectionOptions{ID: "x"}).Run(ctx, func(ctx context.Context, _ int64) error {
			terms++
			return nil
		}))
		assert.NotZero(t, terms, "never led")
		awaitNoChildren(t, client(t), dir)
	})
}
