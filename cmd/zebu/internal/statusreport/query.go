package statusreport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
)

// Query says which servers to ask, and how.
type Query struct {
	connect.Servers
	Timeout time.Duration // limits the query of each server
	// Members are the servers that [NewQuery] has found. Addrs has those with a client port.
	Members []connect.Member

	target *connect.Target // for members without a client port; nil leaves them out
	local  bool            // only this machine's server decides about the health
	ran    atomic.Bool
	hint   string // see [connect.Target]
}

// NewQuery returns a query of the named servers and of the rest of their ensemble.
func NewQuery(ctx context.Context, t *connect.Target) *Query {
	return newQuery(t, t.Find(ctx))
}

// NewClientPortQuery is like [NewQuery], but does not look for AdminServers that it does not need.
func NewClientPortQuery(ctx context.Context, t *connect.Target) *Query {
	return newQuery(t, t.FindClientPorts(ctx))
}

// AlsoByHTTP makes reports have rows for members without a client port too.
func (q *Query) AlsoByHTTP(t *connect.Target) *Query {
	q.target = t
	return q
}

// queryByHTTP returns the status of a member that has no client port.
func (q *Query) queryByHTTP(ctx context.Context, m *connect.Member) Server {
	s := Server{Address: cmp.Or(m.Admin, m.Etcd, m.Name()), ID: new(int64(m.ID))}
	if m.Admin+m.Etcd == "" {
		s.Role, s.Reason, s.mayBeUp = Down, "no response on any port", m.MayBeUp
		return s
	}
	switch sum, err := q.target.Summary(ctx, m); {
	case errors.Is(err, fourletter.ErrNotServing):
		s.Role, s.Reason = Looking, whyLooking(err)
		s.setRemains(q.target.Remains(ctx, m))
	case err != nil:
		s.Role, s.Reason = Down, connect.FailureReason(err, q.Timeout)
		s.mayBeUp = m.MayBeUp && !m.Named
	default:
		s.setSummary(sum)
		s.setRemains(q.target.Remains(ctx, m))
	}
	return s
}

// whyLooking returns the reason in a [fourletter.ErrNotServing].
func whyLooking(err error) string {
	if why := new(fourletter.NotServingError); errors.As(err, &why) {
		return why.Reason
	}
	return "it is electing or joining a leader"
}

func newQuery(t *connect.Target, members []connect.Member) *Query {
	q := &Query{Timeout: t.Timeout, Members: members, local: t.Local, hint: t.Hint}
	for i := range members {
		if addr := clientPort(&members[i]); addr != "" && !slices.Contains(q.Addrs, addr) {
			q.Addrs = append(q.Addrs, addr)
		}
	}
	q.Dial, q.Single = t.Dial, len(members) == 1
	return q
}

// clientPort returns the address for a member's four-letter words, or "".
func clientPort(m *connect.Member) string { return cmp.Or(m.Client, m.Unconfirmed) }

// Run queries all servers concurrently.
func (q *Query) Run(ctx context.Context) *Report {
	r := &Report{Problems: []string{}, Servers: make([]Server, len(q.Addrs))}
	first := !q.ran.Swap(true)
	var group sync.WaitGroup
	for i, addr := range q.Addrs {
		// The search has just waited for these.
		failed := func(m connect.Member) bool { return clientPort(&m) == addr && m.Failure != "" }
		if at := slices.IndexFunc(q.Members, failed); at >= 0 && first {
			r.Servers[i] = Server{Address: addr, Role: Down, Reason: q.Members[at].Failure}
			continue
		}
		group.Go(func() { r.Servers[i] = q.queryServer(ctx, addr) })
	}
	byHTTP := make([]Server, len(q.Members))
	for i := range q.Members {
		if m := &q.Members[i]; m.OnlyHTTP && q.target != nil {
			group.Go(func() { byHTTP[i] = q.queryByHTTP(ctx, m) })
		} else if m.NoRoster && q.target != nil {
			byHTTP[i] = Server{Address: m.Etcd, Role: Unknown, Reason: connect.WhyNoRoster}
		}
	}
	group.Wait()
	q.addMembers(r, byHTTP)
	for i := range r.Servers {
		if s := &r.Servers[i]; s.Role == Down && connect.WantsCertificate(s.Reason) {
			s.Role = Unknown
		}
	}
	r.findProblems(q.Single)
	for _, s := range r.Servers {
		if s.Summary != nil && (r.Priorities == "" || s.Role == status.Leader) {
			r.Priorities = s.Summary.Priorities
		}
	}
	if len(q.Members) == 1 && !q.local && r.Healthy && r.Servers[0].follows() {
		r.warn("%s has a leader, but no other member was asked", q.Addrs[0])
	}
	return r
}

