package clients

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"go.uber.org/zap"

	"zebu/internal/monitor/journal"
	"zebu/proto"
	"zebu/replica"
)

// This file keeps why the server has closed or refused a connection. If the session expires
// afterwards, its event must not blame the client.

// closeCause is the error with which the server ends a connection. It follows the word "because".
// It may end with details in parentheses.
type closeCause string

func (c closeCause) Error() string { return string(c) }

const (
	errAddressFull  closeCause = "maxClientCnxns was reached"
	errServerFull   closeCause = "maxCnxns was reached"
	errThrottled    closeCause = "connection_throttle_tokens was reached"
	errNotReady     closeCause = "the server had no leader"
	errNotServing   closeCause = "the server was the leader with leaderServes=no, or its disk hung"
	errDescriptors  closeCause = "the server was near its open file limit"
	errDeadline     closeCause = "the client's handshake timed out"
	errExpired      closeCause = "the session had expired, or was unknown"
	errNoProgress   closeCause = "the server was stalled"
	errSentAway     closeCause = "the server was shedding connections"
	errLength       closeCause = "the length of a request was negative or above jute.maxbuffer"
	errLargeBytes   closeCause = "largeRequestMaxBytes was reached"
	errWatchLimit   closeCause = "the session exceeded its watch limit"
	errUnreadEvents closeCause = "the client did not read its watch events fast enough"
	errEventBudget  closeCause = "the client's watch events had stalled, and memory was short"
	errBadRequest   closeCause = "a request was not valid or not supported"
	errAuthFailed   closeCause = "the authentication failed"
	errTLSFailed    closeCause = "the TLS handshake failed"
	errByReplica    closeCause = "the server lost its leader, the session moved, or a request " +
		"was not valid"
)

// noteCause keeps the first cause of the end of a connection. The caller holds c.mu.
func (c *conn) noteCause(cause closeCause) {
	if c.closing || c.cause != "" {
		return
	}
	c.cause = cause
	if c.timeout == 0 {
		c.set.refusals.add(c.remote.Addr(), refusal{cause, c.env.Now()})
	}
}

// noteError is noteCause for an error of the reader. Other errors mean that the client has left.
func (c *conn) noteError(err error) {
	cause, ok := errors.AsType[closeCause](err)
	c.mu.Lock()
	if ok {
		c.noteCause(cause)
	}
	if !c.established && !c.word {
		cause = cmp.Or(c.cause, cause) // another goroutine may have refused the handshake
	}
	c.mu.Unlock()
	switch {
	case cause == "":
	case cause == errAddressFull, cause == errServerFull, cause == errThrottled,
		cause == errLargeBytes:
		c.recordLimit(cause)
	case !c.established, cause == errAuthFailed:
		c.recordRefused(cause)
	case cause == errLength:
		c.recordTooLarge()
	}
}

// causeOf returns why the replica closes the connection. The caller holds the state lock and c.mu.
func (c *conn) causeOf(o *replica.Output) closeCause {
	switch {
	case c.rc.Refusal != "":
		return closeCause(c.rc.Refusal)
	case o.Op == proto.OpCreateSession && o.Err == proto.ErrSessionExpired:
		return errExpired
	case c.timeout == 0:
		return errNotReady
	}
	return errByReplica
}

// recordRefused records a refused handshake or authentication. Each session and cause has its own
// rate, so a client that retries does not hide the others on its host.
func (c *conn) recordRefused(cause closeCause) {
	session := c.requested
	if c.established {
		session = &c.rc.Session
	}
	topic, _, _ := strings.Cut(string(cause), " (")
	isLogged := topic == string(errTLSFailed) || cause == errLength
	if session != nil {
		topic += session.String()
	}
	c.env.Journal.RecordRepeated(journal.Refused, c.remote.String(), topic,
		func() journal.Event {
			c.logTooLarge(cause)
			in := describeRefused(c.remote, session, cause)
			in.Logged = isLogged
			return in
		})
}

