package traffic

import (
	"fmt"
	"net/url"
	"slices"
	"time"
	"unicode/utf8"

	"zebu/internal/text/userinput"
)

// Path is the AdminServer's route for a [Report].
const Path = "/zebu/traffic"

// MaxReportSize is more than the longest report as JSON.
const MaxReportSize = 64 << 20

// URLPath returns the route and the query for a report that goes back so long.
func URLPath(since time.Duration) string {
	return Path + "?since=" + url.QueryEscape(since.String())
}

// ParseSince returns the time in the query of [URLPath]. It is 0 if there is none.
func ParseSince(query url.Values) (time.Duration, error) {
	if !query.Has("since") {
		return 0, nil
	}
	since, err := userinput.Duration(query.Get("since"))
	if err != nil || since < 0 {
		return 0, fmt.Errorf("since=%q: expected a duration such as 30s or 10m", query.Get("since"))
	}
	return since, nil
}

// Report is the traffic of one server.
type Report struct {
	Server string     `json:"server"` // its id; empty for a standalone server
	Now    Interval   `json:"now"`
	Past   []Interval `json:"past,omitempty"` // periods with traffic, oldest first
	// Started is when the server began to record, if that is within the time that was asked for.
	Started time.Time `json:"started,omitzero"`
	// Withheld says what has been left out for this reader, and why.
	Withheld []string `json:"withheld,omitempty"`
}

// Report returns the current rates, and those of the periods that overlap the last since. Bytes of
// names that are not UTF-8 are written as \xNN. The caller may change the result.
func (r *Recorder) Report(now time.Time, since time.Duration) *Report {
	r.mu.Lock()
	live := append(slices.Clone(r.seconds), r.open)
	period := append(slices.Clone(r.period), r.open)
	past, started := slices.Clone(r.past), r.started
	r.mu.Unlock()

	report := &Report{Now: rates(live, now, time.Second, liveFlows)}
	if since > 0 {
		if now.Sub(started) < min(since, History) {
			report.Started = started
		}
		for _, i := range append(past, pastInterval(period, now)) {
			if len(i.Flows) > 0 && now.Sub(i.Start.Add(Period)) < since {
				report.Past = append(report.Past, Interval{i.Start, slices.Clone(i.Flows)})
			}
		}
	}
	for _, interval := range append([]Interval{report.Now}, report.Past...) {
		for i := range interval.Flows {
			f := &interval.Flows[i]
			f.Name, f.Identity = escapeInvalid(f.Name), escapeInvalid(f.Identity)
		}
	}
	return report
}

func escapeInvalid(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	var b []byte
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if r == utf8.RuneError && size == 1 {
			b = fmt.Appendf(b, `\x%02x`, s[0])
		} else {
			b = append(b, s[:size]...)
		}
		s = s[size:]
	}
	return string(b)
}

// Restrict removes the flows of an API for which the reader has got a refusal.
func (r *Report) Restrict(znodes, keys error) {
	r.remove(ZooKeeper, "ZooKeeper clients and paths", znodes)
	r.remove(Etcd, "etcd clients and keys", keys)
}

// HideSessions removes the ids of sessions, unless refusal is nil.
func (r *Report) HideSessions(refusal error) {
	if refusal == nil {
		return
	}
	for _, interval := range append([]Interval{r.Now}, r.Past...) {
		for i := range interval.Flows {
			interval.Flows[i].Session = 0
		}
	}
}

func (r *Report) remove(api API, what string, refusal error) {
	if refusal == nil {
		return
	}
	removed := false
	isHidden := func(f Flow) bool {
		// A flow of an API that this server does not know is hidden too.
		hidden := f.API == api || (f.API != ZooKeeper && f.API != Etcd)
		removed = removed || hidden
		return hidden
	}
	r.Now.Flows = slices.DeleteFunc(r.Now.Flows, isHidden)
	for i := range r.Past {
		r.Past[i].Flows = slices.DeleteFunc(r.Past[i].Flows, isHidden)
	}
	if removed {
		r.Withheld = append(r.Withheld, what+" are not shown: "+refusal.Error())
	}
}
