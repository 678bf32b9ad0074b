package console

import (
	"cmp"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"zebu/internal/client/connlist"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/status"
	"zebu/internal/text/nodename"
	"zebu/proto"
	"zebu/replica"
	"zebu/session"
	"zebu/watch"
)

// sessionEntry is a session in a list. Client and the fields after it are known only for sessions
// whose connection was found.
type sessionEntry struct {
	ID         string `json:"id"`
	Ephemerals int    `json:"ephemerals"`
	Ending     bool   `json:"ending,omitempty"`
	Client     string `json:"client,omitempty"`
	Server     string `json:"server,omitempty"`
	Secure     bool   `json:"secure,omitempty"`
	Timeout    int32  `json:"timeout,omitempty"`
	Age        int64  `json:"age"` // the connection's age in milliseconds
	Requests   int64  `json:"requests"`
}

type sessionList struct {
	page[sessionEntry]
	Total  int    `json:"total"`
	Here   int    `json:"here"`   // those that are connected to this server
	Hidden int    `json:"hidden"` // those that the user may not see
	Notes  []note `json:"notes"`
}

// countSessions returns the number of sessions that all pages show.
func countSessions(s *status.Server) int { return s.GlobalSessions + s.LocalSessions }

// sessions returns the busiest sessions whose id or address contains Text.
func (c *console) sessions(r *request, in *struct{ Text string }) (any, error) {
	s := c.Server.Server()
	if !s.Serving {
		return nil, errNotServing
	}
	var table []session.Entry
	all := make(map[proto.SessionID]sessionEntry, s.GlobalSessions)
	c.Server.ReadState(func(rep *replica.Replica) { table = rep.Sessions().Copy(nil) })
	// Without credentials, show no more than the command dump. On a learner, that lists only the
	// sessions with ephemeral nodes.
	complete := r.ids != nil || s.Mode == status.Leader || s.Mode == status.Standalone
	for part := range slices.Chunk(table, pageSize) { // writes can run between the parts
		c.Server.ReadState(func(rep *replica.Replica) {
			for _, e := range part {
				if _, n := rep.Tree().SomeEphemerals(e.ID, 0); complete || n > 0 {
					all[e.ID] = sessionEntry{Ephemerals: n}
				}
			}
		})
	}
	out := sessionList{Total: countSessions(&s)}
	conns, notes := c.connections(r)
	out.Notes = notes
	for id, conn := range conns {
		if _, isListed := all[id]; conn.Server == serverName(c.Server.ID()) {
			out.Here++
		} else if !isListed {
			continue
		}
		all[id] = sessionEntry{
			Ephemerals: all[id].Ephemerals,
			Client:     conn.Client,
			Server:     conn.Server,
			Secure:     conn.Secure,
			Timeout:    conn.Timeout,
			Age:        max(0, time.Now().UnixMilli()-conn.Established),
			Requests:   conn.Requests,
		}
	}
	first := pageBuilder[sessionEntry]{compare: func(a, b sessionEntry) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.ID, b.ID))
	}}
	first.size = func(e sessionEntry) int { return len(e.Client) }
	ordered, isWhole := c.Server.AdminActions(), wholeAddress(in.Text)
	for id, e := range all {
		e.ID, e.Ending = id.String(), ordered.Ends(id)
		if strings.Contains(e.ID, in.Text) || (strings.Contains(e.Client, in.Text) && isWhole(e.Client)) {
			first.add(e)
		}
	}
	out.page = first.page()
	if !complete {
		out.Hidden = max(0, out.Total-len(all))
	}
	return out, nil
}

