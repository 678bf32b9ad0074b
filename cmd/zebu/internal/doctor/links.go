package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"zebu/internal/monitor/journal"
)

// maxDrops is how often a member may lose its link to one leader within an hour.
const maxDrops = 2

var unstableLink = rule{Warning, "links", "Its clients' requests fail or wait each time. Check " +
	"the MTU and the firewalls between the two servers, and the follower's disk and pauses. See " +
	"docs/troubleshooting.md#network-faults-between-members."}

// checkDrops finds followers that are dropped repeatedly. It uses the events of both sides, because
// the same fault can keep those of one side from arriving here.
func (all *findings) checkDrops(entries []journal.Entry) {
	series := map[string][]string{} // the texts of the events, by what has happened
	for _, e := range entries {
		what, server, epoch := "", journal.ServerName(e.Server), e.Facts["epoch"]
		switch {
		case !e.IsProblem() || time.Since(e.Time) > time.Hour:
			continue
		case e.Kind == journal.Link && e.Facts["peer"] != "" && e.Millis > 0: // it was silent
			what = fmt.Sprintf("server %s dropped server %s", server, e.Facts["peer"])
		case strings.Contains(e.Text, "this server observes"):
			continue // an observer also rejoins whenever its master restarts
		case e.Kind == journal.Election && epoch != "":
			what = fmt.Sprintf("server %s joined leader %s in epoch %s",
				server, e.Facts["leader"], epoch)
		default:
			continue
		}
		series[what] = append(series[what], e.Text)
	}
	for _, what := range slices.Sorted(maps.Keys(series)) {
		if texts := series[what]; len(texts) > maxDrops {
			all.add(unstableLink, "%d times within an hour, %s; the last time: %s",
				len(texts), what, texts[len(texts)-1])
		}
	}
}
