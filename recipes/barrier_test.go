package recipes

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

func TestBarrier(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, p := testContext(t), uniquePath(t)
		b := NewBarrier(c, p)
		require.NoError(t, b.Wait(ctx))
		require.NoError(t, b.Set(ctx))
		passed := make(chan error, 1)
		go func() { passed <- b.Wait(ctx) }()
		other := client(t)
		select {
		case err := <-passed:
			t.Fatalf("passed a barrier that is up: %v", err)
		default:
		}
		require.NoError(t, NewBarrier(other, p).Remove(ctx))
		require.NoError(t, receive(t, passed, "the barrier to open"))
		require.NoError(t, b.Remove(ctx))
	})
}

func TestDoubleBarrier(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	const members = 4
	entered, left := make(chan error, members), make(chan error, members)
	goOn := make(chan struct{})
	for i := range members {
		b := NewDoubleBarrier(client(t), dir, members)
		go func() {
			entered <- b.Enter(ctx)
			<-goOn
			left <- b.Leave(ctx)
		}()
		if i == members-2 {
			awaitChildCount(t, client(t), dir, members-1)
			select {
			case err := <-entered:
				t.Fatalf("entered alone: %v", err)
			default:
			}
		}
	}
	for range members {
		require.NoError(t, receive(t, entered, "all to enter"))
	}
	close(goOn)
	for range members {
		require.NoError(t, receive(t, left, "all to leave"))
	}
	awaitNoChildren(t, client(t), dir)
}

func TestDoubleBarrierEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, dir := testContext(t), uniquePath(t)
		b := NewDoubleBarrier(c, dir, 1)
		if err := b.Enter(ctx); err != nil && !errors.Is(err, ErrLost) {
			t.Errorf("got %v, want nil or ErrLost", err)
		}
		if err := b.Leave(ctx); err != nil && !errors.Is(err, ErrLost) {
			t.Errorf("got %v, want nil or ErrLost", err)
		}
		awaitNoChildren(t, client(t), dir)
	})
}
