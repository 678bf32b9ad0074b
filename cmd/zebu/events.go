package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/timeline"
	"zebu/internal/monitor/journal"
	"zebu/storage/timetravel"
)

const eventsHelp = `Print a merged timeline of events on all members, with their causes: expired
sessions and leases, elections, lost connections, slow requests and disks, stalls,
clients that hit limits, request floods, reconfigurations, startups and shutdowns.
--summary prints one line per incident.

The command queries a local server through its socket, and remote servers through
their AdminServers or 'zebu etcd' client URLs. It works without a quorum, and lists
the members that it could not query. --dir reads the events from a data directory
instead, such as that of a member that is down. See docs/incidents.md.

` + serversHelp + `

Exit codes: 0 at least one server responded, 1 none responded, 2 invalid command
line.`

type eventsFlags struct {
	servers         serverFlags
	output          outputFlag
	times           timeFlags
	kinds, sessions []string
	dirs            []string
	limit           int
	summary         bool
	search          string
}

func newEventsCommand() *cobra.Command {
	var f eventsFlags
	cmd := &cobra.Command{
		Use:   "events [SERVER...]",
		Short: "Show a timeline of session expiries, elections and slow requests",
		Long:  eventsHelp,
		Example: `  zebu events --server zk1 --since 1d --summary
  zebu events --server zk1 --since 1h --search /app/locks
  zebu events --server zk1 --session 0x100004f2a3b0001
  zebu events --server http://etcd1:2379 --kind election,slow-disk -o json`,
		Args: anyServers,
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query()
			if err != nil {
				return usage(cmd, err)
			}
			return f.run(cmd, args, q)
		},
	}
	flags := cmd.Flags()
	flags.StringSliceVar(&f.kinds, "kind", nil, "print only these `KINDS`: "+kindNames())
	flags.StringSliceVar(&f.sessions, "session", nil,
		"print only the events of the session or etcd lease with this `ID`")
	flags.IntVar(&f.limit, "limit", 50, "print only the latest `N` of each kind; 0 prints all")
	flags.StringArrayVar(&f.dirs, "dir", nil, "read the data directory `DIR`; repeatable")
	flags.BoolVar(&f.summary, "summary", false, "print one line per incident")
	flags.StringVar(&f.search, "search", "",
		"print only events that contain `TEXT` (case-insensitive)")
	f.times.add(cmd)
	f.output.add(cmd, "text", "")
	f.servers.add(cmd, 5*time.Second)
	return cmd
}

func kindNames() string {
	var names []string
	for _, k := range journal.Kinds() {
		names = append(names, string(k))
	}
	return strings.Join(names, ", ")
}

func (f *eventsFlags) query() (q journal.Query, err error) {
	var times timetravel.Selection
	if err := f.times.parse(&times); err != nil {
		return q, err
	}
	q.Since, q.Until = times.Since, times.Until
	for _, name := range f.kinds {
		if !slices.Contains(journal.Kinds(), journal.Kind(name)) {
			return q, fmt.Errorf("--kind %q: expected one of %s", name, kindNames())
		}
		q.Kinds = append(q.Kinds, journal.Kind(name))
	}
	if q.Sessions, err = journal.ParseSessions(f.sessions); err != nil {
		return q, fmt.Errorf("--%w", err)
	}
	if f.limit < 0 {
		return q, fmt.Errorf("--limit %d: expected 0 or more", f.limit)
	}
	return q, f.output.check()
}

func (f *eventsFlags) run(cmd *cobra.Command, args []string, q journal.Query) error {
	var sources []timeline.Source
	namesServer := len(args) > 0 || cmd.Flags().Changed("server") || cmd.Flags().Changed("config")
	if namesServer || len(f.dirs) == 0 {
		t, err := f.servers.target(cmd, args)
		if err != nil {
			return err
		}
		sources = timeline.Members(t, t.Find(cmd.Context()))
	}
	for _, dir := range f.dirs {
		sources = append(sources, timeline.Dir(dir))
	}
	kinds := q.Kinds
	if f.summary {
		q.Kinds = nil // the cause of an incident can be an event of another kind
	}
	t := timeline.Collect(cmd.Context(), sources, q)
	write, writeJSON := t.WriteText, t.WriteJSON
	if f.summary {
		summary := t.Summarize(f.search, f.limit, kinds...)
		write, writeJSON = summary.WriteText, summary.WriteJSON
	} else {
		t.Search(f.search)
		t.KeepLatest(f.limit)
	}
	if f.output.json() {
		write = writeJSON
	}
	if err := write(cmd.OutOrStdout()); err != nil {
		return err
	}
	return t.Err()
}
