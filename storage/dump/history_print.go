package dump

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage/timetravel"
)

// text returns the line of a change: when, what, and who.
func (c *change) text() string {
	var b strings.Builder
	add := func(present bool, format string, value any) {
		if present {
			fmt.Fprintf(&b, format, value)
		}
	}
	fmt.Fprintf(&b, "%s %s %s %s",
		c.Time.Format(timeLayout), c.Zxid, c.Type, cmp.Or(c.span, ui.Word(c.name)))
	if c.Size != nil {
		fmt.Fprintf(&b, " %d bytes", *c.Size)
	}
	add(c.Data != nil, " %q", c.Data)
	add(c.Kind != "", " %s", c.Kind)
	if c.Version != nil {
		fmt.Fprintf(&b, " version %d", *c.Version)
	}
	add(c.ACL != nil, " acl %s", ui.Word(strings.Join(c.ACL, ",")))
	add(c.Lease != "", " lease %s", c.Lease)
	add(c.Revision != 0, " revision %d", c.Revision)
	add(c.Cause != "", " (%s)", c.Cause)
	add(c.Condition != "", " if %s", c.Condition)
	b.WriteString(";")
	if who := c.Client; who != nil {
		add(who.Addresses != nil, " client %s", ui.Word(strings.Join(who.Addresses, ",")))
		add(who.Users != nil, " user %s", ui.Word(strings.Join(who.Users, ",")))
	}
	switch s := c.Session; {
	case s != nil:
		fmt.Fprintf(&b, " session %s", s.ID)
		if c.Server != nil {
			fmt.Fprintf(&b, " opened on server %d", *c.Server)
		} else if !s.Opened.IsZero() {
			b.WriteString(" opened")
		}
		add(!s.Opened.IsZero(), " at %s", s.Opened.Format(timeLayout))
		add(s.Timeout != 0, ", timeout %v", time.Duration(s.Timeout)*time.Millisecond)
	case c.Server != nil:
		fmt.Fprintf(&b, " through server %d", *c.Server)
	case c.isRequest:
		b.WriteString(" through an unknown server")
	default:
		b.WriteString(" by the leader")
	}
	return b.String()
}

// historySummary says what the history covers, and how far it can be trusted.
type historySummary struct {
	Type      string    `json:"type"`
	Changes   int       `json:"changes"`
	From      time.Time `json:"from,omitzero"` // the first and the last transaction of the logs
	To        time.Time `json:"to,omitzero"`
	FirstZxid string    `json:"firstZxid,omitempty"`
	LastZxid  string    `json:"lastZxid,omitempty"`
	// BeforeDeletion is the zxid of the state before the last deletion by a client began.
	BeforeDeletion   string   `json:"beforeDeletion,omitempty"`
	DeletedUntil     string   `json:"deletedUntil,omitempty"` // the last zxid of that deletion
	MayBeUncommitted bool     `json:"mayBeUncommitted,omitempty"`
	EtcdRequestsOnly bool     `json:"etcdRequestsOnly,omitempty"`
	Notes            []string `json:"notes,omitempty"`

	first, last proto.Zxid
	deleted     string // the root of the znodes of the last deletion
	etcd        bool   // the deletion was one of the etcd API
}

func (s *historySummary) cover(hdr *proto.TxnHeader) {
	s.To, s.last = timetravel.TimeOf(hdr), hdr.Zxid
	if s.first == 0 {
		s.From, s.first = s.To, s.last
	}
}

func (r *historyReader) printSummary(source timetravel.Source) error {
	s, last := &r.summary, &r.lastChange
	s.Type, s.FirstZxid, s.LastZxid = "summary", zxidText(s.first), zxidText(s.last)
	s.MayBeUncommitted = s.Changes > 0 &&
		source.MayBeUncommitted(last.Zxid, timetravel.TimeOf(last), s.To)
	lines := []string{"The logs contain no transactions."}
	if s.first != 0 {
		lines[0] = fmt.Sprintf("Changes: %d. The logs range from %s (%v) to %s (%v).",
			s.Changes, s.From.Format(timeLayout), s.first, s.To.Format(timeLayout), s.last)
	}
	if s.MayBeUncommitted {
		lines = append(lines, "The last changes are at the end of a member's log. If it had no "+
			"quorum then, they may not be committed.")
	}
	if s.EtcdRequestsOnly {
		lines = append(lines, "The etcd keys before these logs are unknown, so lines with 'if' "+
			"are only requests. A backup shows their effects.")
	}
	lines = append(lines, s.Notes...)
	if !r.json && s.BeforeDeletion != "" && !(s.etcd && s.EtcdRequestsOnly) {
		lines = append(lines, "To bring back what was deleted last: "+r.restoreCommand())
	}
	for i, line := range lines {
		lines[i] = "# " + terminal.Line(line)
	}
	return r.line(s, strings.Join(lines, "\n"))
}

func (r *historyReader) restoreCommand() string {
	command, servers := "zebu restore "+terminal.ShellWord(r.Dir), "SERVERS"
	if r.LogDir != "" {
		command += " --log-dir " + terminal.ShellWord(r.LogDir)
	}
	path := r.summary.deleted
	if r.summary.etcd {
		path, servers = cmp.Or(r.keyScope.path, "*"), "etcd://SERVERS"
	}
	if r.Sudo {
		command = "sudo " + command
	}
	var to []string
	if r.Destination != nil {
		to = r.Destination(r.ctx, r.summary.etcd)
	}
	if to == nil {
		to = []string{"--to", servers}
	}
	s := &r.summary
	flags := []string{"--zxid", s.BeforeDeletion, "--path", path, "--deleted-until", s.DeletedUntil}
	return command + " " + terminal.ShellWords(append(flags, to...)...)
}
