package admin

import (
	"fmt"
	"net/http"
	"time"

	"zebu/internal/monitor/status"
	"zebu/internal/monitor/traffic"
	"zebu/server/httpaccess"
)

// trafficOf returns the report of a server's traffic.
func trafficOf(node Node, report *status.Report) reportFunc {
	return func(r *http.Request, view httpaccess.View) (any, error) {
		since, err := traffic.ParseSince(r.URL.Query())
		if err != nil {
			return nil, err
		}
		answer := report.Traffic.Report(time.Now(), since)
		if id := node.ID(); id != 0 {
			answer.Server = fmt.Sprint(id)
		}
		answer.Restrict(view.Znodes, view.Keys)
		answer.HideSessions(view.Sessions)
		return answer, nil
	}
}
