package lab

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
)

// commandTracker records for each command which logs contained it, and what the result was.
type commandTracker struct {
	all       []*Command // by ID-1
	histories map[int]*writeHistory
}

// writeHistory is the history of one write.
type writeHistory struct {
	proposed      []entryRef // proposals, with the proposing server
	logged        []entryRef // copies that have ever been on disk
	removed       []entryRef
	copies        []entryRef // those that are still on disk
	removalReason string     // reason of the last removal
	committed     bool
	firstCommit   entryRef // the first server that knew that it was committed, and its epoch
	secondCommit  entryRef // the second one
	committedAs   entryRef
}

// entryRef is an entry in the log of a server.
type entryRef struct {
	server       int
	epoch, index int64
}

func (t *commandTracker) init() { t.histories = map[int]*writeHistory{} }

// newCommand creates the next command of a client.
func (t *commandTracker) newCommand(c *client) *Command {
	cmd := &Command{
		ID:     len(t.all) + 1,
		Client: c.id,
		Op:     "write",
		Sent:   c.w.now - c.w.startTime,
		Index:  -1,
		sent:   c.w.now,
	}
	if c.group.Writers {
		cmd.payload = make([]byte, c.w.sc.Size)
		binary.BigEndian.PutUint64(cmd.payload, uint64(cmd.ID))
	}
	t.all = append(t.all, cmd)
	return cmd
}

// command returns the command with a number, or nil if no client has sent it.
func (t *commandTracker) command(id int) *Command {
	if id < 1 || id > len(t.all) {
		return nil
	}
	return t.all[id-1]
}

// previousWrite returns the last write before a command, or the command itself if there is none.
func (t *commandTracker) previousWrite(id int) int {
	for before := id - 1; before > 0; before-- {
		if t.command(before).Op == "write" {
			return before
		}
	}
	return id
}

// commandOf returns the command in an entry, or 0 if there is none.
func commandOf(data []byte) int {
	if len(data) < 8 {
		return 0
	}
	return int(binary.BigEndian.Uint64(data))
}

func (t *commandTracker) historyOf(cmd int) *writeHistory {
	h := t.histories[cmd]
	if h == nil {
		h = &writeHistory{}
		t.histories[cmd] = h
	}
	return h
}

func (t *commandTracker) proposed(server, cmd int, epoch, index int64) {
	if cmd != 0 {
		h := t.historyOf(cmd)
		h.proposed = append(h.proposed, entryRef{server, epoch, index})
	}
}

func (t *commandTracker) logged(server, cmd int, epoch, index int64) {
	if cmd == 0 {
		return
	}
	h := t.historyOf(cmd)
	p := entryRef{server, epoch, index}
	if !slices.Contains(h.logged, p) {
		h.logged = append(h.logged, p)
	}
	if !slices.Contains(h.copies, p) {
		h.copies = append(h.copies, p)
	}
}

func (t *commandTracker) removed(w *world, server, cmd int, epoch, index int64, note string) {
	if cmd == 0 {
		return
	}
	h := t.historyOf(cmd)
	p := entryRef{server, epoch, index}
	h.copies = slices.DeleteFunc(h.copies, func(c entryRef) bool { return c == p })
	if h.committed && h.committedAs == (entryRef{0, epoch, index}) && !h.isSpare(w, server) {
		w.reportViolation("server %d removed command %d, which was committed as %d:%d",
			server, cmd, epoch, index)
	}
	h.removed = append(h.removed, p)
	h.removalReason = note
}

// isSpare reports whether a server may lose its copy of a committed entry. ZAB's leader removes its
// outstanding proposals from a follower that it synchronises, and sends them again. Other servers
// can commit them meanwhile, or may have done so early. A quorum must keep them.
func (h *writeHistory) isSpare(w *world, server int) bool {
	_, isResent := w.servers[server-1].outstandingAtSync[h.committedAs]
	copies, voters := 0, w.sc.Servers
	for _, c := range h.copies {
		if c.epoch == h.committedAs.epoch && c.index == h.committedAs.index {
			copies++
		}
	}
	if changed := w.servers[h.firstCommit.server-1].voters; changed != nil {
		voters = min(voters, len(changed))
	}
	return isResent && server != h.firstCommit.server && server != w.leaderID() &&
		copies >= Quorum(w.protocol.Name(), voters)
}

func (t *commandTracker) committed(s *Server, cmd int, epoch, index int64) {
	h := t.historyOf(cmd)
	if !h.committed {
		h.committed = true
		h.firstCommit, h.committedAs = entryRef{s.id, s.epoch, 0}, entryRef{0, epoch, index}
		s.w.stats.commits++
	}
}

