package doctor

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/incident"
	"zebu/proto"
)

func TestRefusedResponsesAreReportedUntilARestart(t *testing.T) {
	entry := func(server proto.ServerID, kind incident.Kind, key, text string) incident.Entry {
		event := incident.Event{Kind: kind, Text: text, Paths: []string{key}, Routine: true}
		return incident.Entry{Server: server, Event: event}
	}
	state := healthy(t)
	state.timeline.Entries = []incident.Entry{
		entry(1, incident.Memory, "/a", "earlier"),
		entry(2, incident.Memory, "/b", "before the restart"),
		entry(1, incident.Memory, "/a", "first"),
		entry(2, incident.Start, "", ""),
		entry(2, incident.Memory, "/a", "second"),
		entry(2, incident.Memory, "/c", "third"),
		entry(2, incident.LeaseExpired, "/d", "another kind"),
		{Server: 2, Event: incident.Event{Kind: incident.Memory, Omitted: 3}},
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
		event := incident.Event{Kind: incident.Memory, Paths: []string{fmt.Sprint("/", i)}}
		state.timeline.Entries = append(state.timeline.Entries, incident.Entry{Server: 1, Event: event})
	}
	all := Check(state)
	require.Len(t, all, 1)
	assert.Equal(t, 2, all[0].Omitted)
}
