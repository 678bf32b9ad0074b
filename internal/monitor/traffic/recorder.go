package traffic

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"zebu/internal/monitor/journal"
)

// The times that a report covers.
const (
	// Period is the time over which the rates of the past are averaged.
	Period = 5 * time.Second
	// History is how long a server remembers its traffic.
	History = 10 * time.Minute
	// liveSeconds is the number of whole seconds in the current rates.
	liveSeconds = 3
)

// These limit the memory and the processor time, whatever clients send.
const (
	samplesPerSecond = 240 // of each kind
	exactPerSecond   = 80  // up to this cost, every message is recorded
	flowsPerPeriod   = 128
	liveFlows        = 512
	maxName          = 200 // bytes
	maxIdentity      = 128
)

// Kind is a kind of traffic with its own rate of sampling, so that a flood of cheap reads does not
// hide one of writes.
type Kind int

// The kinds.
const (
	ZnodeReads Kind = iota
	ZnodeWrites
	EtcdCalls
	Events
	kinds
)

// Recorder samples the traffic of a server. Its methods may be called from any goroutine. The zero
// value is ready to use.
type Recorder struct {
	// A message is sampled with the probability cost/stride. Strides change a few times a second.
	strides [kinds]atomic.Uint64
	_       [128]byte // keeps the lock out of their cache line

	mu      sync.Mutex // no other lock is taken while it is held
	started time.Time  // of the first tick
	open    second
	counts  [kinds]int     // the samples in open
	costs   [kinds]float64 // the estimated cost of all messages in this second
	seconds []second       // the last whole ones, oldest first
	period  []second       // the whole ones since the last element of past
	past    []Interval
}

// second has the samples between two calls of [Recorder.Tick]. Its flows never change.
type second struct {
	start time.Time
	flows []Flow
}

// Sample is the decision to record a message.
type Sample struct {
	kind         Kind
	cost, stride uint64
}

// Sample decides whether to record a message of so many bytes. If so, the caller describes the
// message to [Recorder.Add]. Sample takes no lock and writes no shared memory. A nil recorder
// samples nothing.
func (r *Recorder) Sample(kind Kind, bytes int) (Sample, bool) {
	if r == nil {
		return Sample{}, false
	}
	return r.SampleNth(kind, bytes, rand.Uint64())
}

// SampleNth is a faster [Recorder.Sample] for a caller that numbers its messages, from a random
// number on. Multiples of the golden ratio are spread evenly, whatever pattern the messages have.
func (r *Recorder) SampleNth(kind Kind, bytes int, n uint64) (Sample, bool) {
	const goldenRatio = 0x9e3779b97f4a7c15
	s := Sample{kind, 1 + uint64(bytes)/bytesPerRequest, r.strides[kind].Load()}
	draw, _ := bits.Mul64(n*goldenRatio, s.stride) // it is below the stride
	return s, draw < s.cost
}

// Add records a sampled message. It copies the name and the identity.
func (r *Recorder) Add(s Sample, f Flow) {
	f.IsPrefix = f.IsPrefix || len(f.Name) > maxName
	f.Name, f.Identity = cloneText(f.Name, maxName), cloneText(f.Identity, maxIdentity)
	weight := max(1, float64(s.stride)/float64(s.cost)) // the messages that the sample stands for
	f.Amount, f.Evidence = f.times(weight), 1
	if weight == 1 {
		f.Evidence = enoughEvidence
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open.flows = append(r.open.flows, f)
	r.costs[s.kind] += float64(s.cost) * weight
	r.counts[s.kind]++
	// A flood that begins within a second adds only a logarithmic number of samples.
	const step = samplesPerSecond / 4
	if n := r.counts[s.kind]; n > samplesPerSecond && n%step == 0 {
		stride := &r.strides[s.kind]
		stride.Store(2 * min(max(1, stride.Load()), 1<<60))
	}
}

// cloneText copies the first limit bytes of s, without cutting a character in two.
func cloneText(s string, limit int) string {
	if len(s) > limit {
		end := limit
		for limit-end < utf8.UTFMax-1 && !utf8.RuneStart(s[end]) {
			end--
		}
		s = s[:end]
	}
	return strings.Clone(s)
}

// Run calls [Recorder.Tick] until stop is closed. It records floods in the journal.
// isRestart says that the server has data, and so may have clients that are about to return.
func (r *Recorder) Run(stop <-chan struct{}, journal *journal.Journal, isRestart bool) {
	floods := newFloodDetectors(journal, isRestart)
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		now := time.Now()
		r.Tick(now)
		for _, d := range floods {
			d.check(r, now)
		}
		select {
		case <-ticker.C:
		case <-stop:
			return
		}
	}
}

// Tick begins the next second. Only one goroutine calls it.
func (r *Recorder) Tick(now time.Time) {
	period := r.endSecond(now)
	if len(period) == 0 || now.Truncate(Period).Equal(period[0].start.Truncate(Period)) {
		return
	}
	ended := pastInterval(period, now)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.period = nil
	if len(ended.Flows) > 0 {
		r.past = append(r.past, ended)
	}
	tooMany := len(r.past) - int(History/Period) // the wall clock may have been set back
	for len(r.past) > 0 && (tooMany > 0 || now.Sub(r.past[0].Start) > History) {
		r.past[0] = Interval{}
		r.past, tooMany = r.past[1:], tooMany-1
	}
}

// endSecond adapts the strides to the last second. It returns the seconds of the current period.
func (r *Recorder) endSecond(now time.Time) []second {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open.start.IsZero() {
		r.started, r.open.start = now, now
		return nil
	}
	for kind, cost := range r.costs {
		stride := uint64(cost/samplesPerSecond) + 1
		if cost > exactPerSecond {
			stride = max(2, stride)
		}
		r.strides[kind].Store(stride)
	}
	r.seconds = append(slices.Clone(r.seconds[max(0, len(r.seconds)-liveSeconds+1):]), r.open)
	r.period = append(r.period, r.open)
	r.open = second{now, make([]Flow, 0, len(r.open.flows)*9/8)}
	r.counts, r.costs = [kinds]int{}, [kinds]float64{}
	return r.period
}

// Interval has the rates during some seconds.
type Interval struct {
	Start time.Time `json:"start"`
	Flows []Flow    `json:"flows"`
}

// rates returns about limit flows with the rates from the first of the seconds until now. A time
// below atLeast counts as that.
func rates(seconds []second, now time.Time, atLeast time.Duration, limit int) Interval {
	var flows []Flow
	for _, s := range seconds {
		flows = append(flows, s.flows...)
	}
	start := seconds[0].start
	if start.IsZero() {
		start = now
	}
	return Interval{start, condense(flows, limit, 1/max(now.Sub(start), atLeast).Seconds())}
}

// pastInterval returns the rates of a period. All servers round its start in the same way.
func pastInterval(seconds []second, now time.Time) Interval {
	i := rates(seconds, now, Period, flowsPerPeriod)
	i.Start = i.Start.Truncate(Period)
	return i
}
