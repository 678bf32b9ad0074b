package links

import (
	"fmt"
	"slices"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// A server that no line lists may follow: growth and 'zebu rejoin' need that, and a stranger could
// claim a member's id anyway. But it gets all data, so the operator must be able to see it.

// Unlisted returns the connected learners that the configuration lacks.
func (s *Set) Unlisted() (ids []proto.ServerID) {
	for id := range s.links {
		if s.isUnlistedLearner(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func (s *Set) isUnlistedLearner(id proto.ServerID) bool {
	hasLearners := s.role == proto.Leading || s.role == proto.Following
	return hasLearners && id != s.member.Leader() && s.member.Config().Member(id) == nil
}

// recordUnlisted records an event if p begins to send the data to such a learner.
func (s *Set) recordUnlisted(to proto.ServerID, p *proto.QuorumPacket) {
	if link := s.links[to]; beginsSync(p) && link != nil && s.isUnlistedLearner(to) {
		s.env.Journal.Record(journal.Event{
			Kind: journal.Members,
			Text: fmt.Sprintf("server %d joined from %v and receives all data, but no server line "+
				"lists it", to, link.Peer()),
			Facts: map[string]string{"peer": serverKey(to)},
		})
	}
}
