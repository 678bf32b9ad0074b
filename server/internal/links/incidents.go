package links

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"syscall"

	"zebu/election"
	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/server/internal/delay"
	"zebu/transport"
	"zebu/zab"
)

// This file records why roles and links end, how long a member does not serve, and changes of the
// members. The cores give a reason. The names and the times come from here.

// minSilence is the time without contact that is worth a mention.
const minSilence = 3 * election.HeartbeatInterval

// sendsHeartbeats describes a server whose election connection works, unlike its quorum link.
const sendsHeartbeats = "but sends heartbeats"

// timeline is what a member remembers for its events.
type timeline struct {
	contacts map[proto.ServerID]*contact // only of members, because others choose their ids
	members  *quorum.Config

	leader  proto.ServerID // of the current role
	lostBy  error          // why the link to that leader has ended; nil if it has not
	serving bool
	outage  outage // the current one, or the last one

	waitingSince proto.Millis // when this leader began to wait for its quorum, or 0
	lookingSince proto.Millis // when the last role ended
	syncStart    proto.Millis // see [Set.SyncStart]
	firstStart   string       // the last result of [Set.describeFirstStart]
	// failedRole says why the last role ended. It is "" if that was routine, or is out of date.
	failedRole string
}

// contact is when something has last arrived from another member. The times are 0 if nothing has.
type contact struct {
	packetAt, heartbeatAt proto.Millis
	refuses               bool         // its election port refuses connections
	report                proto.Report // from its last heartbeat
}

// outage is a time in which this member does not serve.
type outage struct {
	since   proto.Millis
	roleAt  proto.Millis // when the last election was decided
	cause   string
	routine bool
}

// startTimeline begins the outage before the first election.
func (s *Set) startTimeline() {
	t := &s.timeline
	if t.members != nil {
		return
	}
	t.contacts, t.members = map[proto.ServerID]*contact{}, s.member.Config()
	s.beginOutage("server startup", true)
}

func (s *Set) beginOutage(cause string, routine bool) {
	now := s.env.Now()
	s.timeline.serving = false
	s.timeline.outage = outage{since: now, roleAt: now, cause: cause, routine: routine}
	s.env.Delays.Begin(delay.Election, now)
	s.env.Journal.BeginOutage()
}

// contactOf returns a value without effect for a server that is no member.
func (s *Set) contactOf(id proto.ServerID) *contact {
	c := s.timeline.contacts[id]
	if c == nil {
		c = &contact{}
		if s.member.Config().Member(id) != nil {
			s.timeline.contacts[id] = c
		}
	}
	return c
}

func (s *Set) recordPacket(from proto.ServerID) { s.contactOf(from).packetAt = s.stats.now }

func (s *Set) recordHeartbeat(from proto.ServerID, r proto.Report) {
	c := s.contactOf(from)
	c.heartbeatAt, c.report = s.stats.now, r
}

func (s *Set) recordPort(of proto.ServerID, open bool) { s.contactOf(of).refuses = !open }

// describeSilence says for how long nothing has come from a server.
func (s *Set) describeSilence(id proto.ServerID) (text string, silence proto.Millis) {
	c, now := s.contactOf(id), s.env.Now()
	last := max(c.packetAt, c.heartbeatAt)
	switch {
	case s.waitsForOthers(id):
		text = fmt.Sprintf("server %d is waiting for other servers", id)
		if s.role != proto.Leading && s.timeline.firstStart == "" { // a learner cannot tell which
			text = fmt.Sprintf("server %d has not begun its epoch: either it waits for other "+
				"servers, or its quorum port passes no data. 'zebu status' shows which", id)
		}
	case last == 0:
		text = fmt.Sprintf("no contact with server %d since startup", id)
	case c.packetAt != 0 && now-last < minSilence && now-c.packetAt > 2*minSilence:
		silence = now - c.packetAt
		text = fmt.Sprintf("server %d has been unresponsive on its quorum link for %s, %s",
			id, journal.Span(silence), sendsHeartbeats)
	default:
		silence = now - last
		text = fmt.Sprintf("server %d has been unresponsive for %s", id, journal.Span(silence))
	}
	if c.refuses {
		text += " and refuses connections"
	}
	return text, silence
}

// plainly returns the text of an error without the name of its package.
func plainly(err error) string {
	text := strings.TrimPrefix(err.Error(), "zab: ")
	return strings.TrimPrefix(text, "quorum link: ")
}

// describeLoss says why the link to a server has ended, if this server has not closed it.
func (s *Set) describeLoss(id proto.ServerID, err error) string {
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return fmt.Sprintf("server %d closed the connection or exited", id)
	case errors.Is(err, transport.ErrSilent):
		text, _ := s.describeSilence(id)
		return text
	}
	return fmt.Sprintf("the connection to server %d failed: %s", id, plainly(err))
}

// recordLinkLost records the end of a link that the transport has reported.
func (s *Set) recordLinkLost(id proto.ServerID, err error) {
	if id == s.member.Leader() {
		s.timeline.lostBy = err
		if s.role == proto.Observing {
			id = s.masters.id
		}
	}
	s.recordLink(id, "link lost: "+s.describeLoss(id, err), 0)
}

