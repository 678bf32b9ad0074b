package stopclient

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
	"zebu/internal/incident"
	"zebu/proto"
)

// findOwner asks all members whose a session is. If none has its connection, it warns about those
// that did not respond.
func (c *Command) findOwner(ctx context.Context, session string) *connlist.Owner {
	members := c.all
	responses, errs := make([]connlist.Response, len(members)), make([]error, len(members))
	var group sync.WaitGroup
	for i := range members {
		group.Go(func() { errs[i] = c.listConns(ctx, &members[i], &responses[i]) })
	}
	events, _ := timeline.Writers(ctx, timeline.Members(c.Target, members))
	group.Wait()
	conns := connlist.Table{}
	for i, m := range members {
		server := ""
		if m.ID != proto.NoServer && len(members) > 1 {
			server = incident.ServerName(m.ID)
		}
		conns.AddResponse(server, &responses[i])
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

func (c *Command) listConns(ctx context.Context, m *connect.Member, r *connlist.Response) error {
	if m.AdminURL() == "" || m.Silent != "" {
		return errors.New(cmp.Or(m.Silent, m.NoAdmin))
	}
	ctx, cancel := context.WithTimeout(ctx, c.Target.Timeout)
	defer cancel()
	_, err := c.send(ctx, m.CommandsURL("")+"/connections", nil, r)
	return err
}
