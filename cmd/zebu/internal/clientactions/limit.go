package clientactions

import (
	"context"
	"fmt"
	"net/url"
	"time"

	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
)

// limitResult is a limit as the AdminServer describes it, and as the commands print it in JSON.
type limitResult struct {
	adminaction.Client
	adminaction.Rates
	Until      time.Time        `json:"until,omitzero"`
	NotObeying []proto.ServerID `json:"notObeying,omitempty"`
	Unknown    []proto.ServerID `json:"unknown,omitempty"`
}

// SetLimit limits a client. query has the fields of [clientlimit.ParseRequest].
func (c *Command) SetLimit(ctx context.Context, query url.Values) error {
	var l limitResult
	if err := c.call(ctx, "set_limit", query, &l); err != nil {
		return err
	}
	err := c.Results.Print(l, fmt.Sprintf("Limited %v to %v on each server, until %s.\n",
		l.Client, l.Rates, l.Until.Format(time.RFC3339)))
	c.warn(clientlimit.Warning(adminaction.Answer{NotObeying: l.NotObeying, Unknown: l.Unknown}))
	return err
}

// LiftLimit ends a client's limit.
func (c *Command) LiftLimit(ctx context.Context, query url.Values) error {
	var l limitResult
	if err := c.call(ctx, "lift_limit", query, &l); err != nil {
		return err
	}
	return c.Results.Print(l.Client, fmt.Sprintf("Lifted the rate limit for %v.\n", l.Client))
}

// ListLimits prints the limits that apply now.
func (c *Command) ListLimits(ctx context.Context) error {
	var all struct {
		Limits []limitResult `json:"limits"`
	}
	if err := c.call(ctx, "orders", nil, &all); err != nil {
		return err
	}
	if len(all.Limits) == 0 {
		return c.Results.Print(all, "No rate limits are set.\n")
	}
	table := ui.NewTable("CLIENT", "LIMIT", "UNTIL")
	for _, l := range all.Limits {
		table.Add(l.Client.String(), l.Rates.String(), l.Until.Format(time.RFC3339))
	}
	return c.Results.Print(all, table.String())
}
