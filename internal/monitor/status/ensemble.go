package status

import (
	"bufio"
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/proto"
	"zebu/quorum"
)

// Stage is the phase of the ZAB protocol, as zabstate reports it.
type Stage string

// Stages.
const (
	Election        Stage = "election"
	Discovery       Stage = "discovery"
	Synchronization Stage = "synchronization"
	Broadcast       Stage = "broadcast"
)

// Ensemble is the state of an ensemble from the point of view of one member.
type Ensemble struct {
	State                proto.PeerState
	Stage                Stage
	Leader               proto.ServerID // [proto.NoServer] if there is none
	Config               *quorum.Config // the active configuration
	Me                   *quorum.Member // this server in Config, or in the last one with it
	Client               string         // host:port of the client port, or empty
	InitLimit, SyncLimit int            // ticks
	LocalSessions        bool           // localSessionsEnabled
	// Master is the server that sends transactions to this observer. It is the leader on all other
	// servers.
	Master          proto.ServerID
	ServesObservers bool       // this server is a follower and an observer master
	SyncedObservers int        // observers that this observer master serves
	Leading         *Leading   // nil unless this server leads
	TLS             *QuorumTLS // nil unless this server accepts TLS from other servers
	// SyncStart is when the current transfer of history began, on the server's own clock. It is 0
	// if there is none, as while the leader waits for other servers.
	SyncStart proto.Millis
	// Priorities has those of the members, and why a preferred one does not lead, or is "".
	Priorities string
}

// QuorumTLS is the state of TLS between this server and the others.
type QuorumTLS struct {
	Dials      bool             // sslQuorum
	PlainPeers []proto.ServerID // servers to which there is a connection in plain text
	// NameMismatches counts connections whose certificate did not fit the server line.
	NameMismatches int64
}

// plainPeers returns the ids in PlainPeers, separated by commas.
func (t *QuorumTLS) plainPeers() string {
	var ids []string
	for _, id := range t.PlainPeers {
		ids = append(ids, strconv.FormatInt(int64(id), 10))
	}
	return strings.Join(ids, ",")
}

func (t *QuorumTLS) gauges() []Gauge {
	dials := int64(0)
	if t.Dials {
		dials = 1
	}
	return []Gauge{
		{"quorum_tls_enabled", dials},
		{"quorum_tls_name_mismatches", t.NameMismatches},
		{"quorum_plain_text_peers", int64(len(t.PlainPeers))},
	}
}

// Leading is the additional state of a leader.
type Leading struct {
	Since              time.Time // start of its leadership
	Learners           int       // connected learners
	SyncedFollowers    int
	NonVotingFollowers int // synced followers that do not vote
	SyncedObservers    int
	PendingSyncs       int
	// Proposals contains the sizes of proposed transactions since the last reset, in bytes.
	Proposals Sizes
}

// Sizes contains the last, smallest and largest of several sizes. They are -1 before the first one.
type Sizes struct{ Last, Min, Max int64 }

// ObserverLink is the connection of an observer to the server that sends it transactions.
type ObserverLink struct {
	Remote      string // address:port
	ID          proto.ServerID
	Established time.Time
	Queued      int64 // packets
	QueuedBytes int64
	Received    int64 // packets since the last reset, like Sent and Requests
	Sent        int64
	Requests    int64
	LastZxid    proto.Zxid // last zxid sent, or -1
}

// electionAlg is the number of fast leader election, which is the only algorithm.
const electionAlg = 3

// PeerState returns the state and the stage, as mntr reports them.
func (e *Ensemble) PeerState() string {
	s := map[proto.PeerState]string{
		proto.Looking:   "looking",
		proto.Leading:   "leading",
		proto.Following: "following",
		proto.Observing: "observing",
	}[e.State]
	if e.Stage != Election {
		s += " - " + string(e.Stage)
	}
	return s
}

// Voting reports whether this server is a participant of the active configuration.
func (e *Ensemble) Voting() bool {
	m := e.Config.Member(e.Me.ID)
	return m != nil && !m.Observer
}

// conf writes the lines of conf about the ensemble, without a newline at the end.
func (e *Ensemble) conf(w *bufio.Writer, readOnly bool) {
	writeLine(w, "initLimit=%d", e.InitLimit)
	writeLine(w, "syncLimit=%d", e.SyncLimit)
	writeLine(w, "electionAlg=%d", electionAlg)
	line(w, "electionPort=", ports(e.Me, func(a quorum.PeerAddr) int { return a.Election }))
	line(w, "quorumPort=", ports(e.Me, func(a quorum.PeerAddr) int { return a.Quorum }))
	peerType := 0
	if e.Me.Observer {
		peerType = 1
	}
	writeLine(w, "peerType=%d", peerType)
	if readOnly {
		return
	}
	line(w, "membership: ")
	_, _ = w.WriteString(e.Config.String())
}

func ports(m *quorum.Member, port func(quorum.PeerAddr) int) string {
	var all []string
	for _, a := range m.Addrs {
		all = append(all, strconv.Itoa(port(a)))
	}
	return strings.Join(all, "|")
}

// gauges returns the gauges that only members of an ensemble have.
func (e *Ensemble) gauges() []Gauge {
	g := []Gauge{{"quorum_size", int64(e.Config.Voters().Len())}}
	if l := e.Leading; l != nil {
		g = append(g, []Gauge{
			{"learners", int64(l.Learners)},
			{"synced_followers", int64(l.SyncedFollowers)},
			{"synced_non_voting_followers", int64(l.NonVotingFollowers)},
			{"synced_observers", int64(l.SyncedObservers)},
			{"pending_syncs", int64(l.PendingSyncs)},
			{"leader_uptime", time.Since(l.Since).Milliseconds()},
			{"last_proposal_size", l.Proposals.Last},
			{"max_proposal_size", l.Proposals.Max},
			{"min_proposal_size", l.Proposals.Min},
		}...)
	} else if e.ServesObservers {
		g = append(g, Gauge{"synced_observers", int64(e.SyncedObservers)})
	}
	if e.TLS != nil {
		g = append(g, e.TLS.gauges()...)
	}
	return g
}

// dumpSessions writes the sessions for dump. Sessions that this server can expire are grouped by
// expiry. The others are in a plain list.
func dumpSessions(w *bufio.Writer, e *Ensemble, sessions []Session) {
	var local, global []expiryRow
	for _, s := range sessions {
		row := expiryRow{s.Expiry, hexID(s.ID)}
		if s.Local {
			local = append(local, row)
		} else {
			global = append(global, row)
		}
	}
	prefix := ""
	if e != nil && e.LocalSessions {
		writeByExpiry(w, "Local Session", local)
		prefix = "Global "
	}
	if e == nil || e.State == proto.Leading {
		writeByExpiry(w, prefix+"Session", global)
		return
	}
	writeLine(w, "Global Sessions(%d):", len(global))
	slices.SortFunc(sessions, func(a, b Session) int { return cmp.Compare(a.ID, b.ID) })
	for _, s := range sessions {
		if !s.Local {
			writeLine(w, "%s\t%dms", hexID(s.ID), s.Timeout)
		}
	}
}
