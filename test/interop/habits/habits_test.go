package habits

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/test/harness/level"
)

// runbook is a row of the grid. It begins with running members that have the batch of writes "a".
type runbook struct {
	name     string
	etcd     bool     // the members have etcd's flags, and no zoo.cfg
	size     int      // the number of members at first; one member is a standalone server
	absent   int      // the id of a member that has never been started
	settings []string // lines for each zoo.cfg; $home is the member's directory, $admin a port
	setup    []step   // before the first start
	steps    []step
	lost     string // the batches that the runbook may destroy on all members that run in the end
	waits    waiting
	inCI     bool // the level "all" runs the row, on zebu alone
}

// waiting says whether zebu waits for the operator's command in a row.
type waiting int

const (
	needless  waiting = iota // the files show that a quorum has all acknowledged writes
	permitted                // the members cannot rule out a loss
	required                 // the files show a loss, which zebu never accepts by itself
)

// TestHabits runs each row on the real server, and then on zebu.
func TestHabits(t *testing.T) {
	withPeer := level.Long()
	var reference *peerRunner
	if withPeer {
		reference = newPeerRunner(t)
	}
	table := &outcomeTable{rows: map[string][2]*outcome{}}
	t.Cleanup(func() { t.Log(table) })
	for _, h := range slices.Concat(zooKeeperRunbooks(), etcdRunbooks()) {
		if !withPeer && !h.inCI {
			continue
		}
		t.Run(h.name, func(t *testing.T) {
			t.Parallel()
			var peer, zebu *outcome
			defer func() { table.add(h.name, peer, zebu) }()
			if withPeer {
				t.Run("peer", func(t *testing.T) {
					peer = &outcome{}
					*peer = reference.run(t, h)
					t.Log(peer)
				})
			}
			t.Run("zebu", func(t *testing.T) {
				zebu = &outcome{}
				defer func() { zebu.failed = t.Failed() }()
				s := newSite(t, h, nil)
				*zebu = s.run(h)
				t.Log(zebu)
				assert.Empty(t, h.faults(*zebu, peer), "zebu: %v\npeer: %v", zebu, peer)
				s.checkRestart(*zebu)
			})
		})
	}
}

// outcome is a cell of the grid. Its zero value stands for steps that were not completed.
type outcome struct {
	members int      // the members that the operator has started, and not stopped
	running int      // those whose process has not ended
	written string   // the acknowledged batches, one letter for each
	held    []writes // what each member has that serves
	command bool     // the printed command was run
	failed  bool
}

// faults returns why zebu's outcome fails the row. Without an outcome of the peer, the comparison
// is with a peer that serves on all members.
func (h runbook) faults(got outcome, peer *outcome) (faults []string) {
	if peer == nil {
		peer = &outcome{members: got.members, held: make([]writes, got.members)}
	}
	add := func(isFault bool, text string) {
		if isFault {
			faults = append(faults, text)
		}
	}
	serves := len(got.held) > 0
	add(len(got.held) < len(peer.held), "fewer members serve than with the peer")
	add(!serves && got.running > got.members/2, "a majority runs, and finds no way out")
	add(got.command && len(got.held) < got.members, "a member does not serve after the command")
	add(got.command && h.waits == needless && len(peer.held) > 0, "it waits, but nothing is lost")
	add(serves && !got.command && h.waits == required, "it accepts a loss by itself")
	add(!got.agrees(), "the members differ")
	for _, batch := range strings.Split(got.written, "") {
		mustHave := !strings.Contains(h.lost, batch) || peer.has(batch)
		add(serves && mustHave && !got.has(batch), "writes of batch "+batch+" are lost")
	}
	return faults
}

// has reports whether members serve, and all of them have the whole batch.
func (o *outcome) has(batch string) bool {
	lacks := func(w writes) bool { return w.count(batch) < batchSize }
	return len(o.held) > 0 && !slices.ContainsFunc(o.held, lacks)
}

func (o *outcome) agrees() bool {
	return !slices.ContainsFunc(o.held, func(w writes) bool { return !maps.Equal(w, o.held[0]) })
}

func (o *outcome) String() string {
	if o == nil {
		return "not run"
	}
	var parts, lost []string
	if o.command {
		parts = append(parts, "one command")
	}
	switch len(o.held) {
	case o.members:
		parts = append(parts, "serves")
	case 0:
		parts = append(parts, "no service")
	default:
		parts = append(parts, fmt.Sprintf("%d of %d serve", len(o.held), o.members))
	}
	for _, batch := range strings.Split(o.written, "") {
		if len(o.held) > 0 && !o.has(batch) {
			lost = append(lost, batch)
		}
	}
	if len(lost) > 0 {
		parts = append(parts, "loses "+strings.Join(lost, " "))
	}
	if !o.agrees() {
		parts = append(parts, "members differ")
	}
	if o.members == 0 {
		parts = []string{"a step fails"}
	}
	if o.failed {
		parts = append(parts, "**FAILS**")
	}
	return strings.Join(parts, ", ")
}

// outcomeTable collects the outcomes of the peer and of zebu, by row.
type outcomeTable struct {
	mu   sync.Mutex
	rows map[string][2]*outcome
}

func (o *outcomeTable) add(row string, peer, zebu *outcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows[row] = [2]*outcome{peer, zebu}
}

// String returns the table in Markdown.
func (o *outcomeTable) String() string {
	var b strings.Builder
	b.WriteString("\n| Habit | ZooKeeper or etcd | zebu |\n|---|---|---|")
	for _, row := range slices.Sorted(maps.Keys(o.rows)) {
		fmt.Fprintf(&b, "\n| `%s` | %v | %v |", row, o.rows[row][0], o.rows[row][1])
	}
	return b.String()
}

// TestFaultsAreFound gives the judge an outcome for each reason to fail a row.
func TestFaultsAreFound(t *testing.T) {
	a, none := batchOf("a"), writes{}
	cell := func(command bool, running int, held ...writes) outcome {
		return outcome{members: 3, running: running, written: "a", held: held, command: command}
	}
	good, empty, down := cell(false, 3, a, a, a), cell(false, 3, none, none, none), cell(false, 0)
	for _, c := range []struct {
		row        runbook
		zebu, peer outcome
		want       string
	}{
		{runbook{}, good, good, ""},
		{runbook{}, down, down, ""},
		{runbook{waits: permitted}, cell(true, 3, a, a, a), good, ""},
		{runbook{lost: "a"}, empty, empty, ""},
		{runbook{}, cell(false, 3, a, a), good, "fewer members serve than with the peer"},
		{runbook{}, cell(false, 3), down, "a majority runs, and finds no way out"},
		{runbook{}, cell(true, 3, a, a), down, "a member does not serve after the command"},
		{runbook{}, cell(true, 3, a, a, a), good, "it waits, but nothing is lost"},
		{runbook{lost: "a", waits: required}, empty, empty, "it accepts a loss by itself"},
		{runbook{lost: "a"}, cell(false, 3, a, a, none), empty, "the members differ"},
		{runbook{}, empty, empty, "writes of batch a are lost"},
		{runbook{lost: "a"}, empty, good, "writes of batch a are lost"},
	} {
		assert.Equal(t, c.want, strings.Join(c.row.faults(c.zebu, &c.peer), "; "))
	}
}
