package discovery

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
)

const (
	// maxPolls is the number of requests that can wait for a change at the same time.
	maxPolls = 8192
	// writeTimeout is how long a client may take to receive an answer.
	writeTimeout = time.Minute
	// catchUpInterval is how often a request checks whether this server has reached the index that
	// the client has from another server.
	catchUpInterval = 50 * time.Millisecond
	// maxLeaderAbsence is how long a server answers without a leader, which covers an election.
	maxLeaderAbsence = 3 * time.Second
)

// Consul's clients look for the first words of these errors.
//
//nolint:staticcheck // Consul's sentence
var (
	errNoLeader        = errors.New("No cluster leader: ask another server, or add the parameter stale")
	errNotSynchronised = errors.New("No cluster leader has synchronised this server since its " +
		"start: ask another server")
)

const notImplemented = "zebu supports only service lookups, see docs/discovery.md: there is no " +
	"key-value store, no session, no agent and no registration over HTTP\n"

// handler answers HTTP requests.
type handler struct {
	c           *Catalog
	o           *Options
	stopping    <-chan struct{} // closed when waiting requests must return
	polls       atomic.Int64
	requests    atomic.Int64
	limitLogged atomic.Bool // the warning about maxPolls has been logged
}

// answer is an answer and the zxid at which it last changed.
type answer struct {
	index proto.Zxid
	body  []byte
}

func (h *handler) mux() http.Handler {
	mux := http.NewServeMux()
	for pattern, f := range map[string]http.HandlerFunc{
		"/v1/agent/self":             h.agentSelf,
		"/v1/status/leader":          h.statusLeader,
		"/v1/catalog/datacenters":    h.datacenters,
		"/v1/catalog/services":       h.catalogServices,
		"/v1/catalog/service/{name}": h.catalogService,
		"/v1/health/service/{name}":  h.healthService,
		"/v1/health/checks/{name}":   h.healthChecks,
		"/v1/health/state/{state}":   h.healthState,
		"/prometheus/targets":        h.prometheusTargets,
	} {
		mux.HandleFunc("GET "+pattern, f)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.requests.Add(1)
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
		if _, pattern := mux.Handler(r); pattern == "" {
			http.Error(w, notImplemented, http.StatusNotImplemented)
			return
		}
		mux.ServeHTTP(w, r)
	})
}

// writeStatic answers a request whose answer is the same for all queries. It does not wait.
func (h *handler) writeStatic(w http.ResponseWriter, r *http.Request, v any) {
	q, err := parseQuery(r, h.o.Datacenter)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	h.write(w, answer{1, q.encode(v)})
}

// poll answers a request that can be a blocking query. If the client knows the index of the current
// answer, poll first waits for another one. read returns the current answer, and name is the
// service that it depends on.
func (h *handler) poll(
	w http.ResponseWriter, r *http.Request, name string, read func(*query) answer,
) {
	q, err := parseQuery(r, h.o.Datacenter)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if q.consistent {
		if err := h.c.source.ReadIndex(r.Context()); err != nil {
			problem := "cannot confirm the state with a quorum: " + err.Error()
			http.Error(w, problem, http.StatusInternalServerError)
			return
		}
	}
	if q.index == 0 {
		if _, err := h.prepare(r.Context(), q.stale); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		h.write(w, read(q))
		return
	}
	defer h.polls.Add(-1)
	if h.polls.Add(1) > maxPolls {
		if h.limitLogged.CompareAndSwap(false, true) {
			h.c.log.Warn("too many blocking queries: rejecting new ones",
				zap.Int("limit", maxPolls))
		}
		w.Header().Set("Retry-After", "10")
		http.Error(w, "too many blocking queries", http.StatusTooManyRequests)
		return
	}
	a, err := h.await(r.Context(), q, name, func() answer { return read(q) })
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	h.write(w, a)
}

// prepare brings the catalog up to date, and returns an error if a query must not be answered from
// it. A query that waits must call it again after validFor.
func (h *handler) prepare(ctx context.Context, stale bool) (validFor time.Duration, err error) {
	h.c.sync(ctx)
	_, missing := h.c.source.Leader()
	switch {
	case !h.c.isSynchronised():
		return 0, errNotSynchronised
	case stale:
		return maxWait, nil
	case missing >= maxLeaderAbsence:
		return 0, errNoLeader
	}
	return maxLeaderAbsence - missing, nil
}

// await returns the first answer that differs from the one that the client knows, or the current
// one when the time is over. It fails as prepare does, or if the client has gone.
func (h *handler) await(
	ctx context.Context, q *query, name string, read func() answer,
) (answer, error) {
	changes := h.c.subscribe(name)
	defer changes.close()
	timer := time.NewTimer(q.withJitter())
	defer timer.Stop()
	var known []byte // the answer that the client knows
	for {
		changed := changes.next()
		behind := h.c.source.Applied() < q.index
		pause, err := h.prepare(ctx, q.stale)
		if err != nil {
			return answer{}, err
		}
		a := read()
		switch {
		case behind:
			// The client knows a later state from another server.
			pause = catchUpInterval
		case known == nil && a.index != q.index, known != nil && !bytes.Equal(a.body, known):
			return a, nil
		default:
			known = a.body
		}
		select {
		case <-changed:
		case <-time.After(pause):
		case <-timer.C:
			return a, nil
		case <-h.stopping:
			return a, nil
		case <-ctx.Done():
			return a, ctx.Err()
		}
	}
}

// write sends an answer with Consul's headers.
func (h *handler) write(w http.ResponseWriter, a answer) {
	leader, missing := h.c.source.Leader()
	header := w.Header()
	header.Set("Content-Type", "application/json")
	header.Set("X-Consul-Index", strconv.FormatInt(int64(a.index), 10))
	header.Set("X-Consul-KnownLeader", strconv.FormatBool(leader != ""))
	header.Set("X-Consul-LastContact", strconv.FormatInt(missing.Milliseconds(), 10))
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	_, _ = w.Write(a.body) // the client may have gone
}
