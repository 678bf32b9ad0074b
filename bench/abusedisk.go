package main

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/internal/sys/sleep"
)

const fsyncInterval = 50 * time.Millisecond

// slowestFsync calls f, and meanwhile fsyncs a small file in dir. That is the control for the quiet
// client: its p99 is about its eighth slowest request, so one stall of the disk decides it.
func slowestFsync(ctx context.Context, dir string, f func()) (slowest time.Duration, err error) {
	file, err := os.CreateTemp(dir, "fsync")
	if err != nil {
		return 0, err
	}
	ctx, stop := context.WithCancel(ctx)
	var probe errgroup.Group
	probe.Go(func() error {
		for {
			begin := time.Now()
			_, err := file.WriteAt([]byte{1}, 0)
			err = errors.Join(err, file.Sync())
			slowest = max(slowest, time.Since(begin))
			if err != nil || !sleep.For(ctx, fsyncInterval) {
				return err
			}
		}
	})
	f()
	stop()
	err = errors.Join(probe.Wait(), file.Close())
	return slowest, err
}
