package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/server/httpaccess"
	"zebu/storage/backup"
)

// maxBackups is the number of backup requests that can run at the same time. Others are refused.
const maxBackups = 8

// backups serves the routes that package backup describes.
type backups struct {
	*commands
	running chan struct{} // semaphore for maxBackups requests
}

type sendFunc func(context.Context, *backup.Request, *backup.Writer) error

// handleBackups adds the routes for zebu backup.
func (c *commands) handleBackups(mux *http.ServeMux) {
	b := &backups{c, make(chan struct{}, maxBackups)}
	mux.Handle("GET "+backup.Path+"position", b.handler(c.Node.SendPosition))
	mux.Handle("GET "+backup.Path+"snapshot", b.handler(b.limitRate(c.Node.SendSnapshot)))
	mux.Handle("GET "+backup.Path+"log", b.handler(c.Node.SendLog))
}

// limitRate applies the rate limit of the snapshot command.
func (b *backups) limitRate(send sendFunc) sendFunc {
	return func(ctx context.Context, r *backup.Request, w *backup.Writer) error {
		if !b.snapshotLimiter.allow() {
			b.Report.Metrics.SnapshotRateLimitedCount.Inc()
			return fmt.Errorf("%w: %s", backup.ErrBusy, rateLimited)
		}
		return send(ctx, r, w)
	}
}

func (b *backups) handler(send sendFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", backup.ContentType)
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		rc := http.NewResponseController(w)
		out := &streamWriter{deadlineWriter: deadlineWriter{w: w, rc: rc}}
		if r.ContentLength != 0 { // package http reads the body before it answers
			_ = out.rc.SetReadDeadline(time.Now().Add(answerTimeout))
		}
		frames := backup.NewWriter(out)
		err := b.serve(r, out, frames, send)
		if out.started {
			b.Log.Info("AdminServer: backup request finished", zap.String("path", r.URL.Path),
				zap.String("client", r.RemoteAddr), zap.Error(err))
		} else if err != nil {
			w.WriteHeader(backupStatus(err))
		}
		if err != nil {
			_ = frames.Fail(err) // the client also recognises a stream that just ends
		}
	}
}

var errBackupRequest = errors.New("invalid zxid or etcd user in the request")

func backupStatus(err error) int {
	switch {
	case errors.Is(err, errBackupRequest):
		return http.StatusBadRequest
	case errors.Is(err, backup.ErrDenied):
		return http.StatusForbidden
	case errors.Is(err, backup.ErrBusy):
		return http.StatusTooManyRequests
	case errors.Is(err, backup.ErrNoLog):
		return http.StatusGone
	}
	return http.StatusServiceUnavailable
}

// serve checks a request and sends the answer. The audit log gets a line when a download begins,
// because it can last for days, and one for a refusal.
func (b *backups) serve(r *http.Request, out *streamWriter, w *backup.Writer, send sendFunc) error {
	v := newVisit(r, audit.Backup)
	v.Event.Target = strings.TrimPrefix(r.URL.Path, backup.Path)
	userErr := v.ReadEtcdUser(r)
	if err := b.checkAccess(r, v); err != nil {
		return err
	}
	q, err := parseBackupRequest(r)
	if err != nil || userErr != nil {
		return errBackupRequest
	}
	q.Authorize = func() error { return b.checkAccess(r, v) }
	if v.Event.Target == "position" { // that has no data
		return b.send(r.Context(), q, w, send)
	}
	out.onStart = func() { b.Guard.Record(v, audit.Success) }
	err = b.send(r.Context(), q, w, send)
	out.onStart = nil // the error is no download
	if !out.started && !errors.Is(err, backup.ErrDenied) {
		b.Guard.Record(v, audit.Failure)
	}
	return err
}

// send calls f unless too many requests run.
func (b *backups) send(ctx context.Context, q *backup.Request, w *backup.Writer, f sendFunc) error {
	select {
	case b.running <- struct{}{}:
		defer func() { <-b.running }()
		return f(ctx, q, w)
	default:
		return fmt.Errorf("%w: it serves %d backups", backup.ErrBusy, maxBackups)
	}
}

// checkAccess asks the guard. It also refuses all web pages.
func (b *backups) checkAccess(r *http.Request, v *httpaccess.Visit) error {
	if r.Header.Get("Origin") != "" {
		b.Guard.Record(v, audit.Failure)
		return fmt.Errorf("%w: web pages cannot take backups", backup.ErrDenied)
	}
	err := b.Guard.Admit(r.Context(), httpaccess.Backup, v)
	_, refused := errors.AsType[*httpaccess.Refusal](err)
	switch {
	case refused:
		return fmt.Errorf("%w: %w", backup.ErrDenied, err)
	case b.NoSnapshot:
		b.Guard.Record(v, audit.Failure)
		return fmt.Errorf("%w: admin.snapshot.enabled is false", backup.ErrDenied)
	}
	return err
}

func parseBackupRequest(r *http.Request) (*backup.Request, error) {
	query := r.URL.Query()
	zxid, err := strconv.ParseUint(cmp.Or(query.Get("zxid"), "0"), 0, 63)
	if err != nil {
		return nil, err
	}
	return &backup.Request{
		After: backup.HistoryPoint{
			Zxid:  proto.Zxid(zxid),
			Txn:   query.Get("txn"),
			Token: query.Get("token"),
		},
		Follow: query.Get("follow") == "true",
	}, nil
}

// streamWriter sends each write at once.
type streamWriter struct {
	deadlineWriter
	started bool
	onStart func() // if it is set, it is called before the first write
}

func (s *streamWriter) Write(b []byte) (int, error) {
	if !s.started && s.onStart != nil {
		s.onStart()
	}
	s.started = true
	n, err := s.deadlineWriter.Write(b)
	if err != nil {
		return n, err
	}
	return n, s.rc.Flush()
}
