package search

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"zebu/replica"
)

// Order says which events a search tries in every order.
type Order uint8

const (
	// Everything tries every order of votes, packets and disk writes.
	Everything Order = iota
	// AnyLeader tries every order of packets and disk writes. There are no votes. Instead any
	// server in an election may become a leader, or follow any server that leads. ZAB must be safe
	// even then.
	AnyLeader
	// VotesOnly tries every order of votes. After each step, packets and disk writes are handled at
	// once, in one order.
	VotesOnly
)

// Bounds say how often each kind of event may happen in one trace, on all servers together.
type Bounds struct {
	Leaders   uint8 // a server begins to lead
	Followers uint8 // a server begins to follow or to observe
	Writes    uint8 // a client of a leader writes
	Forwarded uint8 // a client of a follower writes
	Reconfigs uint8 // a client of a leader asks for a change; it needs Options.Reconfig
	Timeouts  uint8
	Breaks    uint8 // a quorum link breaks
	Crashes   uint8
	Damages   uint8 // a server crashes and loses its history
	Wipes     uint8 // a server crashes and loses its whole disk
}

// Search describes one search.
type Search struct {
	Order   Order
	Bounds  Bounds
	Options replica.MemberOptions // the search sets the id, the configuration and the timing
	// Changes are the reconfigurations that clients may ask for. With nil, they may ask for any.
	Changes []Change
	// Prepare leads from three running servers with empty disks to the first state. It may be nil.
	Prepare func(*Script)
}

// Result says how large a search was.
type Result struct {
	States  int // of the ensemble
	Servers int // states of single servers
	Depth   int // the most steps that a state needs to be reached
}

// visit says how a state was reached first.
type visit struct {
	parent uint32 // index in explorer.visits
	step   step
}

// explorer visits states breadth first. It keeps whole states only for two depths. Of the others it
// keeps a hash of 64 bits, and the step that has led to them.
type explorer struct {
	*world
	bounds Bounds
	first  state
	seed   maphash.Seed
	seen   map[uint64]struct{}
	visits []visit
	next   []state // of the next depth
	steps  []step
}

// Run visits all states within the bounds. If a check fails, the error has the shortest trace.
func (c Search) Run() (Result, error) {
	w, first, err := c.prepare()
	if err != nil {
		return Result{}, err
	}
	if int(first.record.writes)+int(c.Bounds.Writes)+int(c.Bounds.Forwarded) > maxWrites {
		return Result{}, fmt.Errorf("a search can have at most %d writes", maxWrites)
	}
	if first.record.configs.changes+c.Bounds.Reconfigs > maxChanges {
		return Result{}, fmt.Errorf("a search can have at most %d reconfigurations", maxChanges)
	}
	e := &explorer{
		world:  w,
		bounds: c.Bounds,
		first:  first,
		seed:   maphash.MakeSeed(),
		seen:   map[uint64]struct{}{},
	}
	e.add(&first, visit{})
	depth, index := -1, uint32(0)
	var current []state
	for ; len(e.next) > 0 && err == nil; depth++ {
		current, e.next = e.next, current[:0]
		for i := 0; i < len(current) && err == nil; i++ {
			err = e.expand(&current[i], index)
			index++
		}
	}
	return Result{len(e.visits), len(w.servers.all), depth}, err
}

func (e *explorer) add(s *state, v visit) {
	hash := maphash.Comparable(e.seed, *s)
	if _, ok := e.seen[hash]; !ok {
		e.seen[hash] = struct{}{}
		e.visits = append(e.visits, v)
		e.next = append(e.next, *s)
	}
}

// expand takes each step that is possible in a state.
func (e *explorer) expand(s *state, index uint32) error {
	if len(e.appendZabSteps(e.steps[:0], s)) == 0 {
		if err := e.checkRest(s); err != nil {
			return e.failure(e.path(index), err)
		}
	}
	atRest := true // nothing that is on its way can arrive within the bounds
	e.steps = e.appendSteps(e.steps[:0], s, &e.bounds)
	for _, st := range e.steps {
		next := *s
		if err := e.take(&next, st); err != nil {
			return e.failure(append(e.path(index), st), err)
		}
		if next.used.Leaders <= e.bounds.Leaders && next.used.Followers <= e.bounds.Followers {
			atRest = atRest && st.kind > stepVote
			e.add(&next, visit{index, st})
		}
	}
	if atRest && e.order != AnyLeader {
		if err := e.checkProgress(*s); err != nil {
			return e.progressFailure(e.path(index), err)
		}
	}
	return nil
}

// path returns the steps from the first state to another one.
func (e *explorer) path(index uint32) (steps []step) {
	for ; index != 0; index = e.visits[index].parent {
		steps = append(steps, e.visits[index].step)
	}
	slices.Reverse(steps)
	return steps
}

// retrace takes steps again to describe them, and returns the last state.
func (e *explorer) retrace(steps []step) state {
	s := e.first
	e.trace = &trace{world: e.world}
	e.trace.state("At first:", &s)
	for _, st := range steps {
		_ = e.take(&s, st) // the caller knows the error of the last step
	}
	return s
}

func (e *explorer) failure(steps []step, err error) error {
	s := e.retrace(steps)
	return e.trace.failure(&s, err)
}

// progressFailure describes a failure in the run without faults. If that does not end, only its
// first steps are shown.
func (e *explorer) progressFailure(steps []step, err error) error {
	const shown = 40
	s := e.retrace(steps)
	e.trace.state("From this state on, without faults and in a fair order:", &s)
	if errors.Is(err, errNoProgress) {
		e.trace.limit = e.trace.steps + shown
	}
	_ = e.checkProgress(s) // it fails with err again
	return fmt.Errorf("%w\n%s", err, e.trace.text.String())
}
