package clients

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/traffic"
	"zebu/proto"
	"zebu/test/harness/zktest"
)

// watcher returns a client with recursive watches. It reads nothing until open is called.
func (r *rig) watcher(dirs ...string) (c *rigClient, open func()) {
	c = r.dial().open(60_000)
	for _, dir := range dirs {
		watch := &proto.AddWatchRequest{Path: dir, Mode: proto.AddWatchRecursive}
		c.send(zktest.Request(1, proto.OpAddWatch, watch))
	}
	open = c.reads.Close(r.t)
	c.send(pingFrame())
	c.take()
	return c, open
}

// longPath creates a directory with one child, and returns the child's path of the given size.
func (c *rigClient) longPath(dir string, size int) string {
	path := dir + "/" + strings.Repeat("n", size-len(dir)-1)
	c.send(createFrame(1, dir), createFrame(1, path))
	return path
}

// change changes the paths in turns, n times each, in one transaction.
func (c *rigClient) change(n int, paths ...string) {
	var sets [][]byte
	for _, path := range paths {
		sets = append(sets, setFrame(0, path, 0))
	}
	c.send(multiFrame(1, proto.OpMulti, slices.Repeat(sets, n)...))
	c.take()
}

// takePaths returns the path of each event that has arrived, and "" for each reply.
func (c *rigClient) takePaths() (paths []string) {
	for _, frame := range c.take() {
		var hdr proto.ReplyHeader
		var event proto.WatcherEvent
		d := proto.NewDecoder(frame)
		hdr.Decode(&d)
		if hdr.Xid == proto.XidWatcherEvent {
			event.Decode(&d)
		}
		paths = append(paths, event.Path)
	}
	return paths
}

func TestWatchersShareInterleavedEvents(t *testing.T) {
	const watchers, each, size = 12, 200, 2000
	withRig(t, nil, func(r *rig) {
		writer := r.connect()
		dirs := []string{"/a", "/b", "/c", "/a"}
		var paths []string
		for _, dir := range dirs[:3] {
			paths = append(paths, writer.longPath(dir, size))
		}
		var checks []func()
		for i := range watchers {
			c, open := r.watcher(dirs[i%3:][:2]...)
			want := slices.Delete(slices.Clone(paths), (i+2)%3, (i+2)%3+1)
			checks = append(checks, func() {
				open()
				r.settle()
				assert.True(t, slices.Equal(slices.Repeat(want, each), c.takePaths()), "client %d", i)
			})
		}
		writer.change(each/2, paths...)
		writer.change(each/2, paths...)
		assert.InEpsilon(t, 3*each*size, r.sender.events.Load(), 0.2, "bytes of unsent events")
		for _, check := range checks {
			check()
		}
		assert.Zero(t, r.sender.events.Load(), "bytes after all are sent")
	})
}

func TestRepliesKeepTheirPlaceAmongSharedEvents(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		writer := r.connect()
		writer.send(setFrame(1, "/", minSharedValue))
		var paths, want []string
		for i, size := range []int{10, maxCopiedEvents, 10, busyReadBuffer, 10, readHighWater} {
			paths = append(paths, writer.longPath(fmt.Sprint("/", i), size))
		}
		c, open := r.watcher("/")
		for i, path := range paths {
			c.send(getFrame(1, []string{"/zookeeper", "/"}[i%2]))
			writer.change(2, path)
			want = append(want, "", path, path)
		}
		open()
		r.settle()
		assert.True(t, slices.Equal(want, c.takePaths()), "the order")
		assert.Zero(t, c.conn().UnsentBytes())
	})
}

// The buffer that a reply was written to goes to other connections while that reply waits.
func TestReplyBeforeSharedEventsKeepsItsBytes(t *testing.T) {
	o := outbox{out: append(getBuffer(), "reply"...)}
	pooled := o.out
	o.lastSection()
	if frames := o.sections[0].frames; assert.Equal(t, "reply", string(frames)) {
		assert.NotSame(t, &pooled[0], &frames[0])
	}
}

// minSharedValue is large enough that a reply refers to it.
const minSharedValue = 33 << 10

func TestEachEventOfABurstIsSampled(t *testing.T) {
	withRig(t, nil, func(r *rig) {
		writer := r.connect()
		a, b := writer.longPath("/a", 4), writer.longPath("/b", 4)
		r.watcher("/")
		r.watcher("/")
		writer.change(20, a, a, b)
		events := map[string]float64{}
		for _, interval := range r.Traffic().Report(time.Now(), traffic.History).Past {
			for _, f := range interval.Flows {
				events[f.Name] += f.Events * traffic.Period.Seconds()
			}
		}
		assert.InDelta(t, 80, events[a], 0.1)
		assert.InDelta(t, 40, events[b], 0.1)
	})
}

const (
	budgetPath  = 50_000
	eventsPerMB = 20
)

