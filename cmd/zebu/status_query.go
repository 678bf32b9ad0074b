package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"text/tabwriter"
	"time"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/proto"
	"zebu/status"
)

// Roles of a server that does not serve clients, in addition to the modes that servers report.
const (
	roleLooking status.Mode = "looking" // running, but not part of a quorum
	roleDown    status.Mode = "down"    // no valid answer
)

// ensembleStatus is the result of 'zebu status'. Scripts read it as JSON, so its names must not
// change.
type ensembleStatus struct {
	Healthy  bool           `json:"healthy"`
	Leader   string         `json:"leader"`   // address of the only leader; "" if there is none
	Problems []string       `json:"problems"` // why it is not healthy
	Warnings []string       `json:"warnings,omitempty"`
	Servers  []serverStatus `json:"servers"`
}

// serverStatus is the status of one server. Values that the server has not reported are nil.
type serverStatus struct {
	Address     string      `json:"address"`
	Role        status.Mode `json:"role"`
	Reason      string      `json:"reason,omitempty"` // why it does not serve clients
	ID          *int64      `json:"id"`
	Epoch       *int64      `json:"epoch"`
	Zxid        *string     `json:"zxid"`
	Lag         *int64      `json:"lag"` // transactions behind the leader
	Connections *int64      `json:"connections"`
	Sessions    *int64      `json:"sessions"`
	Outstanding *int64      `json:"outstanding"` // requests without a response
	Latency     *latency    `json:"latency"`
	Nodes       *int64      `json:"nodes"`
	Version     string      `json:"version,omitempty"` // as the server reports it
	Etcd        *etcdStatus `json:"etcd,omitempty"`    // absent if the server has no etcd API

	Discovery *discoveryStatus `json:"discovery,omitempty"` // absent if discovery is disabled
	TLS       *tlsStatus       `json:"tls,omitempty"`       // absent if no certificate is known

	zxid    proto.Zxid
	warning string // problem that the server reports about itself, or ""

	// The answers to the four-letter words, or nil.
	srvr       *fourletter.Summary
	mntr, conf fourletter.Values
}

// latency is the latency of requests, in milliseconds.
type latency struct {
	Min int64   `json:"min"`
	Avg float64 `json:"avg"`
	Max int64   `json:"max"`
}

// etcdStatus is the status of the etcd key space on a server. Sizes are in bytes.
type etcdStatus struct {
	Revision  int64 `json:"revision"`
	Compacted int64 `json:"compactRevision"` // -1: never
	DBSize    int64 `json:"dbSize"`
	InUse     int64 `json:"dbSizeInUse"`
	Quota     int64 `json:"dbSizeQuota"` // 0: none
	Watchers  int64 `json:"watchers"`    // of this server's clients
	Leases    int64 `json:"leases"`
}

// query says which servers to ask, and how.
type query struct {
	addrs   []string
	dial    client.DialFunc
	timeout time.Duration // for each server
	// single means that addrs has one server, which may be in an ensemble with others.
	single bool
}

// run queries all servers concurrently.
func (q *query) run(ctx context.Context) *ensembleStatus {
	e := &ensembleStatus{Problems: []string{}, Servers: make([]serverStatus, len(q.addrs))}
	var group sync.WaitGroup
	for i, addr := range q.addrs {
		group.Go(func() { e.Servers[i] = q.queryServer(ctx, addr) })
	}
	group.Wait()
	e.findProblems(q.single)
	return e
}

// queryServer first sends srvr, which every server answers, and then the
// commands that may be disabled.
func (q *query) queryServer(ctx context.Context, addr string) serverStatus {
	ctx, cancel := context.WithTimeout(ctx, q.timeout)
	defer cancel()
	s := serverStatus{Address: addr}
	sum, err := querySummary(ctx, s.recordCertificate(q.dial), addr)
	switch {
	case errors.Is(err, fourletter.ErrNotServing):
		s.Role, s.Reason = roleLooking, "it is electing or joining a leader"
		var why *fourletter.NotServingError
		if errors.As(err, &why) {
			s.Reason = why.Reason
		}
		s.queryLastZxid(ctx, q.dial)
		return s
	case err != nil:
		s.Role, s.Reason = roleDown, failureReason(err, q.timeout)
		return s
	}
	s.Role, s.Version, s.zxid, s.warning = sum.Mode, sum.Version, sum.Zxid, sum.Problems
	epoch, zxid := int64(sum.Zxid.Epoch()), sum.Zxid.String()
	s.Epoch, s.Zxid, s.Nodes = &epoch, &zxid, &sum.Nodes
	s.Connections, s.Outstanding = &sum.Connections, &sum.Outstanding
	s.Latency = &latency{sum.LatencyMin, sum.LatencyAvg, sum.LatencyMax}
	s.srvr = &sum
	var more sync.WaitGroup
	more.Go(func() {
		if text, err := fourletter.AskWith(ctx, q.dial, addr, "mntr"); err == nil {
			v := fourletter.ParseMonitor(text)
			if global, ok := v.Int("global_sessions"); ok {
				local, _ := v.Int("local_sessions")
				sessions := global + local
				s.Sessions = &sessions
			}
			s.mntr, s.Etcd, s.Discovery = v, etcdFrom(v), discoveryFrom(v)
			s.TLS = cmp.Or(tlsFrom(v), s.TLS)
		}
	})
	more.Go(func() {
		if text, err := fourletter.AskWith(ctx, q.dial, addr, "conf"); err == nil {
			s.conf = fourletter.ParseConfig(text)
			if id, ok := s.conf.Int("serverId"); ok && s.Role != status.Standalone {
				s.ID = &id
			}
		}
	})
	more.Wait()
	return s
}

