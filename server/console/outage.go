package console

import (
	"slices"
	"strings"

	"zebu/internal/monitor/journal"
	"zebu/internal/monitor/memberinfo"
	"zebu/internal/monitor/status"
	"zebu/proto"
)

// outage says that this member does not serve.
type outage struct {
	Millis proto.Millis `json:"millis"`
	Zxid   string       `json:"zxid"`
	// These are empty unless the member knows why it finds no quorum.
	Cause    string   `json:"cause,omitempty"`
	Advice   string   `json:"advice,omitempty"`
	Recovery []string `json:"recovery,omitempty"` // the advice of 'zebu status'
}

// currentOutage returns the outage or nil, and the problems that it does not describe.
func (c *console) currentOutage(s *status.Server) (*outage, []string) {
	q := journal.Query{Kinds: []journal.Kind{journal.Election}, Limit: 1}
	last := c.Server.Journal().Answer(c.Server.ID(), q, nil, nil).Events
	if len(last) == 0 || last[0].Facts["ongoing"] == "" {
		return nil, s.Problems
	}
	o := &outage{
		Millis: last[0].Millis,
		Zxid:   s.Zxid.String(),
		Cause:  last[0].Facts[journal.NoQuorumFact],
	}
	for i, text := range s.Problems {
		if advice, ok := strings.CutPrefix(text, "No quorum: "+o.Cause+". "); ok {
			o.Advice = advice
			return o, slices.Concat(s.Problems[:i], s.Problems[i+1:])
		}
	}
	return o, s.Problems
}

// adviseRecovery returns nothing unless each member is unreachable, or has sent a full report.
func adviseRecovery(members []member) []string {
	var running []memberinfo.Seen
	for _, m := range members {
		if m.remains != nil && m.remains.Standing != "" {
			seen := memberinfo.Seen{Address: m.Address, Remains: m.remains}
			seen.Serves = m.Role != looking && m.Role != status.ReadOnly
			running = append(running, seen)
		} else if m.Role != unreachable {
			return nil
		}
	}
	return memberinfo.Advise(running)
}
