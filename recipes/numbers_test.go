package recipes

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

func TestCounter(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		ctx, p := testContext(t), uniquePath(t)
		const adders, times = 4, 10
		var all sync.WaitGroup
		for range adders {
			n := NewCounter(client(t), p, layout)
			all.Go(func() {
				for range times {
					_, err := n.Add(ctx, 3)
					assert.NoError(t, err)
				}
			})
		}
		all.Wait()
		n := NewCounter(client(t), p, layout)
		v := must.Get(n.Value(ctx))(t)
		assert.EqualValues(t, adders*times*3, v)
		assert.False(t, must.Get(n.CompareAndSet(ctx, 1, 2))(t), "swapped another value")
		assert.True(t, must.Get(n.CompareAndSet(ctx, adders*times*3, -5))(t), "not swapped")
		require.NoError(t, n.Set(ctx, -7))
		assert.EqualValues(t, -6, must.Get(n.Add(ctx, 1))(t), "-7+1")
	}
}

// TestCounterEachStep checks that every change is made exactly once, or that the counter reports an
// unknown outcome.
func TestCounterEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, p := testContext(t), uniquePath(t)
		n, unknown, want := NewCounter(c, p, Curator), int64(0), int64(0)
		for range 2 {
			switch v, err := n.Add(ctx, 1); {
			case errors.Is(err, ErrUnknownOutcome):
				unknown++
			case err != nil:
				t.Fatal(err)
			default:
				want = v
			}
		}
		got := must.Get(NewCounter(client(t), p, Curator).Value(ctx))(t)
		if (unknown == 0 && got != 2) || got < want || got > 2 {
			t.Errorf("counted to %d, %d unknown; want %d to 2, and 2 if none is unknown",
				got, unknown, want)
		}
	})
}

func TestSequenceEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, dir := testContext(t), uniquePath(t)
		s, last := NewSequence(c, dir), int64(-1)
		for range 3 {
			n := must.Get(s.Next(ctx))(t)
			if n <= last {
				t.Errorf("%d after %d, want a higher one", n, last)
			}
			last = n
		}
	})
}

func TestSegmentIDsEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, p := testContext(t), uniquePath(t)
		a, b := NewSegmentIDs(c, p, 4), NewSegmentIDs(client(t), p, 4)
		seen := map[int64]bool{}
		for range 12 {
			for _, s := range []*SegmentIDs{a, b} {
				n := must.Get(s.Next(ctx))(t)
				if seen[n] || n < 1 {
					t.Errorf("%d twice, or not from 1", n)
				}
				seen[n] = true
			}
		}
	})
}

// TestSegmentIDsWithoutServer checks that reserved numbers are available while no server can be
// reached.
func TestSegmentIDsWithoutServer(t *testing.T) {
	t.Parallel()
	ctx, g := testContext(t), newPartition()
	s := NewSegmentIDs(clientWith(t, Options{Dial: g.dial}), uniquePath(t), 100)
	must.Get(s.Next(ctx))(t)
	g.start()
	defer g.heal()
	for range 99 {
		must.Get(s.Next(ctx))(t)
	}
}

// clock is a clock that changes only when it is set.
type clock struct {
	mu  sync.Mutex
	now time.Time
}

func (c *clock) time() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *clock) move(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

func TestSnowflake(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	k := &clock{now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	o := SnowflakeOptions{Clock: k.time}
	f := newFaults(-1, requestLost)
	a, b := NewSnowflake(faultyClient(t, f), dir, o), NewSnowflake(client(t), dir, o)
	var ids []int64
	for range 3 {
		ids = append(ids, must.Get(a.Next(ctx))(t), must.Get(b.Next(ctx))(t))
	}
	if Worker(ids[0]) == Worker(ids[1]) {
		t.Error("two workers of one number")
	}
	if want := k.time().Sub(time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)).Milliseconds(); ids[0]>>22 != want {
		t.Errorf("millisecond %d, expected %d", ids[0]>>22, want)
	}
	k.move(-time.Millisecond)
	_, err := a.Next(ctx)
	assert.ErrorIs(t, err, ErrClock, "the clock went backwards")
	k.move(2 * time.Millisecond)
	ids = append(ids, must.Get(a.Next(ctx))(t))
	// The reserved time of a's worker number is not over, so the number must not be leased again,
	// not even by a itself.
	lease := a.lease
	f.expire(t)
	receive(t, lease.Context().Done(), "the lease to be lost")
	again := must.Get(a.Next(ctx))(t)
	if Worker(again) == Worker(ids[0]) {
		t.Error("a number is leased again while its time is reserved")
	}
	ids = append(ids, again)
	k.move(2 * reservationTime)
	c := NewSnowflake(client(t), dir, o)
	first := must.Get(c.Next(ctx))(t)
	if Worker(first) != Worker(ids[0]) {
		t.Errorf("worker %d is not leased again when its time is over: %d", Worker(ids[0]), Worker(first))
	}
	ids = append(ids, first, must.Get(a.Next(ctx))(t))
	require.NoError(t, c.Close(ctx))
	slices.Sort(ids)
	assert.Len(t, slices.Compact(ids), 10, "an id was handed out twice: %v", ids)
}

func TestSnowflakeMany(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	s := NewSnowflake(client(t), uniquePath(t), SnowflakeOptions{})
	last := int64(0)
	for range 3 << sequenceBits {
		id := must.Get(s.Next(ctx))(t)
		if id <= last {
			t.Fatalf("%d after %d, want a higher one", id, last)
		}
		last = id
	}
}

func TestSnowflakeEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, dir := testContext(t), uniquePath(t)
		a, b := NewSnowflake(c, dir, SnowflakeOptions{}), NewSnowflake(client(t), dir, SnowflakeOptions{})
		seen := map[int64]bool{}
		for range 5 {
			for _, s := range []*Snowflake{a, b} {
				id := must.Get(s.Next(ctx))(t)
				if seen[id] {
					t.Errorf("%d twice", id)
				}
				seen[id] = true
			}
		}
	})
}

func TestCounterLayouts(t *testing.T) {
	n := NewCounter(nil, "/x", Curator)
	assert.Equal(t, "\xff\xff\xff\xff\xff\xff\xff\xfe", string(n.encode(-2)))
	v, err := n.decode([]byte{0, 0, 1, 0})
	assert.EqualValues(t, 256, v)
	assert.NoError(t, err)
	_, err = n.decode([]byte(strings.Repeat("1", 5)))
	assert.Error(t, err, "five bytes are accepted")
}

// TestCounterKeepsFourBytes changes a node in the format of Curator's DistributedAtomicInteger.
func TestCounterKeepsFourBytes(t *testing.T) {
	t.Parallel()
	ctx, p, c := testContext(t), uniquePath(t), client(t)
	must.Get(c.create(ctx, p, []byte{0, 0, 0, 5}, 0))(t)
	n := NewCounter(c, p, Curator)
	must.Get(n.Add(ctx, -7))(t)
	assert.Error(t, n.Set(ctx, 1<<31), "Set accepts a number that does not fit")
	got := must.Get(c.get(ctx, p))(t).data
	assert.Equal(t, "\xff\xff\xff\xfe", string(got))
}
