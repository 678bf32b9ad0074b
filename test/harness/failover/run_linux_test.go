package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRetryGivesUpOnARequestThatBlocks(t *testing.T) {
	err := retryFor(10*time.Millisecond, func() error {
		<-t.Context().Done()
		return nil
	})
	assert.ErrorIs(t, err, errNoAnswer)
}

func TestJudgeWrites(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(100+seconds, 0) }
	figures := map[Figure]float64{}
	judgeWrites([]*write{
		{at(0), at(2)},
		{at(1), time.Time{}}, // unanswered
		{at(1), at(7)},       // after the timeout
		{at(2), at(3)},
		{at(3), at(7)}, // after the window
	}, at(3), figures)
	assert.Equal(t, map[Figure]float64{FailedShare: 50, Slowest: 2}, figures)
}
