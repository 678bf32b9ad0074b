package main

import (
	"fmt"
	"math"
	"runtime"
	"strings"
)

// ofRounds returns a value for all rounds of a load together. A median would leave out the rounds
// in which a server collects garbage or merges tables.
func (b *etcdBench) ofRounds(id clusterSpec, load string, of func(*Result) float64) float64 {
	rounds := b.loads[id][load]
	if len(rounds) == 0 {
		return math.NaN()
	}
	return of(mergeResults(rounds))
}

func mergeResults(rounds []*Result) *Result {
	sum := new(Result)
	for _, r := range rounds {
		sum.Merge(r)
	}
	return sum
}

const etcdMethod = `etcd's Go client, on %d of the processors. Each client has one request in flight. %d clients share
%d connections, spread over the members; a single client uses the leader. Keys have %d bytes and are
in sequence, values have %d. For watches, %d of them are on one key that gets %d puts a second, and
the time is from the sending of the put to the event. CPU is that of all servers. The client needs
about as much, so half the CPU time does not give twice the throughput.
`

// report returns all results as Markdown.
func (b *etcdBench) report(sizes []int) string {
	out := newSection("etcd API, small stores", "etcd", b.dir)
	fmt.Fprintf(out, etcdMethod, runtime.GOMAXPROCS(0), etcdClients, etcdConnections,
		keySize, valueSize, etcdWatchers, watchRate)
	for _, members := range sizes {
		b.reportSize(out, members)
	}
	b.reportIdle(out)
	return out.String()
}

func (b *etcdBench) reportSize(out *strings.Builder, members int) {
	servers := "One server"
	if members > 1 {
		servers = fmt.Sprintf("%d servers", members)
	}
	fmt.Fprintf(out, "\n%s:\n", servers)
	zebu, etcd := clusterSpec{"zebu", members}, clusterSpec{"etcd", members}
	t := newTable(out, "zebu", "etcd")
	addLoad := func(title, unit, load string, of func(*Result) float64) {
		t.add(title, unit, b.ofRounds(zebu, load, of), b.ofRounds(etcd, load, of))
	}
	for i := range etcdLoads {
		if name := etcdLoads[i].name; etcdLoads[i].run != nil {
			addLoad(name, perSecond, name, (*Result).Rate)
			addLoad(name+", CPU for each", "µs", name, serverCPU)
		}
	}
	addLoad("watch, median", "ms", "watch", p50)
	addLoad("watch, p99", "ms", "watch", p99)
}

func (b *etcdBench) reportIdle(out *strings.Builder) {
	if len(b.values[idleOn]) == 0 {
		return
	}
	out.WriteString("\nZooKeeper's sets on one zebu server, with and without an unused etcd API:\n")
	t := newTable(out, "with", "without")
	add := func(title, unit, key string) {
		t.add(title, unit, median(b.values[idleOn][key]), median(b.values[idleOff][key]))
	}
	add("set", perSecond, "idle.rate")
	add("resident before any load", "MB", "idle.memory")
}
