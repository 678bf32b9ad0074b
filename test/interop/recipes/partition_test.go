package recipes

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peertest"
)

// TestRecipesPartition creates network partitions between the servers of clients that share a
// mutex, an election or a queue. A client whose server is disconnected must leave its critical
// section before another client enters. Every item of the queue must be taken, but not again
// after its acknowledgement.
func TestRecipesPartition(t *testing.T) {
	t.Parallel()
	n := peertest.NewNamespaceNetwork(t, 3)
	if n == nil {
		return
	}
	c := peertest.NewFaultCluster(t, 3, n)
	startWorkers := func(task string) *resource {
		r := newResource(t)
		for range 2 {
			startWorker(t, task, r.ln.Addr().String(), c.Addrs())
		}
		return r
	}
	mutex, election, queue := startWorkers("mutex"), startWorkers("election"), startWorkers("queue")
	ctx, cancel := context.WithTimeout(t.Context(), 3*recipeLimit)
	defer cancel()
	q := recipes.NewQueue(recipesClient(t, c.Addrs()...), "/safety/queue", recipes.QueueOptions{})
	put := 0
	progress := func(steps int) {
		t.Helper()
		for range 3 * steps {
			require.NoError(t, q.Put(ctx, fmt.Appendf(nil, "item%d", put)))
			put++
		}
		mutex.awaitProgress(steps)
		election.awaitProgress(steps)
	}
	progress(3)
	for _, p := range peertest.Partitions {
		leader := c.Leader()
		t.Logf("%s: member %d leads", p.Name, leader.ID)
		p.Cut(n, leader, c.Others(leader))
		progress(3)
		n.Restore()
		c.AwaitServing(c.Members...)
		progress(1)
	}
	queue.await("all items to be acknowledged", func() bool { return len(queue.acked) == put })
}
