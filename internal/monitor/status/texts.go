package status

import (
	"bufio"
	"cmp"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/internal/text/terminal"
	"zebu/proto"
)

// javaDate is the format in which Java prints a date.
const javaDate = "Mon Jan 02 15:04:05 MST 2006"

// line writes the parts and a newline. If a write fails, w.Flush returns the error.
func line(w *bufio.Writer, parts ...string) {
	for _, p := range parts {
		_, _ = w.WriteString(p)
	}
	_ = w.WriteByte('\n')
}

func writeLine(w *bufio.Writer, format string, args ...any) {
	_, _ = fmt.Fprintf(w, format, args...)
	_ = w.WriteByte('\n')
}

// Float formats a number as ZooKeeper does, with one to four digits after the decimal point.
func Float(f float64) string {
	s := strconv.FormatFloat(math.Round(f*1e4)/1e4, 'f', -1, 64)
	if !strings.Contains(s, ".") {
		s += ".0"
	}
	return s
}

// hexID formats a session id as ZooKeeper does.
func hexID(id proto.SessionID) string { return "0x" + strconv.FormatUint(uint64(id), 16) }

// Millis returns t in milliseconds since 1970, or 0 for the zero time.
func Millis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// ruok says imok even without a leader, as ZooKeeper does, but not if the server is stalled.
func (r *Report) ruok(w *bufio.Writer) {
	if r.Server().Stalled {
		line(w, notServing)
		return
	}
	_, _ = w.WriteString("imok")
}

// writeNotServing writes the answer of a server that does not serve clients. Programs such as Solr
// recognize it only if it is one line. So only srvr, which 'zebu status' shows, adds the reasons.
func (r *Report) writeNotServing(w *bufio.Writer, word string) {
	line(w, notServing)
	if word != "srvr" {
		return
	}
	for _, p := range r.Server().Problems {
		line(w, terminal.Line(p))
	}
}

// zxid is a word of zebu. It gives the last zxid, which srvr omits while the server does not serve.
// A member without a leader adds its report.
func (r *Report) zxid(w *bufio.Writer) { r.position(w, false) }

// rprt is like zxid, but a member always adds its report.
func (r *Report) rprt(w *bufio.Writer) { r.position(w, true) }

func (r *Report) position(w *bufio.Writer, alwaysReports bool) {
	s := r.Server()
	if s.Stalled {
		return
	}
	line(w, "Zxid: ", s.Zxid.String())
	hasLeader := s.Serving && s.Mode != ReadOnly
	if alwaysReports || !hasLeader {
		if remains := r.Source.Roster().Remains; remains != nil {
			line(w, remains.Line())
		}
	}
}

func (r *Report) gtmk(w *bufio.Writer) {
	_, _ = w.WriteString(strconv.FormatInt(r.TraceMask(), 10))
}

func (r *Report) isro(w *bufio.Writer) {
	answer := "rw"
	if s := r.Server(); !s.Serving {
		answer = "null"
	} else if s.Mode == ReadOnly {
		answer = "ro"
	}
	_, _ = w.WriteString(answer)
}

func (r *Report) crst(w *bufio.Writer) {
	r.ResetConns()
	line(w, "Connection stats reset.")
}

func (r *Report) srst(w *bufio.Writer) {
	r.ResetStats()
	line(w, "Server stats reset.")
}

// ResetStats resets the statistics of the server and the metrics, as srst and the AdminServer's
// stat_reset do.
func (r *Report) ResetStats() {
	r.ResetServer()
	r.Metrics.Registry.Reset()
}

func (r *Report) dirs(w *bufio.Writer) {
	d := r.Dirs()
	writeLine(w, "datadir_size: %d", d.DataSize)
	writeLine(w, "logdir_size: %d", d.LogSize)
}

func (r *Report) conf(w *bufio.Writer) {
	c, d := r.Config, r.Dirs()
	writeLine(w, "clientPort=%d", c.ClientPort)
	writeLine(w, "secureClientPort=%d", c.SecureClientPort)
	writeLine(w, "dataDir=%s", c.DataDir)
	writeLine(w, "dataDirSize=%d", d.DataSize)
	writeLine(w, "dataLogDir=%s", c.DataLogDir)
	writeLine(w, "dataLogSize=%d", d.LogSize)
	writeLine(w, "tickTime=%d", c.TickTime)
	writeLine(w, "maxClientCnxns=%d", c.MaxClientCnxns)
	writeLine(w, "minSessionTimeout=%d", c.MinSessionTimeout)
	writeLine(w, "maxSessionTimeout=%d", c.MaxSessionTimeout)
	writeLine(w, "clientPortListenBacklog=%d", c.Backlog)
	writeLine(w, "serverId=%d", c.ServerID)
	if e := r.Ensemble(); e != nil {
		e.conf(w, r.Server().Mode == ReadOnly)
	}
}

