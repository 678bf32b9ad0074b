package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

const (
	peerTimeout  = time.Second
	peerInterval = 900 * time.Millisecond // a little less than the page's interval
)

// Roles in addition to the modes that servers report.
const (
	looking     status.Mode = "looking"
	unreachable status.Mode = "unreachable"
	unknown     status.Mode = "unknown"
)

type member struct {
	ID          string      `json:"id"`
	Self        bool        `json:"self"`
	Address     string      `json:"address"`
	Console     string      `json:"console,omitempty"` // its URL
	Role        status.Mode `json:"role"`
	NotAsked    bool        `json:"notAsked,omitempty"`
	Note        string      `json:"note,omitempty"`
	Version     string      `json:"version,omitempty"`
	Zxid        string      `json:"zxid,omitempty"` // empty if it has not reported its state
	Lag         *int64      `json:"lag"`
	Connections int64       `json:"connections"`

	zxid    proto.Zxid
	remains *memberinfo.RecoveryReport // may be nil
}

// peerCache has the last answers of the other members. All open pages share it.
type peerCache struct {
	mu      sync.Mutex
	at      time.Time
	members []member
}

// members returns the state of all servers. It asks the others with srvr, which is always allowed
// and which Apache ZooKeeper answers too.
func (c *console) members() []member {
	e := c.Server.Ensemble()
	if e == nil {
		return []member{c.self(fmt.Sprint(c.Server.Addr()))}
	}
	c.peers.mu.Lock()
	defer c.peers.mu.Unlock()
	if time.Since(c.peers.at) < peerInterval {
		return c.peers.members
	}
	own := c.Config.Client.Addr
	if !own.IsSet() {
		own = c.Config.Client.SecureAddr
	}
	all := make([]member, len(e.Config.Members))
	ports := c.Server.Report().Roster()
	var group sync.WaitGroup
	for i := range all {
		m := &e.Config.Members[i]
		addr := clientAddress(e.Config, m, own.Port)
		if m.Client.Port == 0 && m.SecureClient.Port == 0 {
			addr = cmp.Or(announcedClientAddress(ports.Member(m.ID)), addr)
		}
		switch {
		case m.ID == e.Me.ID:
			all[i] = c.self(proto.HostPort{Host: m.Addrs[0].Host, Port: own.Port}.String())
			all[i].remains = ports.Remains
		case addr == "":
			all[i] = member{
				ID:       journal.ServerName(m.ID),
				Address:  m.Addrs[0].Host,
				Role:     unknown,
				NotAsked: true,
				Note:     "Its server line has no client address that this server can use.",
			}
			if m.ID == e.Leader {
				all[i].Role = status.Leader
			}
		default:
			group.Go(func() { all[i] = c.ask(m.ID, addr) })
		}
	}
	group.Wait()
	setLag(all)
	for i := range all {
		if m := ports.Member(e.Config.Members[i].ID); m != nil && m.AdminURL() != "" {
			all[i].Console = m.AdminURL() + "/console/"
		}
	}
	c.peers.at, c.peers.members = time.Now(), all
	return all
}

func (c *console) self(addr string) member {
	s := c.Server.Server()
	m := member{
		ID:          journal.ServerName(proto.ServerID(s.ServerID)),
		Self:        true,
		Address:     addr,
		Role:        looking,
		Version:     c.Server.Report().Version.String(),
		Connections: int64(s.Connections),
	}
	if s.Serving {
		m.Role, m.Zxid, m.zxid = s.Mode, s.Zxid.String(), s.Zxid
	}
	return m
}

// announcedClientAddress returns the client port that a member has named, at the host of its server
// line, or "". m may be nil.
func announcedClientAddress(m *memberinfo.Member) string {
	if m == nil || !m.Announced {
		return ""
	}
	return atOwnHost(m, cmp.Or(m.Client, m.SecureClient))
}

// clientAddress returns the address of a member's client port. If its server line has none, it
// assumes ownPort. That cannot be right for members that share a host, so it returns "" for them.
func clientAddress(config *quorum.Config, m *quorum.Member, ownPort int) string {
	addr, host := m.Client, m.Addrs[0].Host
	if addr.Port == 0 {
		addr = m.SecureClient
	}
	if addr.Port == 0 {
		sameHost := func(o quorum.Member) bool { return o.ID != m.ID && o.Addrs[0].Host == host }
		if ownPort <= 0 || slices.ContainsFunc(config.Members, sameHost) {
			return ""
		}
		addr.Port = ownPort
	}
	if addr.Host == "" || net.ParseIP(addr.Host).IsUnspecified() {
		addr.Host = host
	}
	if isLoopback(addr.Host) && !isLoopback(host) {
		return "" // this server would ask itself
	}
	return addr.String()
}

func isLoopback(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }

func (c *console) ask(id proto.ServerID, addr string) member {
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	m := member{ID: journal.ServerName(id), Address: addr}
	var s fourletter.Summary
	text, err := fourletter.Ask(ctx, c.Dial, addr, "srvr")
	if err == nil {
		s, err = fourletter.ParseSummary(text)
	}
	switch {
	case errors.Is(err, fourletter.ErrNotServing):
		m.Role = looking
	case err != nil:
		m.Role, m.Note = unreachable, "Its client port is unreachable from this server."
	default:
		m.Role, m.Version, m.Note, m.Zxid, m.zxid = s.Mode, s.Version, s.Problems, s.Zxid.String(),
			s.Zxid
		m.Connections = max(0, s.Connections-1) // without that of srvr
	}
	if m.Role == looking || (m.Role != unreachable && !c.Server.Server().Serving) {
		word := memberinfo.ReportWord(m.Role != looking && m.Role != status.ReadOnly)
		text, _ = fourletter.Ask(ctx, c.Dial, addr, word) // only zebu responds
		m.remains = memberinfo.ParseRecoveryReport(text)
	}
	return m
}

func setLag(all []member) {
	leader := slices.IndexFunc(all, func(m member) bool { return m.Role == status.Leader })
	if leader < 0 || all[leader].Zxid == "" {
		return
	}
	for i := range all {
		if lag, ok := fourletter.Lag(all[i].zxid, all[leader].zxid); ok && all[i].Zxid != "" {
			all[i].Lag = &lag
		}
	}
}
