package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/cmd/zebu/internal/timeline"
)

func TestUnseenEventsAreReported(t *testing.T) {
	for version, want := range map[string]int{"zebu 0.1.0": 2, "3.9.5": 0} {
		state := &State{Servers: []*Server{{Version: version}}}
		state.timeline.Missing = []timeline.Missing{{Name: "server 2", Reason: "no AdminServer"}}
		state.timeline.Notes = []string{"server 1 withholds events"}
		var all findings
		all.checkTimelineGaps(state)
		got := 0
		for _, f := range all {
			got += len(f.Details)
		}
		assert.Equal(t, want, got, "%s: %+v", version, all)
	}
}