// recordLinkClosed records that this server closes a link.
func (s *Set) recordLinkClosed(id proto.ServerID, reason error) {
	why, silence := plainly(reason), proto.Millis(0)
	if id == s.member.Leader() {
		s.timeline.lostBy = reason
	}
	if errors.Is(reason, zab.ErrSilence) {
		var text string
		text, silence = s.describeSilence(id)
		if detail, ok := strings.CutPrefix(why, "timeout: "); ok {
			why = detail + " in time; " + text
		} else {
			why = text
		}
		why += s.env.Delays.OwnFault(s.env.Now()-silence, s.env.Now())
	}
	s.recordLink(id, fmt.Sprintf("link closed: dropped server %d: %s", id, why), silence)
}

func (s *Set) recordLink(id proto.ServerID, text string, silence proto.Millis) {
	s.env.Journal.Record(journal.Event{
		Kind:    journal.Link,
		Text:    text,
		Routine: s.member.HasSuccessor() || s.member.ChangesRole(),
		Millis:  silence,
		Facts:   map[string]string{"peer": serverKey(id)},
	})
}

// recordRole records the end of the current role, before r begins.
func (s *Set) recordRole(r *replica.Role) {
	t := &s.timeline
	t.syncStart = 0
	if r.State != proto.Looking {
		if t.serving {
			s.beginOutage("reconfiguration", true)
		}
		if r.Leader != t.leader {
			t.failedRole = ""
		}
		t.leader, t.lostBy, t.outage.roleAt = r.Leader, nil, s.env.Now()
		return
	}
	t.lookingSince = s.env.Now()
	if r.Err == nil {
		return
	}
	in := s.explainEnd(r.Err)
	role := s.describeRole()
	if t.serving {
		s.beginOutage(in.Text, in.Routine)
	}
	if !in.Routine {
		t.failedRole = explainFailedRole(role + ": " + in.Text)
	}
	in.Kind, in.Text = journal.Election, role+": "+in.Text
	s.env.Journal.Record(in)
}

// describeRole describes the role that ends.
func (s *Set) describeRole() string {
	t := &s.timeline
	switch {
	case s.role == proto.Leading && t.serving:
		return "stepped down as leader"
	case s.role == proto.Leading:
		return "elected, but unable to lead"
	case t.serving:
		return fmt.Sprintf("lost leader %d", t.leader)
	}
	return fmt.Sprintf("cannot join elected leader %d", t.leader)
}

// explainEnd returns the cause of the end of a role.
func (s *Set) explainEnd(err error) journal.Event {
	t := &s.timeline
	in := journal.Event{Text: plainly(err), Facts: map[string]string{}}
	if s.role != proto.Leading {
		in.Facts["peer"] = serverKey(t.leader)
	}
	switch {
	case errors.Is(err, zab.ErrLeadershipTransferred):
		in.Text, in.Routine = "leadership transferred on request", true
		if _, byPriority := s.member.Priorities(); byPriority {
			in.Text = "leadership transferred to a server with a higher priority"
		}
		if reason := s.member.ReasonsNotToLead(); reason != 0 {
			in.Text = "this server transferred leadership, because " + reason.String()
			in.Routine = reason&replica.Stopping != 0
		}
	case s.role != proto.Leading && s.member.HasSuccessor():
		in.Text = fmt.Sprintf("server %d transferred leadership", t.leader)
		in.Routine = true
	case errors.Is(err, zab.ErrResigned) && s.lacksKeys():
		in.Text = "this server has no usable etcd keys, and passed its history to a server that " +
			"has them"
	case errors.Is(err, zab.ErrResigned), errors.Is(err, zab.ErrLinkDown) && s.member.ChangesRole():
		in.Text, in.Routine = "reconfiguration", true
	case errors.Is(err, zab.ErrLinkDown) && t.lostBy != nil:
		peer := t.leader
		if s.role == proto.Observing {
			peer = s.masters.id
		}
		in.Text, in.Facts["peer"] = s.describeLoss(peer, t.lostBy), serverKey(peer)
	case errors.Is(err, zab.ErrSilence):
		in.Text, in.Millis = s.describeSilence(t.leader)
	case errors.Is(err, zab.ErrNoQuorum):
		in.Text, in.Millis = s.describeMissingQuorum()
		in.Text = "no quorum: " + in.Text
	case s.role != proto.Leading:
		// Another follower may have been the first to find that the leader is silent.
		if text, silence := s.describeSilence(t.leader); silence >= minSilence {
			in.Text, in.Millis = text+" ("+in.Text+")", silence
		}
	}
	if in.Routine {
		return in
	}
	// A process that was paused finds that the others are silent, or have left.
	const recently = 1000
	now := s.env.Now()
	switch shares := s.env.Delays.During(now-recently, now); {
	case in.Millis > 0 && t.serving:
		in.Text += s.env.Delays.OwnFault(now-in.Millis, now)
	case shares[delay.Paused] > 0:
		in.Text += "; this server's own process was paused just before"
	case shares[delay.Busy] > 0:
		in.Text += "; this server itself was stalled just before"
	}
	return in
}

