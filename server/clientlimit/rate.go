package clientlimit

import (
	"hash/maphash"
	"math"
	"time"

	"zebu/proto"
	"zebu/proto/adminaction"
)

const (
	// ErrRate is the answer of the ZooKeeper API to a request that exceeds a rate.
	ErrRate = proto.ErrAPIError
	// ErrWatches is the answer to a request that sets too many watches. The planner uses the same
	// code for ephemeral nodes.
	ErrWatches = proto.ErrBadArguments

	// MaxDelay is the longest time for which a request that can be refused waits for its turn.
	MaxDelay = time.Second
	// NeverRefuse is the patience of a request that must not be refused.
	NeverRefuse = time.Duration(math.MaxInt64)

	// burst is the size of a token bucket, as the time that its rate needs to fill it.
	burst = time.Second
	// maxAccounts limits the entries of [Limiter.paidUntil], which then take about 2 MB.
	maxAccounts = 1 << 16
)

// rate is a limit of requests or bytes in a second, for each address or for each identity.
type rate struct {
	*Rule
	ofAddress, ofBytes bool
	order              adminaction.Limit // is set if the rate is for only one client
}

// account names the token bucket of one address or identity.
type account struct {
	*rate
	hash uint64
}

// Client is a caller with the rates that apply to it. It never changes. Callers with the same
// address or identity share that rate.
type Client struct {
	limiter  *Limiter
	set      *rateSet
	who      Who
	accounts []account
}

// HasRates reports whether any rate is limited.
func (l *Limiter) HasRates() bool { return len(l.rates.Load().all) > 0 }

// HasIdentityRates reports whether a rate of identities is limited.
func (l *Limiter) HasIdentityRates() bool { return l.rates.Load().ofIdentities }

// Client returns the rates of a caller. Each of its identities counts, so further ones gain it
// nothing. A digest counts with its password: a wrong one cannot use up the rate of the real user.
func (l *Limiter) Client(who Who) *Client {
	type name struct {
		key   string
		id    proto.ID
		until proto.Millis // a new order begins without the debts of the last one
	}
	c := &Client{limiter: l, set: l.rates.Load(), who: who}
	for _, id := range who.IDs {
		for i := range c.set.all {
			if r := &c.set.all[i]; r.appliesTo(id) {
				hash := maphash.Comparable(l.seed, name{r.key, id, r.order.Until})
				c.accounts = append(c.accounts, account{r, hash})
			}
		}
	}
	return c
}

// Admit counts a request with some operations and bytes, and returns how long it must wait. If that
// is longer than patience, the request is not counted and must be refused.
//
// The wait depends only on earlier requests. So a request that is larger than a rate is possible,
// and delays the next ones.
func (c *Client) Admit(operations, bytes int, patience time.Duration) (time.Duration, bool) {
	if len(c.accounts) == 0 {
		return 0, true
	}
	return c.admit(time.Since(c.limiter.start), operations, bytes, patience)
}

// Delay counts a request that is never refused, and returns how long it should wait. The request
// makes no later one wait for more than longest, so a flood of them leaves no lasting debt.
func (c *Client) Delay(bytes int, longest time.Duration) time.Duration {
	wait, _ := c.Admit(0, 0, NeverRefuse)
	c.count(1, bytes, longest)
	return wait
}

func (c *Client) admit(
	now time.Duration, operations, bytes int, patience time.Duration,
) (wait time.Duration, ok bool) {
	l := c.limiter
	var longest [4]struct { // for each rate
		rule *Rule
		wait time.Duration
	}
	l.mu.Lock()
	for _, a := range c.accounts {
		ahead := l.paidUntil[a.hash] - now - burst
		if of := &longest[a.index()]; ahead > of.wait {
			of.rule, of.wait = a.Rule, ahead
		}
		if !a.Warn {
			wait = max(wait, ahead)
		}
	}
	ok = wait <= patience
	if ok {
		c.charge(now, operations, bytes, NeverRefuse)
	}
	l.mu.Unlock()
	for _, of := range longest {
		switch {
		case of.wait > patience:
			of.rule.Report(&c.who, Refused)
		case of.wait > 0 && (ok || of.rule.Warn):
			of.rule.Report(&c.who, Delayed)
		}
	}
	return wait, ok
}

// index numbers the four kinds of rates.
func (r *rate) index() (i int) {
	if r.ofAddress {
		i += 2
	}
	if r.ofBytes {
		i++
	}
	return i
}

// Replied counts the bytes of a reply. c may be nil.
func (c *Client) Replied(bytes int) { c.count(0, bytes, NeverRefuse) }

// count is charge for a caller without the limiter's lock.
func (c *Client) count(operations, bytes int, maxDebt time.Duration) {
	if !c.IsCurrent() || len(c.accounts) == 0 {
		return
	}
	now := time.Since(c.limiter.start)
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()
	c.charge(now, operations, bytes, maxDebt)
}

// charge adds to the client's accounts, but raises no wait above maxDebt. The caller holds the
// limiter's lock.
func (c *Client) charge(now time.Duration, operations, bytes int, maxDebt time.Duration) {
	l := c.limiter
	for _, a := range c.accounts {
		amount := operations
		if a.ofBytes {
			amount = bytes
		}
		if amount == 0 {
			continue
		}
		paid, known := l.paidUntil[a.hash]
		if !known && len(l.paidUntil) >= maxAccounts {
			l.evict()
		}
		cost := time.Duration(amount) * time.Second / time.Duration(a.Max)
		debt := max(paid, now) + cost - now - burst
		paid = max(paid, now+burst+min(debt, maxDebt))
		if a.Warn { // nothing slows the client, so the warnings would go on long after a flood
			paid = min(paid, now+burst+MaxDelay)
		}
		l.paidUntil[a.hash] = paid
	}
}

// evict removes the account that is least ahead among a few. So many new names cannot push out the
// account of a client that floods.
func (l *Limiter) evict() {
	var victim uint64
	least, left := NeverRefuse, 8
	for hash, paid := range l.paidUntil { // the order is random
		if paid < least {
			victim, least = hash, paid
		}
		left--
		if left == 0 {
			break
		}
	}
	delete(l.paidUntil, victim)
}
