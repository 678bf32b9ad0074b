package admission

import (
	"testing"
	"time"
)

// pipe is an ensemble with a latency and a bottleneck.
type pipe struct {
	latency   time.Duration
	perSecond int64 // bytes
}

// flood keeps a window full of writes for a minute. It returns the share of the bottleneck that was
// used, and the average wait at it in the second half.
func (p pipe) flood(b bounds, cost int64) (used float64, wait time.Duration) {
	type write struct{ began, ends time.Duration }
	var w window
	var inFlight []write
	var now, freeAt, waits time.Duration
	var all, late int64
	each := time.Duration(cost) * time.Second / time.Duration(p.perSecond)
	for now < time.Minute {
		for len(inFlight) == 0 || int64(len(inFlight)+1)*cost <= w.limit(b) {
			if now > time.Minute/2 {
				waits += max(0, freeAt-now)
				late++
			}
			freeAt = max(freeAt, now) + each
			inFlight = append(inFlight, write{now, freeAt + p.latency})
		}
		w.round.full = true
		first := inFlight[0]
		inFlight, now = inFlight[1:], first.ends
		w.record(b, first.began, now, int64(len(inFlight))*cost)
		all++
	}
	return float64(time.Duration(all)*each) / float64(now), waits / time.Duration(late)
}

func TestWindowFillsThePipeWithShortQueues(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		pipe
		cost    int64
		maxWait time.Duration
	}{
		"near":                     {pipe{ms, 200 << 20}, 16 << 10, 5 * ms},
		"far":                      {pipe{120 * ms, 50 << 20}, 64 << 10, maxDelay + 10*ms},
		"a slow disk":              {pipe{20 * ms, 100 << 20}, 64 << 10, 25 * ms},
		"large values, slow links": {pipe{ms, 25 << 20}, 1 << 20, 60 * ms},
	} {
		used, wait := c.flood(boundsFor(true, 0), c.cost)
		if used < 0.9 || wait > c.maxWait {
			t.Errorf("%s: %.2f of the bandwidth, and a wait of %v; "+
				"want at least 0.9 and at most %v", name, used, wait, c.maxWait)
		}
	}
}

// groupCommit keeps a window full for a minute, on a disk whose syncs always take the same time. A
// write just misses the sync that begins when it is admitted. It returns the bytes a second.
func groupCommit(sync time.Duration) int64 {
	const cost = 5 << 10
	b := boundsFor(true, sync)
	var w window
	var syncing, queued, done int64 // numbers of writes
	for now := sync; now <= time.Minute; now += sync {
		for ; syncing > 0; syncing-- {
			w.round.full = true
			w.record(b, now-2*sync, now, (syncing-1+queued)*cost)
			done++
		}
		syncing, queued = queued, max(0, w.limit(b)/cost-queued)
	}
	return done * cost / 60
}

func TestSlowDiskIsNoQueue(t *testing.T) {
	const want = 2 << 20
	for _, ms := range []time.Duration{50, 200, 600, 1500} {
		if got := groupCommit(ms * time.Millisecond); got < want {
			t.Errorf("syncs of %d ms: got %d bytes a second, want at least %d", ms, got, want)
		}
	}
}

func TestOneSlowSyncDoesNotOpenTheWindow(t *testing.T) {
	s := New(1)
	for _, want := range []int64{1 << 20, 10 << 20} {
		s.RecordSync(10 * fastSync)
		if got := s.bounds(s.now()).least; got != want {
			t.Errorf("got a window of at least %d, want %d", got, want)
		}
	}
}
