package sock

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

const (
	// refreshInterval is the time between two lookups of a name that is not used.
	refreshInterval = 10 * time.Second
	// lookupWait is how long a lookup may take before the last known addresses are used. It
	// continues, and its result counts for later connections.
	lookupWait = 50 * time.Millisecond
)

// Resolver keeps the addresses of some host names for the time when lookups fail or hang. It still
// looks a name up for each use. A nil Resolver keeps nothing.
type Resolver struct {
	lookup  LookupFunc
	log     *zap.Logger
	running sync.WaitGroup
	guard   atomic.Pointer[Guard]

	mu            sync.Mutex // also guards the fields of each name
	names         map[string]*name
	usedLastKnown bool
}

// LookupFunc is the type of [net.Resolver.LookupNetIP].
type LookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

// name is a host name, for which one goroutine makes lookups.
type name struct {
	stop context.CancelFunc
	wake chan struct{} // starts a lookup; has room for one value

	addrs   []netip.Addr  // from the last lookup that succeeded
	source  netip.Addr    // see SetSource
	err     error         // of the last lookup
	missing bool          // the last answer was that the name does not exist
	done    chan struct{} // closed when the current lookup ends; nil if there is none
	began   time.Time     // of the current lookup
}

// NewResolver returns a resolver without names. The caller must close it.
func NewResolver(lookup LookupFunc, log *zap.Logger) *Resolver {
	return &Resolver{lookup: lookup, log: log, names: map[string]*name{}}
}

// SetHosts replaces the hosts whose addresses are kept. It ignores IP addresses, and never waits.
func (r *Resolver) SetHosts(hosts []string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for host, n := range r.names {
		if !slices.Contains(hosts, host) {
			n.stop()
			delete(r.names, host)
		}
	}
	for _, host := range hosts {
		if _, err := netip.ParseAddr(host); err == nil || r.names[host] != nil {
			continue
		}
		ctx, stop := context.WithCancel(context.Background())
		n := &name{stop: stop, wake: make(chan struct{}, 1)}
		n.requestLookup()
		r.names[host] = n
		r.running.Go(func() { r.refresh(ctx, host, n) })
	}
}

// SetSource records that a host has opened c, starts a lookup, and reports whether the host may
// have moved. The source of c may also be a proxy, so it is dialed unverified only if no lookup has
// given an address.
func (r *Resolver) SetSource(host string, c net.Conn) (mayHaveMoved bool) {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := r.names[host]; n != nil {
		n.source, _ = netip.ParseAddr(Source(c))
		mayHaveMoved = n.hasOtherSource()
		n.requestLookup()
	}
	return mayHaveMoved
}

// Close ends all lookups and waits for them.
func (r *Resolver) Close() {
	r.SetHosts(nil)
	r.running.Wait()
}

// requestLookup starts a lookup unless one is in progress.
func (n *name) requestLookup() {
	if n.done == nil {
		n.done, n.began = make(chan struct{}), time.Now()
		n.wake <- struct{}{}
	}
}

// hasOtherSource reports whether the host has connected from an address that no lookup has given.
func (n *name) hasOtherSource() bool {
	return n.source.IsValid() && !slices.Contains(n.addrs, n.source)
}

func (n *name) lastKnown() []netip.Addr {
	if len(n.addrs) == 0 && n.source.IsValid() {
		return []netip.Addr{n.source}
	}
	return n.addrs
}

// refresh makes the lookups of a name until ctx ends. It ends a requested lookup even then.
func (r *Resolver) refresh(ctx context.Context, host string, n *name) {
	for ctx.Err() == nil || len(n.wake) > 0 {
		select {
		case <-n.wake:
			addrs, err := r.lookup(ctx, "ip", host)
			beganToFail := r.endLookup(n, addrs, err)
			if beganToFail && ctx.Err() == nil {
				r.log.Warn("cannot look up a server", zap.Error(err))
			}
		case <-time.After(refreshInterval):
			r.mu.Lock()
			n.requestLookup()
			r.mu.Unlock()
		case <-ctx.Done():
		}
	}
}

func (r *Resolver) endLookup(n *name, addrs []netip.Addr, err error) (beganToFail bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	beganToFail = err != nil && n.err == nil && len(n.addrs) > 0
	close(n.done)
	n.done, n.err = nil, err
	var answer *net.DNSError
	if errors.As(err, &answer) && answer.IsNotFound {
		n.missing = true
	}
	if err != nil {
		return beganToFail
	}
	before := n.addrs
	n.addrs, n.missing = nil, false
	for _, a := range addrs {
		a = a.Unmap()
		n.addrs = append(n.addrs, a)
		if !slices.Contains(before, a) {
			r.forget(a)
		}
	}
	return false
}

// forget removes an address that has a new owner from the names that do not resolve. A container
// can get the address of a stopped one, and must not be taken for it.
func (r *Resolver) forget(a netip.Addr) {
	for _, n := range r.names {
		if n.err != nil && slices.Contains(n.addrs, a) {
			n.addrs, n.source = nil, netip.Addr{}
		}
	}
}

// resolve returns the addresses of a host. It returns none and no error if they are not kept. stale
// says that they are the last known ones, because the lookup has failed or is still running.
func (r *Resolver) resolve(
	ctx context.Context, host string,
) (addrs []netip.Addr, stale bool, err error) {
	if r == nil {
		return nil, false, nil
	}
	r.mu.Lock()
	n := r.names[host]
	if n == nil {
		r.mu.Unlock()
		return nil, false, nil
	}
	n.requestLookup()
	done := n.done
	var slow <-chan time.Time
	if len(n.lastKnown()) > 0 {
		slow = time.After(lookupWait - time.Since(n.began))
	}
	r.mu.Unlock()
	select {
	case <-done:
	case <-slow:
	case <-ctx.Done():
		return nil, false, &net.DNSError{Name: host, Err: "no response", UnwrapErr: ctx.Err()}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(n.lastKnown()) == 0 {
		return nil, false, n.err
	}
	stale = n.err != nil || n.done == done
	r.usedLastKnown = r.usedLastKnown || stale
	return n.lastKnown(), stale, nil
}
