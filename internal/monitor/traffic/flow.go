// Package traffic measures which clients send how much to which paths and keys
// (docs/console.md#traffic).
//
// A [Recorder] keeps a weighted random sample of a server's requests and watch events. Each element
// is a [Flow], and the sum over any set of flows estimates the real traffic of that set. So the
// server decides nothing about what is hot: it does not matter whether a flood has one path or a
// million, one connection or a million. [Summarize] groups the flows of all servers afterwards.
//
// A prefix ends after a character such as '/', ':' or '-', or before a trailing number. It is
// omitted from a report if a longer prefix or one path has 90% of its traffic.
package traffic

import (
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
)

// API is one of the two interfaces for clients.
type API string

// The APIs.
const (
	ZooKeeper API = "zookeeper"
	Etcd      API = "etcd"
)

// WatchEvent is the operation of a flow of watch events.
const WatchEvent = "event"

// Client is a connection.
type Client struct {
	API      API        `json:"api"`
	Address  netip.Addr `json:"address"` // not valid for a Unix socket
	Port     uint16     `json:"port,omitempty"`
	Session  int64      `json:"session,omitempty,string"`
	Identity string     `json:"identity,omitempty"`
}

// Target is a path or a key. The zero value is that of requests without one, such as pings.
type Target struct {
	Name string `json:"name,omitempty"`
	// IsPrefix means that Name is only the beginning: of the keys in a range, of a sequential node,
	// or of a name that is too long or that the reader may not see.
	IsPrefix bool `json:"isPrefix,omitempty"`
}

// String returns the name, with a star after a prefix.
func (t Target) String() string {
	if t.IsPrefix {
		return t.Name + "*"
	}
	return t.Name
}

// Amount is an amount of traffic. In reports and summaries it is that of one second.
type Amount struct {
	Requests float64 `json:"requests"`
	Bytes    float64 `json:"bytes"` // in both directions
	Events   float64 `json:"events"`
}

// bytesPerRequest is the number of bytes that count as much as one request.
const bytesPerRequest = 1024

// load combines the three measures.
func (a Amount) load() float64 { return a.Requests + a.Events + a.Bytes/bytesPerRequest }

func (a *Amount) add(b Amount) {
	a.Requests += b.Requests
	a.Bytes += b.Bytes
	a.Events += b.Events
}

func (a Amount) times(f float64) Amount { return Amount{a.Requests * f, a.Bytes * f, a.Events * f} }

// Flow is the traffic of one client with one operation and one target.
type Flow struct {
	Client
	Op string `json:"op"`
	Target
	Amount
	// Evidence is the number of samples on which the amount rests, up to enoughEvidence. An amount
	// that is not an estimate has enough.
	Evidence int `json:"evidence"`
}

// enoughEvidence is the number of samples from which an estimate is shown. During a flood, one
// sample of a light client would look like hundreds of requests.
const enoughEvidence = 5

func compareFlows(a, b *Flow) int {
	if c := cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Port, b.Port)); c != 0 {
		return c
	}
	if c := strings.Compare(a.Name, b.Name); c != 0 {
		return c
	}
	return strings.Compare(a.Op, b.Op)
}

// condense returns about limit flows that estimate the same sums as the given ones, multiplied by
// factor.
func condense(flows []Flow, limit int, factor float64) []Flow {
	merged := merge(flows)
	if len(merged) > limit {
		merged = thin(merged, limit)
	}
	out := make([]Flow, len(merged))
	for i, f := range merged {
		out[i] = *f
		out[i].Amount = f.times(factor)
	}
	return out
}

// merge adds up the flows that differ only in their amounts, and sorts the result. It changes the
// elements of flows.
func merge(flows []Flow) []*Flow {
	sorted := make([]*Flow, len(flows))
	for i := range flows {
		sorted[i] = &flows[i]
	}
	slices.SortFunc(sorted, compareFlows)
	merged := sorted[:0]
	var last *Flow
	for _, f := range sorted {
		if last != nil && last.Client == f.Client && last.Target == f.Target && last.Op == f.Op {
			last.add(f.Amount)
			last.Evidence = min(enoughEvidence, last.Evidence+f.Evidence)
			continue
		}
		merged, last = append(merged, f), f
	}
	return merged
}

// thin keeps at most limit flows, by systematic sampling. A flow stays with a probability that is
// proportional to its share of the requests, the bytes and the events, and grows by the inverse of
// that probability. The flows of an address and of a connection are neighbours, so their sums
// change by at most one step.
func thin(flows []*Flow, limit int) []*Flow {
	var total Amount
	for _, f := range flows {
		total.add(f.Amount)
	}
	share := func(a Amount) float64 {
		return a.Requests/max(1, total.Requests) + a.Bytes/max(1, total.Bytes) +
			a.Events/max(1, total.Events)
	}
	step := share(total) / float64(limit)
	kept, position := flows[:0], rand.Float64()
	for _, f := range flows {
		probability := share(f.Amount) / step
		if probability < 1 {
			position += probability
			if position < 1 {
				continue
			}
			position--
			f.Amount, f.Evidence = f.times(1/probability), 1
		}
		kept = append(kept, f)
	}
	return kept
}
