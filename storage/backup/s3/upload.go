package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"zebu/storage/backup"
)

const (
	// idleInterval is how often the manifest of a log is uploaded if there are no transactions.
	idleInterval = time.Minute
	// warnInterval is how often a lasting failure is reported.
	warnInterval = 5 * time.Minute
	// pollInterval is how often an uploader looks for a new snapshot in the directory.
	pollInterval = time.Second
	// startupChecks is how many of the first uploads look for a clone that has started too.
	startupChecks = 3
)

// Uploader copies the backups in a directory to a store. It only reads the backups, so the job
// that writes them never waits for it. Its callbacks must be set, and are called concurrently.
type Uploader struct {
	Store *Store
	Path  string
	Keep  int // see deleteOld

	Uploaded func(b *backup.Backup, url string) // the store has the snapshot
	Warn     func(error)
	// CaughtUp, if set, is closed when the job has continued its log. That triggers an upload.
	CaughtUp <-chan struct{}

	scanning sync.Mutex

	mu      sync.Mutex // guards the following, and is never held during a request
	warned  time.Time
	series  string // the prefix that has been listed
	journal journal
	local   []*backup.Backup
	copies  map[string]*copied // by the prefix of the backup
}

// copied is what the store has of one backup.
type copied struct {
	number int
	last   map[string]piece // for each file

	adopted                   bool  // see [Uploader.adopt]
	snapshotDamage, logDamage error // of the local files
	deleteTried               time.Time
}

func (c *copied) isComplete() bool { return c.last[completeFile].file != "" }

// Follow uploads until ctx ends. It uploads the new part of the log once in each interval.
func (u *Uploader) Follow(ctx context.Context, interval time.Duration) {
	for ctx.Err() == nil {
		g, ctx := errgroup.WithContext(ctx)
		g.Go(func() error { return u.repeat(ctx, interval, interval, u.logSender(interval)) })
		g.Go(func() error {
			return u.repeat(ctx, min(pollInterval, interval), interval, u.sendSnapshots)
		})
		g.Go(func() error { return u.watch(ctx, interval) })
		if err := g.Wait(); err != nil {
			u.forgetStore(err)
		}
	}
}

type sendFunc func(context.Context, []*backup.Backup) error

// logSender returns sendLogs with a check for other writers. Steady uploads need none, because they
// show a clone at its startup that the series is taken.
func (u *Uploader) logSender(interval time.Duration) sendFunc {
	uploads, last := 0, time.Time{}
	return func(ctx context.Context, local []*backup.Backup) error {
		i := slices.IndexFunc(local, u.isLogDue)
		if i < 0 {
			return nil
		}
		now := time.Now().Round(0) // the monotonic clock stops in a suspended machine
		if uploads < startupChecks || now.Sub(last) > min(interval*3/2, idleInterval/4) {
			if err := u.checkTail(ctx, local[i]); err != nil {
				return err
			}
		}
		err := u.sendLogs(ctx, local)
		if err == nil {
			uploads, last = uploads+1, now
		}
		return err
	}
}

// repeat calls send until ctx ends or the store must be scanned again.
func (u *Uploader) repeat(
	ctx context.Context, interval, afterFailure time.Duration, send sendFunc,
) error {
	for caughtUp := u.CaughtUp; ctx.Err() == nil; {
		next := time.After(interval)
		local, err := u.scan(ctx)
		if err == nil {
			err = send(ctx, local)
		}
		if needsRescan(err) {
			return err
		}
		if err != nil {
			next = time.After(afterFailure)
			u.warnOfRetry(ctx, err)
		}
		select {
		case <-ctx.Done():
		case <-next:
		case <-caughtUp:
			caughtUp = nil
		}
	}
	return nil
}

func (u *Uploader) warnOfRetry(ctx context.Context, err error) {
	if ctx.Err() == nil && u.mayWarn() {
		u.Warn(fmt.Errorf("trying again: %w", err))
	}
}

func (u *Uploader) mayWarn() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if time.Since(u.warned) < warnInterval {
		return false
	}
	u.warned = time.Now()
	return true
}

