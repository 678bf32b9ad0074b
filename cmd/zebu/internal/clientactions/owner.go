package clientactions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/timeline"
	"zebu/internal/client/connlist"
	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// findOwner asks all members whose a session is. If none has its connection, it warns about those
// that did not respond.
func (c *Command) findOwner(ctx context.Context, session string) *connlist.Owner {
	members := c.all
	responses, errs := make([]*connlist.Response, len(members)), make([]error, len(members))
	var group sync.WaitGroup
	for i := range members {
		group.Go(func() { responses[i], errs[i] = c.listConns(ctx, &members[i]) })
	}
	events, _ := timeline.Writers(ctx, timeline.Members(c.Target, members))
	group.Wait()
	conns := connlist.Table{}
	for i, m := range members {
		server := ""
		if m.ID != proto.NoServer && len(members) > 1 {
			server = journal.ServerName(m.ID)
		}
		if errs[i] == nil {
			conns.AddResponse(server, responses[i])
		}
	}
	id, _ := strconv.ParseUint(session, 0, 64) // no session has the id 0
	owner := conns.Owner(proto.SessionID(id), events)
	for i, err := range errs {
		if err != nil && !owner.Connected {
			c.warn(fmt.Sprintf("The client may be connected to %s: %v", members[i].Name(), err))
		}
	}
	return &owner
}

// listConns does not wait again for a member that has not responded.
func (c *Command) listConns(ctx context.Context, m *connect.Member) (*connlist.Response, error) {
	if m.Silent != "" || (m.Failure != "" && m.AdminURL() == "") {
		return nil, errors.New(cmp.Or(m.Silent, m.NoAdmin))
	}
	return c.Target.Connections(ctx, m)
}
