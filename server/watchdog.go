package server

import (
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/server/internal/clients"
	"zebu/server/internal/delay"
	"zebu/server/internal/env"
	"zebu/server/internal/health"
	"zebu/server/internal/keyspace"
	"zebu/server/internal/links"
	"zebu/server/internal/state"
)

// watchdogInterval is the interval of the watchdog's checks while the loop is late.
const watchdogInterval = 50 * time.Millisecond

// errStalled makes etcd clients continue at another server.
var errStalled = grpcstatus.Error(codes.Unavailable, "etcdserver: server makes no progress")

// watchdog sends clients away while the loop is late, and answers the health checks. Nothing in it
// waits for a loop that hangs; see package health.
type watchdog struct {
	env      *env.Env
	state    *state.State
	progress *health.Progress
	clients  *clients.Set
	audit    *clients.AuditLog
	keys     *keyspace.Service
	log      *logQueue
	beats    *links.Heartbeats // nil on a standalone server
}

// run sleeps until the loop is late, and ends when the server stops.
func (w *watchdog) run() {
	for {
		select {
		case <-w.progress.Alarm():
			w.watchLateLoop()
		case <-w.env.Stopped():
			return
		}
	}
}

// watchLateLoop sends clients away until the loop makes progress again or the server stops.
func (w *watchdog) watchLateLoop() {
	check := time.NewTicker(watchdogInterval)
	defer check.Stop()
	delays, stalled := w.env.Delays, false
	noticed := w.env.Now()
	began := noticed - w.progress.Gap(noticed)
	delays.Begin(delay.Busy, began)
	defer func() { delays.End(delay.Busy, w.env.Now()) }()
	for now := w.env.Now(); w.progress.Gap(now) >= w.progress.LateLimit; now = w.env.Now() {
		delays.Running(now)
		if now-noticed >= health.ResumeTime {
			w.clients.CloseOverdue(now)
		}
		if w.Stalled() {
			w.clients.CloseStalled()
			if !stalled {
				w.env.Journal.Record(journal.Event{
					Kind:   journal.Stall,
					Text:   "this server is not serving clients: " + w.stallReason(),
					Millis: now - began,
				})
			}
			stalled = true
		} else if w.progress.Working() {
			w.beats.Repeat()
		}
		select {
		case <-check.C:
		case <-w.env.Stopped():
			return
		}
	}
	if took := w.env.Now() - began; stalled {
		w.env.Journal.Record(journal.Event{
			Kind:    journal.Stall,
			Text:    "this server resumed after a stall of " + journal.Span(took),
			Routine: true,
			Millis:  took,
		})
	}
}

// Stalled reports whether the server has made no progress for two ticks, or for two seconds if that
// is longer. A huge request may take [env.Env.WorkLimit]. A stalled server serves no clients.
func (w *watchdog) Stalled() bool { return w.progress.ConfirmStall() }

// Hangs reports whether the server is stalled, or a write does not finish. Unlike Stalled, it also
// works while the server stops.
func (w *watchdog) Hangs() bool { return len(w.hangProblems(w.Stalled())) > 0 }

// Responsive reports whether the server is not stalled, its state can be read, and no disk holds up
// all writes of its etcd clients.
func (w *watchdog) Responsive() bool {
	if w.etcdWritesHang() {
		return false
	}
	if w.progress.LockForReport(w.state) == nil {
		return false
	}
	w.state.RUnlock()
	return !w.Stalled()
}

// etcdWritesHang reports whether the writes of etcd clients wait for something that the loop does
// not wait for.
func (w *watchdog) etcdWritesHang() bool {
	if w.keys == nil {
		return false
	}
	limit := w.progress.Limit
	keysHang := w.keys.Writing(w.env.Now()) > limit && w.keys.HoldsUpClients()
	return keysHang || env.Millis(w.audit.Logger().Blocked()) > limit
}

// stallReason describes a stall for the operator.
func (w *watchdog) stallReason() string {
	now := w.env.Now()
	cause := "a disk may be hung"
	switch {
	case w.log.appending.Elapsed(now) > w.progress.Limit:
		cause = "a transaction log write is stalled; check the disk of dataLogDir"
	case w.log.calling.Elapsed(now) > w.progress.Limit:
		cause = "an epoch or configuration write is stalled; check its disks"
	case w.progress.Working():
		cause = "a request is stalled; it is very large, or an etcd key read is hung"
	case w.audit.Full():
		cause = "its audit log cannot be written"
	case w.keys.IsBacklogFull():
		cause = "its etcd keys cannot be written; check the disk of dataDir"
	}
	return fmt.Sprintf("it has made no progress for %d s: %s", w.progress.Gap(now)/1000, cause)
}

// hangProblems returns the problem of a server that is stalled, or that continues although its disk
// hangs.
func (w *watchdog) hangProblems(stalled bool) []string {
	if stalled {
		return []string{w.stallReason()}
	}
	var problems []string
	add := func(took proto.Millis, file, advice string) {
		if took > w.progress.Limit {
			problems = append(problems,
				fmt.Sprintf("a write to %s has not finished for %d s; check %s",
					file, took/1000, advice))
		}
	}
	now := w.env.Now()
	add(w.log.appending.Elapsed(now), "its transaction log", "the disk of dataLogDir")
	add(w.log.calling.Elapsed(now), "an epoch or configuration file", "its disks")
	add(env.Millis(w.audit.Logger().Blocked()), "its audit log", "the file or pipe")
	add(w.keys.Writing(now), "its etcd keys", "the disk of dataDir")
	return problems
}