// Flush uploads all that the store lacks. Follow must have returned.
func (u *Uploader) Flush(ctx context.Context) error {
	if err := u.checkNewest(ctx); needsRescan(err) {
		u.forgetStore(err)
	} else if err != nil {
		return err
	}
	local, err := u.scan(ctx)
	if err != nil {
		return err
	}
	err = u.sendLogs(ctx, local)
	if err == nil {
		err = u.sendLogs(ctx, local) // this adds the empty pieces
	}
	if err == nil && len(local) > 0 {
		err = u.stateOf(local[len(local)-1]).logDamage
	}
	return errors.Join(err, u.sendSnapshots(ctx, local))
}

// Newest returns the time of the last state that can be restored from the store. It returns the
// start of 1970 if it knows of none.
func (u *Uploader) Newest() time.Time {
	u.mu.Lock()
	defer u.mu.Unlock()
	var newest int64
	var whole *backup.Backup // the previous backup, if all of it can be restored
	for _, b := range u.local {
		c := u.copyOf(b)
		log := c.last[backup.LogFile]
		if c.adopted {
			log = piece{}
		}
		usable := c.isComplete() || (whole != nil && log.time != 0 && continues(whole, b))
		whole = nil
		if usable {
			newest = max(newest, c.last[completeFile].time, log.time)
			if log.end >= b.Log.Size {
				whole = b
			}
		}
	}
	return time.UnixMilli(newest)
}

func (u *Uploader) destination() (series string, j journal) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.series, u.journal
}

func (u *Uploader) dirOf(b *backup.Backup) string {
	series, _ := u.destination()
	return path.Join(series, b.Name())
}

// copyOf needs u.mu.
func (u *Uploader) copyOf(b *backup.Backup) *copied {
	return u.copyAt(path.Join(u.series, b.Name()), b.Number)
}

func (u *Uploader) copyAt(dir string, number int) *copied {
	if u.copies == nil {
		u.copies = map[string]*copied{}
	}
	if u.copies[dir] == nil {
		u.copies[dir] = &copied{number: number, last: map[string]piece{}}
	}
	return u.copies[dir]
}

// stateOf returns a shallow copy. Use lastPiece for its map.
func (u *Uploader) stateOf(b *backup.Backup) copied {
	u.mu.Lock()
	defer u.mu.Unlock()
	return *u.copyOf(b)
}

func (u *Uploader) lastPiece(b *backup.Backup, file string) piece {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.copyOf(b).last[file]
}

// scan returns the local backups. It lists their series in the store only once.
func (u *Uploader) scan(ctx context.Context) ([]*backup.Backup, error) {
	u.scanning.Lock()
	defer u.scanning.Unlock()
	local, err := backup.List(u.Path)
	if err != nil || len(local) == 0 {
		return nil, err
	}
	for _, b := range u.setLocal(local) {
		u.Warn(fmt.Errorf("%s was removed, and its upload may be incomplete", b.Path))
	}
	j := u.Store.journalIn(u.Path, local[0].Series)
	if _, current := u.destination(); j == current {
		return local, nil
	}
	series, listings, err := u.openSeries(ctx, j, local)
	if err != nil {
		return nil, err
	}
	j.prune(func(name string) bool {
		isListed := func(l *listing) bool { return path.Base(l.dir) == name }
		return name >= local[0].Name() || slices.ContainsFunc(listings, isListed)
	})
	u.mu.Lock()
	defer u.mu.Unlock()
	u.series, u.journal = series, j
	for _, l := range listings {
		c := u.copyAt(l.dir, l.number)
		c.adopted = l.adopted
		for file, pieces := range l.files {
			c.last[file] = lastWithoutGap(pieces)
		}
	}
	for _, b := range local {
		for file, size := range b.SnapshotFiles() {
			if c := u.copyOf(b); c.last[file].end < size {
				delete(c.last, completeFile) // the store has lost a piece
			}
		}
	}
	return local, nil
}

// setLocal returns the backups that have disappeared before they were uploaded.
func (u *Uploader) setLocal(local []*backup.Backup) (lost []*backup.Backup) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, b := range u.local {
		c := u.copyOf(b)
		uploaded := c.isComplete() && c.last[backup.LogFile].end >= b.Log.Size
		if b.Number < local[0].Number && !uploaded {
			lost = append(lost, b)
		}
	}
	u.local = local
	return lost
}

