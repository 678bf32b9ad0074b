package s3

import (
	"cmp"
	"context"
	"path"
	"slices"

	"zebu/storage/backup"
)

// WithSiblings returns s, or if its URL names one backup, the whole series. Older backups matter
// too, because they can have another history. The result prints no warnings: Unread says what it
// lacks. It ends the search if the store is unavailable for two backups in a row.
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
	all, described := parent.newSeries(func(error) {}), map[*listing]*backup.Backup{}
	wasDown := false
	for _, l := range slices.Backward(listings) {
		b, err := all.describe(ctx, l, false)
		if err == nil {
			described[l] = b
		} else {
			s.Unread = err
		}
		isDown := err != nil && !isUnreadable(err)
		if isDown && wasDown {
			break
		}
		wasDown = isDown
	}
	if err := all.link(listings, described); err != nil {
		s.Unread = cmp.Or(s.Unread, err)
		return s
	}
	all.Unread = cmp.Or(s.Unread, all.Unread)
	return all
}
