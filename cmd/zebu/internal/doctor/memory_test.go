package doctor

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

func TestRefusedResponsesAreReportedUntilARestart(t *testing.T) {
	entry := func(server proto.ServerID, kind journal.Kind, key, text string) journal.Entry {
		event := journal.Event{Kind: kind, Text: text, Paths: []string{key}, Routine: true}
		return journal.Entry{Server: server, Event: event}
	}
	state := healthy(t)
	state.timeline.Entries = []journal.Entry{
		entry(1, journal.Memory, "/a", "earlier"),
		entry(2, journal.Memory, "/b", "before the restart"),
		entry(1, journal.Memory, "/a", "first"),
		entry(2, journal.Start, "", ""),
		entry(2, journal.Memory, "/a", "second"),
		entry(2, journal.Memory, "/c", "third"),
		entry(2, journal.LeaseExpired, "/d", "another kind"),
		{Server: 2, Event: journal.Event{Kind: journal.Memory, Omitted: 3}},
	}
	all := Check(state)
	require.Len(t, all, 1)
	assert.Equal(t, Warning, all[0].Severity)
	assert.Equal(t, []string{
		"0001-01-01T00:00:00Z, server 2: third",
		"0001-01-01T00:00:00Z, server 2: second",
		"0001-01-01T00:00:00Z, server 1: first",
	}, all[0].Details)
}

func TestManyRefusedResponsesAreCounted(t *testing.T) {
	state := healthy(t)
	for i := range maxDetails + 2 {
		event := journal.Event{Kind: journal.Memory, Paths: []string{fmt.Sprint("/", i)}}
		state.timeline.Entries = append(state.timeline.Entries, journal.Entry{Server: 1, Event: event})
	}
	all := Check(state)
	require.Len(t, all, 1)
	assert.Equal(t, 2, all[0].Omitted)
}
