package clients

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/conf"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/server/internal/inbox"
)

// TestOutstandingLimitIsShared checks the part of globalOutstandingLimit that each server gets.
func TestOutstandingLimitIsShared(t *testing.T) {
	for _, tt := range []struct {
		limit, throttle int
		state           proto.PeerState
		voters          int
		want, batch     int64
	}{
		{1000, 0, proto.Leading, 1, 1000, 1000},
		{1000, 0, proto.Leading, 2, 1000, 1000},
		{1000, 0, proto.Leading, 3, 500, 500},
		{1000, 0, proto.Following, 5, 250, 250},
		{1000, 0, proto.Observing, 5, 1000, 1000},
		{1000, 0, proto.Looking, 5, 1000, 1000},
		{2, 0, proto.Following, 7, 1, 1}, // 0 would mean no limit
		{0, 0, proto.Following, 5, 0, inbox.MaxItems},
		{-1, 0, proto.Following, 5, -1, inbox.MaxItems},
		{1000, 10, proto.Following, 3, 500, 10},
	} {
		cfg := &conf.Config{Limits: conf.Limits{Outstanding: tt.limit}, Throttle: conf.Throttle{MaxRequests: tt.throttle}}
		a := newCapacity(env.New(cfg, nil))
		a.limitRequests(tt.state, tt.voters)
		if got, batch := a.outstanding.Load(), a.batchLimit.Load(); got != tt.want || batch != tt.batch {
			t.Errorf("%+v: %d, %d at once; want %d, %d", tt, got, batch, tt.want, tt.batch)
		}
	}
}

func TestOnlyOrdinaryRequestsBecomeStale(t *testing.T) {
	for _, test := range []struct {
		limit time.Duration
		op    proto.OpCode
		age   proto.Millis
		want  bool
	}{
		{time.Hour, proto.OpSetData, 0, false},
		{time.Second, proto.OpSetData, 2000, true},
		{time.Second, proto.OpPing, 2000, false},
		{time.Second, proto.OpCloseSession, 2000, false},
		{0, proto.OpSetData, 2000, false},
	} {
		s := &Set{}
		s.env = env.New(&conf.Config{Throttle: conf.Throttle{OpWaitTime: test.limit}}, nil)
		req := replica.Request{Op: test.op, At: s.env.Now() - test.age}
		got := s.IsStale(&req)
		assert.Equal(t, test.want, got, "%+v", test)
	}
}