// describeMissingQuorum says what a leader knows about each other voter. It also returns the
// longest silence of a voter that has a link.
func (s *Set) describeMissingQuorum() (text string, longest proto.Millis) {
	var parts []string
	for _, id := range s.member.Config().Voters().IDs() {
		if id == s.self.ID {
			continue
		}
		about, silence := s.describeSilence(id)
		c, isLinked := s.contactOf(id), s.links[id] != nil
		switch {
		case isLinked && silence < minSilence:
			about = fmt.Sprintf("server %d still responds", id)
		case isLinked:
			longest = max(longest, silence)
		case c.refuses:
			about = fmt.Sprintf("server %d refuses connections", id)
		case s.env.Now()-max(c.heartbeatAt, c.packetAt) < minSilence:
			about = fmt.Sprintf("server %d has no link to this server", id)
		}
		parts = append(parts, about)
	}
	return strings.Join(parts, ", "), longest
}

// RecordService records that the member has begun to serve, or why it has not.
func (s *Set) RecordService() {
	t, now := &s.timeline, s.env.Now()
	s.recordWait()
	if t.serving {
		return
	}
	if !s.member.Serving() {
		s.reportJoining()
		return
	}
	t.serving, t.failedRole = true, ""
	s.env.Problems.Set(cannotJoin, "")
	s.env.Journal.EndOutage()
	took := s.env.Delays.End(delay.Election, now)
	_, epoch := s.member.Epochs()
	leader := s.member.Leader()
	role, commit := "leads", "waiting for the followers to log it"
	if leader != s.self.ID {
		role = fmt.Sprintf("follows server %d", leader)
		if s.member.State() == proto.Observing {
			role = fmt.Sprintf("observes server %d", leader)
		}
		commit = fmt.Sprintf("waiting for the leader, server %d, and its quorum", leader)
	}
	s.env.Delays.SetCommitText(commit, t.outage.since)
	s.env.Journal.Record(journal.Event{
		Kind: journal.Election,
		Text: fmt.Sprintf("now serving: this server %s in epoch %d, after %s without service "+
			"(election %s, synchronisation %s); cause: %s", role, epoch, journal.Span(took),
			journal.Span(t.outage.roleAt-t.outage.since), journal.Span(now-t.outage.roleAt),
			t.outage.cause),
		Routine: t.outage.routine,
		Millis:  took,
		Facts: map[string]string{
			"leader": serverKey(leader),
			"epoch":  strconv.FormatInt(int64(epoch), 10),
		},
	})
}

// waitsForQuorum is a key in env.Problems.
const waitsForQuorum = "waits for its quorum"

// recordWait records that this leader begins or ceases to wait for its quorum.
func (s *Set) recordWait() {
	t, in := &s.timeline, journal.Event{Kind: journal.Link}
	switch waits := s.member.WaitsForQuorum(); {
	case waits == (t.waitingSince != 0):
		return
	case waits:
		t.waitingSince = max(s.env.Now(), 1)
		s.env.Journal.BeginOutage()
		in.Text, in.Millis = s.describeMissingQuorum()
		s.env.Problems.Set(waitsForQuorum, "No quorum: "+in.Text+
			". The leader is waiting for a quorum. Check these servers and the network "+
			"between them")
		in.Text = "the leader suspended service: no quorum: " + in.Text
	default:
		s.env.Problems.Set(waitsForQuorum, "")
		if s.member.Serving() {
			s.env.Journal.EndOutage()
		}
		in.Millis, t.waitingSince = s.env.Now()-t.waitingSince, 0
		in.Text = "the leader resumed service without an election after " + journal.Span(in.Millis)
	}
	if s.member.Serving() { // the end of a role has its own event
		s.env.Journal.Record(in)
	}
}

// RecordMembers records how a committed configuration differs from the one before.
func (s *Set) RecordMembers(c *quorum.Config) {
	before := s.timeline.members
	s.timeline.members = c
	var changes []string
	for i := range c.Members {
		m := &c.Members[i]
		switch old := before.Member(m.ID); {
		case old == nil:
			changes = append(changes, fmt.Sprintf("server %d added as %v", m.ID, m))
		case old.String() != m.String():
			changes = append(changes, fmt.Sprintf("server %d is now %v (was %v)", m.ID, m, old))
		}
	}
	for _, old := range before.Members {
		if c.Member(old.ID) == nil {
			changes = append(changes, fmt.Sprintf("server %d removed", old.ID))
			delete(s.timeline.contacts, old.ID)
		}
	}
	if len(changes) == 0 {
		return
	}
	s.env.Journal.Record(journal.Event{
		Kind: journal.Members,
		Text: fmt.Sprintf("membership changed: %s; the voters are now servers %v",
			strings.Join(changes, "; "), c.Voters()),
		Routine: true,
		Facts:   map[string]string{"version": strconv.FormatUint(uint64(c.Version), 16)},
	})
}
