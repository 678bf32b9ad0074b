package remote

import (
	"context"
	"fmt"
	"slices"
	"time"

	"zebu/internal/sys/sleep"
)

// This file notices a store that has lost a snapshot, as a new bucket with the old name has. Such a
// store still accepts the log, which is useless alone.

const (
	uploadsPerCheck  = 30
	maxCheckInterval = 5 * time.Minute
)

// awaitLoss returns an error when the store lacks the newest snapshot that it had, and nil when ctx
// ends.
func (u *Uploader) awaitLoss(ctx context.Context, uploadInterval time.Duration) error {
	interval := uploadsPerCheck * min(uploadInterval, maxCheckInterval/uploadsPerCheck)
	for sleep.For(ctx, interval) {
		p, found := u.newestComplete(), false
		if p.file == "" {
			continue
		}
		// The uploads report a store that does not answer.
		err := u.Store.bucket.list(ctx, p.dir+"/"+p.file, func(string) { found = true })
		if err == nil && !found && p == u.newestComplete() { // deleteOld removes only older ones
			return fmt.Errorf("%s has disappeared from the store", u.Store.url(p.dir))
		}
	}
	return nil
}

// newestComplete returns the piece that completes the newest uploaded snapshot, or the zero value.
func (u *Uploader) newestComplete() piece {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, b := range slices.Backward(u.local) {
		if c := u.copyOf(b); c.isComplete() {
			return c.last[completeFile]
		}
	}
	return piece{}
}

// forgetStore makes the next scan list the store again. No upload may be running.
func (u *Uploader) forgetStore() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.series, u.copies = "", nil
}
