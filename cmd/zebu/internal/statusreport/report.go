// Package statusreport asks the servers of an ensemble for their state, and finds its problems. It
// uses only four-letter words, so it works with zebu and with Apache ZooKeeper. 'zebu status'
// prints its reports; 'zebu top', 'zebu doctor' and 'zebu ensemble' build on them.
package statusreport

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/storage/datadir"
)

// Roles of a server that does not serve clients, in addition to the modes that servers report.
const (
	Looking status.Mode = "looking" // running, but not part of a quorum
	Down    status.Mode = "down"    // no valid answer
)

// Unknown is the role of a server that answers, but withholds its state.
const Unknown status.Mode = "unknown"

// Report is the result of 'zebu status'. Scripts read it as JSON, so its names must not
// change.
type Report struct {
	Healthy  bool     `json:"healthy"`
	Leader   string   `json:"leader"`   // address of the only leader; "" if there is none
	Problems []string `json:"problems"` // why it is not healthy
	Warnings []string `json:"warnings,omitempty"`
	Servers  []Server `json:"servers"`
	// Priorities has those of the members, and why a preferred one does not lead.
	Priorities string `json:"priorities,omitempty"`

	notAsked []string // why, for each member without a known client port
}

// Server is the status of one server. Values that the server has not reported are nil.
type Server struct {
	Address     string      `json:"address"`
	Role        status.Mode `json:"role"`
	Reason      string      `json:"reason,omitempty"` // why it does not serve clients
	ID          *int64      `json:"id"`
	Epoch       *int64      `json:"epoch"`
	Zxid        *string     `json:"zxid"`
	Lag         *int64      `json:"lag"` // transactions behind the leader
	Connections *int64      `json:"connections"`
	Sessions    *int64      `json:"sessions"`
	Outstanding *int64      `json:"outstanding"` // requests without a response
	Latency     *latency    `json:"latency"`
	Nodes       *int64      `json:"nodes"`
	Version     string      `json:"version,omitempty"` // as the server reports it
	Etcd        *etcdStatus `json:"etcd,omitempty"`    // absent if the server has no etcd API

	Discovery *discoveryStatus `json:"discovery,omitempty"` // absent if discovery is disabled
	TLS       *tlsStatus       `json:"tls,omitempty"`       // absent if no certificate is known

	LastZxid proto.Zxid                 `json:"-"` // Zxid as a number
	warning  string                     // problem that the server reports about itself, or ""
	remains  *memberinfo.RecoveryReport // nil if it has sent no report
	foreign  bool                       // the user has asked only about the local server
	mayBeUp  bool                       // it does not answer, but may not be down

	// The answers to the four-letter words srvr, mntr and conf, or nil.
	Summary *fourletter.Summary `json:"-"`
	Monitor fourletter.Values   `json:"-"`
	Config  fourletter.Values   `json:"-"`
}

// latency is the latency of requests, in milliseconds.
type latency struct {
	Min int64   `json:"min"`
	Avg float64 `json:"avg"`
	Max int64   `json:"max"`
}

// findProblems finds the leader, the lag of the other servers, and all problems. A server that
// follows shows that there is a leader, so it is no problem if that may be among the servers that
// could not be asked. single says that the other members are unknown.
func (r *Report) findProblems(single bool) {
	var leaders, standalone []*Server
	unseen := single || len(r.notAsked) > 0
	follows := slices.ContainsFunc(r.Servers, func(s Server) bool { return s.follows() })
	mayLead := slices.ContainsFunc(r.Servers, func(s Server) bool { return s.Role == Unknown })
	for i := range r.Servers {
		s := &r.Servers[i]
		switch s.Role {
		case status.Leader:
			leaders = append(leaders, s)
		case status.Standalone:
			standalone = append(standalone, s)
		}
		unseen = unseen || s.mayBeUp || s.foreign
		r.checkServer(s)
	}
	r.checkIDs()
	switch {
	case len(leaders) == 1:
		r.Leader = leaders[0].Address
		r.checkVoters(leaders[0])
		for i := range r.Servers {
			r.Servers[i].measureLag(leaders[0])
		}
	case len(leaders) > 1:
		r.problem("%d leaders: the servers are in different ensembles, or an old leader has not "+
			"stepped down yet", len(leaders))
	case len(r.Servers) == 0:
		r.problem("none of these servers has a usable client port")
	case len(standalone) > 0, single, mayLead, follows && unseen:
	default:
		r.problem("none of these servers is the leader")
		if !follows {
			r.adviseRecovery(r.problem)
		}
	}
	if r.hasQuorum() && len(r.Problems) > 0 {
		r.adviseRecovery(r.problem)
	} else if r.hasQuorum() { // a diverged member on another machine does not fail this one
		r.adviseRecovery(r.warn)
	}
	if len(standalone) > 0 && len(r.Servers) > 1 {
		r.problem("%s is standalone: it is not in an ensemble with the others",
			standalone[0].Address)
	}
	r.Healthy = len(r.Problems) == 0
	for i := range r.Servers {
		s := &r.Servers[i]
		for _, warning := range []string{s.warning, s.TLS.warning()} {
			if warning != "" {
				r.Warnings = append(r.Warnings, s.Address+": "+warning)
			}
		}
	}
	r.Warnings = append(r.Warnings, r.notAsked...)
}

