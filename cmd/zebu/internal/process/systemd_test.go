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

const never = time.Hour

func TestReportStart(t *testing.T) {
	const waits = " READY=1\nSTATUS=waiting for a quorum"
	for name, tt := range map[string]struct {
		syncs  []time.Duration // when a synchronisation begins, and replaces the one before
		serves time.Duration
		want   []string
	}{
		"serves at once": {nil, 0, []string{"0s READY=1"}},
		"long sync":      {[]time.Duration{time.Second}, time.Minute, []string{"1m0s READY=1"}},
		"late quorum":    {nil, time.Minute, []string{"30s" + waits, "1m0s STATUS="}},
		"waits for ever": {nil, never, []string{"30s" + waits}},
		"failing syncs": {
			[]time.Duration{time.Second, 20 * time.Second, 40 * time.Second, time.Minute},
			never,
			[]string{"40s" + waits},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), never/2)
			defer cancel()
			start := time.Now()
			var got []string
			serves := func(status.Source) bool { return time.Since(start) >= tt.serves }
			member := syncingMember{start: start, syncs: tt.syncs}
			reportStart(ctx, member, serves, func(message string) {
				got = append(got, time.Since(start).String()+" "+message)
			})
			assert.Equal(t, tt.want, got, name)
		})
	}
}

// syncingMember always has an elected leader, like a member whose elections take no time.
type syncingMember struct {
	status.Source
	start time.Time
	syncs []time.Duration
}

func (m syncingMember) Ensemble() *status.Ensemble {
	e := &status.Ensemble{State: proto.Following, Stage: status.Synchronization}
	for _, at := range m.syncs {
		if time.Since(m.start) >= at {
			e.SyncStart = proto.Millis(at.Milliseconds())
		}
	}
	return e
}

// A member of 'zebu etcd' can wait for etcd to stop, or for its voters, before it has a server.
func TestReportLongWait(t *testing.T) {
	for took, want := range map[time.Duration][]string{
		time.Second: nil,
		time.Minute: {"30s READY=1\nSTATUS=not serving yet; see the log", "1m0s STATUS="},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var got []string
			done := reportLongWait(func(message string) {
				got = append(got, time.Since(start).String()+" "+message)
			})
			time.Sleep(took)
			synctest.Wait()
			done()
			time.Sleep(never)
			assert.Equal(t, want, got)
		})
	}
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