// recordSecondCommit records the second server that knows that a command is committed.
func (t *commandTracker) recordSecondCommit(s *Server, cmd int) {
	if h := t.historyOf(cmd); h.secondCommit.server == 0 && h.firstCommit.server != s.id {
		h.secondCommit = entryRef{s.id, s.epoch, 0}
	}
}

// commands returns the commands with their results. A cut recording keeps only unusual later ones.
func (t *commandTracker) commands(w *world) []Command {
	out := []Command{}
	for _, c := range t.all {
		isUsual := c.OK && c.Stale == 0 && c.Tries <= 1
		if cut := w.rec.cutFrom; cut > 0 && c.Sent > cut && isUsual {
			continue
		}
		out = append(out, *c)
		if len(c.payload) > 0 {
			t.describeOutcome(w, &out[len(out)-1])
		}
	}
	return out
}

// describeOutcome sets the final state of a write and the reason for it.
func (t *commandTracker) describeOutcome(w *world, c *Command) {
	h := t.histories[c.ID]
	if h == nil {
		c.Fate, c.Why = Never, "no leader received it"
		return
	}
	c.Epoch, c.Index = h.firstProposal()
	switch {
	case h.committed:
		c.Fate, c.Epoch, c.Index = Committed, h.committedAs.epoch, h.committedAs.index
		c.Why = h.whyCommitted(usesSlots(w.protocol.Name()))
	case len(h.removed) > 0 && len(h.removed) == len(h.logged):
		c.Fate = CutOff
		c.Why = fmt.Sprintf("%d:%d was only on the disk of %s; %s",
			c.Epoch, c.Index, formatServers(h.serversWith(c.Epoch, c.Index)), h.removalReason)
	case len(h.logged) == 0:
		c.Fate = Never
		c.Why = fmt.Sprintf("server %d proposed it as %d:%d, but no disk had it",
			h.proposed[0].server, c.Epoch, c.Index)
	default:
		c.Fate = Pending
		c.Why = fmt.Sprintf("%d:%d is on the disk of %s", c.Epoch, c.Index,
			formatServers(h.serversWith(c.Epoch, c.Index)))
	}
}

// firstProposal returns the epoch and index of the first proposal.
func (h *writeHistory) firstProposal() (epoch, index int64) {
	switch {
	case len(h.proposed) > 0:
		return h.proposed[0].epoch, h.proposed[0].index
	case len(h.logged) > 0:
		return h.logged[0].epoch, h.logged[0].index
	}
	return 0, -1
}

func (h *writeHistory) whyCommitted(slots bool) string {
	e, i := h.committedAs.epoch, h.committedAs.index
	if fe, fi := h.firstProposal(); fe != e || fi != i {
		if slots {
			return fmt.Sprintf("it was proposed as %d:%d, and again as %d:%d", fe, fi, e, i)
		}
		what := "was lost"
		if len(h.removed) > 0 {
			what = "was truncated"
		}
		return fmt.Sprintf("its first copy %d:%d %s; its client retried it as %d:%d",
			fe, fi, what, e, i)
	}
	if !slots && h.firstCommit.epoch > e {
		return fmt.Sprintf("kept: server %d had %d:%d in its log when it was elected for %d",
			h.firstCommit.server, e, i, h.firstCommit.epoch)
	}
	if !slots && h.secondCommit.epoch > e {
		return fmt.Sprintf("a quorum had it on disk in %d, but only server %d knew that; server "+
			"%d had it in its log when %d began", e, h.firstCommit.server, h.secondCommit.server,
			h.secondCommit.epoch)
	}
	return fmt.Sprintf("a quorum had it on disk in %d", e)
}

// serversWith returns the servers that had an entry on disk.
func (h *writeHistory) serversWith(epoch, index int64) []int {
	var ids []int
	for _, p := range h.logged {
		if p.epoch == epoch && p.index == index && !slices.Contains(ids, p.server) {
			ids = append(ids, p.server)
		}
	}
	slices.Sort(ids)
	return ids
}

// formatServers returns a text that lists servers.
func formatServers(ids []int) string {
	var texts []string
	for _, id := range ids {
		texts = append(texts, fmt.Sprint(id))
	}
	switch len(texts) {
	case 0:
		return "no server"
	case 1:
		return "server " + texts[0]
	}
	last := len(texts) - 1
	return "servers " + strings.Join(texts[:last], ", ") + " and " + texts[last]
}
