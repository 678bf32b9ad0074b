package dump

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"path"
	"strings"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
)

// History prints the changes of znodes and etcd keys, and who has made them.
type History struct {
	Dir, LogDir string // see [timetravel.Open]
	Only        timetravel.Selection
	Format      Format
	AuditFiles  []string
	Clients     []ClientSource
	// IsDefault says that the user has not chosen Dir, and Sudo that the command runs through sudo.
	IsDefault, Sudo bool
	// Destination returns the flags with which 'zebu restore' reaches the servers, or nil if these
	// are unknown. It may be nil itself.
	Destination func(ctx context.Context, etcd bool) []string
}

// Run prints a line for each change and each gap, and then a summary.
func (h *History) Run(ctx context.Context, out io.Writer) (err error) {
	source, err := timetravel.Open(h.Dir, h.LogDir, "/")
	if err != nil {
		return err
	}
	r, err := h.newReader(ctx)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(out)
	r.output = output{w: w, json: h.Format.JSON}
	r.emit = func(c *change, _ deletionRun) error { return r.line(c, c.text()) }
	defer func() { err = errors.Join(err, r.keys.close(), w.Flush()) }()
	if err := source.Read(ctx, r); err != nil {
		return err
	}
	r.summary.Notes = append(r.summary.Notes, r.clients.notes()...)
	if h.IsDefault && r.summary.Changes == 0 {
		r.summary.Notes = append(r.summary.Notes,
			"These are the logs of "+h.Dir+". For others, add DIR or --config.")
	}
	if whole := r.znodeScope.path; h.Only.Chroot != "" {
		r.summary.Notes = append(r.summary.Notes, "With the chroot, the znode is "+whole+".")
	}
	if note := clockNote(&r.times, h.Only); note != "" {
		r.summary.Notes = append(r.summary.Notes, note)
	}
	return errors.Join(r.printSummary(source), r.damageError())
}

func (h *History) newReader(ctx context.Context) (r *historyReader, err error) {
	r = &historyReader{
		History:    h,
		ctx:        ctx,
		znodeScope: newScope(h.Only.ForZnodes()),
		keyScope:   newScope(h.Only),
		sessions:   map[proto.SessionID]*sessionInfo{},
		runs:       map[author]deletionRun{},
	}
	if err := r.clients.readAuditLogs(ctx, h.AuditFiles, r.keyScope.names); err != nil {
		return nil, err
	}
	r.clients.addSources(ctx, h.Clients)
	return r, nil
}

// historyReader is a [timetravel.Reader] that finds the changes.
type historyReader struct {
	*History
	output
	ctx        context.Context
	znodeScope scope
	keyScope   scope
	clients    clientFinder
	emit       func(*change, deletionRun) error // gets the selected changes
	// inServer saves memory: only the selected name itself, and the children of a znode, are kept
	// for the end of their session or lease.
	inServer bool

	sessions map[proto.SessionID]*sessionInfo // the open ones
	// ephemerals has the paths of each session by their hashes, and owners is its inverse.
	ephemerals map[proto.SessionID]map[uint64]string
	owners     map[uint64]proto.SessionID
	keys       keyHistory
	revision   int64      // the last one of the key space whose changes are known
	servers    quorum.Set // all that are known to have been members
	inSnapshot *Change    // the selected znode in the snapshot of the run, or nil

	previous   proto.Zxid // the state before the current transaction; 0 if it is unknown
	runs       map[author]deletionRun
	summary    historySummary
	times      backup.Timeline
	lastChange proto.TxnHeader // the transaction of the last printed change
}

// scope is the selected names of one API.
type scope struct {
	path    string
	names   timetravel.Names // what is printed
	subtree timetravel.Names // the same, and everything below it
}

func newScope(only timetravel.Selection) scope {
	subtree := only
	subtree.Below = true
	return scope{only.Path, only.Names(), subtree.Names()}
}

