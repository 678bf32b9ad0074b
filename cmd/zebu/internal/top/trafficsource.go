package top

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/monitor/traffic"
	"zebu/internal/text/terminal"
	"zebu/proto"
)

// TrafficQuery says which traffic to list.
type TrafficQuery struct {
	Since time.Duration // 0 means only the current rates
	Order traffic.Order
	Limit int // rows of each list
}

// Traffic is who and what is busiest in an ensemble.
type Traffic struct {
	*traffic.Summary
	// Missing says which servers, clients or times the lists leave out, and why.
	Missing []string `json:"missing"`

	caveat string // set if whole servers or their clients are missing
}

// QueryTraffic asks the AdminServers of the members. It fails if they show nothing to this user.
func QueryTraffic(
	ctx context.Context, t *connect.Target, members []connect.Member, q TrafficQuery,
) (*Traffic, error) {
	reports, errs := make([]*traffic.Report, len(members)), make([]error, len(members))
	var group sync.WaitGroup
	for i := range members {
		group.Go(func() { reports[i], errs[i] = getTraffic(ctx, t, &members[i], q.Since) })
	}
	group.Wait()
	missing, isWithheld := []string{}, false
	for i, r := range reports {
		name := members[i].Name()
		if r == nil {
			missing = append(missing, name+": "+errs[i].Error())
			continue
		}
		if !r.Started.IsZero() {
			missing = append(missing, fmt.Sprintf("%s: no data before its startup at %s",
				name, r.Started.Local().Format(time.TimeOnly)))
		}
		for _, text := range r.Withheld {
			missing, isWithheld = append(missing, name+": "+text), true
		}
	}
	if note := noteOnOthers(members); note != "" {
		missing = append(missing, note)
	}
	reports = slices.DeleteFunc(reports, func(r *traffic.Report) bool { return r == nil })
	summary := traffic.Summarize(reports, q.Order, q.Limit)
	if len(reports) == 0 || (isWithheld && len(summary.Addresses) == 0) {
		return nil, &TrafficError{missing}
	}
	result := &Traffic{Summary: summary, Missing: missing}
	if isWithheld || len(reports) < len(members) || noteOnOthers(members) != "" {
		result.caveat = "Partial result: the busiest client may be missing. Each member needs a " +
			"reachable AdminServer, and may need --auth."
	}
	return result, nil
}

// TrafficError says why each server shows no traffic.
type TrafficError struct{ Reasons []string }

// Error implements error.
func (e *TrafficError) Error() string {
	lines := mapAll(e.Reasons, terminal.Line)
	return "no server returned traffic data:\n  " + strings.Join(lines, "\n  ")
}

var errNoRoute = errors.New("it does not measure traffic: it is Apache ZooKeeper or etcd")

func getTraffic(
	ctx context.Context, t *connect.Target, m *connect.Member, since time.Duration,
) (*traffic.Report, error) {
	url := cmp.Or(m.AdminURL(), m.Etcd) // 'zebu etcd' has the route on its client port
	if url == "" {
		return nil, errors.New(m.NoAdmin)
	}
	ctx, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	resp, err := t.Get(ctx, url+traffic.URLPath(since))
	if err != nil {
		return nil, fmt.Errorf("%s: %s", url, connect.FailureReason(err, t.Timeout))
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusNotFound && m.Admin == "" && m.Client != "":
		return nil, errors.New(m.NoAdmin)
	case resp.StatusCode == http.StatusNotFound:
		return nil, errNoRoute
	case resp.StatusCode != http.StatusOK:
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 1000))
		return nil, fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(text)))
	}
	var r traffic.Report
	body := io.LimitReader(resp.Body, traffic.MaxReportSize)
	if err := json.NewDecoder(body).Decode(&r); err != nil {
		return nil, fmt.Errorf("%s: %s", url, connect.FailureReason(err, t.Timeout))
	}
	if r.Server == "" && m.ID != proto.NoServer {
		r.Server = fmt.Sprint(m.ID)
	}
	return &r, nil
}
