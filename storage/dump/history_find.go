package dump

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"zebu/proto"
	"zebu/storage"
	"zebu/storage/timetravel"
)

// Search finds the changes that [History] prints, of one API, and passes them to a function.
type Search struct {
	Only    timetravel.Selection
	Etcd    bool
	Clients []ClientSource
	Audit   *OwnAudit // may be nil
	Found   func(*Change)
}

// OwnAudit is the audit log of the server that searches. It identifies the clients that have
// deleted etcd keys through that server.
type OwnAudit struct {
	Files  []string       // oldest first
	Server proto.ServerID // 0 for a standalone server
	Pace   func()         // is called for each line, and may wait
}

// maxOwnCalls is the number of recent calls that a server keeps of its audit log.
const maxOwnCalls = 20_000

func (a *OwnAudit) wants(line []byte) bool {
	a.Pace()
	return bytes.Contains(line, []byte("operation=etcdDeleteRange"))
}

// covers reports whether the server has received the request of a change.
func (a *OwnAudit) covers(c *change) bool {
	return a.Server == 0 || (c.Server != nil && *c.Server == a.Server)
}

// Change is a change that a [Search] has found.
type Change struct {
	// Type is create, setData, setACL, delete, etcdPut or etcdDelete. It is snapshot for the data
	// that the selected znode had before the logs.
	Type string
	Name string // the path or the key; with a condition, it may describe a range of keys
	Time time.Time
	Zxid proto.Zxid
	Data []byte   // valid only during the call
	ACL  []string // with the hashes of passwords

	Cause     string // empty for a plain request of a client
	Condition string // set if the change is only a request, whose effect is unknown

	Addresses, Users []string
	Session          string
	Server           *proto.ServerID

	// BeforeDeletion is set for a deletion by a client. It is the state before the series of
	// deletions to which this one belongs. DeletedRoot and DeletedCount describe it so far.
	BeforeDeletion proto.Zxid
	DeletedRoot    string
	DeletedCount   int
}

// Coverage says how complete the result of a [Search] is.
type Coverage struct {
	From  time.Time // of the first transaction; zero if there is none
	Notes []string
	// Revision is the last revision of the key space up to which the logs show all effects.
	Revision int64
}

// Run reads a source.
func (s *Search) Run(ctx context.Context, source timetravel.Source) (Coverage, error) {
	h := History{Only: s.Only, Format: Format{Data: true}, Clients: s.Clients}
	base, err := h.newReader(ctx)
	if err != nil {
		return Coverage{}, err
	}
	r := &searchReader{historyReader: base, search: s}
	r.emit, r.inServer, r.clients.own = r.pass, true, s.Audit
	if s.Audit != nil {
		if err := r.clients.readAuditLogs(ctx, s.Audit.Files, r.keyScope.names); err != nil {
			r.summary.Notes = append(r.summary.Notes, "Clients may be missing: "+err.Error())
		}
	}
	err = source.Read(ctx, r)
	return Coverage{r.summary.From, append(r.summary.Notes, r.clients.notes()...), r.revision},
		errors.Join(err, r.keys.close())
}

// searchReader is the [timetravel.Reader] of a search.
type searchReader struct {
	*historyReader
	search *Search
}

// Begin implements [timetravel.Reader].
func (r *searchReader) Begin(run *timetravel.Run) error {
	if r.search.Etcd {
		run.Znodes = nil
	}
	return r.historyReader.Begin(run)
}

// Gap implements [timetravel.Reader].
func (r *searchReader) Gap(g timetravel.Gap) error {
	r.summary.Notes = append(r.summary.Notes, "Some "+g.String()+".")
	return nil
}

// Txn implements [timetravel.Reader].
func (r *searchReader) Txn(rec *storage.Record) error {
	hdr := &rec.Header
	if c := r.inSnapshot; c != nil && r.summary.last < c.Zxid && c.Zxid < hdr.Zxid {
		r.search.Found(c)
	}
	r.inSnapshot = nil
	if (hdr.Type == proto.OpEtcd) == r.search.Etcd {
		return r.historyReader.Txn(rec)
	}
	r.summary.cover(hdr)
	r.previous = hdr.Zxid
	return nil
}

func (r *searchReader) pass(c *change, run deletionRun) error {
	found := Change{
		Type:      c.Type,
		Name:      strings.Clone(cmp.Or(c.span, c.name)),
		Time:      c.Time,
		Zxid:      r.lastChange.Zxid,
		Data:      c.Data,
		ACL:       c.ACL,
		Cause:     c.Cause,
		Condition: c.Condition,
		Server:    c.Server,
	}
	if c.Client != nil {
		found.Addresses, found.Users = c.Client.Addresses, c.Client.Users
	}
	if c.Session != nil {
		found.Session = c.Session.ID
	}
	found.BeforeDeletion, found.DeletedRoot, found.DeletedCount = run.before, run.root, run.count
	r.search.Found(&found)
	return nil
}
