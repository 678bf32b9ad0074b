package backups

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"strings"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/backup"
	"zebu/storage/backup/s3"
	"zebu/storage/timetravel"
)

// Source is a directory or a store with backups.
type Source struct {
	Path  string
	Store *s3.Store // nil for a directory
	// TimeText is the argument of --time, which can be the time in the name of a backup.
	TimeText string
	Through  *proto.Zxid // see [s3.Series]

	series *s3.Series
	tmp    string
	strict bool
}

// open reads the manifests.
func (s *Source) open(ctx context.Context, t *backup.Target, out *Output) (*backup.Dir, error) {
	if s.Store == nil {
		return backup.Open(s.Path)
	}
	var err error
	if s.series, err = s.Store.Series(ctx, *t, out.warn); err != nil {
		return nil, err
	}
	s.series.Strict, s.series.Through = s.strict, s.Through
	UseTimeOfBackup(t, s.series.Dir, s.TimeText)
	return s.series.Dir, nil
}

// UseTimeOfBackup gives t the time of the last snapshot whose backup has this name, or this time in
// its name. A name lacks the milliseconds, so its own time would select the backup before.
func UseTimeOfBackup(t *backup.Target, d *backup.Dir, name string) {
	for _, b := range d.Backups {
		if strings.HasSuffix("-"+filepath.Base(b.Path), "-"+name) {
			t.Time = new(b.First.Time)
		}
	}
}

// Download fetches the backup for a target from the store. It returns a temporary directory, and a
// function that opens the source of [timetravel.State.LaterCounters].
func (s *Source) Download(
	ctx context.Context, t *backup.Target, out *Output,
) (dir string, later func(context.Context) timetravel.Source, err error) {
	if _, err := s.open(ctx, t, out); err != nil {
		return "", nil, err
	}
	if _, err := s.fetch(ctx, *t, out); err != nil {
		return "", nil, err
	}
	d, err := backup.Open(s.tmp)
	if err != nil {
		return "", nil, err
	}
	return s.tmp, func(ctx context.Context) timetravel.Source {
		s.series = s.series.WithSiblings(ctx)
		list := d.Backups[0].Among(s.series.Dir.Backups)
		return timetravel.Remote(list, s.fetchLater, s.series.Unread)
	}, nil
}

// fetchLater is the [timetravel.Fetch] of Download. Each copy replaces the previous one.
func (s *Source) fetchLater(
	ctx context.Context, b *backup.Backup, znodes bool,
) (*backup.Backup, error) {
	if b.Path == s.tmp {
		return b, nil
	}
	dir := filepath.Join(s.tmp, "later")
	if err := cmp.Or(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return nil, err
	}
	return s.series.FetchLog(ctx, b, znodes, dir)
}

func (s *Source) fetch(ctx context.Context, t backup.Target, out *Output) (url string, err error) {
	if s.tmp, err = vfs.MkdirTemp("zebu-download-"); err != nil {
		return "", err
	}
	return s.series.Fetch(ctx, t, s.tmp, out.progress)
}

// load returns a state of d, which is the result of open.
func (s *Source) load(
	ctx context.Context, d *backup.Dir, t backup.Target, out *Output,
) (*backup.State, error) {
	if s.Store == nil {
		return d.Load(ctx, t, out.progress)
	}
	defer s.Close()
	url, err := s.fetch(ctx, t, out)
	if err != nil {
		return nil, err
	}
	if d, err = backup.Open(s.tmp); err != nil {
		return nil, err
	}
	d.Path = url
	state, err := d.Load(ctx, t, out.progress)
	if err == nil {
		state.Backup.Path = url
	}
	return state, err
}

// Close removes what was downloaded.
func (s *Source) Close() { _ = os.RemoveAll(s.tmp) }
