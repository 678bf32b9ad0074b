package report

import (
	"slices"

	"zebu/lab"
)

// runBuilder creates a run without a simulation: a leader serves writes and crashes, another one is
// elected, and the old one returns and removes an entry from its log.
type runBuilder struct {
	run lab.Run
	msg int64
}

func (b *runBuilder) add(e lab.Event) { b.run.Events = append(b.run.Events, e) }

// send adds a message and its arrival after delay. It returns the time of the arrival.
func (b *runBuilder) send(at lab.Micros, from, to int, name string, epoch, index int64, delay lab.Micros) lab.Micros {
	b.msg++
	b.add(lab.Event{At: at, Kind: lab.Send, Server: from, Peer: to, Name: name, Epoch: epoch, Index: index, Msg: b.msg, Bytes: 80})
	b.add(lab.Event{At: at + delay, Kind: lab.Recv, Server: to, Peer: from, Name: name, Epoch: epoch, Index: index, Msg: b.msg, Bytes: 80})
	return at + delay
}

func (b *runBuilder) role(at lab.Micros, server int, name string, epoch int64, leader int) {
	b.add(lab.Event{At: at, Kind: lab.Role, Server: server, Name: name, Epoch: epoch, Index: -1, Peer: leader})
}

func (b *runBuilder) serve(at lab.Micros, server int, epoch int64, name string) {
	b.add(lab.Event{At: at, Kind: lab.Serve, Name: name, Server: server, Epoch: epoch, Index: -1})
}

// write adds the events of a replicated write and returns the time of the commit. names are the
// protocol's names of the messages.
func (b *runBuilder) write(at lab.Micros, leader int, to []int, names [3]string, epoch, index int64, client int) lab.Micros {
	id := len(b.run.Commands) + 1
	b.add(lab.Event{At: at - 400, Kind: lab.ClientSend, Server: leader, Client: client, Command: id, Epoch: epoch, Index: -1})
	b.add(lab.Event{At: at, Kind: lab.Propose, Server: leader, Epoch: epoch, Index: index, Command: id})
	b.add(lab.Event{At: at, Kind: lab.Fsync, Server: leader, Epoch: epoch, Index: index, Name: "log", Dur: 900})
	var acks []lab.Micros
	for i, s := range to {
		arrived := b.send(at, leader, s, names[0], epoch, index, 500+lab.Micros(60*i))
		b.add(lab.Event{At: arrived, Kind: lab.Fsync, Server: s, Epoch: epoch, Index: index, Name: "log", Dur: 800})
		acks = append(acks, b.send(arrived+800, s, leader, names[1], epoch, index, 520))
	}
	slices.Sort(acks)
	committed := acks[1]
	b.add(lab.Event{At: committed, Kind: lab.Commit, Server: leader, Epoch: epoch, Index: index, Command: id})
	b.add(lab.Event{At: committed, Kind: lab.Apply, Server: leader, Epoch: epoch, Index: index, Command: id})
	b.add(lab.Event{At: committed + 300, Kind: lab.ClientAck, Server: leader, Client: client, Command: id, Dur: committed + 700 - at, Epoch: epoch, Index: index})
	for _, s := range to {
		received := b.send(committed, leader, s, names[2], epoch, index, 510)
		b.add(lab.Event{At: received, Kind: lab.Commit, Server: s, Epoch: epoch, Index: index, Command: id})
	}
	b.run.Commands = append(b.run.Commands, lab.Command{ID: id, Client: client, Op: "write", Sent: at - 400, Done: committed + 300, OK: true, Server: leader, Tries: 1, Fate: lab.Committed, Epoch: epoch, Index: index})
	return committed
}

const unsafeHTML = `</script><b onmouseover="x">&'"` + "`${1}`"