// describeRefused describes a refused connection. session is nil if no handshake has been read.
func describeRefused(
	client fmt.Stringer, session *proto.SessionID, cause closeCause,
) (in journal.Event) {
	in.Text = "a connection from " + client.String()
	switch {
	case session == nil:
	case *session == 0:
		in.Text += " for a new session (0x0)"
	default:
		in.Session = session.String()
		in.Text += " for session " + in.Session
	}
	in.Text += " was refused, because " + string(cause)
	// These follow from other events.
	in.Routine = cause == errNotReady || cause == errSentAway || cause == errExpired
	return in
}

// recordTooLarge records the request that has caused errLength. It has the rate of recordLimit.
func (c *conn) recordTooLarge() {
	size, op, path := c.peekRequest()
	if size < 0 {
		c.recordLimit(errLength)
		return
	}
	c.env.Journal.RecordFunc(journal.Limit, c.remote.Addr().String(), func() journal.Event {
		in := journal.Event{
			Session: c.rc.Session.String(),
			Users:   journal.Users(c.rc.IDs),
			Logged:  true,
		}
		what := cmp.Or(op, "a request")
		if path != "" {
			what, in.Paths = what+" "+journal.Quote(path), []string{path}
		}
		in.Text = fmt.Sprintf("%s from %s in session %s has %d bytes, but jute.maxbuffer is %d; "+
			"the connection was closed", what, journal.Who(c.remote.String(), in.Users),
			in.Session, size, c.env.Config.Limits.MaxBuffer)
		return in
	})
}

// recordLimit names only the address. Each attempt has another port, and would get a rate of its
// own.
func (c *conn) recordLimit(cause closeCause) {
	addr := c.remote.Addr().String()
	c.env.Journal.RecordFunc(journal.Limit, addr, func() journal.Event {
		if !c.established {
			in := describeRefused(c.remote.Addr(), c.requested, cause)
			in.Logged = cause != errThrottled
			if in.Logged {
				c.env.Log.Warn("connection refused: maxClientCnxns or maxCnxns reached",
					zap.Stringer("client", c.remote))
			}
			return in
		}
		return journal.Event{
			Text:   "a connection from " + addr + " was closed, because " + string(cause),
			Logged: cause == errLength,
		}
	})
}

// refusal is the end of a connection that has not got its session.
type refusal struct {
	cause closeCause
	at    proto.Millis
}

// maxRefusals is the number of addresses in each generation of [refusals].
const maxRefusals = 5000

// refusals has the last refusal of each address. The server refuses most connections before it
// knows their sessions.
type refusals struct {
	mu           sync.Mutex // no other lock is taken while it is held
	newer, older map[netip.Addr]refusal
}

func (all *refusals) add(addr netip.Addr, r refusal) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.newer == nil || len(all.newer) >= maxRefusals {
		all.newer, all.older = map[netip.Addr]refusal{}, all.newer
	}
	all.newer[addr] = r
}

// since returns the cause of the last refusal of an address, or "" if that was before a time.
func (all *refusals) since(addr netip.Addr, at proto.Millis) closeCause {
	all.mu.Lock()
	defer all.mu.Unlock()
	r, found := all.newer[addr]
	if !found {
		r = all.older[addr]
	}
	if r.at < at {
		return ""
	}
	return r.cause
}

// describeAbsence says why the client of a session has no connection.
func (s *Set) describeAbsence(client *sessionClient, now proto.Millis) string {
	ago := journal.Span(now-client.endedAt) + " ago"
	text := "its connection closed " + ago
	if client.cause != "" {
		text = "this server closed its connection " + ago + ", because " + string(client.cause)
	}
	if refused := s.describeRefusal(client); refused != "" || client.cause != "" {
		return text + refused
	}
	return text + ", and it did not reconnect to this server"
}

// describeRefusal returns a remark if the client may have tried to return, and otherwise "".
func (s *Set) describeRefusal(client *sessionClient) string {
	cause := s.refusals.since(client.addr, client.lastSeen)
	if cause == "" {
		return ""
	}
	return "; this server then refused connections from its address, because " + string(cause)
}
