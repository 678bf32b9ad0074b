package console

import (
	"bytes"
	"context"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage/dump"
	"zebu/storage/timetravel"
	"zebu/znode"
)

// maxVersionBytes limits the data of the versions in one answer.
const maxVersionBytes = 8 << 20

// maxStateBytes limits the earlier state that a job loads.
const maxStateBytes = 32 << 20

type historyQuery struct {
	Name  []byte // a path or a key
	Until string // the last zxid to read; empty for all
	// UntilRevision is the last revision to read of the key space; 0 for all.
	UntilRevision int64 `json:",string"`
}

// authorship says when a change was made, and by whom.
type authorship struct {
	Time      int64    `json:"time"`
	Zxid      string   `json:"zxid"`
	Addresses []string `json:"addresses,omitempty"`
	Users     []string `json:"users,omitempty"`
	Session   string   `json:"session,omitempty"`
	Server    string   `json:"server,omitempty"`
	Cause     string   `json:"cause,omitempty"`
	Condition string   `json:"condition,omitempty"` // see [dump.Change]
}

// version is a change of the znode or key itself.
type version struct {
	authorship
	Type string   `json:"type"`
	Data []byte   `json:"data"`
	ACL  []string `json:"acl,omitempty"`
}

func (v *version) size() int { return len(v.Data) + len(strings.Join(v.ACL, ",")) }

// deletion is a series of deletions by one client.
type deletion struct {
	authorship
	Root   []byte `json:"root"` // what to restore, as for 'zebu restore --path'
	Count  int    `json:"count"`
	Before string `json:"before"` // what to restore, as for [restoreQuery].Zxid

	series proto.Zxid
}

// childChange is the creation or the deletion of a child.
type childChange struct {
	authorship
	Type string `json:"type"`
	Path string `json:"path"`
}

type historyAnswer struct {
	Versions  []version     `json:"versions"` // oldest first, like the other lists
	Deletions []deletion    `json:"deletions"`
	Children  []childChange `json:"children,omitempty"`
	// These are the values of Until for the previous page of each list, if there is one.
	EarlierVersions  string   `json:"earlierVersions,omitempty"`
	EarlierDeletions string   `json:"earlierDeletions,omitempty"`
	EarlierChildren  string   `json:"earlierChildren,omitempty"`
	From             int64    `json:"from"` // when the logs begin; 0 if they are empty
	Notes            []string `json:"notes,omitempty"`

	// Revisions is set if the key space has changes whose effects the logs do not show.
	Revisions *revisionList `json:"revisions,omitempty"`
	// FindClients says how to find the clients that have deleted keys.
	FindClients string `json:"findClients,omitempty"`

	revision  int64 // see [dump.Coverage]
	size      int   // of the data in Versions
	childSize int   // of the paths in Children
}

// znodeHistory returns the versions of a znode, the creations and deletions of its children, and
// the deletions at and below it.
func (c *console) znodeHistory(j *job, in *historyQuery) (any, error) {
	if !znode.ValidatePath(string(in.Name)) {
		return nil, errPath
	}
	only := timetravel.Selection{Path: string(in.Name), Literal: true, Below: true}
	return c.searchHistory(j, in, dump.Search{Only: only})
}

func (c *console) searchHistory(
	j *job, in *historyQuery, search dump.Search,
) (*historyAnswer, error) {
	var limits timetravel.Live
	var err error
	if in.Until != "" {
		if limits.Committed, err = parseZxid(in.Until); err != nil {
			return nil, err
		}
	}
	source, err := c.openHistory(j, limits)
	if err != nil {
		return nil, err
	}
	out := &historyAnswer{Versions: []version{}, Deletions: []deletion{}}
	search.Clients = []dump.ClientSource{c.writers(j.request)}
	search.Found = func(ch *dump.Change) {
		if ch.Name == string(in.Name) {
			out.addVersion(ch)
		} else if !search.Etcd && path.Dir(ch.Name) == string(in.Name) {
			out.addChild(ch)
		}
		if ch.BeforeDeletion != 0 {
			out.addDeletion(ch)
		}
	}
	covered, err := search.Run(j.ctx, source)
	out.From, out.Notes = max(0, covered.From.UnixMilli()), covered.Notes
	out.revision = covered.Revision
	return out, err
}

func parseZxid(text string) (proto.Zxid, error) {
	z, err := strconv.ParseUint(text, 0, 63)
	if err != nil || z == 0 {
		return 0, fail(http.StatusBadRequest, "Expected a zxid like 0x100000007.")
	}
	return proto.Zxid(z), nil
}

