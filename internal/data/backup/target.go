package backup

import (
	"fmt"
	"time"

	"zebu/proto"
)

// Target selects a state. At most one field is set. The zero value selects the last state.
type Target struct {
	Zxid *proto.Zxid // exactly this one
	Time *time.Time  // the last state that is not after this time
}

func (t Target) endsAt(z proto.Zxid) bool { return t.Zxid != nil && *t.Zxid == z }

// Excludes reports whether a transaction is after the target.
func (t Target) Excludes(hdr *proto.TxnHeader) bool {
	afterZxid := t.Zxid != nil && hdr.Zxid > *t.Zxid
	afterTime := t.Time != nil && int64(hdr.Time) > t.Time.UnixMilli()
	return afterZxid || afterTime
}

// find returns the backup for a target. A log can continue beyond the next snapshot, so the newest
// snapshot does not always lead to the last state.
func (d *Dir) find(t Target) (found *Backup, err error) {
	for _, b := range d.Backups {
		switch {
		case t.Zxid != nil && (*t.Zxid < b.First.Zxid || *t.Zxid > b.Last.Zxid):
		case t.Time != nil && t.Time.Before(b.First.Time):
		case found == nil || b.Last.Zxid >= found.Last.Zxid:
			found = b
		}
	}
	switch {
	case found != nil:
		return found, nil
	case t.Zxid != nil:
		return nil, fmt.Errorf("no backup in %s contains zxid %v", d.Path, *t.Zxid)
	}
	return nil, fmt.Errorf("the backups in %s begin at %s",
		d.Path, FormatTime(d.Backups[0].First.Time))
}

// FormatTime returns a time in UTC, with the precision of transactions.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
