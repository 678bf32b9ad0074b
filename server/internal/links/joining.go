package links

import (
	"cmp"
	"fmt"
	"strings"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/quorum"
)

// cannotJoin is a key in env.Problems. It sorts after those of more specific problems.
const cannotJoin = "why it does not serve"

// explainFailedRole returns the problem of a member whose role has ended with this event.
func explainFailedRole(event string) string {
	if strings.Contains(event, sendsHeartbeats) {
		return event + ". Check the MTU and the firewalls between these servers; see " +
			"docs/troubleshooting.md#network-faults-between-members"
	}
	return event
}

// reportJoining tells the operator why this member does not serve, unless another problem does.
func (s *Set) reportJoining() {
	t, text := &s.timeline, ""
	isExplained := s.watch.obstacleSince != 0 || s.member.MissingConsent() != ""
	if s.env.Now()-t.outage.since >= obstacleDelay {
		firstStart := s.describeFirstStart()
		if firstStart != t.firstStart && firstStart != "" {
			s.env.Journal.Record(journal.Event{Kind: journal.Election, Text: firstStart})
		}
		t.firstStart = firstStart
		if !isExplained {
			text = cmp.Or(s.describeUnheardVoters(), firstStart, t.failedRole)
		}
	}
	s.env.Problems.Set(cannotJoin, text)
}

// describeFirstStart names the voters for which a new ensemble waits, or returns "".
func (s *Set) describeFirstStart() string {
	if v := s.member.Vote(); v.Epoch != 0 || v.Zxid != 0 {
		return ""
	}
	var missing []proto.ServerID
	for _, id := range s.member.Config().Voters().IDs() {
		c := s.contactOf(id)
		if c.report.Epoch > 0 || c.report.Zxid > 0 {
			return ""
		}
		if c.refuses || s.member.IsUnresponsive(id) {
			missing = append(missing, id)
		}
	}
	if missing == nil {
		return ""
	}
	return "found no server with data, and the first start of an ensemble needs all voters: " +
		"start " + journal.NameServers(missing)
}

// waitsForOthers reports whether the link to a server is idle because its epoch cannot begin yet.
func (s *Set) waitsForOthers(id proto.ServerID) bool {
	t, c := &s.timeline, s.contactOf(id)
	hasSent := c.packetAt >= t.outage.roleAt
	switch {
	case t.serving || c.refuses || s.member.IsUnresponsive(id):
		return false
	case s.role == proto.Leading:
		return hasSent && s.member.MissingConsent() != ""
	}
	return !hasSent && !c.report.Serving && (c.heartbeatAt != 0 || t.firstStart != "")
}

// describeUnheardVoters names the ports from which an undecided election hears nothing.
func (s *Set) describeUnheardVoters() string {
	if s.role != proto.Looking || s.env.Now()-s.timeline.lookingSince < obstacleDelay {
		return ""
	}
	var servers []string
	port, addrs := "election", electionAddrs
	if s.peerPort != nil {
		port, addrs = "peer", quorumAddrs
	}
	config, refused := s.member.Config(), quorum.ParseIDs(s.member.Exclusions().Foreign)
	for _, id := range config.Voters().IDs() {
		if s.member.IsUnresponsive(id) && !refused.Has(id) {
			servers = append(servers, fmt.Sprintf("server %s (%v)",
				journal.ServerName(id), addrs(config.Member(id))[0]))
		}
	}
	if servers == nil {
		return ""
	}
	return fmt.Sprintf("it has no contact with the %s port of %s. Check that each is running, "+
		"and that no firewall blocks that port in either direction",
		port, strings.Join(servers, " and "))
}
