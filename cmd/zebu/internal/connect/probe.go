package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/quorum"
)

const defaultCommands = "/commands"

// probe is what a server has said about itself at one address.
type probe struct {
	err    error              // nil if a ZooKeeper or zebu server has answered
	roster *memberinfo.Roster // nil if it does not name its ensemble
	apache bool
	mode   status.Mode // "" if it has not answered srvr
}

// self returns the server's own entry in its roster, or nil.
func (p *probe) self() *memberinfo.Member {
	if p.roster == nil {
		return nil
	}
	return p.roster.Member(p.roster.Self)
}

// contradicts reports whether the server has said that it is not the member m. Hosts are not
// compared, because the line of a server often has another one in its own file.
func (p *probe) contradicts(m *memberinfo.Member) bool {
	self := p.self()
	return self != nil && (self.ID != m.ID || self.Quorum != m.Quorum)
}

// standaloneRoster is the roster of a standalone server that does not announce its ports.
func standaloneRoster() *memberinfo.Roster {
	return &memberinfo.Roster{Members: []memberinfo.Member{{}}}
}

// ask sends a four-letter word.
func (t *Target) ask(ctx context.Context, addr, word string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	return fourletter.Ask(ctx, t.Dial, addr, word)
}

// probeClientPort asks a server for its ensemble with four-letter words, without credentials.
func (t *Target) probeClientPort(ctx context.Context, addr string) (p probe) {
	var summary fourletter.Summary
	text, err := t.ask(ctx, addr, "srvr")
	if err == nil {
		summary, err = fourletter.ParseSummary(text)
	}
	if err != nil && !errors.Is(err, fourletter.ErrNotServing) {
		return probe{err: err}
	}
	p.mode = summary.Mode
	// ZooKeeper logs a warning for a word that it does not know.
	p.apache = err == nil && !strings.Contains(summary.Version, "-zebu")
	if !p.apache {
		var r memberinfo.Roster
		text, err := t.ask(ctx, addr, memberinfo.Word)
		if err == nil && json.Unmarshal([]byte(text), &r) == nil && r.Member(r.Self) != nil {
			p.roster = &r
			return p
		}
	}
	if summary.Mode == status.Standalone {
		p.roster = standaloneRoster()
	} else if text, err := t.ask(ctx, addr, "conf"); err == nil {
		id, ok := fourletter.ParseConfig(text).Int("serverId")
		_, lines, _ := strings.Cut(text, "membership: \n")
		if c, err := quorum.ParseConfig(lines); ok && err == nil {
			p.roster = memberinfo.FromConfig(proto.ServerID(id), c)
		}
	}
	return p
}

// readRoster reads /zookeeper/config in a session. It is for servers that answer only srvr, and
// returns nil if that fails. The session's id says which member the server is.
func (t *Target) readRoster(
	ctx context.Context, addr string, auths []Auth, login client.Login,
) *memberinfo.Roster {
	session, err := t.openSession(ctx, addr, auths, login)
	if err != nil {
		return nil
	}
	defer t.closeSession(ctx, session)
	limited, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	text, _, err := session.Config(limited, false)
	if err != nil {
		return nil
	}
	c, err := quorum.ParseConfig(string(text))
	if err != nil {
		return nil
	}
	id, isKnown := journal.SessionServer(session.SessionID(), c.Voters().Union(c.Observers()))
	if !isKnown || c.Member(id) == nil {
		return nil
	}
	return memberinfo.FromConfig(id, c)
}

// probeAdminServer asks an AdminServer for its ensemble, without credentials.
func (t *Target) probeAdminServer(ctx context.Context, url string) probe {
	var r memberinfo.Roster
	err := t.getJSON(ctx, url+memberinfo.Path, &r)
	if err == nil && r.Member(r.Self) != nil {
		return probe{roster: &r}
	}
	if err != nil && !errors.Is(err, errOtherAnswer) {
		return probe{err: err}
	}
	return t.probeCommands(ctx, url+defaultCommands)
}

// probeCommands uses ZooKeeper's commands, which name only the voters.
func (t *Target) probeCommands(ctx context.Context, url string) probe {
	var state struct {
		Command string         `json:"command"`
		ID      proto.ServerID `json:"myid"`
		Client  string         `json:"client_address"`
	}
	var view struct {
		Voters map[proto.ServerID]struct {
			Addrs  []string `json:"server_addresses"`
			Client string   `json:"client_address"`
		} `json:"current_config"`
	}
	if err := t.getJSON(ctx, url+"/zabstate", &state); err != nil {
		return probe{err: err}
	}
	if state.Command == "" {
		return probe{err: errOtherAnswer}
	}
	if t.getJSON(ctx, url+"/voting_view", &view) != nil {
		return probe{}
	}
	r := &memberinfo.Roster{Self: state.ID}
	for id, voter := range view.Voters {
		m := memberinfo.Member{ID: id, Ports: memberinfo.Ports{Client: voter.Client}}
		if len(voter.Addrs) > 0 {
			m.Host, m.Quorum = splitPeer(voter.Addrs[0])
		}
		r.Members = append(r.Members, m)
	}
	if r.Member(r.Self) == nil {
		return probe{}
	}
	return probe{roster: r}
}

// etcdRosterPath is the route for the roster on a port of the etcd API.
const etcdRosterPath = "/zebu" + memberinfo.Path

// probeEtcd asks a port of the etcd API for its ensemble. named says that the user has named it, so
// that it may get the credentials.
func (t *Target) probeEtcd(ctx context.Context, url string, named bool) probe {
	var version struct {
		Server string `json:"etcdserver"`
	}
	if err := t.getJSON(ctx, url+"/version", &version); err != nil || version.Server == "" {
		return probe{err: cmp.Or(err, errOtherAnswer)}
	}
	var r memberinfo.Roster
	if t.callJSON(ctx, http.MethodGet, url+etcdRosterPath, named, &r) == nil &&
		r.Member(r.Self) != nil {
		return probe{roster: &r}
	}
	var list etcdMembers
	if t.callJSON(ctx, http.MethodPost, url+"/v3/cluster/member/list", false, &list) != nil {
		return probe{}
	}
	return probe{roster: list.roster()}
}

// etcdMembers is etcd's list of members.
type etcdMembers struct {
	Header struct {
		Self uint64 `json:"member_id,string"`
	} `json:"header"`
	Members []struct {
		ID         uint64   `json:"ID,string"`
		PeerURLs   []string `json:"peerURLs"`
		ClientURLs []string `json:"clientURLs"`
		IsLearner  bool     `json:"isLearner"`
	} `json:"members"`
}

func (l *etcdMembers) roster() *memberinfo.Roster {
	r := &memberinfo.Roster{Self: proto.ServerID(l.Header.Self)}
	for _, e := range l.Members {
		m := memberinfo.Member{ID: proto.ServerID(e.ID), Observer: e.IsLearner}
		for _, url := range e.PeerURLs[:min(1, len(e.PeerURLs))] {
			_, addr, _ := strings.Cut(url, "://")
			m.Host, m.Quorum = splitPeer(addr)
		}
		for _, url := range slices.Backward(e.ClientURLs) {
			if addr, ok := strings.CutPrefix(url, "https://"); ok {
				m.SecureEtcd = addr
			} else if addr, ok := strings.CutPrefix(url, "http://"); ok {
				m.Etcd = addr
			}
		}
		r.Members = append(r.Members, m)
	}
	if r.Member(r.Self) == nil {
		return nil
	}
	return r
}

func splitPeer(addr string) (host string, port int) {
	port, _ = strconv.Atoi(portOf(addr))
	return hostOf(addr), port
}
