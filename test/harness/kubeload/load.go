package kubeload

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/test/harness/peers"
)

// The sizes of the load.
const (
	Writers    = 16
	ObjectSize = 2048
	PageSize   = 500
)

// creation is an acknowledged create.
type creation struct {
	version     string
	sent, acked time.Time
}

func (c *Cluster) createOne(ctx context.Context) error {
	const format = `{"apiVersion": "example.com/v1", "kind": "Item", "metadata": {"name": %q}, "data": %q}`
	name, sent := fmt.Sprint("item-", c.lastName.Add(1)), time.Now()
	var result object
	body := fmt.Sprintf(format, name, strings.Repeat("x", ObjectSize))
	err := c.call(ctx, c.url+objectsPath, body, &result)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.created[name] = creation{result.Metadata.ResourceVersion, sent, time.Now()}
	}
	return err
}

// parallel calls f n times, with [Writers] calls at a time.
func parallel(ctx context.Context, n int, f func(context.Context) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(Writers)
	for range n {
		group.Go(func() error { return f(ctx) })
	}
	return group.Wait()
}

// Create creates n objects.
func (c *Cluster) Create(ctx context.Context, n int) error { return parallel(ctx, n, c.createOne) }

// KillLeader kills the leader while objects are being created, and starts it again afterwards. It
// returns the longest time between two acknowledged creates.
func (c *Cluster) KillLeader(ctx context.Context) (gap time.Duration, err error) {
	const before, after = 100, 200 // objects
	var leader *peers.EtcdMember
	if err := retry(ctx, func() error { leader, err = c.leader(ctx); return err }); err != nil {
		return 0, err
	}
	start := time.Now()
	var begun atomic.Int64
	err = parallel(ctx, before+after, func(ctx context.Context) error {
		if begun.Add(1) == before {
			leader.End(os.Kill)
		}
		return retry(ctx, func() error { return c.createOne(ctx) })
	})
	if err != nil {
		return 0, err
	}
	// The last creates may have waited for a timeout while the others succeeded again.
	times := c.ackedSince(start)
	for i := 1; i < len(times)-Writers; i++ {
		gap = max(gap, times[i].Sub(times[i-1]))
	}
	return gap, c.start(ctx, leader)
}

func (c *Cluster) ackedSince(start time.Time) (times []time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, o := range c.created {
		if o.acked.After(start) {
			times = append(times, o.acked)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

func (c *Cluster) leader(ctx context.Context) (*peers.EtcdMember, error) {
	for _, m := range c.Members {
		var status struct {
			Header map[string]string
			Leader string
		}
		err := c.call(ctx, m.ClientURL+"/v3/maintenance/status", "{}", &status)
		if err != nil || status.Leader == status.Header["member_id"] {
			return m, err
		}
	}
	return nil, errors.New("no member is the leader")
}

// Verify checks that a list has all acknowledged objects, and that the watch has reported exactly
// the objects of the list.
func (c *Cluster) Verify(ctx context.Context) error {
	listed, err := c.List(ctx)
	if err != nil {
		return err
	}
	return retry(ctx, func() error { // the watch can lag
		c.mu.Lock()
		defer c.mu.Unlock()
		for name, o := range c.created {
			if listed[name] != o.version {
				return fmt.Errorf("%s was created at version %s, but the list has %q",
					name, o.version, listed[name])
			}
		}
		for name := range c.watched {
			if listed[name] == "" {
				return fmt.Errorf("the watch has reported %s, but the list lacks it", name)
			}
		}
		if len(c.watched) < len(listed) {
			err := fmt.Errorf("the watch has %d of %d objects", len(c.watched), len(listed))
			return errors.Join(err, c.watchErr)
		}
		return c.watchErr
	})
}

// Latencies returns the sorted times from the start of each create to its response, and to its
// event. Call [Cluster.Verify] first.
func (c *Cluster) Latencies() (responses, events []time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, o := range c.created {
		responses = append(responses, o.acked.Sub(o.sent))
		events = append(events, c.watched[name].Sub(o.sent))
	}
	slices.Sort(responses)
	slices.Sort(events)
	return responses, events
}
