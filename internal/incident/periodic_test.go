package incident

import (
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestEachFloodGetsItsSummary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		core, logs := observer.New(zap.InfoLevel)
		j := NewJournal(zap.New(core))
		for want := 1; want <= 3; want++ {
			for range 1000 {
				j.Record(Incident{Kind: SlowRequest})
			}
			time.Sleep(summaryDelay + time.Second)
			if got := logs.FilterMessageSnippet("too many events").Len(); got != want {
				t.Fatalf("got %d summaries, want %d", got, want)
			}
		}
	})
}
