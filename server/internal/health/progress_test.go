package health

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/proto"
	"zebu/server/internal/env"
)

func TestSessionLimit(t *testing.T) {
	cfg := &conf.Config{TickTime: 2000}
	p := NewProgress(env.New(cfg, nil), 500*time.Millisecond)
	defer p.timer.Stop()
	for _, c := range []struct {
		timeout, want proto.Millis
		role          proto.PeerState
	}{
		{4000, 1000, proto.Following},
		{4000, 2666, proto.Leading},
		{40_000, 10_000, proto.Observing},
		{100, 750, proto.Following}, // an idle loop must not close connections
	} {
		assert.Equal(t, c.want, p.SessionLimit(c.timeout, c.role, false),
			"%v with timeout %d", c.role, c.timeout)
	}
}
