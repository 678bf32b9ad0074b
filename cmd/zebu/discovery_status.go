package main

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"zebu/internal/client/fourletter"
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
	for name, to := range map[string]*int64{
		"discovery_services": &d.Services, "discovery_instances": &d.Instances, "discovery_invalid": &d.Invalid,
		"discovery_dns_questions": &d.Questions, "discovery_http_requests": &d.Requests, "discovery_waiting": &d.Waiting,
	} {
		var ok bool
		if *to, ok = v.Int(name); !ok {
			return nil
		}
	}
	return &d
}

// writeDiscovery writes a row for each server that answers queries about services.
func (e *ensembleStatus) writeDiscovery(b *strings.Builder) {
	if !slices.ContainsFunc(e.Servers, func(s serverStatus) bool { return s.Discovery != nil }) {
		return
	}
	fmt.Fprintln(b)
	tw := tabwriter.NewWriter(b, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, "DISCOVERY OF\tSERVICES\tINSTANCES\tINVALID\tDNS QUESTIONS\tHTTP REQUESTS\tWAITING")
	for i := range e.Servers {
		if d := e.Servers[i].Discovery; d != nil {
			fmt.Fprintf(tw, "%s\t%d\t%d\t%d\t%d\t%d\t%d\n", e.Servers[i].Address, d.Services, d.Instances, d.Invalid, d.Questions, d.Requests, d.Waiting)
		}
	}
	tw.Flush() // writes to memory
}
