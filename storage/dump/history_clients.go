package dump

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/internal/text/terminal"
	"zebu/proto"
	"zebu/storage/timetravel"
)

// clientInfo says who has made a change.
type clientInfo struct {
	Addresses []string `json:"addresses,omitempty"`
	Users     []string `json:"users,omitempty"`
}

// merge returns what both entries say. Each can be nil, and neither is changed.
func (c *clientInfo) merge(other *clientInfo) *clientInfo {
	if c == nil || other == nil {
		return cmp.Or(c, other)
	}
	union := func(a, b []string) []string {
		return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
	}
	return &clientInfo{union(c.Addresses, other.Addresses), union(c.Users, other.Users)}
}

// clientFinder has all that is known about clients, which transaction logs do not record. Its
// sources are audit logs, and the events of servers.
type clientFinder struct {
	sessions map[proto.SessionID]*clientInfo
	calls    []etcdCall // sorted by time
	own      *OwnAudit  // set if a server reads its own audit log

	writers     map[string][]journal.Entry // by session, sorted by time
	unread      []func() ([]journal.Entry, []string)
	gaps        []string // what the sources could not get
	lacksWriter bool
	passwords   map[string][]string // the tags of up to two passwords of each user
}

// ClientSource returns events of the kind Session, and says what it could not get.
type ClientSource func(context.Context) (found []journal.Entry, gaps []string)

// addSources adds sources that are read when the first session is not in the audit logs.
func (f *clientFinder) addSources(ctx context.Context, sources []ClientSource) {
	f.writers, f.passwords = map[string][]journal.Entry{}, map[string][]string{}
	for _, read := range sources {
		f.unread = append(f.unread, func() ([]journal.Entry, []string) { return read(ctx) })
	}
}

// notes says why clients are missing, if any are.
func (f *clientFinder) notes() (lines []string) {
	for _, gap := range f.gaps {
		if f.lacksWriter {
			lines = append(lines, "Clients may be missing: "+gap)
		}
	}
	return lines
}

// findWriter returns the client that a session had at a time, or nil.
func (f *clientFinder) findWriter(s *sessionInfo, at time.Time) *clientInfo {
	// A session can move, so one server's records are not enough.
	for len(f.unread) > 0 {
		found, gaps := f.unread[0]()
		f.unread, f.gaps = f.unread[1:], append(f.gaps, gaps...)
		for _, e := range found {
			f.writers[e.Session] = append(f.writers[e.Session], e)
			f.addPasswords(&e)
		}
		for _, list := range f.writers {
			slices.SortFunc(list, func(a, b journal.Entry) int { return a.Time.Compare(b.Time) })
		}
	}
	list := f.writers[s.ID]
	if len(list) == 0 {
		f.lacksWriter = true
		return nil
	}
	// A record precedes its write. But the time of a transaction has only milliseconds.
	later, _ := slices.BinarySearchFunc(list, at.Add(time.Millisecond),
		func(e journal.Entry, t time.Time) int { return e.Time.Compare(t) })
	e := &list[max(0, later-1)]
	return &clientInfo{Addresses: []string{e.Client}, Users: f.usersOf(e)}
}

func (f *clientFinder) addPasswords(e *journal.Entry) {
	for _, user := range e.Users {
		tag, known := e.Facts[journal.PasswordFact+user], f.passwords[user]
		if tag != "" && len(known) < 2 && !slices.Contains(known, tag) {
			f.passwords[user] = append(known, tag)
		}
	}
}

// usersOf adds the tag of the password to each name that clients have used with several.
func (f *clientFinder) usersOf(e *journal.Entry) (users []string) {
	for _, user := range e.Users {
		if tag := e.Facts[journal.PasswordFact+user]; tag != "" && len(f.passwords[user]) > 1 {
			user += "(password#" + tag + ")"
		}
		users = append(users, user)
	}
	return users
}

// etcdCall is a successful request of the etcd API. It has no session, so only its time and its
// keys connect it with a transaction.
type etcdCall struct {
	time   time.Time
	change string           // the type of the changes that it can make
	keys   timetravel.Range // with the escapes of the audit log
	lease  string           // set instead of keys for a revocation
	client *clientInfo
}

// maxAuditDelay is the largest difference between the times of a transaction and its audit line.
const maxAuditDelay = 2 * time.Second

