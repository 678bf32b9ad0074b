package traffic

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Order is the measure by which a summary is sorted.
type Order string

// The orders.
const (
	ByLoad     Order = "load" // a request, an event and a KiB count the same
	ByRequests Order = "requests"
	ByBytes    Order = "bytes"
	ByEvents   Order = "events"
)

// Orders are all orders.
var Orders = []Order{ByLoad, ByRequests, ByBytes, ByEvents}

func (o Order) of(a Amount) float64 {
	switch o {
	case ByRequests:
		return a.Requests
	case ByBytes:
		return a.Bytes
	case ByEvents:
		return a.Events
	default:
		return a.load()
	}
}

// first returns the measure of the first row, or 0.
func (o Order) first(rows []Row) float64 {
	if len(rows) == 0 {
		return 0
	}
	return o.of(rows[0].Amount)
}

// Summary lists what is busiest, the busiest first.
type Summary struct {
	Total      Amount `json:"total"`   // at the moment
	Clients    []Row  `json:"clients"` // connections
	Addresses  []Row  `json:"addresses"`
	Identities []Row  `json:"identities"`
	Paths      []Row  `json:"paths"` // of znodes, and etcd keys
	Prefixes   []Row  `json:"prefixes"`
}

// Busiest returns the connections, or else the addresses if one of these spreads its traffic over
// many connections.
func (s *Summary) Busiest(order Order) []Row {
	const many = 4
	if order.first(s.Addresses) > many*order.first(s.Clients) {
		return s.Addresses
	}
	return s.Clients
}

// Row has the rates of a client, an address, an identity, a path or a prefix in its busiest
// interval. The texts are those of most of that traffic, and empty if it has none in common.
type Row struct {
	Client   string `json:"client,omitempty"` // ADDRESS:PORT, or ADDRESS for several connections
	Session  string `json:"session,omitempty"`
	Identity string `json:"identity,omitempty"`
	API      API    `json:"api,omitempty"`
	Op       string `json:"op,omitempty"`
	Path     string `json:"path,omitempty"` // a path or a key; a prefix ends with a star
	Amount
	Servers []string `json:"servers,omitempty"`
	// From and Until are the time around the busiest interval with at least a third of its rate.
	// Until is zero if that lasts.
	From  time.Time `json:"from"`
	Until time.Time `json:"until,omitzero"`
}

// moment has the flows of all servers in one interval.
type moment struct {
	start time.Time
	flows []serverFlow
}

// timeline returns the periods of all reports, oldest first, and then the current rates.
func timeline(reports []*Report) []moment {
	var now moment
	periods := map[int64][]serverFlow{}
	add := func(to []serverFlow, r *Report, interval Interval) []serverFlow {
		for i := range interval.Flows {
			to = append(to, serverFlow{&interval.Flows[i], r.Server})
		}
		return to
	}
	for _, r := range reports {
		now = moment{r.Now.Start, add(now.flows, r, r.Now)}
		for _, p := range r.Past {
			periods[p.Start.Unix()] = add(periods[p.Start.Unix()], r, p)
		}
	}
	var all []moment
	for _, start := range slices.Sorted(maps.Keys(periods)) {
		all = append(all, moment{time.Unix(start, 0), periods[start]})
	}
	return append(all, now)
}

// Summarize combines the reports of servers. Each list has at most limit rows.
func Summarize(reports []*Report, order Order, limit int) *Summary {
	r := ranking{timeline(reports), order, limit}
	list := func(keyOf func(*Flow) key, name func(*Row, key)) []Row {
		return r.rows(func(flows []serverFlow) groups { return groupBy(flows, keyOf) }, name)
	}
	asIs := func(*Row, key) {}
	nameAddress := func(row *Row, k key) {
		row.Client, row.Session = addressText(k.client.Addr()), ""
	}
	nameTarget := func(row *Row, k key) { row.Path = k.target.String() }
	byPrefix := func(flows []serverFlow) groups { return groupByPrefix(flows, order) }
	s := &Summary{
		Clients:    list(byClient, asIs),
		Addresses:  list(byAddress, nameAddress),
		Identities: list(byIdentity, asIs),
		Paths:      list(byPath, nameTarget),
		Prefixes:   r.rows(byPrefix, nameTarget),
	}
	s.dropNoise(order)
	for _, f := range r.moments[len(r.moments)-1].flows {
		s.Total.add(f.Amount)
	}
	s.Total = s.Total.rounded()
	return s
}

// dropNoise removes single requests from the lists of a busy ensemble.
func (s *Summary) dropNoise(order Order) {
	limit := min(1, order.first(s.Addresses)/100)
	for _, rows := range []*[]Row{&s.Clients, &s.Addresses, &s.Identities, &s.Paths, &s.Prefixes} {
		*rows = slices.DeleteFunc(*rows, func(r Row) bool { return order.of(r.Amount) < limit })
	}
}

