package clients

import (
	"os/user"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/audit"
	"zebu/replica"
	"zebu/server/internal/env"
)

// maxAuditEvents is the number of events that can wait for the audit log. Beyond that, the loop
// takes no more inputs, so that no event is lost.
const maxAuditEvents = 64 << 10

// AuditLog passes events from the loop to a goroutine that writes them.
type AuditLog struct {
	logger *audit.Logger // nil if there is no audit log
	user   string        // is named for actions of the server itself

	pending []audit.Event // the events of the current iteration; only the loop uses them

	unwritten atomic.Int64
	wake      chan struct{} // contains a token while there are events

	mu     sync.Mutex
	events []audit.Event
}

// openAuditLog prepares the audit log, if it is enabled.
func openAuditLog(cfg *conf.Config, log *zap.Logger) (*AuditLog, error) {
	a := &AuditLog{wake: make(chan struct{}, 1)}
	if !cfg.Audit {
		return a, nil
	}
	a.logger, a.user = audit.New(log.Named("audit")), systemUser()
	f := cfg.AuditFile
	if f.Path == "" {
		return a, nil
	}
	options := audit.FileOptions{Path: f.Path, MaxSize: int64(f.MaxKiB) << 10, Keep: f.Keep}
	if err := a.logger.UseFile(options); err != nil {
		return nil, cfg.Fault("zebu.audit.file", err.Error())
	}
	return a, nil
}

// systemUser returns the operating system's user of this process.
func systemUser() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return "unknown"
}

// Logger returns nil if there is no audit log.
func (a *AuditLog) Logger() *audit.Logger { return a.logger }

// LogServer writes a line for an action of the server itself, at once.
func (a *AuditLog) LogServer(op audit.Operation, result audit.Result) {
	a.logger.Log(audit.Event{User: a.user, Operation: op, Result: result})
}

// add records an event of the current iteration. Only the loop calls it.
func (a *AuditLog) add(e audit.Event) { a.pending = append(a.pending, e) }

// AddEndedEphemerals records the ephemeral nodes that r has deleted with their sessions since the
// last call. Only the loop calls it.
func (a *AuditLog) AddEndedEphemerals(r *replica.Replica) {
	if !a.logger.Enabled() {
		return
	}
	for _, e := range r.TakeDeletedEphemerals() {
		a.add(audit.Event{
			Session:   e.Session,
			User:      a.user,
			Operation: audit.EphemeralDeletion,
			Path:      e.Path,
			Result:    audit.Success,
		})
	}
}

// flush passes the events of the iteration to Run.
func (a *AuditLog) flush() {
	if len(a.pending) == 0 {
		return
	}
	a.unwritten.Add(int64(len(a.pending)))
	a.mu.Lock()
	a.events = append(a.events, a.pending...)
	a.mu.Unlock()
	env.Signal(a.wake)
	clear(a.pending)
	a.pending = a.pending[:0]
}

// Full reports whether the loop must take no more inputs until events have been written.
func (a *AuditLog) Full() bool { return a.unwritten.Load() >= maxAuditEvents }

// Run writes the events, until the loop has ended and all are written. It calls wakeLoop when the
// log may no longer be full.
func (a *AuditLog) Run(loopEnded <-chan struct{}, wakeLoop func()) {
	for ended := false; !ended; {
		select {
		case <-a.wake:
		case <-loopEnded:
			ended = true
		}
		a.mu.Lock()
		events := a.events
		a.events = nil
		a.mu.Unlock()
		for i := range events {
			a.logger.Log(events[i])
		}
		written := int64(len(events))
		left := a.unwritten.Add(-written)
		if left+written >= maxAuditEvents {
			wakeLoop()
		}
	}
}
