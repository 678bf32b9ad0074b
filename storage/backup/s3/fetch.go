package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"zebu/storage/backup"
)

const parallelDownloads = 16

// Fetch downloads the backup for a target into the empty directory dir, and returns its URL.
func (s *Series) Fetch(
	ctx context.Context, t backup.Target, dir string, progress backup.Progress,
) (url string, err error) {
	chosen, err := s.choose(t)
	if err != nil {
		return "", err
	}
	d := download{Series: s, progress: progress, total: chosen.Size()}
	chain := s.chainFrom(chosen)
	b := &backup.Backup{Path: dir, Manifest: *chosen.WithoutLog()}
	if s.Strict {
		if _, _, err := s.store.read(ctx, chain[0].files[completeFile][0]); err != nil {
			return "", err
		}
	}
	for file, size := range b.SnapshotFiles() {
		if err := d.file(ctx, chain[0], b, file, size); err != nil {
			return "", err
		}
	}
	err = d.logs(ctx, chain, b)
	reached := (t.Zxid != nil && *t.Zxid <= b.Last.Zxid) ||
		(t.Time != nil && t.Time.Before(b.Last.Time))
	switch {
	case isUnreadable(err) && reached:
		s.omit(err)
	case isUnreadable(err):
		return "", fmt.Errorf("%w; it can be restored up to zxid %v", err, b.Last.Zxid)
	case err != nil:
		return "", err
	}
	return chosen.Path, b.SaveManifest()
}

// FetchLog downloads the log of a backup into the empty directory dir, and with znodes also that
// part of its snapshot. If an object is unreadable, it returns the intact part with the error. If
// the store was unavailable for this backup and the one before, it returns only the error.
func (s *Series) FetchLog(
	ctx context.Context, from *backup.Backup, znodes bool, dir string,
) (b *backup.Backup, err error) {
	d, chain := download{Series: s, progress: func(string, int64, int64) {}}, s.chains[from]
	b = &backup.Backup{Path: dir, Manifest: *from.WithoutLog()}
	if znodes {
		err = d.file(ctx, chain[0], b, backup.ZnodesFile, b.Znodes.Size)
	}
	if err == nil || isUnreadable(err) {
		err = cmp.Or(d.logs(ctx, chain, b), err)
	}
	wasDown := s.isDown
	s.isDown = err != nil && d.failures.Load() > 0
	if (err != nil && !isUnreadable(err)) || (wasDown && s.isDown) {
		return nil, fmt.Errorf("stopped reading later backups: %w", err)
	}
	return b, err
}

func (s *Series) choose(t backup.Target) (*backup.Backup, error) {
	earlier := slices.DeleteFunc(slices.Clone(s.Dir.Backups), func(b *backup.Backup) bool {
		return !b.BeginsBy(t)
	})
	if len(earlier) == 0 && t.Time != nil {
		return nil, fmt.Errorf("the backups in %v begin at %s",
			s.store, backup.FormatTime(s.Dir.Backups[0].First.Time))
	}
	b, err := (&backup.Dir{Path: s.Dir.Path, Backups: earlier}).Find(t)
	isDecided := errors.Is(err, backup.ErrTwoHistories) || (err == nil && t.Zxid != nil)
	if n := len(earlier); !isDecided && n > 0 && s.partial[earlier[n-1]] {
		return earlier[n-1], nil // its log is longer than its manifest says
	}
	return b, err
}

// chainFrom returns the backups whose logs Fetch joins.
func (s *Series) chainFrom(b *backup.Backup) []*listing {
	chain := s.chains[b]
	for _, next := range s.Dir.Backups[slices.Index(s.Dir.Backups, b)+1:] {
		if s.Through == nil || *s.Through <= b.Last.Zxid || backup.Diverged(b, next) {
			break
		}
		chain, b = slices.Concat(chain, s.chains[next]), next
	}
	return chain
}

