package status

import (
	"bufio"
	"encoding/json"

	"zebu/internal/client/roster"
)

// rosterSource is a [Source] that knows the ports of the members.
type rosterSource interface {
	Roster() *roster.Roster
	RosterIsPublic() bool
}

// Roster returns the members and their ports. It has no members if the source does not know them.
func (r *Report) Roster() *roster.Roster {
	if s, ok := r.Source.(rosterSource); ok {
		return s.Roster()
	}
	return &roster.Roster{}
}

// addr writes the roster as JSON. If clients need credentials to read the members, the whitelist
// must allow conf, which shows them too.
func (r *Report) addr(w *bufio.Writer) {
	if s, ok := r.Source.(rosterSource); ok && !r.Allows("conf") && !s.RosterIsPublic() {
		line(w, roster.Word, " is not executed because it is not in the whitelist.")
		return
	}
	_ = json.NewEncoder(w).Encode(r.Roster()) // w keeps the error
}
