package journal

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSummaryShowsOrders(t *testing.T) {
	limited := Entry{1, Event{Kind: Order, Text: "ann limited address 10.0.0.7"}}
	ended := Entry{1, Event{Kind: Order, Text: "ann requested termination of session 0x1"}}
	expired := Entry{1, Event{Kind: SessionExpired}}
	assert.Equal(t, ended.Text, summarize([]Entry{ended}))
	assert.Equal(t, ended.Text+"; 1 session expired", summarize([]Entry{ended, expired}))
	assert.Equal(t, "2 admin actions", summarize([]Entry{limited, ended}))
}
