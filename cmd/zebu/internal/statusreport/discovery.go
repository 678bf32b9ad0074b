package statusreport

import (
	"zebu/internal/client/fourletter"
	"zebu/internal/text/ui"
)

// discoveryStatus is the status of discovery on a server.
type discoveryStatus struct {
	Services  int64 `json:"services"`
	Instances int64 `json:"instances"`
	Invalid   int64 `json:"invalid"` // registrations that cannot be read
	Questions int64 `json:"dnsQuestions"`
	Requests  int64 `json:"httpRequests"`
	Waiting   int64 `json:"waiting"` // HTTP requests that wait for a change
}

// discoveryFrom returns the values of discovery from an answer to mntr, or nil if there are none.
func discoveryFrom(v fourletter.Values) *discoveryStatus {
	var d discoveryStatus
	complete := readInts(v, map[string]*int64{
		"discovery_services":      &d.Services,
		"discovery_instances":     &d.Instances,
		"discovery_invalid":       &d.Invalid,
		"discovery_dns_questions": &d.Questions,
		"discovery_http_requests": &d.Requests,
		"discovery_waiting":       &d.Waiting,
	})
	if !complete {
		return nil
	}
	return &d
}

// discoveryTable has a row for each server that answers queries about services.
func (r *Report) discoveryTable() *ui.Table {
	table := ui.NewTable("DISCOVERY OF", "SERVICES", "INSTANCES", "INVALID", "DNS QUESTIONS",
		"HTTP REQUESTS", "WAITING")
	for i := range r.Servers {
		if d := r.Servers[i].Discovery; d != nil {
			table.Add(r.Servers[i].Address, d.Services, d.Instances, d.Invalid, d.Questions,
				d.Requests, d.Waiting)
		}
	}
	return table
}
