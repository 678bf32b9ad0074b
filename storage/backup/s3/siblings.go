package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"slices"

	"github.com/minio/minio-go/v7"

	"zebu/storage/backup"
)

// WithSiblings returns s, or if its URL names one backup, the whole series. Older backups matter
// too, because they can have another history. The result prints no warnings: Unread says what it
// lacks.
func (s *Series) WithSiblings(ctx context.Context) *Series {
	if !s.Dir.IsOneBackup() {
		return s
	}
	parent := *s.store
	parent.prefix = path.Dir(parent.prefix)
	listings, err := parent.list(ctx, parent.prefix, "")
	if err != nil {
		s.Unread = err
		return s
	}
	all := parent.newSeries(func(err error) { s.Unread = err })
	described := all.describeWhileAvailable(ctx, listings)
	s.Unread = cmp.Or(s.Unread, contradiction(listings, described))
	all.warn = func(error) {}
	if err := all.link(listings, described); err != nil {
		s.Unread = cmp.Or(s.Unread, err)
		return s
	}
	all.Unread = cmp.Or(s.Unread, all.Unread)
	return all
}

func isDeleted(err error) bool {
	u, ok := errors.AsType[unreadable](err)
	return ok && minio.ToErrorResponse(u.error).StatusCode == http.StatusNotFound
}

// describeWhileAvailable reads the manifests, the newest first, and warns of errors. It stops if
// the store is unavailable for two backups in a row.
func (s *Series) describeWhileAvailable(
	ctx context.Context, listings []*listing,
) map[*listing]*backup.Backup {
	described, wasDown := map[*listing]*backup.Backup{}, false
	for _, l := range slices.Backward(listings) {
		b, err := s.describe(ctx, l, false)
		if err == nil {
			described[l] = b
		} else if !isDeleted(err) { // retention may have removed it since the listing
			s.warn(err)
		}
		isDown := err != nil && !isUnreadable(err)
		if isDown && wasDown {
			break
		}
		wasDown = isDown
	}
	return described
}

// contradiction reports two backups with different histories, even if they are incomplete.
func contradiction(listings []*listing, described map[*listing]*backup.Backup) error {
	var list []*backup.Backup
	for i, l := range listings {
		if i > 0 && listings[i-1].number == l.number {
			return fmt.Errorf("%w: %s and %s",
				backup.ErrTwoHistories, path.Base(listings[i-1].dir), path.Base(l.dir))
		}
		if b := described[l]; b != nil {
			list = append(list, b)
		}
	}
	_, err := backup.FirstFork(list)
	return err
}
