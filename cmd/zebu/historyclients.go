package main

import (
	"context"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/timeline"
	"zebu/internal/monitor/journal"
	"zebu/storage/dump"
)

// clientSources returns where 'zebu history' finds the clients of sessions: in the events of its
// directory, and then in those of the members. It asks the members that the user has named, or else
// those of the server that runs in the directory.
func (f *historyFlags) clientSources(cmd *cobra.Command) ([]dump.ClientSource, error) {
	dir := f.job.Dir
	sources := []dump.ClientSource{func(ctx context.Context) ([]journal.Entry, []string) {
		found, _ := timeline.Writers(ctx, []timeline.Source{timeline.Dir(dir)})
		return found, nil // backups have no events
	}}
	var servers []string
	if !namesServer(cmd) {
		member := timeline.RunningMember(dir)
		if member == "" {
			return sources, nil
		}
		servers = []string{member}
	}
	t, err := f.servers.target(cmd, servers)
	if err != nil {
		return nil, err
	}
	return append(sources, func(ctx context.Context) ([]journal.Entry, []string) {
		return timeline.Writers(ctx, timeline.Members(t, t.Find(ctx)))
	}), nil
}