// withEventBudget runs a test on a server with the smallest budget, 8 MiB. fill returns a watcher
// that does not read, and has two events and so many megabytes more waiting.
func withEventBudget(t *testing.T, test func(r *rig, fill func(mb int) (*rigClient, func()))) {
	withRig(t, nil, func(r *rig) {
		r.env.Memory = 1
		writer := r.dial().open(60_000)
		test(r, func(mb int) (*rigClient, func()) {
			dir := fmt.Sprint("/", len(r.clients))
			path := writer.longPath(dir, budgetPath)
			c, open := r.watcher(dir)
			writer.change(2, path)
			for range mb {
				writer.change(eventsPerMB, path)
			}
			return c, open
		})
	})
}

func TestEventBudgetClosesTheLargestFrozenWatchers(t *testing.T) {
	withEventBudget(t, func(r *rig, fill func(int) (*rigClient, func())) {
		for range 2 {
			small, open := fill(3)
			large, _ := fill(6)
			kept, closed := small.conn(), large.conn()
			require.NotNil(t, closed, "closed at once")
			r.pass(2900)
			r.equal("closed before its time", closed.Gone(), false)
			r.pass(1000)
			r.equal("the cause for the larger one", closed.cause, errEventBudget)
			require.False(t, kept.Gone(), "the smaller one fits the budget")
			open()
			r.settle()
			assert.Len(t, small.take(), 2+3*eventsPerMB)
		}
		assert.Contains(t, r.incidents(journal.Limit)[0].Text, errEventBudget)
	})
}

func TestEventBudgetSparesReadersAndSmallHolders(t *testing.T) {
	withEventBudget(t, func(r *rig, fill func(int) (*rigClient, func())) {
		frozen, _ := fill(0)
		slow, open := fill(10)
		for range 5 { // it reads one event every two seconds
			r.pass(2000)
			_, err := io.ReadFull(slow.nc, make([]byte, 4+16+12+budgetPath))
			require.NoError(t, err)
		}
		require.Greater(t, r.sender.events.Load(), r.env.Memory.ForEvents())
		open()
		r.settle()
		assert.Len(t, slow.take(), 2+10*eventsPerMB-5)
		assert.NotNil(t, frozen.conn(), "the one that holds little is closed")
	})
}

func TestFrozenWatchersGetLessTimeFarAboveTheBudget(t *testing.T) {
	withEventBudget(t, func(r *rig, fill func(int) (*rigClient, func())) {
		older, _ := fill(1)
		all := []*conn{older.conn()}
		r.pass(1000)
		for _, mb := range []int{14, 13, 11, 9} {
			c, _ := fill(mb)
			all = append(all, c.conn())
		}
		closedAfter := func(d proto.Millis) (n int) {
			r.pass(d)
			for n < len(all) && all[n].Gone() {
				n++
			}
			return n
		}
		assert.Equal(t, 1, closedAfter(300), "the longest stall comes first")
		assert.Equal(t, 2, closedAfter(400), "down to six budgets")
		assert.Equal(t, 2, closedAfter(600), "a reader of 100 kB/s can pause for so long")
		assert.Equal(t, 3, closedAfter(400), "down to three budgets")
		assert.Equal(t, 3, closedAfter(1200), "before the long stall")
	})
}

func TestSlowReadersAreSparedFarAboveTheBudget(t *testing.T) {
	withEventBudget(t, func(r *rig, fill func(int) (*rigClient, func())) {
		var all []*rigClient
		readAfterPause := func() {
			r.pass(2000)
			for _, c := range all {
				_, err := io.ReadFull(c.nc, make([]byte, 4+16+12+budgetPath))
				require.NoError(t, err)
			}
		}
		for range 2 {
			c, _ := fill(10)
			all = append(all, c)
		}
		readAfterPause()
		frozen, _ := fill(5)
		readAfterPause()
		assert.Nil(t, frozen.conn(), "the one that has never read")
	})
}

// One write sends the whole reply, and takes longer than events may stall.
func TestEventBudgetSparesTheReaderOfALargeReply(t *testing.T) {
	withEventBudget(t, func(r *rig, fill func(int) (*rigClient, func())) {
		writer := r.dial().open(60_000)
		path := writer.longPath("/a", budgetPath)
		writer.send(setFrame(1, "/", 7*stepBytes))
		slow, _ := r.watcher("/a")
		slow.send(getFrame(1, "/"))
		for range 15 {
			writer.change(eventsPerMB, path)
		}
		for i := range 5 {
			if i == 3 { // far above the budget, only its earlier pauses protect it
				fill(11)
			}
			r.pass(2000)
			_, err := io.ReadFull(slow.nc, make([]byte, stepBytes))
			require.NoError(t, err)
		}
		r.pass(4000)
		assert.Nil(t, slow.conn(), "after it has stopped reading")
	})
}

// A connection can have both unsent and held events, and is then closed for each.
func TestConnectionThatIsClosedTwiceFreesItsEventsOnce(t *testing.T) {
	withEventBudget(t, func(r *rig, fill func(int) (*rigClient, func())) {
		frozen, _ := fill(1)
		c := frozen.conn()
		c.closeForEvents()
		c.closeForEvents()
		r.settle()
		assert.Zero(t, r.sender.events.Load())
	})
}
