package doctor

import (
	"fmt"
	"slices"
	"time"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

var tooLittleMemory = rule{Warning, "memory", "These requests fail on every attempt. Raise the " +
	"memory limit of all members, or let the client read in smaller pages. See docs/sizing.md."}

// checkRefusedResponses reports the last refusal for each server and key. It leaves out those from
// before a restart, which may have raised the limit.
func (all *findings) checkRefusedResponses(entries []journal.Entry) {
	hasRestarted, isReported := map[proto.ServerID]bool{}, map[string]bool{}
	for _, e := range slices.Backward(entries) {
		if e.Kind == journal.Start {
			hasRestarted[e.Server] = true
		}
		subject := fmt.Sprint(e.Server, e.Paths)
		isRefusal := e.Kind == journal.Memory && e.Omitted == 0
		if isRefusal && !hasRestarted[e.Server] && !isReported[subject] {
			isReported[subject] = true
			when := e.Time.UTC().Format(time.RFC3339)
			all.add(tooLittleMemory, "%s, %s: %s", when, serverName(e), e.Text)
		}
	}
}
