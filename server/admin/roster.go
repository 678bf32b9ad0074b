package admin

import (
	"encoding/json"
	"net/http"
	"time"

	"zebu/internal/monitor/memberinfo"
	"zebu/server/httpaccess"
)

// addRoster serves the members and their ports, unless the commands have that path. The path is
// fixed, because the answer tells commands admin.commandURL.
func addRoster(mux *http.ServeMux, o Options) {
	if o.CommandURL == memberinfo.Path {
		return
	}
	mux.HandleFunc("GET "+memberinfo.Path, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(answerTimeout))
		if err := o.Guard.Admit(r.Context(), httpaccess.Reports, newVisit(r, "")); err != nil {
			refused := refusalReply(err)
			http.Error(w, refused.err, refused.code)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(o.Report.Roster()) // the client has gone
	})
}