// checkServer adds the problems of one server.
func (r *Report) checkServer(s *Server) {
	report := r.problem
	seemsUp := s.mayBeUp && r.hasQuorum() && !r.leaderLacksFollowers()
	if s.foreign || seemsUp {
		report = r.warn
	}
	switch {
	case s.Role == Down && seemsUp:
		report("%s cannot be reached from here, but may be up: %s", s.Address, s.Reason)
	case s.Role == status.ReadOnly:
		report("%s is read-only: it has no quorum", s.Address)
	case s.Role == Unknown:
		report("%s responds, but its state is unknown: %s", s.Address, s.Reason)
	case s.Role == Looking, s.Role == Down:
		report("%s", s.Absence())
	}
	if strings.Contains(s.Reason, "No quorum: ") && r.hasQuorum() {
		report("%s cannot reach servers that have a leader: check that no firewall blocks their "+
			"election and quorum ports, or its own", s.Address)
	}
	if strings.Contains(s.warning, status.KeysDiffer) ||
		strings.Contains(s.warning, datadir.TreeDiffers) {
		report("%s: %s", s.Address, s.warning)
		s.warning = ""
	}
}

// checkIDs warns about servers that report the same id. They can also be in two ensembles, or be
// two addresses of one server, which is likely if they have the same role in a quorum.
func (r *Report) checkIDs() {
	first := map[int64]Server{}
	for _, s := range r.Servers {
		if s.ID == nil || s.Role == Down || s.Role == Unknown {
			continue
		}
		if other, seen := first[*s.ID]; !seen {
			first[*s.ID] = s
		} else if s.Role != other.Role || s.Role == Looking {
			r.warn("%s and %s both have the id %d: if they are two servers of one ensemble, "+
				"check their myid files against their server lines", other.Address, s.Address, *s.ID)
		}
	}
}

// Absence returns the problem of a server that is down or looking.
func (s *Server) Absence() string {
	return fmt.Sprintf("%s is %s: %s", s.Address, s.Role, s.Reason)
}

func (r *Report) hasQuorum() bool {
	return slices.ContainsFunc(r.Servers, func(s Server) bool {
		return s.follows() || s.Role == status.Leader
	})
}

// leaderLacksFollowers reports whether the leader says that a voter is missing.
func (r *Report) leaderLacksFollowers() bool {
	return slices.ContainsFunc(r.Servers, func(s Server) bool {
		synced, ok := s.Monitor.Int("synced_followers")
		voters, _ := s.Monitor.Int("quorum_size")
		return ok && synced < voters-1
	})
}

func (r *Report) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

func (r *Report) problem(format string, args ...any) {
	r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
}

func (s *Server) follows() bool { return s.Role == status.Follower || s.Role == status.Observer }

// measureLag sets the lag of s if it serves with this leader.
func (s *Server) measureLag(leader *Server) {
	if s.Role != status.Leader && s.Role != status.Follower && s.Role != status.Observer {
		return
	}
	if lag, ok := fourletter.Lag(s.LastZxid, leader.LastZxid); ok {
		s.Lag = &lag
	}
}

// errUnhealthy ends 'zebu status' with exit code 1. The report contains the reason.
var errUnhealthy = errors.New("the ensemble is not healthy")

func (r *Report) err() error {
	if r.Healthy {
		return nil
	}
	return errUnhealthy
}
