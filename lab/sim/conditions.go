package sim

import (
	"fmt"
	"math/bits"
	"slices"
	"time"
)

// This file has the conditions of a [Comparison] and their distribution, which README.md states.
// Changes of the product are judged by it, so figures from before a change of this file cannot be
// compared with those after it.

// conditionsEnd is when all conditions end. Their times count from the end of the warm-up.
const conditionsEnd = 60 * Second

type conditionKind uint8

const (
	diskSpeed conditionKind = iota
	linkSpeed
	serverDown
	serverPauses
	clientDies
)

// Values of condition.server and condition.peer other than ids.
const (
	allServers = 0
	inTurn     = -1 // each pause hits the next server, beginning with condition.peer
)

// condition is something that the environment does. It names servers by id and has fixed times, so
// it is the same whatever the servers do.
type condition struct {
	index        int // among the conditions that the seed has drawn
	kind         conditionKind
	server, peer int // peer is the other end of a link
	from, until  Time
	// length is that of a sync, of a message's way, of a pause, or of the dying client's timeout.
	length   Time
	period   Time // from one pause to the next; 0 for a single one
	steady   bool // see Host.steadyDisk
	vanishes bool // the machine is off, so no connection is reset
}

// drawConditions returns the number of voters and the conditions of a seed.
func drawConditions(seed uint64) (voters int, all []condition) {
	r := newRandom(seed, 0x636f6e64)
	voters = r.oneOf(3, 3, 3, 5)
	all = slices.Concat(drawDisks(r, voters), drawLinks(r, voters), drawOutages(r, voters))
	for range r.oneOf(0, 1, 1, 2) {
		all = append(all, drawPauses(r, voters))
	}
	all = append(all, condition{
		kind:   clientDies,
		server: 1 + r.intn(voters),
		from:   r.timeBefore(20 * Second),
		length: sessionTimeouts[r.intn(len(sessionTimeouts))],
	})
	for i := range all {
		all[i].index = i
	}
	return voters, all
}

// timeBefore returns a multiple of 10 ms.
func (r random) timeBefore(end Time) Time {
	const unit = 10 * Millisecond
	return Time(r.intn(int(end/unit))) * unit
}

// timeRange is a range of durations.
type timeRange struct{ least, most Time }

// draw returns a duration with two significant digits. Each doubling is as likely as the others.
func (t timeRange) draw(r random) Time {
	for {
		d := t.least << r.intn(bits.Len64(uint64(t.most/t.least)))
		d += Time(r.intn(int(d)))
		if d > t.most {
			continue
		}
		unit := Time(1)
		for d/unit >= 100 {
			unit *= 10
		}
		return d / unit * unit
	}
}

// drawTimes sets when a change begins and ends. Half of the changes stay.
func (c *condition) drawTimes(r random) {
	c.from, c.until = r.timeBefore(40*Second), conditionsEnd
	if r.chance(2) {
		c.until = min(c.until, c.from+timeRange{2 * Second, 30 * Second}.draw(r))
	}
}

// drawDisks returns the usual speed of each disk, and slowdowns.
func drawDisks(r random, voters int) (all []condition) {
	usual := []timeRange{
		{500 * Microsecond, 4 * Millisecond},  // local SSDs
		{2 * Millisecond, 30 * Millisecond},   // network volumes and hard disks
		{30 * Millisecond, 500 * Millisecond}, // overloaded disks
	}[r.oneOf(0, 0, 0, 0, 1, 1, 1, 2)]
	for id := 1; id <= voters; id++ {
		c := condition{kind: diskSpeed, server: id, until: conditionsEnd, length: usual.draw(r)}
		all = append(all, c)
	}
	for range r.oneOf(0, 1, 1, 2) {
		c := condition{kind: diskSpeed, server: 1 + r.intn(voters), steady: r.chance(2)}
		if r.chance(3) { // shared storage
			c.server = allServers
		}
		c.length = timeRange{50 * Millisecond, 4 * Second}.draw(r)
		c.drawTimes(r)
		all = append(all, c)
	}
	return all
}

// drawLinks returns the usual speed of each link, and slowdowns.
func drawLinks(r random, voters int) (all []condition) {
	usual := []timeRange{
		{100 * Microsecond, 500 * Microsecond}, // one data centre
		{500 * Microsecond, 2 * Millisecond},   // zones
		{5 * Millisecond, 80 * Millisecond},    // regions
	}[r.oneOf(0, 0, 0, 1, 1, 2)]
	for a := 1; a <= voters; a++ {
		for b := a + 1; b <= voters; b++ {
			c := condition{kind: linkSpeed, server: a, peer: b, until: conditionsEnd}
			c.length = usual.draw(r)
			all = append(all, c)
		}
	}
	for range r.oneOf(0, 0, 0, 1, 1, 2) {
		ids := r.Perm(voters)
		c := condition{kind: linkSpeed, server: 1 + ids[0], peer: 1 + ids[1]}
		if r.chance(2) {
			c.peer = allServers
		}
		c.length = timeRange{10 * Millisecond, 640 * Millisecond}.draw(r)
		c.drawTimes(r)
		all = append(all, c)
	}
	return all
}

