package console

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/proto"
	"zebu/replica"
	"zebu/session"
	"zebu/status"
	"zebu/watch"
)

// sessionEntry is a session in a list. Client and the fields after it are known only for sessions
// that are connected to this server.
type sessionEntry struct {
	ID         string `json:"id"`
	Ephemerals int    `json:"ephemerals"`
	Ending     bool   `json:"ending,omitempty"`
	Client     string `json:"client,omitempty"`
	Secure     bool   `json:"secure,omitempty"`
	Timeout    int32  `json:"timeout,omitempty"`
	Age        int64  `json:"age"` // the connection's age in milliseconds
	Requests   int64  `json:"requests"`
}

type sessionList struct {
	page[sessionEntry]
	Total  int `json:"total"`
	Here   int `json:"here"`   // those that are connected to this server
	Hidden int `json:"hidden"` // those that the user may not see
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
	for _, conn := range c.Server.Conns() {
		if conn.Session != 0 {
			out.Here++
			all[conn.Session] = sessionEntry{
				Ephemerals: all[conn.Session].Ephemerals,
				Client:     conn.Remote.String(),
				Secure:     conn.Secure,
				Timeout:    conn.Timeout,
				Age:        time.Since(conn.Established).Milliseconds(),
				Requests:   conn.Received,
			}
		}
	}
	first := pageBuilder[sessionEntry]{compare: func(a, b sessionEntry) int {
		return cmp.Or(cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.ID, b.ID))
	}}
	first.size = func(e sessionEntry) int { return len(e.Client) }
	ordered := c.Server.Orders()
	for id, e := range all {
		e.ID, e.Ending = id.String(), ordered.Ends(id)
		if strings.Contains(e.ID, in.Text) || strings.Contains(e.Client, in.Text) {
			first.add(e)
		}
	}
	out.page = first.page()
	if !complete {
		out.Hidden = max(0, out.Total-len(all))
	}
	return out, nil
}

type sessionDetails struct {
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
		paths, _ := tree.SomeEphemerals(id, pageSize+1)
		watches := slices.DeleteFunc(rep.SessionWatches(id, pageSize+1), func(w watch.Watch) bool {
			if !w.Child || r.ids == nil {
				return w.Child
			}
			n := tree.Lookup(w.Path)
			return n != nil && !tree.Permits(tree.ACL(n), proto.PermRead, r.ids)
		})
		d = sessionDetails{firstPage(paths), describeWatches(rep, watches)}
	})
	slices.Sort(d.Ephemerals.Items)
	slices.SortStableFunc(d.Watches.Items, func(a, b watchEntry) int {
		return cmp.Compare(a.Path, b.Path)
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
