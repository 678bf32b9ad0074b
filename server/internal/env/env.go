// Package env has what all parts of a server share: the configuration, the log, the metrics, the
// clock, the problems and the journal, the disks, and the signal to stop. It knows none of the
// parts.
package env

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/metrics"
	"zebu/internal/sys/memory"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/clientlimit"
	"zebu/server/etcdmetrics"
	"zebu/server/internal/delay"
)

// Env is what all parts of a server share. Any goroutine may use it.
type Env struct {
	Config   *conf.Config
	Log      *zap.Logger
	Metrics  *metrics.Server
	Etcd     *etcdmetrics.Server // the metrics that have etcd's names
	Start    time.Time           // zero of the monotonic clock
	Problems Problems
	Ports    memberinfo.Book // the ports of all members
	// Journal records what an operator will ask about afterwards.
	Journal *journal.Journal
	Limits  *clientlimit.Limiter // the limits for clients
	Delays  *delay.Tracker
	// DataDisk and LogDisk are for dataDir and dataLogDir. They are the same if those are.
	DataDisk, LogDisk *Disk
	Memory            memory.Limit

	tasks    sync.WaitGroup
	stopping atomic.Bool
	stopped  chan struct{}
}

// ErrStopping is the result of what a server cannot do because it stops.
var ErrStopping = errors.New("the server is stopping")

// New starts the clock. If log is nil, nothing is logged.
func New(cfg *conf.Config, log *zap.Logger) *Env {
	if log == nil {
		log = zap.NewNop()
	}
	met := metrics.New()
	incidents := journal.NewJournal(log)
	e := &Env{
		Config:  cfg,
		Log:     log,
		Metrics: met,
		Etcd:    etcdmetrics.New(),
		Start:   time.Now(),
		Memory:  memory.Current(),
		Journal: incidents,
		Delays:  delay.NewTracker(cfg, incidents),
		stopped: make(chan struct{}),
	}
	e.DataDisk, e.LogDisk = newDisks(cfg, log)
	if cfg != nil {
		e.Limits = clientlimit.New(cfg.ClientLimits, &met.Registry, e.Journal)
	}
	return e
}

// Now returns the monotonic clock of the server.
func (e *Env) Now() proto.Millis { return Millis(time.Since(e.Start)) }

// Clock returns the monotonic clock and the wall clock.
func (e *Env) Clock() replica.Clock {
	t := time.Now()
	return replica.Clock{Mono: Millis(t.Sub(e.Start)), Wall: proto.Millis(t.UnixMilli())}
}

// Go calls f in a goroutine. f must return soon after Stop.
func (e *Env) Go(f func()) { e.tasks.Go(f) }

// Wait waits for the goroutines of Go.
func (e *Env) Wait() { e.tasks.Wait() }

// Stop tells all parts that the loop has ended. It must be called only once.
func (e *Env) Stop() {
	e.stopping.Store(true)
	close(e.stopped)
}

// Stopping reports whether Stop has been called.
func (e *Env) Stopping() bool { return e.stopping.Load() }

// Stopped returns a channel that Stop closes.
func (e *Env) Stopped() <-chan struct{} { return e.stopped }

// Millis converts a duration for the cores.
func Millis(d time.Duration) proto.Millis { return proto.Millis(d.Milliseconds()) }

// Duration is the inverse of [Millis].
func Duration(m proto.Millis) time.Duration { return time.Duration(m) * time.Millisecond }

// Signal puts a token into c, which has room for one, unless there is one already.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// minWorkLimit is syncLimit with ZooKeeper's usual settings.
const minWorkLimit = 10 * time.Second

// WorkLimit returns how long the loop may work on a huge request. Its links are silent meanwhile.
// A lower syncLimit, as with etcd's flags, is meant for peers that have failed, and does not count.
func (e *Env) WorkLimit() time.Duration {
	syncTimeout := Duration(e.Config.TickTime) * time.Duration(e.Config.Quorum.SyncLimit)
	return max(syncTimeout, minWorkLimit)
}
