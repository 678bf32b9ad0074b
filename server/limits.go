package server

import (
	"zebu/internal/monitor/journal"
	"zebu/server/clientlimit"
)

// Limits returns the limits for clients, which both APIs share.
func (a *etcdAPI) Limits() *clientlimit.Limiter { return a.env.Limits }

// reportEphemerals reports the writes that have exceeded the limit of ephemeral nodes.
func (l *loop) reportEphemerals() {
	for _, over := range l.replica.TakeOverLimit() {
		who := clientlimit.Who{Session: over.Session, IDs: over.IDs}
		for _, id := range over.IDs {
			if id.Scheme == "ip" {
				who.Addr = id.ID
			}
		}
		l.env.Limits.Ephemerals.Report(&who, clientlimit.Refused)
	}
}

// reportExhausted reports the nodes below which a sequential create was refused.
func (l *loop) reportExhausted() {
	for _, path := range l.replica.TakeExhausted() {
		l.env.Journal.RecordRepeated(journal.Limit, "", path, func() journal.Event {
			return journal.Event{
				Paths: []string{path},
				Text: journal.Quote(path) + " has used up its sequence numbers, so sequential " +
					"creates fail: stop its clients and recreate it, or use another path " +
					"(docs/reference/recipes.md#sequence-number-exhaustion)",
			}
		})
	}
}

// obeyLimits passes the limits that administrators have ordered to the limiter.
func (l *loop) obeyLimits() {
	if limits := l.replica.AdminActions().Limits; len(limits) > 0 || l.env.Limits.HasRates() {
		l.env.Limits.Obey(limits, l.env.Clock().Wall)
	}
}
