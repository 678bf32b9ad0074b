package clients

import (
	"cmp"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/proto"
)

// connThrottle limits the rate of new connections, like ZooKeeper's BlueThrottle.
//
// Each connection takes tokens, which are added again over time. If there are too few, connections
// are refused. With a freeze time, connections are also refused at random (the BLUE algorithm). The
// probability increases while there are no tokens, and decreases while almost all are available.
type connThrottle struct {
	cfg           conf.Throttle
	localSessions bool
	metrics       *metrics.Server

	mu         sync.Mutex
	tokens     int
	lastFill   time.Time
	dropChance float64
	adjustedAt time.Time
}

// newConnThrottle returns a throttle with all its tokens. localSessions means that new sessions are
// local ones, which have a different weight.
func newConnThrottle(
	cfg conf.Throttle, localSessions bool, met *metrics.Server, now time.Time,
) *connThrottle {
	weight := func(n, otherwise int) int { return cmp.Or(max(n, 0), otherwise) }
	cfg.ConnLocalWeight = weight(cfg.ConnLocalWeight, 1)
	cfg.ConnGlobalWeight = max(weight(cfg.ConnGlobalWeight, 3), cfg.ConnLocalWeight)
	cfg.ConnRenewWeight = max(weight(cfg.ConnRenewWeight, 2), cfg.ConnLocalWeight)
	if cfg.ConnWeighted { // the settings count in global sessions
		cfg.ConnTokens *= cfg.ConnGlobalWeight
		cfg.ConnFillCount *= cfg.ConnGlobalWeight
	}
	return &connThrottle{
		cfg:           cfg,
		localSessions: localSessions,
		metrics:       met,
		tokens:        cfg.ConnTokens,
		lastFill:      now,
		adjustedAt:    now,
	}
}

// accept reports whether to accept a connection that has sent a ConnectRequest.
func (t *connThrottle) accept(request []byte, now time.Time) bool {
	if t.cfg.ConnTokens <= 0 {
		return true
	}
	cost := t.cost(request)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refill(now)
	if t.cfg.ConnFreezeTime >= 0 {
		t.adjustDropChance(now)
		if rand.Float64() < t.dropChance { //nolint:gosec // it keeps no secret
			return false
		}
	}
	if t.tokens < cost {
		return false
	}
	t.tokens -= cost
	t.metrics.ConnectionTokenDeficit.Observe(int64(t.cfg.ConnTokens - t.tokens))
	return true
}

// refill adds the tokens for the time since the last call.
func (t *connThrottle) refill(now time.Time) {
	interval := cmp.Or(t.cfg.ConnFillTime, time.Millisecond)
	n := int(now.Sub(t.lastFill) / interval)
	if n <= 0 {
		return
	}
	t.lastFill = t.lastFill.Add(time.Duration(n) * interval)
	if missing := t.cfg.ConnTokens - t.tokens; n > missing/t.cfg.ConnFillCount {
		t.tokens = t.cfg.ConnTokens
	} else {
		t.tokens += n * t.cfg.ConnFillCount
	}
}

func (t *connThrottle) adjustDropChance(now time.Time) {
	if now.Sub(t.adjustedAt) <= t.cfg.ConnFreezeTime {
		return
	}
	t.adjustedAt = now
	missing := t.cfg.ConnTokens - t.tokens
	switch {
	case t.tokens == 0:
		t.dropChance = min(1, t.dropChance+t.cfg.ConnDropIncrease)
	case float64(missing) <= math.Round(float64(t.cfg.ConnTokens)*t.cfg.ConnDecreaseRatio):
		t.dropChance = max(0, t.dropChance-t.cfg.ConnDropDecrease)
	}
}

// cost returns how many tokens a ConnectRequest takes.
func (t *connThrottle) cost(request []byte) int {
	if !t.cfg.ConnWeighted {
		return 1
	}
	var req proto.ConnectRequest
	d := proto.NewDecoder(request)
	req.Decode(&d)
	switch {
	case req.SessionID != 0:
		return t.cfg.ConnRenewWeight
	case t.localSessions:
		return t.cfg.ConnLocalWeight
	}
	return t.cfg.ConnGlobalWeight
}

// chance returns the probability that a new connection is refused at random.
func (t *connThrottle) chance() float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.dropChance
}
