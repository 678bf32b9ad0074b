// Package memberinfo describes the members of an ensemble and their ports.
//
// Server lines need not have client ports, and never have AdminServers. So each member announces
// its [Ports] in its heartbeats, and keeps those of the others in a [Book]. A server gives its
// [Roster] to commands as JSON, which lets them find all members from one. Nothing in the protocols
// depends on a roster.
package memberinfo

import (
	"net"
	"net/netip"
	"regexp"
	"strconv"

	"zebu/proto"
	"zebu/quorum"
)

const (
	// Word is the four-letter word that a server answers with its roster.
	Word = "addr"
	// Path is the AdminServer's route for the roster.
	Path = "/addresses"
)

// Roster is what one server knows about all members. A standalone server lists only itself.
type Roster struct {
	Self    proto.ServerID `json:"self"`
	Members []Member       `json:"members"`
	// Summary is the server's answer to srvr. It is for members without a client port.
	Summary string `json:"srvr,omitempty"`
	// Remains is nil unless the server is a member of an ensemble.
	Remains *RecoveryReport `json:"remains,omitempty"`
	// Guessable is the number of sessions whose passwords follow from their ids.
	Guessable int `json:"guessableSessions,omitempty"`
	// Time is the server's clock, in milliseconds since 1970. Only the answer to [Word] has it.
	Time int64 `json:"time,omitempty"`
	// Inherits says that the server obeys [proto.InheritMarker], and sets [Member].Older.
	Inherits bool `json:"inherits,omitempty"`
}

// Source is a server that knows the ports of the members.
type Source interface {
	Roster() *Roster
	// RosterIsPublic reports whether clients can read the members without credentials.
	RosterIsPublic() bool
}

// Member is one server of a roster.
type Member struct {
	ID       proto.ServerID `json:"id"`
	Host     string         `json:"host,omitempty"` // in its server line, like QuorumPort
	Quorum   int            `json:"quorumPort,omitempty"`
	Observer bool           `json:"observer,omitempty"`
	// Announced says that the member has named its ports itself, so it has no others.
	Announced bool `json:"announced"`
	Heard     bool `json:"heard"` // its heartbeats arrive now
	// Older says that the member is running, and would ignore [proto.InheritMarker] as a leader.
	Older bool `json:"older,omitempty"`
	Ports
}

// Ports are the addresses at which a server listens, as HOST:PORT. HOST may stand for all addresses
// of its machine.
type Ports struct {
	Client       string `json:"client,omitempty"`
	SecureClient string `json:"secureClient,omitempty"`
	Admin        string `json:"admin,omitempty"`       // the AdminServer, if it accepts HTTP
	SecureAdmin  string `json:"secureAdmin,omitempty"` // the same, if it accepts HTTPS
	AdminCerts   bool   `json:"adminCerts,omitempty"`  // admin.needClientAuth
	Commands     string `json:"commands,omitempty"`    // admin.commandURL
	Etcd         string `json:"etcd,omitempty"`
	SecureEtcd   string `json:"secureEtcd,omitempty"`
}

// FromConfig returns the roster that the server lines alone give.
func FromConfig(self proto.ServerID, c *quorum.Config) *Roster {
	r := &Roster{Self: self}
	for i := range c.Members {
		line := &c.Members[i]
		m := Member{
			ID:       line.ID,
			Host:     line.Addrs[0].Host,
			Quorum:   line.Addrs[0].Quorum,
			Observer: line.Observer,
		}
		if line.Client.Port != 0 {
			m.Client = line.Client.String()
		}
		if line.SecureClient.Port > 1 { // 1 is the mark of DeferVote, and outlasts the promotion
			m.SecureClient = line.SecureClient.String()
		}
		r.Members = append(r.Members, m)
	}
	return r
}

// Member returns the member with this id, or nil. r may be nil.
func (r *Roster) Member(id proto.ServerID) *Member {
	for i := 0; r != nil && i < len(r.Members); i++ {
		if r.Members[i].ID == id {
			return &r.Members[i]
		}
	}
	return nil
}

// OlderVoters returns the voters that would ignore [proto.InheritMarker] as leaders.
func (r *Roster) OlderVoters() (ids []proto.ServerID) {
	for i := range r.Members {
		if m := &r.Members[i]; m.Older && !m.Observer {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Announce sets the ports that the member has named. Client ports in its server line stay, because
// a reconfiguration can move them.
func (m *Member) Announce(p Ports) {
	if m.Client != "" {
		p.Client = m.Client
	}
	if m.SecureClient != "" {
		p.SecureClient = m.SecureClient
	}
	m.Ports, m.Announced = p, true
}

// AdminURL returns the URL at which the other members' machines reach the member's AdminServer, or
// "" if there is none. It prefers HTTPS.
func (m *Member) AdminURL() string {
	local := IsLoopback(m.Host)
	if addr := Locate(m.SecureAdmin, m.Host, local); addr != "" {
		return "https://" + addr
	}
	if addr := Locate(m.Admin, m.Host, local); addr != "" {
		return "http://" + addr
	}
	return ""
}

// hostPattern matches host names and IP addresses. Other servers choose these texts, and they end
// up in URLs and on terminals.
var hostPattern = regexp.MustCompile(`^[\w.:-]+$`)

// Locate returns the address to dial for a server that listens at bound on the machine host. local
// says that this is the caller's machine. The result is "" if the caller cannot reach the port.
func Locate(bound, host string, local bool) string {
	boundHost, port, err := net.SplitHostPort(bound)
	if n, _ := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return ""
	}
	if IsLoopback(boundHost) && !local {
		return ""
	}
	if !IsWildcard(boundHost) {
		host = boundHost
	}
	if IsWildcard(host) || !hostPattern.MatchString(host) {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// IsLoopback reports whether host means the machine on which it is used.
func IsLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "localhost" || (err == nil && ip.IsLoopback())
}

// IsWildcard reports whether host stands for all addresses of a machine.
func IsWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || (err == nil && ip.IsUnspecified())
}
