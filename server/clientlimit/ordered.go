package clientlimit

import (
	"slices"
	"time"

	"zebu/conf"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/proto/adminaction"
)

// rateSet has the rates that apply at one time. It never changes.
type rateSet struct {
	all          []rate
	ofIdentities bool
	// ordered are the limits from which the set was made, and validUntil is when the first ends.
	ordered    []adminaction.Limit
	validUntil proto.Millis
}

// Obey makes the administrators' limits apply, beside those of the configuration. Only one
// goroutine may call it. It must do so regularly, because a limit ends only in this call.
func (l *Limiter) Obey(limits []adminaction.Limit, wall proto.Millis) {
	if old := l.rates.Load(); wall >= old.validUntil || !slices.Equal(old.ordered, limits) {
		l.setRates(limits, wall)
	}
}

func (l *Limiter) setRates(limits []adminaction.Limit, wall proto.Millis) {
	set := &rateSet{all: slices.Clone(l.configured), ordered: limits, validUntil: 1<<63 - 1}
	for _, o := range limits {
		add := func(key string, most int64, ofBytes bool) {
			if most <= 0 || o.Until <= wall {
				return
			}
			rule := l.orderedRule
			rule.Limit, rule.key = conf.Limit{Max: most}, key
			set.all = append(set.all, rate{&rule, o.Address != "", ofBytes, o})
			set.validUntil = min(set.validUntil, o.Until)
		}
		add("zebu limit --requests", o.Requests, false)
		add("zebu limit --bytes", o.Bytes, true)
	}
	set.ofIdentities = slices.ContainsFunc(set.all, func(r rate) bool { return !r.ofAddress })
	l.rates.Store(set)
}

// appliesTo reports whether a rate is for an address or an identity of a client.
func (r *rate) appliesTo(id proto.ID) bool {
	switch {
	case id.ID == "" || r.ofAddress != (id.Scheme == "ip"):
		return false
	case r.order.Address != "":
		return id.ID == r.order.Address
	case r.order.Identity != "":
		// The etcd API knows a certificate by its common name.
		isCertificate := id.Scheme == "etcd" && "CN="+id.ID == r.order.Identity
		return isCertificate || audit.UserName(id) == r.order.Identity
	}
	return true
}

// RefusalDelay returns how long the refusal of a request must wait. An order is there to slow down
// a flood, and a client that is refused at once sends its next request at once.
func (c *Client) RefusalDelay() time.Duration {
	if slices.ContainsFunc(c.accounts, func(a account) bool { return a.order.Until > 0 }) {
		return MaxDelay
	}
	return 0
}

// IsCurrent reports whether the rates are still those with which [Limiter.Client] has made c. It is
// false for nil.
func (c *Client) IsCurrent() bool { return c != nil && c.set == c.limiter.rates.Load() }
