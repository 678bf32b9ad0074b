package status

import (
	"bufio"
	"encoding/json"
	"strings"
	"time"

	"zebu/internal/monitor/memberinfo"
)

// Roster returns the members and their ports.
func (r *Report) Roster() *memberinfo.Roster {
	members := r.Source.Roster()
	if self := members.Member(members.Self); self != nil && self.Client+self.SecureClient == "" {
		members.Summary = r.summaryText()
	}
	return members
}

// summaryText returns the answer to srvr.
func (r *Report) summaryText() string {
	var text strings.Builder
	w := bufio.NewWriter(&text)
	if r.Server().Serving {
		r.srvr(w)
	} else {
		r.writeNotServing(w, "srvr")
	}
	_ = w.Flush() // it writes to memory
	return text.String()
}

// addr writes the roster as JSON. If clients need credentials to read the members, the whitelist
// must allow conf, which shows them too.
func (r *Report) addr(w *bufio.Writer) {
	if !r.Allows("conf") && !r.RosterIsPublic() {
		line(w, memberinfo.Word, " is not executed because it is not in the whitelist.")
		return
	}
	members := r.Roster()
	members.Time = time.Now().UnixMilli()
	_ = json.NewEncoder(w).Encode(members) // w keeps the error
}
