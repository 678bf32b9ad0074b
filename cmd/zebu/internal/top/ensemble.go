package top

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/gdamore/tcell/v2"

	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/status"
)

// Sample is the state of the servers at one time.
type Sample struct {
	Time     time.Time
	Servers  []Server
	Problems []string
	// NoteOnOthers says that the other members are unknown, and why. It is "" if they are known.
	NoteOnOthers string
}

// Server is the state of a server. The strings are ready to be shown.
type Server struct {
	Address, Lag, Version string
	Role                  status.Mode
	Summary               *fourletter.Summary // nil if it does not serve clients
	Monitor, Config       fourletter.Values   // nil if mntr or conf is not allowed
}

const (
	historyLength = 400 // values of a graph
	labelWidth    = 30  // columns to the left of the graphs
)

// series is a graph. value computes a point from two consecutive states of a server.
type series struct {
	name, unit string
	value      func(a, b *Server, seconds float64) float64
}

var allSeries = []series{
	{"requests", "/s", func(a, b *Server, seconds float64) float64 {
		return float64(b.Summary.Received-a.Summary.Received) / seconds
	}},
	{"all writes", "/s", func(a, b *Server, seconds float64) float64 {
		if a.Summary.Zxid.Epoch() != b.Summary.Zxid.Epoch() {
			return math.NaN()
		}
		return float64(b.Summary.Zxid-a.Summary.Zxid) / seconds
	}},
	mean("read latency", "ms", "readlatency"),
	mean("write latency", "ms", "updatelatency"),
	mean("fsync", "ms", "fsynctime"),
	mean("stage plan", "µs", "zebu_write_stage_plan_us"),
	mean("stage log", "µs", "zebu_write_stage_log_us"),
	mean("stage quorum", "µs", "zebu_write_stage_quorum_us"),
	mean("stage apply", "µs", "zebu_write_stage_apply_us"),
	mean("stage reply", "µs", "zebu_write_stage_reply_us"),
}

// mean returns the series of the means of a summary in mntr.
func mean(name, unit, metric string) series {
	return series{name, unit, func(a, b *Server, _ float64) float64 {
		growth := func(key string) float64 {
			before, known := a.Monitor.Int(key)
			after, _ := b.Monitor.Int(key)
			if !known || after < before {
				return math.NaN()
			}
			return float64(after - before)
		}
		return growth("sum_"+metric) / growth("cnt_"+metric)
	}}
}

type ensembleView struct {
	last     Sample
	history  map[seriesKey][]float64 // a series begins with its first known value
	selected cursor
	traffic  *trafficView
}

type seriesKey struct{ address, name string }

func (v *ensembleView) add(s Sample) {
	if v.history == nil {
		v.history = map[seriesKey][]float64{}
	}
	for i := range v.last.Servers {
		a, b := &v.last.Servers[i], &s.Servers[i]
		for _, series := range allSeries {
			value := math.NaN()
			if a.Summary != nil && b.Summary != nil {
				value = series.value(a, b, s.Time.Sub(v.last.Time).Seconds())
			}
			if value < 0 || math.IsInf(value, 0) { // after a restart or srst
				value = math.NaN()
			}
			key := seriesKey{b.Address, series.name}
			if v.history[key] != nil || !math.IsNaN(value) {
				v.history[key] = tail(append(v.history[key], value), historyLength)
			}
		}
	}
	v.last = s
}

func tail[T any](s []T, n int) []T { return s[max(0, len(s)-max(0, n)):] }

func (*ensembleView) start(*tasks) {}

func (*ensembleView) help() string { return "↑↓ server" }

func (v *ensembleView) handleKey(e *tcell.EventKey) bool {
	return v.selected.move(e, len(v.last.Servers))
}

