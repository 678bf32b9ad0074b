// Package clientlimit has the limits that an operator can set for clients
// (docs/overload.md#limits). It measures the rates of both APIs, and reports clients that exceed
// any limit.
//
// No limit can make replicas differ or change the order of a session:
//
//   - Rates and watches are checked by the client's server, before the request has any effect. The
//     refusal then takes the request's place in the order of its connection.
//   - Ephemeral nodes are checked by the leader when it plans a write. The refusal is an ordinary
//     failed transaction, so only the leader's settings count.
//
// ZooKeeper has the codes THROTTLEDOP and QUOTAEXCEEDED for refusals, but only since 3.7. An
// unknown code ends the connection thread of kazoo 2.8, and go-zookeeper has no error for these
// two. OPERATIONTIMEOUT can make Curator suspend its connection, which gives up its leaderships. So
// refusals use two codes that all clients know, and that none takes for a fault of the connection.
//
// A session does not expire while its requests wait for a rate limit. If nothing new arrives for
// two thirds of the session timeout, the server pauses its responses for up to 45 % of the timeout,
// to provoke a ping. Without one, all waiting requests are refused, so a frozen client loses its
// session one timeout later. A live client keeps its connection.
package clientlimit

import (
	"fmt"
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/metrics"
	"zebu/proto"
)

// Limiter has the limits of one server. Any goroutine may use it.
type Limiter struct {
	Ephemerals, Watches *Rule // nil if the limit is not set

	configured  []rate
	orderedRule Rule // has what the rules of all orders share
	rates       atomic.Pointer[rateSet]

	start time.Time
	seed  maphash.Seed // keeps clients from choosing a name with the hash of another one

	mu sync.Mutex
	// paidUntil has, for the hash of each rate and client, the time until which that client has
	// used up the rate. A time in the past is the same as no entry.
	paidUntil map[uint64]time.Duration
}

// Rule is a limit that is set.
type Rule struct {
	conf.Limit
	key               string
	exceeded, refused *metrics.Counter
	journal           *journal.Journal
}

// New returns the limiter of a server. It adds the metrics of the limits that are set.
func New(cfg conf.ClientLimits, registry *metrics.Registry, journal *journal.Journal) *Limiter {
	rule := func(l conf.Limit, key, metric string) *Rule {
		if l.Max == 0 {
			return nil
		}
		return &Rule{
			Limit:    l,
			key:      key,
			exceeded: registry.Counter("zebu_limit_" + metric + "_exceeded"),
			refused:  registry.Counter("zebu_limit_" + metric + "_refused"),
			journal:  journal,
		}
	}
	l := &Limiter{
		Ephemerals: rule(cfg.Ephemerals, conf.EphemeralsKey, "session_ephemerals"),
		Watches:    rule(cfg.Watches, conf.WatchesKey, "session_watches"),
		start:      time.Now(),
		seed:       maphash.MakeSeed(),
		paidUntil:  map[uint64]time.Duration{},
	}
	add := func(r *Rule, ofAddress, ofBytes bool) {
		if r != nil {
			l.configured = append(l.configured, rate{Rule: r, ofAddress: ofAddress, ofBytes: ofBytes})
		}
	}
	add(rule(cfg.AddressRequests, conf.AddressRequestsKey, "address_requests"), true, false)
	add(rule(cfg.AddressBytes, conf.AddressBytesKey, "address_bytes"), true, true)
	add(rule(cfg.IdentityRequests, conf.IdentityRequestsKey, "identity_requests"), false, false)
	add(rule(cfg.IdentityBytes, conf.IdentityBytesKey, "identity_bytes"), false, true)
	l.orderedRule = *rule(conf.Limit{Max: 1}, "", "ordered")
	l.setRates(nil, 0)
	return l
}

// Who describes a client for reports.
type Who struct {
	Addr    string
	Session proto.SessionID // 0 for a client of the etcd API
	IDs     []proto.ID      // the address has the scheme ip
}

// Outcome is what has happened to a request that exceeds a limit.
type Outcome string

// The outcomes. They end the text of the report.
const (
	Warned  Outcome = "the limit only warns"
	Delayed Outcome = "a request was delayed"
	Refused Outcome = "a request was refused"
	Closed  Outcome = "the connection was closed, because its watches cannot all be restored"
)

// Report counts and records a request that exceeds the limit. If the limit only warns, outcome is
// ignored.
func (r *Rule) Report(who *Who, outcome Outcome) {
	if r.Warn {
		outcome = Warned
	}
	r.exceeded.Inc()
	if outcome == Refused || outcome == Closed {
		r.refused.Inc()
	}
	r.journal.RecordFunc(journal.Limit, who.Addr, func() journal.Event {
		in := journal.Event{
			Etcd:  who.Session == 0,
			Users: journal.Users(who.IDs),
			Facts: map[string]string{"limit": r.key},
		}
		var text strings.Builder
		text.WriteString("client " + journal.Who(who.Addr, in.Users))
		if who.Session != 0 {
			in.Session = who.Session.String()
			text.WriteString(" with session " + in.Session)
		}
		fmt.Fprintf(&text, " exceeds %s=%d: %s", r.key, r.Max, outcome)
		in.Text = text.String()
		return in
	})
}
