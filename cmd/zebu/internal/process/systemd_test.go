package process

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/status"
	"zebu/proto"
)

// startingMember looks for a leader, synchronises with it, and then serves.
type startingMember struct {
	status.Source
	found, serves time.Time
}

func (m startingMember) Server() status.Server {
	return status.Server{Serving: !time.Now().Before(m.serves)}
}

func (m startingMember) Ensemble() *status.Ensemble {
	if time.Now().Before(m.found) {
		return &status.Ensemble{State: proto.Looking}
	}
	return &status.Ensemble{State: proto.Following}
}

func TestReportStart(t *testing.T) {
	for _, tt := range []struct {
		found, serves time.Duration
		want          []string
	}{
		{0, 0, []string{"0s READY=1"}},
		{time.Second, time.Minute, []string{"1m0s READY=1"}},
		{time.Minute, time.Minute, []string{"30s READY=1\nSTATUS=waiting for a quorum", "1m0s STATUS="}},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var got []string
			member := startingMember{found: start.Add(tt.found), serves: start.Add(tt.serves)}
			reportStart(t.Context(), member, func(message string) {
				got = append(got, time.Since(start).String()+" "+message)
			})
			assert.Equal(t, tt.want, got)
		})
	}
}

// failingMember finds a leader again and again, but never succeeds in synchronising.
type failingMember struct{ startingMember }

func (failingMember) Ensemble() *status.Ensemble {
	if time.Now().Second()%10 == 0 {
		return &status.Ensemble{State: proto.Looking}
	}
	return &status.Ensemble{State: proto.Following}
}

// TestFailingMemberEndsItsStart checks that such a member does not block the boot of its machine.
func TestFailingMemberEndsItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var got []string
		member := failingMember{startingMember{serves: time.Now().Add(time.Hour)}}
		reportStart(ctx, member, func(message string) { got = append(got, message) })
		assert.Equal(t, []string{"READY=1\nSTATUS=waiting for a quorum"}, got)
	})
}

func TestExplainSandbox(t *testing.T) {
	readOnly := &fs.PathError{Op: "mkdir", Path: "/srv/zk", Err: syscall.EROFS}
	for _, tt := range []struct {
		invocation string
		err        error
		want       bool
	}{
		{"1f", readOnly, true},
		{"1f", errors.New("zebu.audit.file cannot be written: " + readOnly.Error()), true},
		{"1f", fs.ErrNotExist, false},
		{"", readOnly, false},
	} {
		t.Setenv("INVOCATION_ID", tt.invocation)
		text := explainSandbox(tt.err)
		assert.Equal(t, tt.want, strings.Contains(text, "ReadWritePaths"),
			"INVOCATION_ID=%s: %q names ReadWritePaths", tt.invocation, text)
	}
}
