package timetravel

import (
	"context"
	"errors"
	"time"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/backup"
)

// backups is a directory of backups. Their logs can overlap.
type backups struct {
	dir    *backup.Dir
	fetch  Fetch // nil if the files are local
	unread error // says why dir may lack transactions, or is nil
}

// Fetch returns a local copy of the log of b, and with znodes also of that part of its snapshot.
// The copy is needed until the next call. With an error, it is the intact part, or nil.
type Fetch func(ctx context.Context, b *backup.Backup, znodes bool) (*backup.Backup, error)

// Remote returns backups that are downloaded one at a time. It is only for [State.LaterCounters].
func Remote(d *backup.Dir, fetch Fetch, unread error) Source { return backups{d, fetch, unread} }

// withSiblings adds the backups beside a source that is one backup.
func (s backups) withSiblings() backups {
	if !s.dir.IsOneBackup() {
		return s
	}
	named := s.dir.Backups[0]
	siblings, unread := named.Siblings()
	return backups{dir: named.Among(siblings), unread: unread}
}

func (s backups) Read(ctx context.Context, r Reader) error {
	var damage error
	last, end := proto.Zxid(-1), proto.Zxid(-1) // end is where the logs so far should end
	for _, b := range s.dir.Backups {
		if b.First.Zxid > last {
			if err := beginBackup(r, b, last, damage); err != nil {
				return err
			}
			last = b.First.Zxid
			if last >= end {
				damage = nil
			}
		}
		if b.Last.Zxid <= last {
			continue
		}
		var failure error
		err := b.ReadLog(ctx, func(rec *storage.Record) error {
			if rec.Header.Zxid > last {
				last, failure = rec.Header.Zxid, r.Txn(rec)
			}
			return failure
		})
		if err != nil && (failure != nil || !errors.Is(err, backup.ErrCorrupt)) {
			return err
		}
		end = max(end, b.Last.Zxid)
		if err != nil || last == end { // a shorter log does not replace a corrupt one
			damage = err
		}
	}
	if damage != nil {
		return r.Gap(Gap{After: last, Damage: damage})
	}
	return nil
}

// beginBackup begins a run with the snapshot of b. last is -1 if it is the first run.
func beginBackup(r Reader, b *backup.Backup, last proto.Zxid, damage error) error {
	if last >= 0 {
		if err := r.Gap(Gap{After: last, Before: b.First.Zxid + 1, Damage: damage}); err != nil {
			return err
		}
	}
	return r.Begin(&Run{
		Before: b.First.Zxid,
		Znodes: b.ReadZnodes,
		Keys:   func(ctx context.Context) (*Keys, error) { return openKeys(ctx, b, 0) },
	})
}

func (s backups) State(
	ctx context.Context, t backup.Target, etcd bool, progress backup.Progress,
) (*State, error) {
	loaded, err := s.dir.Load(ctx, t, progress)
	if err != nil {
		return nil, err
	}
	state := &State{
		Zxid:         loaded.Zxid(),
		Time:         loaded.Time,
		ClockWarning: loaded.ClockWarning,
		close:        loaded.Close,
	}
	if etcd {
		state.Keys = loaded.Store()
		state.applyToKeys = func(rec *storage.Record) (mvcc.Result, error) {
			d := proto.NewDecoder(rec.Body)
			return state.Keys.Replay(rec.Header.Zxid, d.Buf())
		}
	} else {
		state.Tree = loaded.Tree()
	}
	return state, nil
}

// MayBeUncommitted returns false, because only committed transactions enter the log of a backup.
func (backups) MayBeUncommitted(proto.Zxid, time.Time, time.Time) bool { return false }