// drawOutages takes down at most a minority of the servers.
func drawOutages(r random, voters int) (all []condition) {
	for _, index := range r.Perm(voters)[:voters/2] {
		if r.chance(3) {
			c := condition{kind: serverDown, server: 1 + index, vanishes: r.chance(3)}
			c.drawTimes(r)
			all = append(all, c)
		}
	}
	return all
}

// drawPauses returns a pause, or a series of them.
func drawPauses(r random, voters int) condition {
	c := condition{kind: serverPauses, server: 1 + r.intn(voters)}
	c.length = timeRange{200 * Millisecond, 12 * Second}.draw(r)
	c.drawTimes(r)
	if r.chance(3) {
		c.until = c.from + c.length
	} else {
		c.period = c.length + timeRange{Second, 16 * Second}.draw(r)
	}
	switch r.intn(6) {
	case 0:
		c.server = allServers
	case 1, 2:
		if c.period != 0 {
			c.server, c.peer = inTurn, c.server
		}
	}
	return c
}

// hits reports whether the condition applies to a server at time t.
func (c *condition) hits(id, voters int, t Time) bool {
	if t < c.from || t >= c.until {
		return false
	}
	if c.period != 0 && (t-c.from)%c.period >= c.length {
		return false
	}
	if c.server == inTurn {
		return id == 1+(c.peer-1+int((t-c.from)/c.period))%voters
	}
	return c.server == id || c.server == allServers
}

// changes returns the times at which the condition begins or ceases to apply.
func (c *condition) changes() []Time {
	times := []Time{c.from, max(c.from, c.until)}
	for t := c.from; c.period != 0 && t < c.until; t += c.period {
		times = append(times, t, min(t+c.length, c.until))
	}
	return times
}

func (t Time) duration() time.Duration { return time.Duration(t) * time.Microsecond }

func (c *condition) String() string {
	name := func(id int) string {
		if id == allServers {
			return "all servers"
		}
		return fmt.Sprint("server ", id)
	}
	who, length := name(c.server), c.length.duration()
	if c.server == inTurn {
		who = "the servers in turn, first " + name(c.peer)
	}
	var what string
	switch {
	case c.kind == clientDies:
		return fmt.Sprintf("%d: at %v a client of %s dies, with a session of %v",
			c.index, c.from.duration(), who, length)
	case c.kind == diskSpeed && c.steady:
		what = fmt.Sprintf("steady syncs of %v on %s", length, who)
	case c.kind == diskSpeed:
		what = fmt.Sprintf("syncs of about %v on %s", length, who)
	case c.kind == linkSpeed:
		what = fmt.Sprintf("%v each way between %s and %s", length, who, name(c.peer))
	case c.kind == serverDown && c.vanishes:
		what = "the machine of " + who + " is off"
	case c.kind == serverDown:
		what = "the process of " + who + " is down"
	case c.period == 0:
		what = "a pause of " + who
	default:
		what = fmt.Sprintf("every %v a pause of %v of %s", c.period.duration(), length, who)
	}
	return fmt.Sprintf("%d: from %v to %v %s", c.index, c.from.duration(), c.until.duration(), what)
}

// serverState is what the conditions do to a server at one time.
type serverState struct {
	sync                      Time
	links                     []Time // by the index of the other server
	steady, down, off, paused bool
}

// stateAt returns the state of each server at time t. Of several speeds, the slowest applies.
func (c *Comparison) stateAt(t Time) []serverState {
	states := make([]serverState, c.voters)
	for i := range states {
		states[i].links = make([]Time, c.voters)
	}
	for i := range states {
		s := &states[i]
		for _, x := range c.conditions {
			switch {
			case !x.hits(i+1, c.voters, t):
			case x.kind == diskSpeed && x.length > s.sync:
				s.sync, s.steady = x.length, x.steady
			case x.kind == linkSpeed:
				for j := range states {
					if j != i && (x.peer == allServers || x.peer == j+1) {
						s.links[j] = max(s.links[j], x.length)
						states[j].links[i] = s.links[j]
					}
				}
			case x.kind == serverDown:
				s.down, s.off = true, x.vanishes
			case x.kind == serverPauses:
				s.paused = true
			}
		}
	}
	return states
}

// changes returns the times at which the state of a server may change, in order.
func (c *Comparison) changes() (times []Time) {
	for _, x := range c.conditions {
		times = append(times, x.changes()...)
	}
	slices.Sort(times)
	return slices.Compact(times)
}
