package gateway

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// leaderlessAuth waits for a leader, as it does for a token that this server does not know yet.
type leaderlessAuth struct{ Authenticator }

func (leaderlessAuth) Identify(ctx context.Context) (string, uint64, error) {
	select {
	case <-ctx.Done():
	case <-time.After(time.Minute):
	}
	return "", 0, context.DeadlineExceeded
}

func TestEventWaitsForNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Server
		s.Authenticator = leaderlessAuth{}
		began := time.Now()
		s.usersOf(t.Context())
		if took := time.Since(began); took > time.Second {
			t.Errorf("the answer has waited for %v", took)
		}
	})
}
