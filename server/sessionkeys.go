package server

import (
	"zebu/internal/monitor/journal"
	"zebu/replica"
	"zebu/server/internal/env"
)

// reportKeyRemoval records an event if this server has removed the keys of session passwords.
func reportKeyRemoval(e *env.Env, r *replica.Replica) {
	if r.TakeKeyRemoval() {
		e.Journal.Record(journal.Event{
			Kind: journal.Members,
			Text: "the session keys were removed, because a server has no secret passwords: any " +
				"client can take over the open sessions. 'zebu doctor' names that server",
		})
	}
}