// queryLastZxid asks a server that does not serve clients for its last zxid. Only zebu answers.
func (s *serverStatus) queryLastZxid(ctx context.Context, dial client.DialFunc) {
	text, err := fourletter.AskWith(ctx, dial, s.Address, "zxid")
	var z proto.Zxid
	if _, scanErr := fmt.Sscanf(text, "Zxid: 0x%x", (*int64)(&z)); err != nil || scanErr != nil {
		return
	}
	s.zxid, s.Epoch, s.Zxid = z, new(int64(z.Epoch())), new(z.String())
}

// adviseRecovery names the best survivor if no server has a leader.
func (e *ensembleStatus) adviseRecovery() {
	best := &serverStatus{}
	for i := range e.Servers {
		s := &e.Servers[i]
		if s.Role == status.Follower || s.Role == status.Observer {
			return
		}
		if s.zxid > best.zxid {
			best = s
		}
	}
	if best.Role == roleLooking {
		e.problem("%s has the highest zxid. If the majority is lost for good, continue with "+
			"'zebu recover' there; see docs/recovery.md", best.Address)
	}
}

// etcdFrom returns the values of the etcd API from an answer to mntr, or nil if there are none.
func etcdFrom(v fourletter.Values) *etcdStatus {
	var e etcdStatus
	for name, to := range map[string]*int64{
		"etcd_debugging_mvcc_current_revision":    &e.Revision,
		"etcd_debugging_mvcc_compact_revision":    &e.Compacted,
		"etcd_mvcc_db_total_size_in_bytes":        &e.DBSize,
		"etcd_mvcc_db_total_size_in_use_in_bytes": &e.InUse,
		"etcd_server_quota_backend_bytes":         &e.Quota,
		"etcd_debugging_mvcc_watcher_total":       &e.Watchers,
		"etcd_debugging_lease_total":              &e.Leases,
	} {
		var ok bool
		if *to, ok = v.Int(name); !ok {
			return nil
		}
	}
	return &e
}

// querySummary sends srvr to a server.
func querySummary(
	ctx context.Context, dial client.DialFunc, addr string,
) (fourletter.Summary, error) {
	text, err := fourletter.AskWith(ctx, dial, addr, "srvr")
	if err != nil {
		return fourletter.Summary{}, err
	}
	return fourletter.ParseSummary(text)
}

// failureReason returns a short description of why a server did not answer.
func failureReason(err error, limit time.Duration) string {
	var dns *net.DNSError
	var timed net.Error
	switch {
	case errors.As(err, &timed) && timed.Timeout():
		return fmt.Sprintf("no answer within %v", limit)
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	case errors.As(err, &dns) && dns.IsNotFound:
		return "no such host"
	}
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err // without the addresses, which the report shows anyway
	}
	var call *os.SyscallError
	if errors.As(err, &call) {
		err = call.Err
	}
	return err.Error()
}

// findProblems finds the leader, the lag of the other servers, and all problems. If only one server
// of an ensemble was queried, it need not be the leader.
func (e *ensembleStatus) findProblems(single bool) {
	var leaders, standalone []*serverStatus
	for i := range e.Servers {
		s := &e.Servers[i]
		switch s.Role {
		case status.Leader:
			leaders = append(leaders, s)
		case status.Standalone:
			standalone = append(standalone, s)
		case status.ReadOnly:
			e.problem("%s is read-only: it has no quorum", s.Address)
		case roleLooking, roleDown:
			e.problem("%s is %s: %s", s.Address, s.Role, s.Reason)
		}
		if strings.Contains(s.warning, status.KeysDiffer) {
			e.problem("%s: %s", s.Address, s.warning)
			s.warning = ""
		}
	}
	switch {
	case len(leaders) == 1:
		e.Leader = leaders[0].Address
		for i := range e.Servers {
			e.Servers[i].measureLag(leaders[0])
		}
	case len(leaders) > 1:
		e.problem("%d leaders: the servers are in different ensembles, or an old leader has not "+
			"stepped down yet", len(leaders))
	case len(standalone) == 0 && !single:
		e.problem("none of these servers is the leader")
		e.adviseRecovery()
	}
	if len(standalone) > 0 && len(e.Servers) > 1 {
		e.problem("%s is standalone: it is not in an ensemble with the others", standalone[0].Address)
	}
	e.Healthy = len(e.Problems) == 0
	for i := range e.Servers {
		s := &e.Servers[i]
		for _, warning := range []string{s.warning, s.TLS.warning()} {
			if warning != "" {
				e.Warnings = append(e.Warnings, s.Address+": "+warning)
			}
		}
	}
}

