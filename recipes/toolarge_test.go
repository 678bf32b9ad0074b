package recipes

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/peers"
)

// limitedClient returns a client of a server with the given jute.maxbuffer.
func limitedClient(t *testing.T, maxBuffer int, o Options) *Client {
	t.Helper()
	config := peers.Config{Dir: t.TempDir(), Properties: []string{fmt.Sprint("jute.maxbuffer=", maxBuffer)}}
	s := must.Get(peers.Start(t.Context(), maker, config))(t)
	t.Cleanup(s.Kill)
	c := must.Get(Connect([]string{s.Addr}, o))(t)
	t.Cleanup(c.Close)
	return c
}

func TestItemAtTheServersLimit(t *testing.T) {
	t.Parallel()
	for _, maxBuffer := range []int{5000, 1_300_000} {
		c, ctx := limitedClient(t, maxBuffer, Options{}), testContext(t)
		lease := must.Get(NewMutex(c, "/m", LockOptions{}).Lock(ctx))(t)
		q := NewQueue(c, "/q", QueueOptions{Layout: Kazoo})
		fits := make([]byte, maxBuffer-c.createSize("/q/entries/entry-100-", nil))
		var puts sync.WaitGroup
		puts.Go(func() {
			err := q.Put(ctx, make([]byte, len(fits)+1))
			assert.ErrorContains(t, err, fmt.Sprintf("%d bytes, with %d bytes of data", maxBuffer+1, len(fits)+1))
		})
		assert.NoError(t, q.Put(ctx, fits), "beside a request that is too large")
		puts.Wait()
		assert.Len(t, must.Get(q.Take(ctx))(t).Data, len(fits))
		err := q.Put(ctx, make([]byte, 2_000_000))
		assert.ErrorContains(t, err, "2000000 bytes")
		assert.ErrorIs(t, err, zk.ErrShortBuffer)
		assert.NoError(t, lease.Release(ctx))
	}
}

// dropLogger gets the messages about dropped updates.
type dropLogger chan string

func (l dropLogger) Printf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); strings.Contains(text, "dropped") {
		l <- text
	}
}

func TestOtherDataAboveTheLimit(t *testing.T) {
	t.Parallel()
	dropped, large := make(dropLogger, 10), make([]byte, 6000)
	c, ctx := limitedClient(t, 5000, Options{Logger: dropped}), testContext(t)
	_, err := NewMutex(c, "/m", LockOptions{ID: string(large)}).Lock(ctx)
	assert.ErrorIs(t, err, errTooLarge, "lock")
	g := NewGroup(c, "/g")
	_, err = g.Join(ctx, "a", large)
	assert.ErrorIs(t, err, errTooLarge, "group")

	must.Get(g.Join(ctx, "a", []byte("old")))(t).Update(large)
	assert.Contains(t, receive(t, dropped, "the message"), "6000 bytes")
	require.NoError(t, c.remove(ctx, "/g/a"))
	awaitChildCount(t, c, "/g", 1)
	assert.Equal(t, "old", string(must.Get(g.Members(ctx))(t)["a"]))
}

func TestLargeItemOutlastsLostConnection(t *testing.T) {
	t.Parallel()
	eachStep(t, true, func(t *testing.T, c *Client, _ *faults) {
		require.NoError(t, NewQueue(c, uniquePath(t), QueueOptions{}).Put(testContext(t), make([]byte, 5000)))
	})
}

func TestLargeRequestAndClosedConnections(t *testing.T) {
	large := make([]byte, 5000)
	inVirtualTime(t, "an outage is no limit", func(t *testing.T) {
		c, _ := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			if s.n < 4*sizeProbes {
				s.read()
				return
			}
			for s.respond(0) {
			}
		})
		c.parents.set("/", parentOpen)
		_, err := c.create(withinMinutes(t), "/a", large, 0)
		assert.ErrorIs(t, err, zk.ErrConnectionClosed)
	})
	inVirtualTime(t, "kazoo's lease", func(t *testing.T) {
		c, _ := connectScripted(t, Options{}, func(s *scripted) {
			s.grant(1)
			for r := s.read(); r != nil && len(r) < len(large); r = s.read() {
				s.write(r[:4], int64(7), int32(0), [68]byte{})
			}
		})
		c.parents.set("/s", parentOpen)
		s := NewSemaphore(c, "/s", 1, LockOptions{Layout: Kazoo, ID: string(large)})
		_, err := s.createKazooLease(withinMinutes(t), &Lease{node: &leaseNode{path: "/m"}})
		assert.ErrorIs(t, err, errTooLarge)
	})
}