// openHistory opens the committed part of this server's files.
func (c *console) openHistory(j *job, limits timetravel.Live) (timetravel.Source, error) {
	c.Server.ReadState(func(rep *replica.Replica) {
		if limits.Committed == 0 || limits.Committed > rep.Applied() {
			limits.Committed = rep.Applied()
		}
	})
	limits.Pace, limits.MaxBytes = j.pace, maxStateBytes
	return timetravel.OpenLive(c.Config.DataDir, c.Config.DataLogDir, limits)
}

// writers returns the source of all members' records of the sessions that have written something.
func (c *console) writers(r *request, only ...string) dump.ClientSource {
	return func(context.Context) (found []journal.Entry, gaps []string) {
		q := journal.Query{Kinds: []journal.Kind{journal.Session}, Sessions: only}
		others, notes := askOthers[journal.Answer](c, r, journal.Path+"?"+q.Encode(), maxEventsSize)
		answers := []journal.Answer{c.Server.Journal().Answer(c.Server.ID(), q, nil, nil)}
		for _, o := range others {
			answers, notes = append(answers, *o.answer), addNotes(notes, o.server, o.answer.Withheld)
		}
		for _, n := range notes {
			gaps = append(gaps, "server "+n.Server+": "+n.Text)
		}
		return journal.Merge(answers), gaps
	}
}

func authorshipOf(ch *dump.Change) authorship {
	a := authorship{
		Time:      ch.Time.UnixMilli(),
		Zxid:      ch.Zxid.String(),
		Addresses: ch.Addresses,
		Users:     ch.Users,
		Session:   ch.Session,
		Cause:     ch.Cause,
		Condition: ch.Condition,
	}
	if ch.Server != nil {
		a.Server = serverName(*ch.Server)
	}
	return a
}

var passwordHash = regexp.MustCompile(`^(digest:[^:]*):[^:]*`)

// addVersion adds a version, and drops the oldest ones that do not fit.
func (h *historyAnswer) addVersion(ch *dump.Change) {
	v := version{authorship: authorshipOf(ch), Type: ch.Type, Data: bytes.Clone(ch.Data)}
	for _, entry := range ch.ACL {
		v.ACL = append(v.ACL, passwordHash.ReplaceAllString(entry, "${1}:x"))
	}
	h.Versions, h.size = append(h.Versions, v), h.size+v.size()
	// A page has all of its last transaction, so that the previous page ends before that.
	for h.Versions[0].Zxid != v.Zxid && (len(h.Versions) > pageSize || h.size > maxVersionBytes) {
		h.EarlierVersions, h.size = h.Versions[0].Zxid, h.size-h.Versions[0].size()
		h.Versions[0] = version{}
		h.Versions = h.Versions[1:]
	}
}

// addChild adds a change of a child if it is a creation or a deletion. It pages like addVersion.
func (h *historyAnswer) addChild(ch *dump.Change) {
	if ch.Type != "create" && ch.Type != "delete" {
		return
	}
	c := childChange{authorshipOf(ch), ch.Type, strings.Clone(ch.Name)}
	h.Children, h.childSize = append(h.Children, c), h.childSize+len(c.Path)
	for h.Children[0].Zxid != c.Zxid && (len(h.Children) > pageSize || h.childSize > pageBytes) {
		h.EarlierChildren, h.childSize = h.Children[0].Zxid, h.childSize-len(h.Children[0].Path)
		h.Children = h.Children[1:]
	}
}

// addDeletion adds a deletion to its series. It drops the oldest series beyond a page.
func (h *historyAnswer) addDeletion(ch *dump.Change) {
	d := deletion{
		authorship: authorshipOf(ch),
		Root:       []byte(ch.DeletedRoot),
		Count:      ch.DeletedCount,
		Before:     ch.BeforeDeletion.String() + ".." + ch.Zxid.String(),
		series:     ch.BeforeDeletion,
	}
	i := slices.IndexFunc(h.Deletions, func(old deletion) bool { return old.series == d.series })
	if i >= 0 {
		h.Deletions[i] = d
		return
	}
	h.Deletions = append(h.Deletions, d)
	for fitting(h.Deletions, func(d deletion) int { return len(d.Root) }) < len(h.Deletions) {
		h.EarlierDeletions = h.Deletions[0].Zxid
		h.Deletions = slices.Delete(h.Deletions, 0, 1)
	}
}