// addMembers adds what the search for the members has found.
func (q *Query) addMembers(r *Report, byHTTP []Server) {
	var unmatched []connect.Member
	for at, m := range q.Members {
		if s := byHTTP[at]; s.Address != "" {
			s.foreign = q.local && !m.Named
			r.Servers = append(r.Servers, s)
			continue
		}
		i := slices.Index(q.Addrs, clientPort(&m))
		if i < 0 {
			unmatched = append(unmatched, m)
			continue
		}
		s := &r.Servers[i]
		if s.ID == nil && m.ID != proto.NoServer {
			s.ID = new(int64(m.ID))
		}
		s.foreign = q.local && !m.Named
		s.mayBeUp = m.MayBeUp && !m.Named && s.Role == Down
		if s.Role == Down && q.hint != "" {
			s.warning = q.hint
		}
	}
	// ZooKeeper 3.4 does not tell the search its id, so its row is not linked to its server line.
	for _, m := range unmatched {
		isRow := func(s Server) bool { return s.ID != nil && *s.ID == int64(m.ID) }
		if !slices.ContainsFunc(r.Servers, isRow) {
			r.notAsked = append(r.notAsked, m.Name()+" was not asked: "+m.NoClient)
		}
	}
	anonymous := slices.DeleteFunc(slices.Clone(r.Servers), func(s Server) bool {
		return s.ID != nil || s.Role == Down || s.Role == status.Standalone
	})
	if len(anonymous) == len(r.notAsked) {
		r.notAsked = nil
	}
}

// queryServer first sends srvr, which every server answers, and then the
// commands that may be disabled.
func (q *Query) queryServer(ctx context.Context, addr string) Server {
	ctx, cancel := context.WithTimeout(ctx, q.Timeout)
	defer cancel()
	s := Server{Address: addr}
	sum, err := QuerySummary(ctx, s.recordCertificate(q.Dial), addr)
	switch {
	case errors.Is(err, fourletter.ErrNotServing):
		s.Role, s.Reason = Looking, whyLooking(err)
		s.queryLastZxid(ctx, q.Dial)
		return s
	case err != nil:
		s.Role, s.Reason = Down, connect.FailureReason(err, q.Timeout)
		return s
	}
	s.setSummary(sum)
	if s.Role != status.Standalone && strings.Contains(s.Version, "zebu") {
		s.queryLastZxid(ctx, q.Dial)
	}
	var more sync.WaitGroup
	more.Go(func() {
		if text, err := fourletter.Ask(ctx, q.Dial, addr, "mntr"); err == nil {
			v := fourletter.ParseMonitor(text)
			if global, ok := v.Int("global_sessions"); ok {
				local, _ := v.Int("local_sessions")
				sessions := global + local
				s.Sessions = &sessions
			}
			s.Monitor, s.Etcd, s.Discovery = v, etcdFrom(v), discoveryFrom(v)
			s.TLS = cmp.Or(tlsFrom(v), s.TLS)
		}
	})
	more.Go(func() {
		if text, err := fourletter.Ask(ctx, q.Dial, addr, "conf"); err == nil {
			s.Config = fourletter.ParseConfig(text)
			if id, ok := s.Config.Int("serverId"); ok && s.Role != status.Standalone {
				s.ID = &id
			}
		}
	})
	more.Wait()
	return s
}

func (s *Server) setSummary(sum fourletter.Summary) {
	s.Role, s.Version, s.LastZxid, s.warning = sum.Mode, sum.Version, sum.Zxid, sum.Problems
	epoch, zxid := int64(sum.Zxid.Epoch()), sum.Zxid.String()
	s.Epoch, s.Zxid, s.Nodes = &epoch, &zxid, &sum.Nodes
	s.Connections, s.Outstanding = &sum.Connections, &sum.Outstanding
	s.Latency = &latency{sum.LatencyMin, sum.LatencyAvg, sum.LatencyMax}
	s.Summary = &sum
}

// queryLastZxid asks a server for its last zxid and its report. Only zebu answers.
func (s *Server) queryLastZxid(ctx context.Context, dial client.DialFunc) {
	hasLeader := s.Role != Looking && s.Role != status.ReadOnly
	text, err := fourletter.Ask(ctx, dial, s.Address, memberinfo.ReportWord(hasLeader))
	var z proto.Zxid
	if _, scanErr := fmt.Sscanf(text, "Zxid: 0x%x", (*int64)(&z)); err != nil || scanErr != nil {
		return
	}
	if !hasLeader {
		s.setLastZxid(z)
	}
	s.setRemains(memberinfo.ParseRecoveryReport(text))
}

func (s *Server) setLastZxid(z proto.Zxid) {
	s.LastZxid, s.Epoch, s.Zxid = z, new(int64(z.Epoch())), new(z.String())
}

// setRemains records a member's report, if it has sent one. The report has the only zxid that is
// known of a member with a damaged history, or without a client port.
func (s *Server) setRemains(r *memberinfo.RecoveryReport) {
	s.remains = r
	if r != nil && r.Standing != "" {
		s.ID = new(int64(r.ID))
	}
	if r != nil && s.LastZxid <= 0 {
		s.setLastZxid(r.Zxid)
	}
}

// QuerySummary sends srvr to a server.
func QuerySummary(
	ctx context.Context, dial client.DialFunc, addr string,
) (fourletter.Summary, error) {
	text, err := fourletter.Ask(ctx, dial, addr, "srvr")
	if err != nil {
		return fourletter.Summary{}, err
	}
	return fourletter.ParseSummary(text)
}

// readInts stores the values with the given names. It reports whether v has them all.
func readInts(v fourletter.Values, values map[string]*int64) bool {
	for name, to := range values {
		n, ok := v.Int(name)
		if !ok {
			return false
		}
		*to = n
	}
	return true
}