func (e *ensembleStatus) problem(format string, args ...any) {
	e.Problems = append(e.Problems, fmt.Sprintf(format, args...))
}

// measureLag sets the lag of s if it serves with this leader.
func (s *serverStatus) measureLag(leader *serverStatus) {
	if s.Role != status.Leader && s.Role != status.Follower && s.Role != status.Observer {
		return
	}
	if lag, ok := fourletter.Lag(s.zxid, leader.zxid); ok {
		s.Lag = &lag
	}
}

func (e *ensembleStatus) err() error {
	if e.Healthy {
		return nil
	}
	return errUnhealthy
}

func (e *ensembleStatus) writeJSON(w io.Writer, indent bool) error {
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	if indent {
		encoder.SetIndent("", "  ")
	}
	return encoder.Encode(e)
}

// writeTable writes a row for each server, then the tables of the etcd API, discovery and TLS, then
// the problems and warnings.
func (e *ensembleStatus) writeTable(b *strings.Builder) {
	tw := tabwriter.NewWriter(b, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, "SERVER\tID\tROLE\tEPOCH\tZXID\tLAG\tCONNS\tSESSIONS\tLATENCY\tNODES\tVERSION")
	for i := range e.Servers {
		s := &e.Servers[i]
		fmt.Fprintf(tw, "%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t%s\n", s.Address, formatOptional(s.ID), s.Role, formatOptional(s.Epoch), formatOptional(s.Zxid),
			formatOptional(s.Lag), formatOptional(s.Connections), formatOptional(s.Sessions), s.Latency, formatOptional(s.Nodes), shortVersion(s.Version))
	}
	tw.Flush() // writes to memory
	e.writeEtcd(b)
	e.writeDiscovery(b)
	e.writeTLS(b)
	if len(e.Problems)+len(e.Warnings) > 0 {
		fmt.Fprintln(b)
	}
	for _, p := range e.Problems {
		fmt.Fprintln(b, p)
	}
	for _, w := range e.Warnings {
		fmt.Fprintln(b, "warning:", w)
	}
}

// writeEtcd writes a row for each server that has reported an etcd API.
func (e *ensembleStatus) writeEtcd(b *strings.Builder) {
	if !slices.ContainsFunc(e.Servers, func(s serverStatus) bool { return s.Etcd != nil }) {
		return
	}
	fmt.Fprintln(b)
	tw := tabwriter.NewWriter(b, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, "ETCD API OF\tREVISION\tCOMPACTED\tDB SIZE\tIN USE\tQUOTA\tWATCHERS\tLEASES")
	for i := range e.Servers {
		s := &e.Servers[i]
		if s.Etcd == nil {
			continue
		}
		compacted, quota := "-", "-"
		if s.Etcd.Compacted >= 0 {
			compacted = fmt.Sprint(s.Etcd.Compacted)
		}
		if s.Etcd.Quota > 0 {
			quota = bytesText(s.Etcd.Quota)
		}
		fmt.Fprintf(tw, "%s\t%d\t%s\t%s\t%s\t%s\t%d\t%d\n", s.Address, s.Etcd.Revision, compacted,
			bytesText(s.Etcd.DBSize), bytesText(s.Etcd.InUse), quota, s.Etcd.Watchers, s.Etcd.Leases)
	}
	tw.Flush() // writes to memory
}

// formatOptional formats a value for the table, with "-" for nil.
func formatOptional[T any](value *T) string {
	if value == nil {
		return "-"
	}
	return fmt.Sprint(*value)
}

func (l *latency) String() string {
	if l == nil {
		return "-"
	}
	return fmt.Sprintf("%d/%s/%d", l.Min, status.Float(l.Avg), l.Max)
}

// shortVersion shortens a version to the release number, such as "3.9.5" for ZooKeeper or "zebu
// 0.1.0".
func shortVersion(version string) string {
	number, _, _ := strings.Cut(version, ",")
	release, build, _ := strings.Cut(number, "-")
	if zebu, ok := strings.CutPrefix(build, "zebu."); ok {
		return "zebu " + zebu
	}
	if release == "" {
		return "-"
	}
	return release
}