func (v *ensembleView) render(c *canvas) {
	if len(v.last.Servers) == 0 {
		text := "Waiting for the servers…"
		if !v.last.Time.IsZero() {
			text = "No server has a ZooKeeper client port."
		}
		c.line(dim, text)
		if v.last.NoteOnOthers != "" {
			c.line(bad, v.last.NoteOnOthers)
		}
		c.y++
		v.traffic.renderBusiest(c)
		return
	}
	var rows []row
	for i := range v.last.Servers {
		rows = append(rows, v.row(&v.last.Servers[i]))
	}
	c.table([]string{"SERVER", "ROLE", "ZXID", "LAG", "REQ/S", "CONNS", "ZNODES", "VERSION"},
		rows, int(v.selected))
	for _, p := range v.last.Problems {
		c.line(bad, p)
	}
	c.y++
	v.traffic.renderBusiest(c)
	s := &v.last.Servers[v.selected]
	renderDetails(c, s)
	c.y++
	v.renderGraphs(c, s.Address)
}

func (v *ensembleView) row(s *Server) row {
	r := row{plain, []string{s.Address, string(s.Role)}}
	if s.Summary == nil {
		r.style = bad
		return r
	}
	if s.Role == status.Leader {
		r.style = good
	}
	r.cells = append(r.cells, s.Summary.Zxid.String(), s.Lag,
		latest(v.history[seriesKey{s.Address, "requests"}]),
		humanize.Comma(s.Summary.Connections), humanize.Comma(s.Summary.Nodes), s.Version)
	return r
}

func renderDetails(c *canvas, s *Server) {
	x := c.put(0, bold, "Only "+s.Address) + 2
	size := func(key string) string {
		if n, ok := s.Config.Int(key); ok {
			return humanize.IBytes(uint64(n))
		}
		return ""
	}
	details := [][2]string{
		{"sessions", s.Monitor["global_sessions"]}, {"ephemerals", s.Monitor["ephemerals_count"]},
		{"watches", s.Monitor["watch_count"]}, {"elections", s.Monitor["cnt_election_time"]},
		{"dataDir", size("dataDirSize")}, {"dataLogDir", size("dataLogSize")},
		{"etcd revision", s.Monitor["etcd_debugging_mvcc_current_revision"]},
		{"days until a certificate expires", s.Monitor["tls_expires_in_days"]},
	}
	for _, f := range details {
		if f[1] == "" {
			continue
		}
		if x+len(f[0])+len(f[1]) >= c.width {
			x, c.y = 0, c.y+1
		}
		x = c.put(c.put(x, dim, f[0])+1, plain, f[1]) + 2
	}
	c.y++
	if s.Summary != nil && s.Monitor == nil {
		c.line(dim, "For latencies and sessions, add mntr to the server's 4lw.commands.whitelist.")
	}
}

func (v *ensembleView) renderGraphs(c *canvas, address string) {
	var shown []series
	for _, s := range allSeries {
		if v.history[seriesKey{address, s.name}] != nil {
			shown = append(shown, s)
		}
	}
	height := max(1, min(4, c.freeLines()/cmp.Or(len(shown), 1)))
	for _, s := range shown {
		all := v.history[seriesKey{address, s.name}]
		values, top := tail(all, c.width-labelWidth-len(" max 1,000,000")), 0.0
		for _, value := range values {
			if value > top {
				top = value
			}
		}
		c.graph(labelWidth, height, values, 1.15*max(1, top)) // leaves a gap between graphs
		c.y--
		c.put(labelWidth+len(values), dim, " max "+number(top))
		c.line(plain, fmt.Sprintf("%-14s %10s %s", s.name, latest(all), s.unit))
	}
}

func latest(values []float64) string {
	if len(values) == 0 {
		return "-"
	}
	return number(values[len(values)-1])
}

func number(v float64) string {
	switch {
	case math.IsNaN(v):
		return "-"
	case v < 10:
		return strconv.FormatFloat(v, 'f', 1, 64)
	}
	return humanize.Comma(int64(math.Round(v)))
}