func (r *Report) srvr(w *bufio.Writer) { r.summary(w, false) }

func (r *Report) stat(w *bufio.Writer) { r.summary(w, true) }

func (r *Report) summary(w *bufio.Writer, clients bool) {
	s := r.Server()
	line(w, "Zookeeper version: ", r.Version.String())
	if s.Mode == ReadOnly {
		line(w, "READ-ONLY mode; serving only read-only clients")
	}
	if clients {
		line(w, "Clients:")
		for _, c := range r.Conns() {
			writeConn(w, &c, true)
		}
		line(w)
	}
	writeLine(w, "Latency min/avg/max: %d/%s/%d", s.LatencyMin, Float(s.LatencyAvg), s.LatencyMax)
	writeLine(w, "Received: %d", s.Received)
	writeLine(w, "Sent: %d", s.Sent)
	writeLine(w, "Connections: %d", s.Connections)
	writeLine(w, "Outstanding: %d", s.Outstanding)
	writeLine(w, "Zxid: 0x%x", uint64(s.Zxid))
	writeLine(w, "Mode: %s", s.Mode)
	writeLine(w, "Node count: %d", s.NodeCount)
	if e := r.Ensemble(); e != nil && e.Leading != nil {
		p := e.Leading.Proposals
		writeLine(w, "Proposal sizes last/min/max: %d/%d/%d", p.Last, p.Min, p.Max)
	}
	if e := r.Ensemble(); e != nil && e.Priorities != "" {
		writeLine(w, "Priorities: %s", terminal.Line(e.Priorities))
	}
	if len(s.Problems) > 0 {
		writeLine(w, ProblemsLine+": %s", s.problems())
	}
}

func (r *Report) cons(w *bufio.Writer) {
	for _, c := range r.Conns() {
		writeConn(w, &c, false)
	}
	line(w)
}

func writeConn(w *bufio.Writer, c *Conn, brief bool) {
	_, _ = fmt.Fprintf(w, " %s[%x](queued=%d,recved=%d,sent=%d",
		javaAddress(c.Remote), c.InterestOps, c.Queued, c.Received, c.Sent)
	if !brief && c.Session != 0 {
		_, _ = fmt.Fprintf(w, ",sid=%s,lop=%s,est=%d,to=%d",
			hexID(c.Session), OpName(c.LastOp), Millis(c.Established), c.Timeout)
		if c.LastCxid >= 0 {
			_, _ = fmt.Fprintf(w, ",lcxid=0x%x", c.LastCxid)
		}
		_, _ = fmt.Fprintf(w, ",lzxid=0x%x,lresp=%d,llat=%d,minlat=%d,avglat=%d,maxlat=%d",
			uint64(c.LastZxid), Millis(c.LastResponse),
			c.LastLatency, c.MinLatency, c.AvgLatency, c.MaxLatency)
	}
	line(w, ")")
}

// javaAddress formats an address as Java does, with a slash in front.
func javaAddress(a netip.AddrPort) string {
	return "/" + netip.AddrPortFrom(a.Addr().Unmap(), a.Port()).String()
}

// opNames contains the names of operations in the output of cons.
var opNames = map[proto.OpCode]string{
	proto.OpPing:                 "PING",
	proto.OpCreateSession:        "SESS",
	proto.OpMulti:                "MULT",
	proto.OpMultiRead:            "MLTR",
	proto.OpCreate:               "CREA",
	proto.OpCreate2:              "CREA",
	proto.OpCreateContainer:      "CREA",
	proto.OpCreateTTL:            "CREA",
	proto.OpDelete:               "DELE",
	proto.OpDeleteContainer:      "DELE",
	proto.OpSetData:              "SETD",
	proto.OpReconfig:             "RECO",
	proto.OpSetACL:               "SETA",
	proto.OpCloseSession:         "CLOS",
	proto.OpSync:                 "SYNC",
	proto.OpCheck:                "CHEC",
	proto.OpExists:               "EXIS",
	proto.OpGetData:              "GETD",
	proto.OpSetWatches:           "SETW",
	proto.OpSetWatches2:          "STW2",
	proto.OpAddWatch:             "ADDW",
	proto.OpGetACL:               "GETA",
	proto.OpGetChildren:          "GETC",
	proto.OpGetChildren2:         "GETC",
	proto.OpGetAllChildrenNumber: "GETACN",
	proto.OpCheckWatches:         "CHKW",
	proto.OpRemoveWatches:        "REMW",
	proto.OpWhoAmI:               "HOMI",
	proto.OpGetEphemerals:        "GETE",
}

