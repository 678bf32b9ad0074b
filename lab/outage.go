package lab

import "slices"

// Outage is a time without a leader that can commit. This file is the only place that measures
// one: [Measures].TimeToLeader is the longest, and diagrams divide them into phases.
type Outage struct {
	From Micros `json:"from"`
	To   Micros `json:"to"`
	// Faults are the last faults before the leader was lost. There are several if they happened at
	// the same time.
	Faults []Mark `json:"faults,omitempty"`
	// AfterQuorum says that too few servers ran, and From is when a server completed a quorum.
	AfterQuorum bool `json:"afterQuorum,omitempty"`
	// Unfinished says that To is the end of the run.
	Unfinished bool `json:"unfinished,omitempty"`

	// lostAt is when the loss showed. From is earlier if the leader had been stalled.
	lostAt Micros
}

// beginOutage starts the clock. Only a leader of a higher epoch, or the old one, stops it.
func (c *collector) beginOutage(w *world, epoch int64) {
	c.outage, c.lostEpoch = &Outage{From: w.elapsed(), lostAt: w.elapsed()}, epoch
}

// watchLeader begins an outage if the step that is about to run disables the leader.
func (c *collector) watchLeader(w *world) {
	l := w.leaderID()
	if c.outage != nil || l == 0 {
		return
	}
	s := w.servers[l-1]
	epoch := s.epoch
	w.after(0, func() {
		if c.outage == nil && !w.canLead(s, false) {
			c.beginOutage(w, epoch)
		}
	})
}

// received ends the outage if the receiver's old leader has its quorum again.
func (c *collector) received(w *world, s *Server) {
	if c.outage == nil || s.leader <= 0 {
		return
	}
	if l := w.servers[s.leader-1]; l.serving && l.epoch >= c.lostEpoch && w.canLead(l, true) {
		c.endOutage(w)
	}
}

// lostLeader records that there is no leader.
func (c *collector) lostLeader(w *world) {
	if !c.counting || c.outage != nil {
		return
	}
	c.beginOutage(w, 0)
	// The leader may have lost its quorum before. Then the time counts from its oldest uncommitted
	// proposal.
	for _, at := range c.proposals {
		c.leaderStalled(w, at)
	}
}

// leaderStalled records since when the leader that was just lost had been unable to commit.
func (c *collector) leaderStalled(w *world, since Micros) {
	if c.outage != nil {
		c.outage.From = min(c.outage.From, since-w.startTime)
	}
}

// serverStarted restarts the clock if this server completes a quorum. Without a quorum, no leader
// could be elected.
func (c *collector) serverStarted(w *world) {
	if c.outage != nil && len(w.running()) == w.quorum() {
		c.outage.From, c.outage.AfterQuorum, c.lostEpoch = w.elapsed(), true, 0
	}
}

// leaderServes records a leader that can propose.
func (c *collector) leaderServes(w *world, s *Server) {
	if !c.counting {
		return
	}
	c.leaders++
	clear(c.proposals)
	if c.outage != nil && s.epoch > c.lostEpoch {
		c.endOutage(w)
	}
}

func (c *collector) endOutage(w *world) {
	c.outage.To = w.elapsed()
	c.outage, c.ended = nil, append(c.ended, *c.outage)
}

// outages returns all outages so far.
func (c *collector) outages(w *world) []Outage {
	all := slices.Clone(c.ended)
	if c.outage != nil {
		open := *c.outage
		open.To, open.Unfinished = max(open.From+1, w.elapsed()), true
		all = append(all, open)
	}
	for i := range all {
		all[i].Faults = lastMarks(w.faults, all[i].lostAt)
	}
	return all
}

// lastMarks returns the marks with the latest time up to until.
func lastMarks(marks []Mark, until Micros) (last []Mark) {
	for _, m := range marks {
		if m.At > until {
			break
		}
		if last != nil && last[0].At < m.At {
			last = nil
		}
		last = append(last, m)
	}
	return last
}
