package server

import (
	"sync"
	"sync/atomic"

	"zebu/internal/security/audit"
)

// maxAuditEvents is the number of events that can wait for the audit log. Beyond that, the loop
// takes no more inputs, so that no event is lost.
const maxAuditEvents = 64 << 10

// auditQueue passes events from the loop to a goroutine that writes them to the audit log.
type auditQueue struct {
	unwritten atomic.Int64
	wake      chan struct{} // contains a token while there are events

	mu     sync.Mutex
	events []audit.Event
}

func newAuditQueue() *auditQueue { return &auditQueue{wake: make(chan struct{}, 1)} }

func (q *auditQueue) push(events []audit.Event) {
	if len(events) == 0 {
		return
	}
	q.unwritten.Add(int64(len(events)))
	q.mu.Lock()
	q.events = append(q.events, events...)
	q.mu.Unlock()
	signal(q.wake)
}

func (q *auditQueue) take() []audit.Event {
	q.mu.Lock()
	defer q.mu.Unlock()
	events := q.events
	q.events = nil
	return events
}

func (q *auditQueue) full() bool { return q.unwritten.Load() >= maxAuditEvents }

// runAudit writes the loop's events to the audit log, until the loop has ended and all are written.
func (l *loop) runAudit() {
	q := l.audits
	for ended := false; !ended; {
		select {
		case <-q.wake:
		case <-l.ended:
			ended = true
		}
		events := q.take()
		for i := range events {
			l.s.audit.Log(events[i])
		}
		if n := int64(len(events)); q.unwritten.Add(-n)+n >= maxAuditEvents {
			signal(l.in.wake)
		}
	}
}
