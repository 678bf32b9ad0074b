package clients

import (
	"strings"
	"testing"

	"zebu/conf"
	"zebu/proto"
	"zebu/replica"
	"zebu/server/internal/env"
)

func TestExpiryOfSessionThatHasMovedAway(t *testing.T) {
	s := &Set{isMember: true}
	s.env = env.New(conf.Default(), nil, nil)
	for ago, hasMoved := range map[proto.Millis]bool{5000: false, 60_000: true} {
		left := s.env.Now() - ago
		client := &sessionClient{timeout: 4000, lastSeen: left, endedAt: left}
		text := s.describeExpiry(&replica.Ending{Session: 1}, client).Text
		if strings.Contains(text, "another server") != hasMoved {
			t.Error(text)
		}
	}
}
