package admin

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/server/httpaccess"
	"zebu/storage/filenames"
)

// rateLimited is the error of a command that a limiter rejects.
const rateLimited = "Rate limit exceeded: see admin.rateLimiterIntervalInMS"

// limiter allows one call in each interval.
type limiter struct {
	interval time.Duration

	mu   sync.Mutex
	last time.Time // guarded by mu
}

func (l *limiter) allow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if !l.last.IsZero() && now.Sub(l.last) <= l.interval {
		return false
	}
	l.last = now
	return true
}

// snapshot takes a snapshot and sends it. With the parameter streaming=false, it leaves the
// snapshot in the data directory instead.
//
// A snapshot is first written to a temporary file, because its size and zxid are in the header of
// the answer. This also prevents a slow client from blocking the server.
func snapshot(c *commands, r *request) reply {
	if c.NoSnapshot {
		return reply{code: http.StatusServiceUnavailable, err: "admin.snapshot.enabled is false"}
	}
	if !c.snapshotLimiter.allow() {
		c.Report.Metrics.SnapshotRateLimitedCount.Inc()
		return reply{code: http.StatusTooManyRequests, err: rateLimited}
	}
	take := c.streamSnapshot
	if q := r.URL.Query(); q.Has("streaming") && !strings.EqualFold(q.Get("streaming"), "true") {
		take = c.saveSnapshot
	}
	out, err := take()
	if err != nil {
		c.Report.Metrics.SnapshotErrorCount.Inc()
		c.Log.Warn("AdminServer: cannot take a snapshot", zap.Error(err))
		return reply{code: http.StatusInternalServerError, err: err.Error()}
	}
	if out.body == nil {
		return out
	}
	// The snapshot may have data that was written after the visitor lost the permission.
	if err := c.Guard.Admit(r.Context(), httpaccess.Administration, r.visit); err != nil {
		_ = out.body.Close()
		return refusalReply(err)
	}
	return out
}

// saveSnapshot writes a snapshot to the data directory.
func (c *commands) saveSnapshot() (reply, error) {
	snap, err := c.Report.TakeSnapshot()
	if err != nil {
		return reply{}, err
	}
	return reply{header: snapshotHeader(int64(snap.Zxid), snap.Size)}, nil
}

// snapshotHeader returns the header fields for a snapshot. size is in bytes.
func snapshotHeader(zxid, size int64) map[string]string {
	return map[string]string{
		"last_zxid":     "0x" + strconv.FormatUint(uint64(zxid), 16),
		"snapshot_size": strconv.FormatInt(size, 10),
	}
}

func (c *commands) streamSnapshot() (reply, error) {
	prefix := filenames.Aside(filenames.Temporary, filenames.Snapshot)
	f, err := os.CreateTemp(c.TempDir, prefix+"stream-*")
	if err != nil {
		return reply{}, err
	}
	body := &tempFile{f}
	zxid, err := c.Report.WriteSnapshot(f)
	if err != nil {
		return reply{}, errors.Join(err, body.Close())
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = f.Seek(0, io.SeekStart)
	}
	if err != nil {
		return reply{}, errors.Join(err, body.Close())
	}
	header := snapshotHeader(int64(zxid), size)
	header["Content-Length"] = strconv.FormatInt(size, 10)
	return reply{body: body, header: header}, nil
}

// tempFile is a file that Close removes.
type tempFile struct{ *os.File }

// Close closes and removes the file.
func (t *tempFile) Close() error { return errors.Join(t.File.Close(), os.Remove(t.Name())) }

// restore replaces the state with the snapshot in the request's body.
func restore(c *commands, r *request) reply {
	if c.NoRestore {
		return reply{code: http.StatusServiceUnavailable, err: "admin.restore.enabled is false"}
	}
	if !c.restoreLimiter.allow() {
		c.Report.Metrics.RestoreRateLimitedCount.Inc()
		return reply{code: http.StatusTooManyRequests, err: rateLimited}
	}
	start := time.Now()
	body := &admittedReader{
		r: &deadlineReader{r: r.Body, rc: http.NewResponseController(r.w)},
		admit: func() error {
			return c.Guard.Admit(r.Context(), httpaccess.Administration, r.visit)
		},
	}
	zxid, err := c.Report.RestoreSnapshot(body)
	if body.refusal != nil && err != nil {
		return refusalReply(body.refusal)
	}
	if err != nil {
		c.Report.Metrics.RestoreErrorCount.Inc()
		c.Log.Warn("AdminServer: cannot restore a snapshot", zap.Error(err))
		return reply{code: http.StatusInternalServerError, err: err.Error()}
	}
	c.Report.Metrics.RestoreTime.Observe(time.Since(start).Milliseconds())
	return reply{data: object{{"last_zxid", int64(zxid)}}}
}

// admittedReader ends an upload when the visitor loses the permission. The visitor decides how long
// the upload takes.
type admittedReader struct {
	r       io.Reader
	admit   func() error
	refusal error
}

// Read implements io.Reader.
func (a *admittedReader) Read(b []byte) (int, error) {
	n, err := a.r.Read(b)
	if a.refusal == nil {
		a.refusal = a.admit()
	}
	if a.refusal != nil {
		return 0, a.refusal
	}
	return n, err
}

// deadlineWriter extends the write deadline by answerTimeout before each write.
type deadlineWriter struct {
	w  io.Writer
	rc *http.ResponseController
}

// Write implements io.Writer.
func (d *deadlineWriter) Write(b []byte) (int, error) {
	_ = d.rc.SetWriteDeadline(time.Now().Add(answerTimeout))
	return d.w.Write(b)
}

// deadlineReader extends the read deadline by answerTimeout before each read.
type deadlineReader struct {
	r  io.Reader
	rc *http.ResponseController
}

// Read implements io.Reader.
func (d *deadlineReader) Read(b []byte) (int, error) {
	_ = d.rc.SetReadDeadline(time.Now().Add(answerTimeout))
	return d.r.Read(b)
}
