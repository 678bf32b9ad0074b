package console

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"
)

const batchInterval = 500 * time.Millisecond

// batch is one line of a stream.
type batch struct {
	Changes []change `json:"changes,omitempty"` // oldest first
	*failure
}

// changeQueue holds the changes for the next batch. It drops the oldest ones beyond a page.
type changeQueue struct {
	mu      sync.Mutex
	changes []change
	size    int // of the names
}

func (q *changeQueue) add(changes ...change) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, ch := range changes {
		for len(q.changes) == pageSize || q.size > pageBytes {
			q.size -= len(q.changes[0].Name)
			q.changes[0] = change{}
			q.changes = q.changes[1:]
		}
		q.changes, q.size = append(q.changes, ch), q.size+len(ch.Name)
	}
}

func (q *changeQueue) take() (changes []change) {
	q.mu.Lock()
	defer q.mu.Unlock()
	changes, q.changes, q.size = q.changes, nil, 0
	return changes
}

// watchFunc adds the changes below a prefix to a queue. It returns only with an error.
type watchFunc func(r *request, prefix []byte, q *changeQueue) error

// stream returns the handler of a call that sends batches of changes until the page disconnects.
func (c *console) stream(a access, follow watchFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, hr *http.Request) {
		ctx, cancel := context.WithCancel(hr.Context())
		defer cancel()
		r := &request{Request: hr, ctx: ctx}
		var in struct{ Prefix []byte }
		if err := c.accept(w, r, a, &in); err != nil {
			writeError(w, err)
			return
		}
		select {
		case c.streams <- struct{}{}:
			defer func() { <-c.streams }()
		default:
			writeError(w, fail(http.StatusTooManyRequests,
				"Too many change streams are open on this server."))
			return
		}
		var q changeQueue
		var group sync.WaitGroup
		failed := make(chan error, 1)
		group.Go(func() { failed <- follow(r, in.Prefix, &q) })
		c.sendBatches(w, &q, failed)
		cancel()
		group.Wait()
	}
}

// startLines begins an answer with a JSON value on each line. send reports whether the page is
// still connected.
func startLines(w http.ResponseWriter) (send func(line any) bool) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	rc := http.NewResponseController(w)
	_ = rc.SetReadDeadline(time.Time{})
	_ = rc.Flush()
	return func(line any) bool {
		_ = rc.SetWriteDeadline(time.Now().Add(callTimeout))
		return json.NewEncoder(w).Encode(line) == nil && rc.Flush() == nil
	}
}

func (c *console) sendBatches(w http.ResponseWriter, q *changeQueue, failed <-chan error) {
	send := startLines(w)
	tick := time.NewTicker(batchInterval)
	defer tick.Stop()
	for {
		select {
		case <-c.Server.Stopped():
			return
		case err := <-failed:
			send(batch{failure: toFailure(err)})
			return
		case <-tick.C:
			// Empty batches keep proxies from closing the stream.
			if !send(batch{Changes: q.take()}) {
				return
			}
		}
	}
}
