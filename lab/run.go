package lab

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
)

// protocols has all protocols, in the order of tables.
var protocols = []Protocol{
	zabProtocol{}, raftProtocol{}, raftProtocol{preVote: true}, paxosProtocol{}, pbftProtocol{},
}

// DefaultProtocols returns the names of the protocols that run production code: ZAB and Raft.
func DefaultProtocols() []string { return []string{ZAB, Raft, RaftPreVote} }

// Protocols returns the names of the protocols.
func Protocols() []string {
	var names []string
	for _, p := range protocols {
		names = append(names, p.Name())
	}
	return names
}

func protocol(name string) (Protocol, error) {
	if s, ok := systems[name]; ok {
		return s.Protocol, nil
	}
	at := slices.IndexFunc(protocols, func(p Protocol) bool { return p.Name() == name })
	if at < 0 {
		return nil, fmt.Errorf("unknown protocol %q: expected one of %v", name,
			append(Protocols(), Systems()...))
	}
	return protocols[at], nil
}

// Execute runs a scenario once. With record, the run contains events and commands, otherwise only
// measures. The same arguments give the same run.
func Execute(sc *Scenario, protocolName string, seed uint64, record bool) (*Run, error) {
	p, err := protocol(protocolName)
	if err != nil {
		return nil, err
	}
	w := newWorld(sc.forSeed(seed), p, seed, record)
	w.start()
	w.runUntil(w.startTime + sc.Duration)
	return w.finish(), nil
}

// Sweep runs a scenario with successive seeds, beginning with first, and aggregates the measures.
// It records the events of the first run only. The result does not depend on the number of
// processors. It calls done after each run, possibly concurrently.
func Sweep(
	sc *Scenario, protocolName string, first uint64, seeds int, done func(),
) (*Run, Series, error) {
	if _, err := protocol(protocolName); err != nil {
		return nil, Series{}, err
	}
	runs := make([]Run, max(1, seeds))
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), len(runs)) {
		all.Go(func() {
			for i := next.Add(1) - 1; int(i) < len(runs); i = next.Add(1) - 1 {
				record := i == 0 && sc.MaxEvents >= 0
				if r, err := Execute(sc, protocolName, first+uint64(i), record); err == nil {
					runs[i] = *r
				}
				done()
			}
		})
	}
	all.Wait()
	return &runs[0], Aggregate(runs), nil
}