// OpName returns the name of an operation in reports about connections. It has four letters, or six
// for getAllChildrenNumber. It is "NA" if there is no name.
func OpName(op proto.OpCode) string {
	if name, ok := opNames[op.Plain()]; ok {
		return name
	}
	return "NA"
}

func (r *Report) hash(w *bufio.Writer) {
	for _, d := range r.Digests() {
		writeLine(w, "%x: %d", uint64(d.Zxid), int64(d.Digest))
	}
}

func (r *Report) wchs(w *bufio.Writer) {
	s := r.WatchSummary()
	writeLine(w, "%d connections watching %d paths", s.Connections, s.Paths)
	writeLine(w, "Total watches:%d", s.Watches)
}

func (r *Report) wchp(w *bufio.Writer) {
	last, first := "", true
	r.Watches(func(path string, id proto.SessionID) bool {
		if first || path != last {
			line(w, terminal.Line(path))
			last, first = path, false
		}
		line(w, "\t", hexID(id))
		return true
	})
	line(w)
}

func (r *Report) wchc(w *bufio.Writer) {
	by := r.WatchesBySession()
	for _, id := range slices.Sorted(maps.Keys(by)) {
		writePaths(w, id, by[id])
	}
	line(w)
}

// WatchesBySession returns the paths of data watches for each session.
func (r *Report) WatchesBySession() map[proto.SessionID][]string {
	by := map[proto.SessionID][]string{}
	r.Watches(func(path string, id proto.SessionID) bool {
		by[id] = append(by[id], path)
		return true
	})
	return by
}

func writePaths(w *bufio.Writer, id proto.SessionID, paths []string) {
	line(w, hexID(id))
	for _, p := range paths {
		line(w, "\t", terminal.Line(p))
	}
}

// dump writes the sessions by expiry, their ephemeral nodes, and the connections.
func (r *Report) dump(w *bufio.Writer) {
	sessions, ephemerals := r.Sessions(), r.Ephemerals()
	expiry := map[proto.SessionID]time.Time{}
	for _, s := range sessions {
		expiry[s.ID] = s.Expiry
	}
	line(w, "SessionTracker dump:")
	dumpSessions(w, r.Ensemble(), sessions)
	line(w, "ephemeral nodes dump:")
	writeLine(w, "Sessions with Ephemerals (%d):", len(ephemerals))
	for _, id := range slices.Sorted(maps.Keys(ephemerals)) {
		line(w, hexID(id), ":")
		for _, p := range ephemerals[id] {
			line(w, "\t", terminal.Line(p))
		}
	}
	line(w, "Connections dump:")
	var rows []expiryRow
	for _, c := range r.Conns() {
		at := expiry[c.Session]
		// The expiry is unknown if the connection has no session yet, if the session is closing, or
		// if the leader expires it. It is then estimated from the last response.
		if at.IsZero() {
			at = c.Established
			if c.LastResponse.After(at) {
				at = c.LastResponse
			}
			at = at.Add(time.Duration(c.Timeout) * time.Millisecond)
		}
		text := fmt.Sprintf("ip: %s sessionId: 0x%x", javaAddress(c.Remote), uint64(c.Session))
		rows = append(rows, expiryRow{at, text})
	}
	writeByExpiry(w, "Connections", rows)
}

// expiryRow is a line of dump with the time of expiry.
type expiryRow struct {
	at   time.Time
	text string
}

// writeByExpiry writes rows in groups with the same time, the earliest first.
func writeByExpiry(w *bufio.Writer, what string, rows []expiryRow) {
	slices.SortStableFunc(rows, func(a, b expiryRow) int {
		return cmp.Or(a.at.Compare(b.at), cmp.Compare(a.text, b.text))
	})
	var groups [][]expiryRow
	for i, row := range rows {
		if i == 0 || !row.at.Equal(rows[i-1].at) {
			groups = append(groups, nil)
		}
		last := &groups[len(groups)-1]
		*last = append(*last, row)
	}
	writeLine(w, "%s Sets (%d)/(%d):", what, len(groups), len(rows))
	for _, g := range groups {
		writeLine(w, "%d expire at %s:", len(g), g[0].at.Format(javaDate))
		for _, row := range g {
			line(w, "\t", row.text)
		}
	}
}