// change is one change of a znode or a key.
type change struct {
	Type string    `json:"type"` // create, setData, setACL, delete; etcdPut, etcdDelete
	Path string    `json:"path"` // a key is quoted if it is not valid UTF-8
	Time time.Time `json:"time"`
	Zxid string    `json:"zxid"`
	// Cause is absent for a plain request of a client.
	Cause string `json:"cause,omitempty"`
	// Condition is set if the change is only a request, whose effect is unknown.
	Condition string `json:"condition,omitempty"`

	Size     *int     `json:"size,omitempty"`
	Data     []byte   `json:"data,omitempty"`
	Kind     string   `json:"kind,omitempty"` // ephemeral, container, ttl
	Version  *int32   `json:"version,omitempty"`
	ACL      []string `json:"acl,omitempty"`
	RangeEnd string   `json:"rangeEnd,omitempty"` // only with a condition
	Lease    string   `json:"lease,omitempty"`
	Revision int64    `json:"revision,omitempty"`

	// Server has opened the session, or has received the request of the etcd API. It is absent
	// if it is unknown.
	Server  *proto.ServerID `json:"server,omitempty"`
	Session *sessionInfo    `json:"session,omitempty"`
	Client  *clientInfo     `json:"client,omitempty"`

	name      string // the path or key as it is
	span      string // a range of keys, to print instead
	automatic bool   // no request has named the path
	isRequest bool   // the leader has not made the transaction by itself
}

// Types of changes that are not the names of ZooKeeper's operations.
const (
	etcdPut    = "etcdPut"
	etcdDelete = "etcdDelete"
)

// sessionInfo is what the logs say about a session.
type sessionInfo struct {
	ID      string    `json:"id"`
	Opened  time.Time `json:"opened,omitzero"`
	Timeout int32     `json:"timeout,omitempty"` // milliseconds

	id proto.SessionID
}

func newSession(id proto.SessionID, timeout int32) *sessionInfo {
	return &sessionInfo{ID: id.String(), Timeout: timeout, id: id}
}

// addServers takes the members from a text of /zookeeper/config.
func (r *historyReader) addServers(config []byte) {
	if c, err := quorum.ParseConfig(string(config)); err == nil {
		r.servers = r.servers.Union(c.Voters()).Union(c.Observers())
	}
}

// Begin implements [timetravel.Reader].
func (r *historyReader) Begin(run *timetravel.Run) error {
	r.previous, r.servers = run.Before, r.servers.Union(run.Servers)
	r.ephemerals, r.owners = map[proto.SessionID]map[uint64]string{}, map[uint64]proto.SessionID{}
	clear(r.runs)
	if run.Znodes != nil {
		if err := run.Znodes(sessionBuilder{r: r}); err != nil {
			r.summary.Notes = append(r.summary.Notes,
				"Close events may be missing for sessions older than the logs: "+err.Error())
		}
	}
	err := r.keys.close()
	r.keys = keyHistory{open: run.Keys, leases: map[string]string{}}
	return err
}

// Txn implements [timetravel.Reader].
func (r *historyReader) Txn(rec *storage.Record) (err error) {
	hdr := &rec.Header
	r.summary.cover(hdr)
	r.times.Add(hdr.Zxid, timetravel.TimeOf(hdr))
	var changes []change
	if hdr.Type == proto.OpEtcd {
		changes, err = r.keyChanges(rec)
	} else {
		changes = r.znodeChanges(rec)
	}
	for i := 0; i < len(changes) && err == nil; i++ {
		err = r.report(hdr, &changes[i])
	}
	if hdr.Type == proto.OpCloseSession {
		delete(r.sessions, hdr.ClientID)
		delete(r.runs, author{session: hdr.ClientID})
	}
	r.previous = hdr.Zxid
	return err
}