// leaderCrash returns the run for one protocol.
func leaderCrash(protocol string) lab.Run {
	m := &runBuilder{run: lab.Run{
		Scenario: "leader-crash",
		Title:    "The leader crashes",
		About:    "A leader under load stops; " + unsafeHTML,
		Protocol: protocol,
		Seed:     7,
		Servers:  5,
		Duration: 900 * lab.Millisecond,
	}}
	names := [3]string{"PROPOSAL", "ACK", "COMMIT"}
	lead, follow, look := "leading", "following", "looking"
	if usesRaftTerms(protocol) {
		names = [3]string{"MsgApp", "MsgAppResp", "MsgApp"}
		lead, follow, look = "leader", "follower", "candidate"
	}
	for s := 1; s <= 5; s++ {
		if s == 5 {
			m.role(0, s, lead, 1, 5)
		} else {
			m.role(0, s, follow, 1, 5)
		}
		m.serve(10, s, 1, map[bool]string{true: "leads", false: "follows"}[s == 5])
	}
	for i := range 12 {
		m.write(lab.Micros(5+9*i)*lab.Millisecond, 5, []int{1, 2, 3, 4}, names, 1, int64(i+1), 1+i%2)
	}
	const crash = 120 * lab.Millisecond
	// This entry is proposed and only on the leader's disk when the leader crashes.
	m.add(lab.Event{At: crash - 800, Kind: lab.Propose, Server: 5, Epoch: 1, Index: 13, Command: 13})
	m.add(lab.Event{At: crash - 800, Kind: lab.Fsync, Server: 5, Epoch: 1, Index: 13, Name: "log", Dur: 700})
	m.run.Commands = append(m.run.Commands, lab.Command{ID: 13, Client: 1, Op: "write", Sent: crash - 1200, Done: crash + 300*lab.Millisecond, Server: 5, Tries: 2, Fate: lab.CutOff, Why: "only S5 had it, and S5 was not there when S4 was elected", Epoch: 1, Index: 13})
	m.run.Marks = []lab.Mark{{At: crash, Text: "at 120ms crash leader: server 5"}}
	m.add(lab.Event{At: crash, Kind: lab.Crash, Server: 5, Epoch: 1, Index: -1, Note: "nothing unsynced"})
	noticed := crash + 40*lab.Millisecond
	if usesRaftTerms(protocol) {
		noticed = crash + 150*lab.Millisecond
	}
	elected := m.elect(noticed, look, lead, follow)
	served := elected + 3*lab.Millisecond
	for _, s := range []int{1, 2, 3} {
		if !usesRaftTerms(protocol) {
			m.add(lab.Event{At: elected + 1200, Kind: lab.Sync, Server: 4, Peer: s, Name: "DIFF", Epoch: 1, Index: 12})
		}
		m.send(elected, 4, s, map[bool]string{false: "NEWLEADER", true: "MsgApp"}[usesRaftTerms(protocol)], 2, 0, 600)
	}
	m.serve(served, 4, 2, "leads")
	m.run.Outages = []lab.Outage{{From: crash, To: served, Faults: m.run.Marks}}
	for i := range 12 {
		m.write(served+lab.Micros(2+9*i)*lab.Millisecond, 4, []int{1, 2, 3}, names, 2, int64(i+1), 1+i%2)
	}
	back := 600 * lab.Millisecond
	m.add(lab.Event{At: back, Kind: lab.Restart, Server: 5, Epoch: 1, Index: -1})
	m.role(back+lab.Millisecond, 5, follow, 2, 4)
	m.add(lab.Event{At: back + 2*lab.Millisecond, Kind: lab.Sync, Server: 4, Peer: 5, Name: "TRUNC", Epoch: 2, Index: 12})
	m.add(lab.Event{At: back + 3*lab.Millisecond, Kind: lab.Cut, Server: 5, Epoch: 1, Index: 13, Command: 13})
	m.serve(back+5*lab.Millisecond, 5, 2, "follows")
	m.add(lab.Event{At: 700 * lab.Millisecond, Kind: lab.StaleRead, Server: 1, Client: 2, Command: len(m.run.Commands) + 1, Dur: 500, Epoch: 2, Index: 3})
	m.run.Commands = append(m.run.Commands, lab.Command{ID: len(m.run.Commands) + 1, Client: 2, Op: "local", Sent: 699500, Done: 700000, OK: true, Server: 1, Stale: 2})
	slices.SortStableFunc(m.run.Events, func(a, b lab.Event) int { return int(a.At - b.At) })
	m.run.Measures = lab.Measures{Truncs: 1}
	return m.run
}

// elect adds an election that S4 wins. It returns the time of its end.
func (b *runBuilder) elect(at lab.Micros, look, lead, follow string) lab.Micros {
	raft := look == "candidate"
	if raft {
		b.role(at, 4, look, 2, 0)
		for _, s := range []int{1, 2, 3, 5} {
			if s == 5 {
				b.msg++
				b.add(lab.Event{At: at, Kind: lab.Send, Server: 4, Peer: 5, Name: "MsgVote", Epoch: 2, Index: 12, Msg: b.msg})
				b.add(lab.Event{At: at + 500, Kind: lab.Lost, Server: 5, Peer: 4, Name: "MsgVote", Epoch: 2, Index: 12, Msg: b.msg})
				continue
			}
			got := b.send(at, 4, s, "MsgVote", 2, 12, 480)
			b.add(lab.Event{At: got, Kind: lab.Vote, Server: s, Peer: 4, Epoch: 2, Index: -1})
			b.role(got, s, follow, 2, 0)
			b.send(got+700, s, 4, "MsgVoteResp", 2, -1, 510)
		}
		b.role(at+1700, 4, lead, 2, 4)
		return at + 1700
	}
	for s := 1; s <= 4; s++ {
		b.role(at+lab.Micros(s*100), s, look, 1, 0)
		for o := 1; o <= 4; o++ {
			if o != s {
				b.send(at+lab.Micros(s*100), s, o, "notification", 2, 12, 500)
			}
		}
		b.add(lab.Event{At: at + 900 + lab.Micros(s), Kind: lab.Vote, Server: s, Peer: 4, Epoch: 2, Index: -1})
	}
	decided := at + 200*lab.Millisecond
	b.role(decided, 4, lead, 2, 4)
	for s := 1; s <= 3; s++ {
		b.role(decided+lab.Micros(s), s, follow, 2, 4)
	}
	return decided
}

// sample returns input for a report.
func sample() (runs []lab.Run, series []lab.Series) {
	for i, p := range []string{lab.ZAB, lab.Raft} {
		runs = append(runs, leaderCrash(p))
		series = append(series, lab.Series{
			Scenario: "leader-crash",
			Title:    "The leader crashes",
			Protocol: p,
			Servers:  5,
			Seed:     1,
			Seeds:    100,
			Stats: []lab.Stat{
				{Name: "timeToLeader", Title: "Time to a leader", Unit: "us", N: 100, Median: float64(240_000 - 80_000*i), P99: 390_000, Min: 90_000, Max: 410_000},
				{Name: "messagesPerCommit", Title: "Messages per commit", Unit: "1", N: 100, Median: float64(12 - 3*i), P99: 13, Min: 8, Max: 14},
				{Name: "fsyncsPerCommit", Title: "Fsyncs per commit", Unit: "1", N: 100, Median: 5, P99: 5.2, Min: 5, Max: 5.4},
				{Name: "cut", Title: "Entries cut", Unit: "1", N: 100, Median: float64(i), P99: 2, Min: 0, Max: 3},
			},
		})
	}
	return runs, series
}

var sampleCost = "A message takes 500 µs.\nA sync takes 800 µs.\n\nNothing else costs anything, not even " + unsafeHTML + "."
