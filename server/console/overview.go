package console

import (
	"zebu/internal/monitor/metrics"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// overview is the state of this server and its ensemble. Here and in all other answers, zxids and
// ids are strings, because JavaScript's numbers have only 53 bits. Times are Unix milliseconds.
type overview struct {
	ReadOnly bool        `json:"readOnly"` // the console changes nothing
	Epoch    proto.Epoch `json:"epoch"`
	Counter  int64       `json:"counter"` // the last zxid's counter
	Problems []string    `json:"problems,omitempty"`
	Outage   *outage     `json:"outage,omitempty"`
	Sessions int         `json:"sessions"`
	Members  []member    `json:"members"`
	// Priorities has those of the members, and why a preferred one does not lead.
	Priorities string `json:"priorities,omitempty"`
	// Metrics contains values of the command monitor.
	Metrics  map[string]any `json:"metrics"`
	DiskUsed int64          `json:"diskUsed"`

	// Only users who have signed in get these fields.
	DiskFree     *int64        `json:"diskFree,omitempty"`
	Certificates []certificate `json:"certificates,omitempty"`
}

type certificate struct {
	Link    string `json:"link"`
	Subject string `json:"subject"`
	Expires int64  `json:"expires"`
}

func (c *console) overview(r *request, _ *struct{}) (any, error) {
	report := c.Server.Report()
	members := c.members() // first, because it may wait for other servers
	s, dirs := report.Server(), report.Dirs()
	o := overview{
		ReadOnly: !c.Config.Admin.Restore,
		Epoch:    s.Zxid.Epoch(),
		Counter:  int64(s.Zxid.Counter()),
		Sessions: countSessions(&s),
		Members:  members,
		Metrics:  metricValues(report),
		DiskUsed: dirs.DataSize,
	}
	o.Outage, o.Problems = c.currentOutage(&s)
	if o.Outage != nil {
		o.Outage.Recovery = adviseRecovery(members)
	}
	if e := report.Ensemble(); e != nil {
		o.Priorities = e.Priorities
	}
	if report.Config.DataLogDir != report.Config.DataDir {
		o.DiskUsed += dirs.LogSize
	}
	if r.ids == nil {
		return o, nil
	}
	free := min(vfs.FreeBytes(report.Config.DataDir), vfs.FreeBytes(report.Config.DataLogDir))
	if free >= 0 {
		o.DiskFree = &free
	}
	for _, source := range report.TLS.All() {
		for _, cert := range source.Certificates() {
			o.Certificates = append(o.Certificates,
				certificate{source.Link(), cert.Subject, cert.NotAfter.UnixMilli()})
		}
	}
	return o, nil
}

func metricValues(report *status.Report) map[string]any {
	values := map[string]any{}
	for _, g := range report.Gauges() {
		values[g.Name] = g.Value
	}
	m := report.Metrics
	for _, s := range []*metrics.Summary{
		m.ReadLatency, m.UpdateLatency, m.ElectionTime,
		m.PlanTime, m.LogTime, m.QuorumTime, m.ApplyTime, m.ReplyTime,
	} {
		values["cnt_"+s.Name()], values["sum_"+s.Name()] = s.Count(), s.Sum()
	}
	return values
}
