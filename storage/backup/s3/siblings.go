package s3

import (
	"cmp"
	"context"
	"path"
	"slices"

	"zebu/storage/backup"
)

// WithSiblings returns s, or if its URL names one backup, a series that also has the later ones.
// That prints no warnings: Unread says what it lacks.
func (s *Series) WithSiblings(ctx context.Context) *Series {
	if !s.Dir.IsOneBackup() {
		return s
	}
	parent, number := *s.store, s.Dir.Backups[0].Number
	parent.prefix = path.Dir(parent.prefix)
	listings, err := parent.list(ctx, parent.prefix, "")
	if err != nil {
		s.Unread = err
		return s
	}
	listings = relevantTo(number, listings)
	all, described := parent.newSeries(func(error) {}), map[*listing]*backup.Backup{}
	wasDown := false
	for _, l := range slices.Backward(listings) {
		b, err := all.describe(ctx, l, false)
		if err == nil {
			described[l] = b
		} else if l.number >= number {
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

// relevantTo omits the old backups. It begins with the one before this number, whose log can be
// longer or from another history, or earlier if two have the same number.
func relevantTo(number int, listings []*listing) []*listing {
	for i := range len(listings) - 1 {
		if next := listings[i+1].number; next >= number || next == listings[i].number {
			return listings[i:]
		}
	}
	return listings
}
