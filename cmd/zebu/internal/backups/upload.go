package backups

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/net/netutil"

	"zebu/internal/sys/httpserver"
	"zebu/storage/backup"
	"zebu/storage/backup/s3"
)

// lastUploadTimeout is how long a job with --follow waits for the store when it ends.
const lastUploadTimeout = 30 * time.Second

// Upload runs a backup job, and copies its backups to a store.
type Upload struct {
	Store       *s3.Store
	Interval    time.Duration
	MetricsAddr string // "" for none
}

// Plan prints what Run would do. It does not connect to the store.
func (u *Upload) Plan(ctx context.Context, job *backup.Job, out *Output) error {
	if err := Plan(ctx, job, out); err != nil {
		return err
	}
	out.printf("Would upload to %v, and apply --keep there too.\n", u.Store)
	return nil
}

// Run also uploads if the job fails: the directory may have the last state of a lost ensemble.
func (u *Upload) Run(ctx context.Context, job *backup.Job, out *Output) error {
	uploader := &s3.Uploader{
		Store: u.Store,
		Path:  job.Path,
		Keep:  job.Keep,
		Warn:  out.warn,
		Uploaded: func(b *backup.Backup, url string) {
			out.printf("Uploaded the state at zxid %v to %s.\n", b.First.Zxid, url)
			snapshot := &backup.Backup{Path: b.Path, Manifest: *b.WithoutLog()}
			event := backupEvent("uploaded", snapshot)
			event["url"] = url
			out.printJSON(event)
		},
	}
	if !job.Follow {
		return flushAfter(ctx, Save(ctx, job, out), uploader)
	}
	if u.MetricsAddr != "" {
		stop, err := serveMetrics(u.MetricsAddr, func() int64 { return uploader.Newest().Unix() })
		if err != nil {
			return err
		}
		defer stop()
	}
	following, stop := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	catchingUp, caughtUp := context.WithCancel(following)
	defer caughtUp()
	uploader.CaughtUp = catchingUp.Done()
	job.CheckCopy = func(b *backup.Backup) error {
		caughtUp()
		return uploader.CheckCopy(b)
	}
	job.Locked = func() { wg.Go(func() { uploader.Follow(following, u.Interval) }) }
	err := Save(ctx, job, out)
	stop()
	wg.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastUploadTimeout)
	defer cancel()
	return flushAfter(ctx, err, uploader)
}

func flushAfter(ctx context.Context, jobErr error, uploader *s3.Uploader) error {
	if errors.Is(jobErr, backup.ErrLocked) {
		return jobErr
	}
	if err := uploader.Flush(ctx); err != nil {
		return errors.Join(jobErr, fmt.Errorf("the next run resumes the upload: %w", err))
	}
	return jobErr
}

// SaveWithMetrics is [Save] with the metric of an upload, so that one alert covers both.
func SaveWithMetrics(ctx context.Context, job *backup.Job, out *Output, addr string) error {
	var newest atomic.Int64
	job.Durable = func(t time.Time) { newest.Store(t.Unix()) }
	stop, err := serveMetrics(addr, newest.Load)
	if err != nil {
		return err
	}
	defer stop()
	return Save(ctx, job, out)
}

// serveMetrics serves the Unix time of the newest restorable state to Prometheus.
func serveMetrics(addr string, newest func() int64) (stop func(), err error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("--metrics: %w", err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "zebu_backup_uploaded_timestamp_seconds",
		Help: "Timestamp of the latest state that can be restored from the store, or without " +
			"--upload from the directory, or 0.",
	}, func() float64 { return float64(newest()) }))
	limits := httpserver.Limits{HeaderTimeout: 10 * time.Second, RequestTimeout: 10 * time.Second}
	server := httpserver.New(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}), nil, limits)
	const maxConnections = 16 // strangers must not use up the job's file descriptors
	var wg sync.WaitGroup
	wg.Go(func() { _ = server.Serve(netutil.LimitListener(l, maxConnections)) })
	return func() {
		_ = server.Close()
		wg.Wait()
	}, nil
}