// find returns the client of a change, or nil. If several calls fit, it returns all their clients.
func (f *clientFinder) find(c *change) (found *clientInfo) {
	if c.Session != nil && f.sessions[c.Session.id] != nil {
		return f.sessions[c.Session.id]
	}
	if c.Session != nil {
		return f.findWriter(c.Session, c.Time)
	}
	if !c.isRequest || (f.own != nil && !f.own.covers(c)) {
		return nil
	}
	first, _ := slices.BinarySearchFunc(f.calls, c.Time.Add(-maxAuditDelay),
		func(call etcdCall, t time.Time) int { return call.time.Compare(t) })
	for _, call := range f.calls[first:] {
		if call.time.Sub(c.Time) > maxAuditDelay {
			break
		}
		fits := call.lease == "" && call.keys.Has(terminal.Line(c.name))
		if c.automatic {
			fits = call.lease == c.Lease
		}
		if fits && call.change == c.Type {
			found = found.merge(call.client)
		}
	}
	return found
}

// maxAuditLine is more than any line with a path or an ACL that a server accepts by default.
const maxAuditLine = 64 << 20

// readAuditLogs reads audit files, or logs of servers with audit lines. Of the etcd API, it keeps
// only the calls that concern a set of keys.
func (f *clientFinder) readAuditLogs(
	ctx context.Context, files []string, keys timetravel.Names,
) error {
	f.sessions = map[proto.SessionID]*clientInfo{}
	var escaped timetravel.Names
	for _, r := range keys {
		escaped = append(escaped,
			timetravel.Range{Key: terminal.Line(r.Key), End: terminal.Line(r.End)})
	}
	var problems error
	for _, name := range files {
		if err := f.read(ctx, name, escaped); err != nil {
			problems = errors.Join(problems, fmt.Errorf("audit log: %w", err))
		}
	}
	slices.SortFunc(f.calls, func(a, b etcdCall) int { return a.time.Compare(b.time) })
	return problems
}

func (f *clientFinder) read(ctx context.Context, name string, keys timetravel.Names) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, maxAuditLine)
	for lines.Scan() && ctx.Err() == nil {
		if f.own != nil && !f.own.wants(lines.Bytes()) {
			continue
		}
		if at, fields := parseAuditLine(lines.Text()); fields["ip"] != "" {
			f.add(at, fields, keys)
		}
	}
	return cmp.Or(lines.Err(), ctx.Err())
}

func (f *clientFinder) add(at time.Time, fields map[string]string, keys timetravel.Names) {
	client := &clientInfo{Addresses: []string{fields["ip"]}}
	for user := range strings.SplitSeq(fields["user"], ",") {
		if user != "" && user != fields["ip"] { // each session has the identity of its address
			client.Users = append(client.Users, user)
		}
	}
	if id, err := strconv.ParseUint(fields["session"], 0, 64); err == nil {
		f.sessions[proto.SessionID(id)] = f.sessions[proto.SessionID(id)].merge(client)
		return
	}
	call := etcdCall{time: at, change: etcdDelete, client: client}
	call.keys = timetravel.EtcdRange(fields["key"], fields["range_end"])
	if fields["range_end"] == terminal.Line("\x00") {
		call.keys.End = ""
	}
	wanted := keys.Overlaps(call.keys)
	switch fields["operation"] {
	case "etcdPut":
		call.change = etcdPut
	case "etcdDeleteRange":
	case "etcdLeaseRevoke":
		call.lease, wanted = fields["target"], true
	default:
		return
	}
	if wanted && fields["result"] == "success" {
		f.calls = append(f.calls, call)
	}
	if f.own != nil && len(f.calls) > maxOwnCalls {
		f.calls = f.calls[1:]
	}
}

// auditStart finds the first field of an event. Values of clients can only follow it, and their
// tabs are escaped.
var auditStart = regexp.MustCompile(`(^|\s)(session|user|ip)=[^\t]*\t`)

// parseAuditLine returns the time and the fields of a line of an audit file, or of a server's log
// in any format. For other lines, it returns no fields.
func parseAuditLine(line string) (at time.Time, fields map[string]string) {
	if !strings.Contains(line, "operation=") {
		return at, nil
	}
	var object struct{ Time, Ts, Msg string }
	if json.Unmarshal([]byte(line), &object) == nil {
		line = object.Msg
		at, _ = time.Parse(time.RFC3339, cmp.Or(object.Time, object.Ts))
		if at.IsZero() {
			at, _ = time.Parse("2006-01-02T15:04:05Z0700", object.Ts)
		}
	} else {
		// These formats have the server's local time.
		const layout = "2006-01-02 15:04:05.000"
		at, _ = time.ParseInLocation(layout, line[:min(len(line), len(layout))], time.Local)
	}
	start := auditStart.FindStringIndex(line)
	if start == nil {
		return at, nil
	}
	fields = map[string]string{}
	for field := range strings.SplitSeq(strings.TrimSpace(line[start[0]:]), "\t") {
		name, value, _ := strings.Cut(field, "=")
		if _, repeated := fields[name]; !repeated {
			fields[name] = value
		}
	}
	return at, fields
}
