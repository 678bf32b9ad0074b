package clients

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/proto"
)

var (
	newSession = (&proto.ConnectRequest{}).Append(nil)
	oldSession = (&proto.ConnectRequest{SessionID: 1}).Append(nil)
)

// throttleConfig returns the default settings with the given number of tokens. One token is added
// per second.
func throttleConfig(tokens int) conf.Throttle {
	return conf.Throttle{
		ConnTokens:       tokens,
		ConnFillTime:     time.Second,
		ConnFillCount:    1,
		ConnFreezeTime:   -1,
		ConnDropIncrease: 0.02,
		ConnDropDecrease: 0.002,
		ConnGlobalWeight: 3,
		ConnRenewWeight:  2,
		ConnLocalWeight:  1,
	}
}

// countAccepted returns how many of 100 connections are accepted at a time.
func countAccepted(t *connThrottle, request []byte, at time.Time) (n int) {
	for range 100 {
		if t.accept(request, at) {
			n++
		}
	}
	return n
}

func TestConnectionThrottle(t *testing.T) {
	weights := func(global, renew, local int) func(*conf.Throttle) {
		return func(c *conf.Throttle) {
			c.ConnWeighted, c.ConnGlobalWeight, c.ConnRenewWeight, c.ConnLocalWeight = true, global, renew, local
		}
	}
	for name, tt := range map[string]struct {
		tokens       int
		change       func(*conf.Throttle)
		local        bool
		request      []byte
		first, later int // accepted immediately, and two seconds later
	}{
		"off":                        {tokens: 0, request: newSession, first: 100, later: 100},
		"no weights":                 {tokens: 7, request: newSession, first: 7, later: 2},
		"no weights, old session":    {tokens: 7, request: oldSession, first: 7, later: 2},
		"one token":                  {tokens: 1, change: weights(3, 2, 1), request: newSession, first: 1, later: 1},
		"two tokens":                 {tokens: 2, change: weights(3, 2, 1), request: newSession, first: 2, later: 2},
		"global sessions":            {tokens: 10, change: weights(3, 2, 1), request: newSession, first: 10, later: 2},
		"old sessions":               {tokens: 10, change: weights(3, 2, 1), request: oldSession, first: 15, later: 3},
		"local sessions":             {tokens: 10, change: weights(3, 2, 1), local: true, request: newSession, first: 30, later: 6},
		"old local sessions":         {tokens: 10, change: weights(3, 2, 1), local: true, request: oldSession, first: 15, later: 3},
		"invalid weights":            {tokens: 10, change: weights(0, -1, 0), request: oldSession, first: 15, later: 3},
		"local is the least weight":  {tokens: 10, change: weights(1, 1, 5), request: oldSession, first: 10, later: 2},
		"local is the least, global": {tokens: 10, change: weights(1, 1, 5), request: newSession, first: 10, later: 2},
		"more at a time":             {tokens: 10, change: func(c *conf.Throttle) { c.ConnFillCount = 4 }, request: newSession, first: 10, later: 8},
		"no more than the tokens":    {tokens: 10, change: func(c *conf.Throttle) { c.ConnFillCount = 6 }, request: newSession, first: 10, later: 10},
		"tokens never come back":     {tokens: 10, change: func(c *conf.Throttle) { c.ConnFillTime = time.Hour }, request: newSession, first: 10, later: 0},
	} {
		cfg := throttleConfig(tt.tokens)
		if tt.change != nil {
			tt.change(&cfg)
		}
		start := time.Now()
		th := newConnThrottle(cfg, tt.local, metrics.New(), start)
		assert.Equal(t, tt.first, countAccepted(th, tt.request, start),
			"%s: admitted at first", name)
		assert.Equal(t, tt.later, countAccepted(th, tt.request, start.Add(2*time.Second)),
			"%s: admitted two seconds later", name)
	}
}

// TestConnectionThrottleDropsAtRandom checks when the probability of a refusal changes.
func TestConnectionThrottleDropsAtRandom(t *testing.T) {
	for _, tt := range []struct {
		ratio        float64
		tokens       int // remaining ones of ten
		before, want float64
	}{
		{0, 0, 0, 0.25},
		{0, 0, 0.9, 1},
		{0, 1, 0.5, 0.5},
		{0, 9, 0.5, 0.5}, // it decreases only if no token is missing
		{0, 10, 0.5, 0.375},
		{0, 10, 0.1, 0},
		{0.2, 7, 0.5, 0.5},
		{0.2, 8, 0.5, 0.375}, // or at most as many as the ratio allows
		{1, 1, 0.5, 0.375},
	} {
		cfg := throttleConfig(10)
		cfg.ConnFillTime, cfg.ConnFreezeTime = time.Hour, time.Second
		cfg.ConnDropIncrease, cfg.ConnDropDecrease, cfg.ConnDecreaseRatio = 0.25, 0.125, tt.ratio
		start := time.Now()
		th := newConnThrottle(cfg, false, metrics.New(), start)
		th.tokens, th.dropChance = tt.tokens, tt.before
		th.accept(newSession, start.Add(time.Second))
		if got := th.chance(); got != tt.before {
			t.Errorf("%+v: %v within the freeze time", tt, got)
		}
		th.tokens = tt.tokens
		th.accept(newSession, start.Add(1001*time.Millisecond))
		assert.Equal(t, tt.want, th.chance(), "%+v", tt)
		th.tokens = tt.tokens
		th.accept(newSession, start.Add(2*time.Second))
		if got := th.chance(); got != tt.want {
			t.Errorf("%+v: got %v within the next freeze time, want no change", tt, got)
		}
	}

	cfg := throttleConfig(10)
	cfg.ConnFreezeTime = time.Hour
	th := newConnThrottle(cfg, false, metrics.New(), time.Now())
	th.dropChance = 1
	n := countAccepted(th, newSession, time.Now())
	assert.Zero(t, n)
	assert.Equal(t, 10, th.tokens)
}
