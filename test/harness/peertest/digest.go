package peertest

import (
	"bufio"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"zebu/proto"
	"zebu/test/harness/peers"
)

// target is a member that a [digestChecker] polls.
type target struct{ name, addr string }

// digestChecker collects what members report about their trees. The four-letter word hash returns
// the digest of every 128th zxid. mntr returns the number of transactions after which the digest
// differed from the leader's.
type digestChecker struct {
	mu       sync.Mutex
	targets  []target
	seen     map[proto.Zxid]map[string]string // digest by member
	mismatch map[string]string
	// reported has the members that have sent the number of differences.
	reported map[string]bool
	// atStart is the number of differences when the process started, or "" if it is not known yet.
	atStart map[string]string
	// replayEnd is set for Apache servers that have been restarted. It is the last zxid that they
	// may have replayed from their logs.
	replayEnd map[string]proto.Zxid
}

// processStarted records the start of a process. It makes the checker ignore two kinds of wrong
// digests, which an Apache server reports after a start:
//
//   - The number of differences at the start. The server compares with the digest of a snapshot
//     that was written while transactions were applied.
//   - The digests of replayed transactions. The server replays them on a snapshot that may
//     contain their effects already, and so reports digests of trees that never existed.
func (d *digestChecker) processStarted(name string, m peers.Factory) {
	last := d.lastZxid()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.atStart[name], d.replayEnd[name] = "", last
	if m.Name() == "zebu" {
		d.atStart[name], d.replayEnd[name] = "0", 0
	}
}

// lastZxid returns the highest zxid of all running members.
func (d *digestChecker) lastZxid() (last proto.Zxid) {
	d.mu.Lock()
	targets := slices.Clone(d.targets)
	d.mu.Unlock()
	for _, t := range targets {
		hex := strings.TrimPrefix(WordField(t.addr, "srvr", "Zxid: "), "0x")
		if z, err := strconv.ParseUint(hex, 16, 64); err == nil {
			last = max(last, proto.Zxid(z))
		}
	}
	return last
}

func (d *digestChecker) addTarget(name, addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.targets = append(d.targets, target{name, addr})
}

// run polls all members until stop is closed.
func (d *digestChecker) run(stop <-chan struct{}) {
	tick := time.NewTicker(400 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-stop:
			return
		case <-tick.C:
			d.Poll()
		}
	}
}

// Poll polls all members once. It ignores members that do not answer.
func (d *digestChecker) Poll() {
	d.mu.Lock()
	targets := d.targets
	d.mu.Unlock()
	for _, t := range targets {
		if text, err := peers.FourLetterWord(t.addr, "hash"); err == nil {
			d.add(t.name, text)
		}
		n := WordField(t.addr, "mntr", "zk_digest_mismatches_count")
		if n == "" {
			continue
		}
		d.mu.Lock()
		if d.atStart[t.name] == "" {
			d.atStart[t.name] = n
		}
		d.reported[t.name] = true
		if now, at := atoi(n), atoi(d.atStart[t.name]); now > at {
			d.mismatch[t.name] = n
		}
		d.mu.Unlock()
	}
}

func atoi(s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		return -1
	}
	return n
}

func (d *digestChecker) add(name, text string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for s := bufio.NewScanner(strings.NewReader(text)); s.Scan(); {
		hex, digest, ok := strings.Cut(s.Text(), ": ")
		z, err := strconv.ParseUint(hex, 16, 64)
		if !ok || err != nil || proto.Zxid(z) <= d.replayEnd[name] {
			continue
		}
		at := d.seen[proto.Zxid(z)]
		if at == nil {
			at = map[string]string{}
			d.seen[proto.Zxid(z)] = at
		}
		if old := at[name]; old != "" && old != digest {
			digest = old + " and then " + digest
		}
		at[name] = digest
	}
}

// NumChecked returns the number of zxids for which at least two members reported a digest.
func (d *digestChecker) NumChecked() (n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, by := range d.seen {
		if len(by) > 1 {
			n++
		}
	}
	return n
}

// Skip excludes a member that never serves.
func (d *digestChecker) Skip(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.reported[name] = true
}

func (d *digestChecker) allHaveReported() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !slices.ContainsFunc(d.targets, func(t target) bool { return !d.reported[t.name] })
}

func (d *digestChecker) report(t *testing.T) {
	if !d.allHaveReported() { // a short test can end between two polls
		d.Poll()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, z := range slices.Sorted(maps.Keys(d.seen)) {
		digests := map[string]bool{}
		for _, v := range d.seen[z] {
			digests[v] = true
		}
		if len(digests) > 1 {
			t.Errorf("digests at %v differ: %v", z, d.seen[z])
		}
	}
	for _, target := range d.targets {
		if !d.reported[target.name] {
			t.Errorf("member %s has never said whether its digests differ", target.name)
		}
		if n := d.mismatch[target.name]; n != "" {
			t.Errorf("member %s: %s transactions had another digest than the leader's",
				target.name, n)
		}
	}
}
