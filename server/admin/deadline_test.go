package admin

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"zebu/internal/monitor/status"
	"zebu/internal/monitor/status/statustest"
	"zebu/proto"
)

// slowSource needs more than answerTimeout to take or restore a snapshot.
type slowSource struct{ status.Source }

func (s slowSource) TakeSnapshot() (status.Snapshot, error) {
	time.Sleep(2 * answerTimeout)
	return s.Source.TakeSnapshot()
}

func (s slowSource) RestoreSnapshot(r io.Reader) (proto.Zxid, error) {
	time.Sleep(2 * answerTimeout)
	return s.Source.RestoreSnapshot(r)
}

// deadlineRecorder refuses writes after its deadline, as a connection does.
type deadlineRecorder struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (w *deadlineRecorder) SetWriteDeadline(deadline time.Time) error {
	w.deadline = deadline
	return nil
}

func (w *deadlineRecorder) Write(b []byte) (int, error) {
	if time.Now().After(w.deadline) {
		return 0, os.ErrDeadlineExceeded
	}
	return w.ResponseRecorder.Write(b)
}

func TestSlowCommandIsAnswered(t *testing.T) {
	g := startGuarded(t, nil)
	synctest.Test(t, func(t *testing.T) {
		report := statustest.New().Report()
		report.Source = slowSource{report.Source}
		for _, tt := range []struct{ method, path, body, want string }{
			{http.MethodGet, "snapshot?streaming=false", "", `"error" : null`},
			{http.MethodPost, "restore", statustest.Snapshot, `"error" : null`},
			{http.MethodPost, "restore", "junk", statustest.ErrBadSnapshot.Error()},
		} {
			r := httptest.NewRequest(tt.method, "/commands/"+tt.path, strings.NewReader(tt.body))
			r.Header.Set("Authorization", "digest super:test")
			w := &deadlineRecorder{ResponseRecorder: httptest.NewRecorder()}
			g.with(Options{Report: report}).ServeHTTP(w, r)
			assert.Contains(t, w.Body.String(), tt.want, "%s with body %q", tt.path, tt.body)
		}
	})
}