// download is the work of one Fetch.
type download struct {
	*Series
	progress backup.Progress
	total    int64
	failures atomic.Int64 // downloads for which the store was unavailable

	mu   sync.Mutex
	done int64
}

// logs joins the logs of a chain in that of b. After an error, b describes the intact part.
func (d *download) logs(ctx context.Context, chain []*listing, b *backup.Backup) error {
	if err := d.file(ctx, chain[0], b, backup.LogFile, 0); err != nil {
		return err
	}
	for _, l := range chain[1:] {
		dir, err := os.MkdirTemp(b.Path, "next")
		if err != nil {
			return err
		}
		next := &backup.Backup{Path: dir}
		err = d.file(ctx, l, next, backup.LogFile, 0)
		if continues(b, next) {
			err = cmp.Or(b.Extend(ctx, next), err)
		} else if err == nil {
			d.warn(fmt.Errorf("ignoring %s: it does not continue the log after zxid %v",
				d.store.url(l.dir), b.Last.Zxid))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fetched is the result of downloading a piece.
type fetched struct {
	piece
	manifest *backup.Manifest
	crc      uint32
	err      error
}

// file downloads a file of at least this size. b gets the last manifest before any damage.
func (d *download) file(
	ctx context.Context, l *listing, b *backup.Backup, file string, size int64,
) (err error) {
	f, err := os.OpenFile(filepath.Join(b.Path, file), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(f.Close(), err) }()
	pieces, err := d.pieces(ctx, l.files[file], f)
	if err != nil {
		return err
	}
	fork, err := findFork(f, pieces)
	if err != nil {
		return err
	}
	var end int64
	for _, p := range pieces {
		size = max(size, p.end)
		if p.start <= end && p.end <= fork && p.err == nil {
			end = p.end
			if p.manifest != nil {
				b.Manifest = *p.manifest
			}
		}
	}
	if fork < size {
		return unreadable{fmt.Errorf("%s: %w", d.store.url(l.dir), backup.ErrTwoHistories)}
	}
	for _, p := range pieces {
		switch {
		case p.err == nil:
		case p.end > end, d.Strict && p.start == p.end:
			return unreadable{p.err}
		default:
			d.warn(fmt.Errorf("ignoring a redundant object: %w", p.err))
		}
	}
	if end == size {
		return nil
	}
	return unreadable{fmt.Errorf("%s/%s: %w: the object with byte %d is missing",
		d.store.url(l.dir), file, backup.ErrCorrupt, end)}
}

// pieces downloads into f. It skips the rest once the store seems to be down.
func (d *download) pieces(ctx context.Context, pieces []piece, f io.WriterAt) ([]fetched, error) {
	results := make([]fetched, len(pieces))
	g, running := errgroup.WithContext(ctx)
	g.SetLimit(parallelDownloads)
	for i, p := range pieces {
		g.Go(func() error {
			if d.failures.Load() >= parallelDownloads {
				results[i] = fetched{piece: p, err: errors.New("too many downloads have failed")}
				return nil
			}
			m, data, err := d.store.read(running, p)
			results[i] = fetched{p, m, crc32.ChecksumIEEE(data), err}
			if err != nil && !isUnreadable(err) {
				d.failures.Add(1)
			}
			d.report(len(data))
			_, err = f.WriteAt(data, p.start)
			return err
		})
	}
	return results, cmp.Or(g.Wait(), ctx.Err())
}

// findFork returns an offset before which all overlapping pieces agree.
func findFork(f io.ReaderAt, pieces []fetched) (int64, error) {
	fork := int64(math.MaxInt64)
	for _, p := range pieces {
		sum := crc32.NewIEEE()
		if _, err := io.Copy(sum, io.NewSectionReader(f, p.start, p.end-p.start)); err != nil {
			return 0, err
		}
		if p.err == nil && sum.Sum32() != p.crc {
			fork = min(fork, p.start)
		}
	}
	return fork, nil
}

func (d *download) report(bytes int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.done += int64(bytes)
	d.progress("Downloading", d.done, d.total)
}