type ranking struct {
	moments []moment
	order   Order
	limit   int
}

// course is the traffic of one key in all moments.
type course struct {
	key    key
	values map[int]float64 // by the index of the moment
	peak   *group
	peakAt int
}

// rows returns the groups with the highest peaks. name completes the row of a key.
func (r ranking) rows(groupsOf func([]serverFlow) groups, name func(*Row, key)) []Row {
	courses := map[key]*course{}
	for i, m := range r.moments {
		for k, g := range groupsOf(m.flows) {
			value := r.order.of(g.Amount)
			if g.evidence < enoughEvidence || value <= 0 {
				continue
			}
			c := courses[k]
			if c == nil {
				c = &course{key: k, values: map[int]float64{}}
				courses[k] = c
			}
			c.values[i] = value
			if c.peak == nil || value >= c.values[c.peakAt] {
				c.peak, c.peakAt = g, i
			}
		}
	}
	sorted := slices.SortedFunc(maps.Values(courses), compareCourses)
	rows := []Row{}
	for _, c := range sorted[:min(len(sorted), r.limit)] {
		row := describe(c.peak, r.order)
		row.From, row.Until = r.duration(c)
		name(&row, c.key)
		rows = append(rows, row)
	}
	return rows
}

func compareCourses(a, b *course) int {
	if c := cmp.Compare(b.values[b.peakAt], a.values[a.peakAt]); c != 0 {
		return c
	}
	return cmp.Or(a.key.client.Compare(b.key.client),
		strings.Compare(a.key.target.Name, b.key.target.Name),
		strings.Compare(a.key.identity, b.key.identity))
}

// duration returns the fields From and Until of a row.
func (r ranking) duration(c *course) (from, until time.Time) {
	isBusy := func(i int) bool { return c.values[i] >= c.values[c.peakAt]/3 }
	now := len(r.moments) - 1
	// The current period may have just begun, so the current rates follow the one before it too.
	lastWhole := now - 1
	if now > 0 && !isBusy(now-1) && r.moments[now-1].start.After(r.moments[now].start) {
		lastWhole--
	}
	follows := func(i, next int) bool {
		return r.moments[next].start.Sub(r.moments[i].start) <= Period && isBusy(i) && isBusy(next)
	}
	first, last := c.peakAt, c.peakAt
	if first == now && lastWhole >= 0 && follows(lastWhole, now) {
		first = lastWhole
	}
	for first > 0 && follows(first-1, first) {
		first--
	}
	for last < now && follows(last, last+1) {
		last++
	}
	if last != now && !follows(last, now) {
		until = r.moments[last].start.Add(Period)
	}
	return r.moments[first].start.Truncate(time.Second), until
}

// describe returns what most of the traffic of a group has in common.
func describe(g *group, order Order) Row {
	row := Row{Amount: g.rounded(), Path: mainTarget(g.flows, order)}
	if k, ok := groupBy(g.flows, byAddress).dominant(order); ok {
		row.Client = addressText(k.client.Addr())
	}
	clients := groupBy(g.flows, byClient)
	if k, ok := clients.dominant(order); ok && k.client.Addr().IsValid() {
		if k.client.Port() != 0 { // otherwise the flows have no single connection
			row.Client = k.client.String()
		}
		for _, f := range clients[k].flows {
			if f.Session != 0 {
				row.Session = fmt.Sprintf("%#x", uint64(f.Session))
			}
		}
	}
	// The operation is there so that flows without an identity count too.
	anyIdentity := func(f *Flow) key { return key{identity: f.Identity, op: "any"} }
	k, _ := groupBy(g.flows, anyIdentity).dominant(order)
	row.Identity = k.identity
	k, _ = groupBy(g.flows, func(f *Flow) key { return key{api: f.API} }).dominant(order)
	row.API, row.Op = k.api, mainOps(g, order)
	for _, f := range g.flows {
		if f.server != "" && !slices.Contains(row.Servers, f.server) {
			row.Servers = append(row.Servers, f.server)
		}
	}
	slices.Sort(row.Servers)
	return row
}

// mainOps returns the operations with more than a quarter of the traffic of a group.
func mainOps(g *group, order Order) string {
	var ops []string
	for k, part := range groupBy(g.flows, byOp) {
		if order.of(part.Amount) > order.of(g.Amount)/4 {
			ops = append(ops, k.op)
		}
	}
	slices.Sort(ops)
	return strings.Join(ops, ",")
}

func addressText(a netip.Addr) string {
	if !a.IsValid() {
		return "local"
	}
	return a.String()
}

func (a Amount) rounded() Amount {
	tenths := func(v float64) float64 { return math.Round(v*10) / 10 }
	return Amount{tenths(a.Requests), math.Round(a.Bytes), tenths(a.Events)}
}
