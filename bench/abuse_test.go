package main

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	poll "zebu/test/harness/wait"
)

func TestQuietClientCountsEachRequestOfAStall(t *testing.T) {
	stalled := func() error {
		<-t.Context().Done()
		return nil
	}
	c := &quietClient{read: stalled, write: stalled}
	res := measureQuiet(t.Context(), c, 10*quietInterval, quietInterval)
	assert.Positive(t, res.failed, "failed requests")
	assert.EqualValues(t, res.latency.Count(), res.failed, "failed requests")
}

func TestFloodGoesOnWithNewSessions(t *testing.T) {
	addr := startEcho(t)
	f := flood{depth: 8, perSession: 20, request: setsOf(dataSize)}
	ctx, cancel := context.WithCancel(t.Context())
	var answered atomic.Int64
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.run(ctx, addr, &answered)
	}()
	poll.Until(t, "three sessions", func() bool { return answered.Load() > 40 })
	cancel()
	<-done
}

func TestSlowestFsync(t *testing.T) {
	calls := 0
	slowest, err := slowestFsync(t.Context(), t.TempDir(), func() { calls++ })
	assert.NoError(t, err)
	assert.Positive(t, slowest)
	assert.Equal(t, 1, calls)

	_, err = slowestFsync(t.Context(), filepath.Join(t.TempDir(), "missing"), func() {})
	assert.ErrorIs(t, err, os.ErrNotExist)
}

func TestAbuseRow(t *testing.T) {
	row := abuseRow{flood: floods[5], system: "zebu", rate: 1234, left: 2}
	row.fsync = 3 * time.Millisecond
	row.quiet.keptSession = true
	row.quiet.latency.Record(12 * time.Millisecond)
	const want = "| Large values | zebu | 12 | 12 | 0 | **lost** | kept | " +
		"**yes** (2) | 1,230 | 3 |\n"
	assert.Equal(t, want, row.String())
}
