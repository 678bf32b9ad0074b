package client

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// OlderVoters names the voters that ignore [proto.InheritMarker], as far as the servers of the
// connect string know, or returns "". It fails if none of these can tell.
func (c *Client) OlderVoters(ctx context.Context) (string, error) {
	limited, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	found, errs := make([][]proto.ServerID, len(c.servers)), make([]error, len(c.servers))
	var group sync.WaitGroup
	for i, addr := range c.servers {
		group.Go(func() { found[i], errs[i] = fourletter.OlderVoters(limited, c.o.Dial, addr) })
	}
	group.Wait()
	if !slices.Contains(errs, nil) {
		return "", cmp.Or(errs...)
	}
	var names []string
	for i, ids := range found {
		for _, id := range ids {
			name := c.servers[i]
			if id != proto.NoServer {
				name = "server " + journal.ServerName(id)
			}
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", "), nil
}
