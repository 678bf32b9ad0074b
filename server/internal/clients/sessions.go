package clients

import (
	"fmt"
	"maps"
	"net/netip"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/replica"
)

// This file records who has a session, and why it has expired. Only the server that had the client
// knows its address, its identities and its last contact.

// sessionClients has the last client that each session has had on this server, until the session
// ends. Only the loop uses it.
type sessionClients struct {
	bySession map[proto.SessionID]*sessionClient
	sweepAt   int   // the size at which sessions are removed whose end was not reported
	named     int64 // counts the events of the kind Session
}

// sessionClient is the client of a session.
type sessionClient struct {
	client  string
	addr    netip.Addr
	timeout proto.Millis
	conn    *conn // nil after the connection has ended
	endedAt proto.Millis
	cause   closeCause // why this server has ended the connection, or ""
	closes  bool       // it has sent closeSession

	// These are copied from conn by update.
	ids      []proto.ID
	lastSeen proto.Millis

	// These describe the last event that has named the client. named is 0 if there is none.
	named    int64
	namedAt  proto.Millis
	namedIDs int
}

func (all *sessionClients) connected(c *conn) {
	if all.bySession == nil {
		all.bySession = map[proto.SessionID]*sessionClient{}
	}
	s := &sessionClient{
		client:  c.trace.client,
		addr:    c.remote.Addr(),
		timeout: proto.Millis(c.rc.Timeout),
		conn:    c,
	}
	all.bySession[c.rc.Session], c.trace.session = s, s
}

// update needs the state lock, unless the connection's reader has ended.
func (s *sessionClient) update() {
	if c := s.conn; c != nil {
		s.ids, s.lastSeen = c.rc.IDs, proto.Millis(c.activity.lastSeen.Load())
	}
}

// A session that goes on writing is named again before the journal drops its record.
const (
	renameAfterOthers              = 10_000
	renameAfter       proto.Millis = 600_000
)

// nameWriter records the client of a session at its first write on a connection, and when it has
// got another identity. Transactions have only the id of the session.
func (c *conn) nameWriter(req *replica.Request, now proto.Millis) {
	all, s := &c.set.sessions, c.trace.session
	if s == nil {
		return
	}
	if req.Op == proto.OpCloseSession {
		s.closes = true
		return
	}
	isOld := all.named-s.named > renameAfterOthers && now-s.namedAt > renameAfter
	if s.named != 0 && s.namedIDs == len(req.IDs) && !isOld {
		return
	}
	all.named++
	s.named, s.namedAt, s.namedIDs = all.named, now, len(req.IDs)
	c.env.Journal.RecordFunc(journal.Session, s.client, func() journal.Event {
		id, users := c.rc.Session.String(), journal.Users(req.IDs)
		return journal.Event{
			Text:    "session " + id + " writes from " + journal.Who(s.client, users),
			Session: id,
			Users:   users,
			Facts:   journal.PasswordTags(req.IDs),
		}
	})
}

// RecordEndings records the sessions and leases that have expired. Only the loop calls it, with the
// state lock.
func (s *Set) RecordEndings(r *replica.Replica) {
	all := &s.sessions
	for _, e := range r.TakeEndings() {
		client := all.bySession[e.Session]
		delete(all.bySession, e.Session)
		switch {
		case e.Session == 0:
			s.env.Journal.RecordFunc(journal.LeaseExpired, "",
				func() journal.Event { return describeLeaseExpiry(&e) })
		case r.AdminActions().Ends(e.Session) && e.Expired && (e.Decided || client != nil):
			s.env.Journal.Record(describeOrderedExpiry(&e, client))
		case client != nil && e.Expired && (e.Decided || !client.closes):
			s.env.Journal.RecordFunc(journal.SessionExpired, client.client,
				func() journal.Event { return s.describeExpiry(&e, client) })
		case e.Decided:
			s.env.Journal.RecordFunc(journal.SessionExpired, "",
				func() journal.Event { return s.describeRemoteExpiry(&e) })
		}
	}
	if len(all.bySession) > all.sweepAt {
		maps.DeleteFunc(all.bySession, func(id proto.SessionID, client *sessionClient) bool {
			_, exists := r.Sessions().Timeout(id)
			isLocal := r.LocalSessions() > 0 && s.env.Now()-client.endedAt < 2*client.timeout
			return client.conn == nil && !exists && !isLocal
		})
		all.sweepAt = 2*len(all.bySession) + 1000
	}
}