// connections returns the connections of all members that respond.
func (c *console) connections(r *request) (connlist.Table, []note) {
	all := connlist.Table{}
	for _, conn := range c.Server.Conns() {
		all.Add(connlist.Conn{
			Session:     int64(conn.Session),
			Client:      conn.Remote.String(),
			Timeout:     conn.Timeout,
			Established: conn.Established.UnixMilli(),
			Requests:    conn.Received,
			Secure:      conn.Secure,
			Server:      serverName(c.Server.ID()),
		})
	}
	if c.isFromOtherSite(r) {
		return all, []note{{Text: "Only this server's clients are shown. " + errOtherSite.Text}}
	}
	route := path.Join("/", c.Config.Admin.CommandURL, "connections")
	others, notes := askOthers[connlist.Response](c, r, route, connlist.MaxSize)
	for _, o := range others {
		all.AddResponse(o.server, o.answer)
	}
	return all, notes
}

// ownerOf describes the client of a session. Its users need the permission to see events.
func (c *console) ownerOf(r *request, id proto.SessionID) (connlist.Owner, []note) {
	var events []journal.Entry
	var group sync.WaitGroup
	if c.authorizeReports(r) == nil && r.view.Znodes == nil && r.view.Sessions == nil {
		group.Go(func() { events, _ = c.writers(r, id.String())(r.ctx) })
	}
	conns, notes := c.connections(r)
	group.Wait()
	owner := conns.Owner(id, events)
	if owner.Connected {
		notes = nil
	}
	return owner, notes
}

type sessionDetails struct {
	Open       bool             `json:"open"`
	Owner      string           `json:"owner"`
	Notes      []note           `json:"notes"`
	Ephemerals page[string]     `json:"ephemerals"`
	Watches    page[watchEntry] `json:"watches"`
}

// session returns what a session holds. The commands dump and watches show ephemeral nodes and data
// watches to the same users. Child watches need the permission to read the znode.
func (c *console) session(r *request, in *struct{ ID string }) (any, error) {
	number, err := strconv.ParseUint(in.ID, 0, 64)
	if err != nil {
		return nil, fail(http.StatusBadRequest, "Expected a session id like 0x100000a2b3c0001.")
	}
	if !c.Server.Server().Serving {
		return nil, errNotServing
	}
	var d sessionDetails
	c.Server.ReadState(func(rep *replica.Replica) {
		id, tree := proto.SessionID(number), rep.Tree()
		_, d.Open = rep.Sessions().Timeout(id)
		paths := fetchPage(func(limit int) []string {
			paths, _ := tree.SomeEphemerals(id, limit)
			return paths
		}, func(path string) int { return len(path) })
		watches := fetchPage(func(limit int) []watch.Watch { return rep.SessionWatches(id, limit) },
			func(w watch.Watch) int { return len(w.Path) })
		watches = slices.DeleteFunc(watches, func(w watch.Watch) bool {
			if !w.Child || r.ids == nil {
				return w.Child
			}
			n := tree.Lookup(w.Path)
			return n != nil && !tree.Permits(tree.ACL(n), proto.PermRead, r.ids)
		})
		d.Ephemerals, d.Watches = firstPage(paths), describeWatches(rep, watches)
	})
	owner, notes := c.ownerOf(r, proto.SessionID(number))
	d.Owner, d.Notes = owner.String(), notes
	d.Open = d.Open || owner.Connected // a local session is not in the table
	slices.SortFunc(d.Ephemerals.Items, nodename.Compare)
	slices.SortStableFunc(d.Watches.Items, func(a, b watchEntry) int {
		return nodename.Compare(a.Path, b.Path)
	})
	return d, nil
}

type watchEntry struct {
	Path    string `json:"path"`
	Session string `json:"session"`
	Kind    string `json:"kind"`
}

func describeWatches(rep *replica.Replica, watches []watch.Watch) page[watchEntry] {
	var all []watchEntry
	for _, w := range watches {
		kind := "data"
		if w.Child {
			kind = "children"
		}
		if w.Mode&watch.Recursive != 0 {
			kind += ", recursive"
		} else if w.Mode&watch.Persistent != 0 {
			kind += ", persistent"
		}
		if conn := rep.ConnOf(w.Conn); conn != nil {
			all = append(all, watchEntry{w.Path, conn.Session.String(), kind})
		}
	}
	return firstPage(all)
}
