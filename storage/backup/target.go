package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"zebu/proto"
)

// Target selects a state. Callers set at most one field. The zero value selects the last state.
type Target struct {
	Zxid *proto.Zxid // exactly this one
	Time *time.Time  // the state at this time; see [Timeline]
}

func (t Target) endsAt(z proto.Zxid) bool { return t.Zxid != nil && *t.Zxid == z }

// Excludes reports whether a transaction is after the target's zxid, if there is one.
func (t Target) Excludes(hdr *proto.TxnHeader) bool { return t.Zxid != nil && hdr.Zxid > *t.Zxid }

// zxidAt returns the state at a time, and the warning of [Timeline.Find]. It reads all logs,
// because the times in the manifests do not show whether the clock went back.
func (d *Dir) zxidAt(
	ctx context.Context, at time.Time, progress Progress,
) (z proto.Zxid, warning string, err error) {
	line, last := Timeline{Target: at}, proto.Zxid(-1)
	damageAfter := map[proto.Zxid]error{}
	add := func(hdr *proto.TxnHeader, _ []byte) error {
		if hdr.Zxid > last {
			delete(damageAfter, last) // this log overlaps the damaged one
			last = hdr.Zxid
			line.Add(last, time.UnixMilli(int64(hdr.Time)))
		}
		return nil
	}
	for _, b := range d.Backups {
		if b.First.Zxid > last {
			last = b.First.Zxid
			line.addSnapshot(last, b.First.Time)
		}
		if b.Last.Zxid > last {
			damage := b.readLog(ctx, Target{}, progress, add)
			damageAfter[last] = damage
		}
		if err := ctx.Err(); err != nil {
			return 0, "", err
		}
	}
	z, warning, err = line.Find()
	if errors.Is(err, ErrNoState) {
		return 0, "", fmt.Errorf("the backups in %s begin at %s",
			d.Path, FormatTime(d.Backups[0].First.Time))
	}
	return z, warning, cmp.Or(err, damageAfter[z])
}

// Find returns the backup for a target. A log can continue beyond the next snapshot, so the newest
// snapshot does not always lead to the last state. A time only chooses among the backups that have
// the zxid, so that it can avoid a later snapshot that is damaged.
func (d *Dir) Find(t Target) (found *Backup, err error) {
	for _, b := range d.Backups {
		switch {
		case t.Zxid != nil && (*t.Zxid < b.First.Zxid || *t.Zxid > b.Last.Zxid):
		case found != nil && t.Time != nil && t.Time.Before(b.First.Time):
		case found == nil || b.Last.Zxid >= found.Last.Zxid:
			found = b
		}
	}
	if found == nil {
		return nil, fmt.Errorf("no backup in %s contains zxid %v", d.Path, *t.Zxid)
	}
	z := *cmp.Or(t.Zxid, &found.Last.Zxid)
	for i, b := range d.Backups[1:] {
		a := d.Backups[i]
		isAmbiguous := z <= a.Last.Zxid || a.Number == b.Number
		if Diverged(a, b) && z >= min(a.Last.Zxid, b.First.Zxid) && isAmbiguous {
			return nil, fmt.Errorf("%w: name one backup, such as %s or %s",
				ErrTwoHistories, a.Path, b.Path)
		}
	}
	return found, nil
}

// Diverged reports whether a backup and the next one contradict each other: they have the same
// number, or the snapshot of b contradicts the end of a.
func Diverged(a, b *Backup) bool { return a.Number == b.Number || b.First.contradicts(&a.Last) }

// contradicts reports whether p has another transaction at the same zxid, or a lower zxid at a
// later time.
func (p *Position) contradicts(other *Position) bool {
	differs := p.Zxid == other.Zxid && p.Txn != other.Txn && p.Txn != "" && other.Txn != ""
	wentBack := p.Zxid < other.Zxid && p.Time.Sub(other.Time) > clockSkew
	return differs || wentBack
}

// BeginsBy reports whether the snapshot is not after the target.
func (m *Manifest) BeginsBy(t Target) bool {
	return (t.Zxid == nil || m.First.Zxid <= *t.Zxid) &&
		(t.Time == nil || !m.First.Time.After(*t.Time))
}

// FormatTime returns a time in UTC, with the precision of transactions.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