// describeExpiry describes the expiry of a session whose client this server has had.
func (s *Set) describeExpiry(e *replica.Ending, client *sessionClient) journal.Event {
	client.update()
	now, users := s.env.Now(), journal.Users(client.ids)
	silence := now - client.lastSeen
	text := fmt.Sprintf("session %v of %s expired: its timeout is %s, and its last contact was "+
		"%s ago; ", e.Session, journal.Who(client.client, users), journal.Span(client.timeout),
		journal.Span(silence))
	switch {
	case silence < client.timeout:
		text += "the leader did not learn of that in time"
	case client.conn != nil:
		text += "its connection was open but idle, so the client was paused or partitioned" +
			s.describeRefusal(client)
	default:
		text += s.describeAbsence(client, now)
	}
	// The leader checks once in a tick. One more tick is for the commit.
	if s.isMember && silence > client.timeout+2*s.env.Config.TickTime {
		text += "; the session outlived that timeout, so the client moved to another server, or " +
			"an election reset the timeout"
	}
	text += s.env.Delays.OwnFault(now-max(silence, client.timeout), now)
	in := describeLoss(e, text, "ephemeral node")
	in.Users, in.Millis = users, silence
	in.Facts["timeout"] = fmt.Sprint(int64(client.timeout))
	return in
}

// describeRemoteExpiry describes the expiry of a session whose client this server does not know.
func (s *Set) describeRemoteExpiry(e *replica.Ending) journal.Event {
	text := fmt.Sprintf("session %v expired: no contact with any server within its timeout of %s",
		e.Session, journal.Span(e.Timeout))
	first := &s.env.Config.Quorum.Config // as it was at the start
	members := first.Voters().Union(first.Observers())
	if !s.isMember {
		text += "; its client has not connected since this server started"
	} else if creator, isKnown := journal.SessionServer(e.Session, members); isKnown {
		text += fmt.Sprintf("; it was opened on server %d", creator)
	}
	return describeLoss(e, text, "ephemeral node")
}

// describeOrderedExpiry describes the end of a session on an order. client may be nil.
func describeOrderedExpiry(e *replica.Ending, client *sessionClient) journal.Event {
	var address, of string
	var users []string
	if client != nil {
		client.update()
		address, users = client.client, journal.Users(client.ids)
		of = " of " + journal.Who(address, users)
	}
	text := fmt.Sprintf("session %v%s expired: terminated by an administrator", e.Session, of)
	in := describeLoss(e, text, "ephemeral node")
	in.Kind, in.Client, in.Users, in.Routine = journal.SessionExpired, address, users, true
	return in
}

func describeLeaseExpiry(e *replica.Ending) journal.Event {
	text := fmt.Sprintf("lease %016x expired: no keepalive reached the leader within its "+
		"TTL of %s", uint64(e.Lease), journal.Span(e.Timeout))
	in := describeLoss(e, text, "key")
	in.Session, in.Etcd = proto.SessionID(e.Lease).String(), true
	return in
}

// describeLoss adds what is deleted with a session or lease to a text.
func describeLoss(e *replica.Ending, text, noun string) journal.Event {
	if e.Total == 0 {
		text += "; it had no " + noun + "s"
	} else {
		text += "; it loses " + journal.Count(e.Total, noun) + ": " +
			journal.List(e.Names, e.Total)
	}
	return journal.Event{
		Text:    text,
		Session: e.Session.String(),
		Paths:   e.Names,
		Facts: map[string]string{
			"timeout":           fmt.Sprint(int64(e.Timeout)),
			journal.DeletedFact: fmt.Sprint(e.Total),
		},
	}
}