// report prints a change in the subtree, if it is selected.
func (r *historyReader) report(hdr *proto.TxnHeader, c *change) error {
	c.Time, c.Zxid, c.Path = timetravel.TimeOf(hdr), hdr.Zxid.String(), jsonKey([]byte(c.name))
	selected := r.znodeScope
	if hdr.Type == proto.OpEtcd {
		selected = r.keyScope
	}
	isNamed := c.span != "" || selected.names.Has(c.name)
	if isNamed && !r.Only.HasTime(c.Time) {
		delete(r.runs, authorOf(hdr, c)) // an undo must not include what the time range hides
		return nil
	}
	run := r.extendRun(hdr, c)
	if !isNamed {
		return nil
	}
	c.isRequest = hdr.ClientID != 0
	if server, isKnown := journal.SessionServer(hdr.ClientID, r.servers); c.isRequest && isKnown {
		c.Server = &server
	}
	if c.isRequest && hdr.Type != proto.OpEtcd {
		c.Session = r.sessions[hdr.ClientID]
		if c.Session == nil {
			c.Session = newSession(hdr.ClientID, 0)
		}
	}
	c.Client = c.Client.merge(r.clients.find(c))
	if run.before != 0 {
		r.summary.deleted, r.summary.DeletedUntil = run.root, run.through.String()
		r.summary.BeforeDeletion, r.summary.etcd = run.before.String(), c.Type == etcdDelete
	}
	r.summary.Changes++
	r.lastChange = *hdr
	return r.emit(c, run)
}

// author is a session, or else an etcd user. Without authentication, the logs do not distinguish
// the clients of the etcd API.
type author struct {
	session proto.SessionID
	user    string
}

func authorOf(hdr *proto.TxnHeader, c *change) author {
	switch {
	case hdr.Type != proto.OpEtcd:
		return author{session: hdr.ClientID}
	case c.Client != nil:
		return author{user: strings.Clone(c.Client.Users[0])}
	}
	return author{}
}

// deletionRun is a series of deletions in the subtree by one author, such as a recursive deletion.
// It consists of whole transactions, so that a [timetravel.Undo] can select it.
type deletionRun struct {
	before, through proto.Zxid
	last            time.Time
	root            string // selects all deleted names, and none outside the subtree
	dir             string // of the last deleted name
	count           int
	hasEnded        bool
}

// maxDeletionPause is the longest time between two deletions of a run.
const maxDeletionPause = 10 * time.Second

// extendRun returns the run to which a change belongs, or the zero value if it is no deletion that
// can be undone.
func (r *historyReader) extendRun(hdr *proto.TxnHeader, c *change) deletionRun {
	by := authorOf(hdr, c)
	run, ok := r.runs[by]
	isReserved := strings.HasPrefix(c.name, "/zookeeper/")
	dir, _ := path.Split(c.name)
	mayBeOtherClient := c.Type == etcdDelete && by == author{} && dir != run.dir
	switch {
	case c.automatic, c.Type == "delete" && isReserved:
		return deletionRun{}
	case c.Type != "delete" && c.Type != etcdDelete:
		if ok {
			run.hasEnded = true
			r.runs[by] = run
		}
		return deletionRun{}
	case run.through == hdr.Zxid:
	case !ok, run.hasEnded, mayBeOtherClient, c.Time.Sub(run.last) > maxDeletionPause:
		// The name points into the buffer of the log, which the next transaction overwrites.
		run = deletionRun{before: r.previous, root: strings.Clone(cmp.Or(c.span, c.name))}
	}
	if c.Type == "delete" {
		run.root = r.commonAncestor(run.root, c.name)
	} else if run.count > 0 {
		run.root = KeyRoot(run.root, c.name)
	} else if c.span == "" {
		run.root = KeyRoot("", run.root)
	}
	run.last, run.through, run.dir = c.Time, hdr.Zxid, strings.Clone(dir)
	if c.Kind == "ephemeral" {
		r.runs[by] = run
		return deletionRun{}
	}
	run.count++
	r.runs[by] = run
	return run
}

// commonAncestor returns the lowest znode at or above two paths, or the scope if that is narrower.
func (r *historyReader) commonAncestor(root, name string) string {
	for len(root) > 1 && !strings.HasPrefix(name+"/", root+"/") {
		root = path.Dir(root)
	}
	if !r.znodeScope.subtree.Has(root) {
		return r.znodeScope.path
	}
	return root
}

// KeyRoot returns the path of a [timetravel.Selection] that has a key and all keys of root, which
// is an earlier result or "".
func KeyRoot(root, key string) string {
	if root == "" && !strings.HasSuffix(key, "*") {
		return key
	}
	prefix, n := strings.TrimSuffix(cmp.Or(root, key+"*"), "*"), 0
	for n < min(len(prefix), len(key)) && prefix[n] == key[n] {
		n++
	}
	return prefix[:n] + "*"
}
