package admin

import (
	"fmt"
	"net/http"
	"time"

	"zebu/internal/monitor/status"
	"zebu/internal/monitor/traffic"
	"zebu/server/httpaccess"
	"zebu/server/internal/optional"
)

// trafficOf returns the report of a server's traffic.
func trafficOf(report *status.Report) reportFunc {
	return func(r *http.Request, view httpaccess.View) (any, error) {
		since, err := traffic.ParseSince(r.URL.Query())
		if err != nil {
			return nil, err
		}
		answer := report.Traffic.Report(time.Now(), since)
		if source, ok := report.Source.(optional.IncidentSource); ok && source.ID() != 0 {
			answer.Server = fmt.Sprint(source.ID())
		}
		answer.Restrict(view.Znodes, view.Keys)
		answer.HideSessions(view.Sessions)
		return answer, nil
	}
}
