package s3

import (
	"context"
	"fmt"
	"path"
	"time"

	"zebu/storage/backup"
)

// deleteInterval is how often a deletion is tried. A bucket may refuse it for months.
const deleteInterval = 24 * time.Hour

// deleteOld deletes the backups of the series that are older than all local ones, if the store has
// u.Keep newer ones that are complete. If u.Keep is 0, it deletes none.
func (u *Uploader) deleteOld(ctx context.Context, local []*backup.Backup) {
	due, larger := u.dueForDeletion(local)
	for _, dir := range larger {
		u.Warn(fmt.Errorf("keeping %s, which is more than twice as large as the newer backups: "+
			"delete it yourself if the ensemble has lost no data", u.Store.url(dir)))
	}
	for _, dir := range due {
		if err := u.Store.deleteBackup(ctx, dir); err == nil {
			_, j := u.destination()
			j.prune(func(name string) bool { return name != path.Base(dir) })
			u.mu.Lock()
			delete(u.copies, dir)
			u.mu.Unlock()
		} else if ctx.Err() == nil {
			u.Warn(fmt.Errorf("cannot delete %s: %w", u.Store.url(dir), err))
		}
	}
}

func (u *Uploader) dueForDeletion(local []*backup.Backup) (due, larger []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	complete, largest := 0, int64(0)
	for _, b := range local {
		if u.copyOf(b).isComplete() {
			complete++
			largest = max(largest, b.WithoutLog().Size())
		}
	}
	if u.Keep == 0 || complete < u.Keep {
		return nil, nil
	}
	for dir, c := range u.copies {
		isOwn := path.Dir(dir) == u.series
		if !isOwn || c.number >= local[0].Number || time.Since(c.deleteTried) < deleteInterval {
			continue
		}
		c.deleteTried = time.Now()
		var size int64
		for file := range local[0].SnapshotFiles() {
			size += c.last[file].end
		}
		if c.isComplete() && hasShrunk(size, largest) {
			larger = append(larger, dir)
		} else {
			due = append(due, dir)
		}
	}
	return due, larger
}

// deleteBackup first makes the backup incomplete, so that an interruption leaves no damaged one.
func (s *Store) deleteBackup(ctx context.Context, dir string) error {
	listings, err := s.list(ctx, dir, "")
	if err != nil {
		return err
	}
	var first, rest []string
	for _, l := range listings {
		for _, pieces := range l.files {
			for _, p := range pieces {
				switch {
				case p.dir != dir:
				case p.file == completeFile:
					first = append(first, p.key())
				default:
					rest = append(rest, p.key())
				}
			}
		}
	}
	if err := s.bucket.remove(ctx, first); err != nil {
		return err
	}
	return s.bucket.remove(ctx, rest)
}
