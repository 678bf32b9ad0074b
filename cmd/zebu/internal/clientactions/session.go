package clientactions

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"zebu/internal/client/connlist"
	"zebu/internal/monitor/journal"
	"zebu/internal/sys/sleep"
	"zebu/internal/text/nodename"
	"zebu/internal/text/terminal"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
)

const pollInterval = 200 * time.Millisecond

// ending is a session as the AdminServer describes it, and as the command prints it in JSON.
type ending struct {
	Session    string       `json:"session"`
	Timeout    proto.Millis `json:"timeout"`
	Ephemerals int          `json:"ephemerals"`
	Paths      []string     `json:"paths"` // the first few
	Expired    bool         `json:"expired"`

	Unknown []proto.ServerID `json:"unknown,omitempty"` // members that may not enforce it
	Owner   *connlist.Owner  `json:"owner,omitempty"`   // only in a dry run
}

func (e *ending) describeNodes() string {
	text := journal.Count(e.Ephemerals, "ephemeral node")
	var paths []string
	for _, path := range e.Paths {
		paths = append(paths, nodename.Decode(path))
	}
	if len(paths) > 0 {
		text += ": " + journal.List(paths, e.Ephemerals)
	}
	return text
}

// PreviewEnd prints what [Command.EndSession] would do.
func (c *Command) PreviewEnd(ctx context.Context, session string) error {
	var r ending
	query := url.Values{"session": {session}, "dry_run": {"true"}}
	if err := c.call(ctx, "end_session", query, &r); err != nil {
		return err
	}
	c.warn(clientlimit.Warning(adminaction.Answer{Unknown: r.Unknown}))
	r.Owner = c.findOwner(ctx, r.Session)
	return c.Results.Print(r, fmt.Sprintf("Session %s would expire after %s, and lose %s\n"+
		"Client: %s\nNothing was changed.\n", r.Session, journal.Span(r.Timeout), r.describeNodes(),
		terminal.Line(r.Owner.String())))
}

// EndSession orders the end of a session, which is given by its id or by one of its ephemeral
// nodes. With wait, it returns when the session has expired.
func (c *Command) EndSession(ctx context.Context, session string, wait bool) error {
	var r ending
	if err := c.call(ctx, "end_session", url.Values{"session": {session}}, &r); err != nil {
		return err
	}
	cutOff := fmt.Sprintf("Session %s is disconnected. It expires when its timeout of %s "+
		"has passed.\n",
		r.Session, journal.Span(r.Timeout))
	c.warn(clientlimit.Fencing)
	c.warn(clientlimit.Warning(adminaction.Answer{Unknown: r.Unknown}))
	if !wait {
		return c.Results.Print(r, cutOff)
	}
	_, _ = fmt.Fprint(c.Warnings, cutOff)
	if err := c.awaitExpiry(ctx, r.Session); err != nil {
		return fmt.Errorf("the session is still set to expire, but its expiry was not "+
			"confirmed: %w", err)
	}
	r.Expired = true
	return c.Results.Print(r, "Session "+r.Session+" has expired, and has lost "+
		r.describeNodes()+"\n")
}

// awaitExpiry asks only the member that has taken the order, because another one may not have it
// yet. It bears with errors for a while, so that an election does not end it.
func (c *Command) awaitExpiry(ctx context.Context, session string) error {
	c.members = c.members[:1]
	for answered := time.Now(); sleep.For(ctx, pollInterval); {
		var all struct{ Sessions []string }
		switch err := c.call(ctx, "orders", nil, &all); {
		case err == nil && !slices.Contains(all.Sessions, session):
			return nil
		case err == nil:
			answered = time.Now()
		case time.Since(answered) > timeout:
			return err
		}
	}
	return ctx.Err()
}
