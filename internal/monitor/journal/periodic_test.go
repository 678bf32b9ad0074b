package journal

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestEachFloodGetsItsSummary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		j := NewJournal(zap.New(core))
		for want := 1; want <= 3; want++ {
			for range 1000 {
				j.Record(Event{Kind: SlowRequest})
			}
			time.Sleep(summaryDelay + time.Second)
			require.Equal(t, want, logs.FilterMessageSnippet("too many slow-request events").Len(), "summaries")
		}
	})
}