// sendLogs uploads what the logs have gained. When a log has stopped growing, it adds an empty
// piece, so that a restore notices if the last transactions are missing.
func (u *Uploader) sendLogs(ctx context.Context, local []*backup.Backup) (err error) {
	for _, b := range slices.Backward(local) {
		if u.isLogDue(b) {
			err = errors.Join(err, u.sendLog(ctx, b))
		}
	}
	return err
}

func (u *Uploader) sendLog(ctx context.Context, b *backup.Backup) error {
	var offset int64
	if last := u.lastPiece(b, backup.LogFile); last.time != 0 && !u.stateOf(b).adopted {
		offset = last.end // other pieces may end within a frame
	}
	err := b.CheckLog(ctx, offset)
	if errors.Is(err, backup.ErrCorrupt) {
		u.mu.Lock()
		u.copyOf(b).logDamage = err
		u.mu.Unlock()
	}
	if err != nil {
		return err
	}
	return u.sendFile(ctx, b, backup.LogFile, b.Log.Size, &b.Manifest)
}

func (u *Uploader) isLogDue(b *backup.Backup) bool {
	last := u.lastPiece(b, backup.LogFile)
	idle := b.Last.Time.Sub(time.UnixMilli(max(last.time, b.First.Time.UnixMilli())))
	isMissingLink := b.Continues && last.time == 0 // a restore cannot skip an empty log
	isDue := last.start < b.Log.Size || idle >= idleInterval || isMissingLink
	return isDue && last.end <= b.Log.Size && u.stateOf(b).logDamage == nil
}

func (u *Uploader) sendSnapshots(ctx context.Context, local []*backup.Backup) (err error) {
	isNew := func(b *backup.Backup) bool { return u.lastPiece(b, completeFile).file == "" }
	if i := slices.IndexFunc(local, isNew); i > 0 {
		if err := u.checkTail(ctx, local[i-1]); err != nil {
			return err
		}
	}
	for _, b := range slices.Backward(local) {
		err = errors.Join(err, u.sendSnapshot(ctx, b))
	}
	u.deleteOld(ctx, local)
	return err
}

func (u *Uploader) sendSnapshot(ctx context.Context, b *backup.Backup) error {
	for file, size := range b.SnapshotFiles() {
		if u.lastPiece(b, file).end < size {
			if err := u.sendFile(ctx, b, file, size, nil); err != nil {
				return err
			}
		}
	}
	if err := u.stateOf(b).snapshotDamage; err != nil || u.lastPiece(b, completeFile).file != "" {
		return err
	}
	if err := b.CheckSnapshot(ctx); err != nil { // a damaged snapshot must replace no good one
		if errors.Is(err, backup.ErrCorrupt) {
			u.mu.Lock()
			u.copyOf(b).snapshotDamage = err
			u.mu.Unlock()
		}
		return err
	}
	p := piece{dir: u.dirOf(b), file: completeFile, time: b.First.Time.UnixMilli()}
	if err := u.send(ctx, b, p, b.WithoutLog(), strings.NewReader("")); err != nil {
		return err
	}
	u.Uploaded(b, u.Store.url(p.dir))
	return nil
}

// sendFile uploads the rest of a file in one piece or more. The last one gets m, which may be nil.
func (u *Uploader) sendFile(
	ctx context.Context, b *backup.Backup, file string, size int64, m *backup.Manifest,
) error {
	f, err := os.Open(filepath.Join(b.Path, file))
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		start := u.lastPiece(b, file).end
		p := piece{dir: u.dirOf(b), file: file, start: start, end: min(start+pieceSize, size)}
		var describesEnd *backup.Manifest
		if p.end == size && m != nil {
			describesEnd, p.time = m, m.Last.Time.UnixMilli()
		}
		if err := u.send(ctx, b, p, describesEnd, f); err != nil {
			return err
		}
		if p.end == size {
			return nil
		}
	}
}

// send uploads a piece. A full disk must not prevent that, so it ignores errors of the journal. At
// worst, they lead to a new series.
func (u *Uploader) send(
	ctx context.Context, b *backup.Backup, p piece, m *backup.Manifest, file io.ReaderAt,
) error {
	_, j := u.destination()
	_ = j.add(p.dir, path.Base(p.key()))
	version, err := u.Store.write(ctx, p, m, file)
	if err != nil {
		return err
	}
	_ = j.add(p.dir, path.Base(p.key())+"="+version)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.copyOf(b).last[p.file] = p
	return nil
}
