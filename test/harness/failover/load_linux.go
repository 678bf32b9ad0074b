package failover

import (
	"fmt"
	"log"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"
)

// The keys of the load.
const (
	probeKeys  = "/probes"
	holderKeys = "/holders"
	sharedKey  = "/shared"
)

const (
	writeInterval = 50 * time.Millisecond
	slowInterval  = 250 * time.Millisecond
	holderSession = 4 * time.Second // the shortest that the servers grant
	middleSession = 10 * time.Second
	longSession   = 30 * time.Second
)

// load is as light as the scenario's figures allow, because runs share the machine. For each member
// it has up to three clients:
//
//   - A probe stays with the member and starts writes at fixed times. It finds [Gap] and [Lost].
//   - An application knows all members, and writes and reads in turn. It counts [Failed].
//   - With ZooKeeper's API, a holder knows all members and has an ephemeral node: [Unaware].
//
// In the grid, each [owner] takes the place of the last two.
type load struct {
	c            *cluster
	ended        atomic.Bool
	applications sync.WaitGroup
	owners       []*owner
	connected    time.Time // when the owners were started

	mu      sync.Mutex
	writes  []*write  // of the probes, in the order in which they began
	acked   []string  // names that the probes have created
	last    time.Time // of the last of them
	gap     time.Duration
	unaware time.Duration
	failed  int
}

func startLoad(c *cluster, scenario Scenario) *load {
	l, interval := &load{c: c}, slowInterval
	if scenario.Measures(Gap) {
		interval = writeInterval
	}
	var probes []client
	var holders []*holder
	for i, m := range c.members {
		all := slices.Concat(c.members[i:], c.members[:i])
		probe := c.connect(m)
		createKeys(probe)
		go l.probe(probe, m.id, interval)
		if scenario.Measures(Failed) {
			l.applications.Go(func() { l.apply(c.connect(all...)) })
		}
		if c.ZooKeeper {
			probes, holders = append(probes, probe), append(holders, c.newHolder(all))
		}
	}
	for _, probe := range probes {
		go l.watchHolders(probe.(zkClient), holders)
	}
	return l
}

func createKeys(c client) {
	for _, key := range []string{probeKeys, holderKeys, sharedKey} {
		retry(func() error { return c.create(key, nil) })
	}
}

// repeat calls f at the given interval until the load ends.
func (l *load) repeat(interval time.Duration, f func()) {
	for tick := time.Tick(interval); !l.ended.Load(); <-tick {
		f()
	}
}

// probe does not wait for a write before the next one, because a write that an old leader has lost
// stays unanswered until its timeout.
func (l *load) probe(c client, id int, interval time.Duration) {
	const most = 200 // more than begin within the timeout of an etcd request
	inFlight := make(chan struct{}, most)
	l.repeat(interval, func() {
		inFlight <- struct{}{}
		name := fmt.Sprint(id, "-", l.c.probeWrites.Add(1))
		w := l.recordWrite()
		go func() {
			if c.create(probeKeys+"/"+name, nil) == nil {
				l.recordAck(name, w)
			}
			<-inFlight
		}()
	})
}

func (l *load) recordWrite() *write {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &write{began: time.Now()}
	l.writes = append(l.writes, w)
	return w
}

func (l *load) recordAck(name string, w *write) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.acked, w.acked = append(l.acked, name), time.Now()
	l.gap, l.last = max(l.gap, time.Since(l.last)), time.Now()
}

func (l *load) lastAck() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

func (l *load) apply(c client) {
	value := make([]byte, 100)
	l.repeat(writeInterval, func() {
		for _, err := range []error{c.set(sharedKey, value), c.get(sharedKey)} {
			if err != nil {
				log.Print("a request has failed: ", err)
				l.mu.Lock()
				l.failed++
				l.mu.Unlock()
			}
		}
	})
}

// holder is a client with an ephemeral node.
type holder struct {
	zkClient
	name    string
	session int64
	gone    time.Time // when its node was first missed; load.mu guards it
}

func (c *cluster) newHolder(members []*member) *holder {
	h := &holder{name: strconv.Itoa(members[0].id)}
	h.zkClient = c.connectZooKeeper(holderSession, members, nil)
	retry(func() error {
		_, err := h.Create(holderKeys+"/"+h.name, nil, zk.FlagEphemeral, openACL)
		return err
	})
	h.session = h.SessionID()
	return h
}

// watchHolders looks for holders that are connected although a member has deleted their node.
func (l *load) watchHolders(c zkClient, holders []*holder) {
	retry(func() error {
		_, err := c.Sync(holderKeys)
		return err
	})
	l.repeat(slowInterval, func() {
		names, _, err := c.Children(holderKeys)
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, h := range holders {
			if err != nil || slices.Contains(names, h.name) {
				continue
			}
			if h.gone.IsZero() {
				h.gone = time.Now()
				log.Printf("the session of holder %s has expired", h.name)
			}
			if h.State() == zk.StateHasSession && h.SessionID() == h.session {
				l.unaware = max(l.unaware, time.Since(h.gone))
			}
		}
	})
}

// begin drops what was measured during the start.
func (l *load) begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last, l.gap, l.failed, l.writes = time.Now(), 0, 0, nil
	for _, o := range l.owners {
		o.lostConnections.Store(0)
		o.failed.Store(0)
		o.lostSession.Store(false)
	}
}

// stop starts no more requests, sets [Gap], and returns what was acknowledged.
func (l *load) stop(figures map[Figure]float64) (acked []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended.Store(true)
	gap := max(l.gap, time.Since(l.last))
	figures[Gap] = gap.Seconds()
	if gap >= GapLimit {
		figures[Gap] = Never
	}
	return slices.Clone(l.acked)
}

// end stops the load, compares the members with what was acknowledged, and sets the figures.
func (l *load) end(figures map[Figure]float64) {
	acked := l.stop(figures)
	l.applications.Wait()
	figures[Lost] = float64(l.c.mostMissing(acked))
	l.mu.Lock()
	defer l.mu.Unlock()
	figures[Failed] = float64(l.failed)
	if l.c.ZooKeeper {
		figures[Unaware] = l.unaware.Seconds()
	}
}

// mostMissing returns the largest number of acknowledged writes that a serving member lacks.
func (c *cluster) mostMissing(acked []string) (missing int) {
	for _, m := range c.members {
		if m.serves() {
			missing = max(missing, countMissing(c.connect(m), acked))
		}
	}
	return missing
}

func countMissing(c client, acked []string) (missing int) {
	var names []string
	retry(func() (err error) {
		names, err = c.list(probeKeys)
		return err
	})
	slices.Sort(names)
	for _, name := range acked {
		if _, found := slices.BinarySearch(names, name); !found {
			missing++
		}
	}
	return missing
}
