package s3

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage/backup"
)

// unneededTimeout limits the wait for the manifest of a backup that the restore does not need.
const unneededTimeout = 10 * time.Second

// Series has the backups that were uploaded from one directory.
type Series struct {
	// Dir has their manifests, and URLs as paths. [Series.Fetch] gets the files.
	Dir *backup.Dir
	// Strict makes Fetch fail for an unreadable object even if it has no data.
	Strict bool
	// Through, if set, makes Fetch append the logs of later backups until it has this zxid.
	Through *proto.Zxid
	// Unread says why the newest transactions, or those of another history, may be omitted.
	Unread error

	store  *Store
	warn   func(error)
	isDown bool // the store was unavailable in the last call of FetchLog
	// chains has the objects of each backup, and then those of incomplete ones that continue it.
	chains map[*backup.Backup][]*listing
	// partial has the backups whose last manifest cannot be read.
	partial map[*backup.Backup]bool
}

// Series reads the manifests of the only series in the store. It skips unreadable backups that the
// target does not need.
func (s *Store) Series(ctx context.Context, t backup.Target, warn func(error)) (*Series, error) {
	listings, err := s.list(ctx, s.prefix, "")
	if err != nil {
		return nil, err
	}
	if err := s.checkOneSeries(ctx, listings); err != nil {
		return nil, err
	}
	series := s.newSeries(warn)
	described, err := series.describeAll(ctx, listings, t)
	if err != nil {
		return nil, err
	}
	if err := series.link(listings, described); err != nil {
		return nil, err
	}
	return series, nil
}

func (s *Store) newSeries(warn func(error)) *Series {
	return &Series{
		Dir:     &backup.Dir{Path: s.String()},
		store:   s,
		warn:    warn,
		chains:  map[*backup.Backup][]*listing{},
		partial: map[*backup.Backup]bool{},
	}
}

// link adds the complete backups, each with the incomplete ones that continue it.
func (s *Series) link(listings []*listing, described map[*listing]*backup.Backup) error {
	var previous *backup.Backup
	for _, l := range listings {
		switch b, isReadable := described[l]; {
		case !isReadable:
			s.Unread = fmt.Errorf("%s is unreadable", s.store.url(l.dir))
		case b != nil && l.isComplete():
			s.Dir.Backups = append(s.Dir.Backups, b)
			s.chains[b], s.Unread, previous = []*listing{l}, nil, b
		case b != nil && previous != nil && s.mayContinue(previous, l, b):
			s.warn(fmt.Errorf("the snapshot of %s is incomplete: using only its log", b.Path))
			s.chains[previous] = append(s.chains[previous], l)
			if b.Last.Zxid >= previous.Last.Zxid {
				previous.Last = b.Last
			}
		default:
			s.omit(fmt.Errorf("ignoring %s: it is incomplete", s.store.url(l.dir)))
		}
	}
	if previous == nil {
		return fmt.Errorf("%v contains no complete backup", s.store)
	}
	s.warnOfBreaks()
	return nil
}

// omit warns of transactions that a restore may not read.
func (s *Series) omit(why error) {
	s.Unread = why
	s.warn(why)
}

// warnOfBreaks reports where an empty ensemble may have taken the place of the old one. A job
// cannot tell them apart if they have the same addresses, and the new one has a higher zxid.
func (s *Series) warnOfBreaks() {
	for i, b := range s.Dir.Backups[1:] {
		before := s.Dir.Backups[i]
		logBreaksOff := before.Txns > 0 && before.Last.Zxid < b.First.Zxid
		shrunk := hasShrunk(before.WithoutLog().Size(), b.WithoutLog().Size())
		wentBack := b.First.Revision < before.Last.Revision
		if backup.Diverged(before, b) {
			s.omit(fmt.Errorf("%s and %s may have different histories", before.Name(), b.Name()))
		} else if !b.Continues && (logBreaksOff || shrunk || wentBack) {
			s.warn(fmt.Errorf("%s does not continue the previous backup: if the ensemble had "+
				"lost its data, use --time %s", b.Name(), backup.FormatTime(before.Last.Time)))
		}
	}
}

// hasShrunk compares the sizes of two snapshots.
func hasShrunk(before, after int64) bool { return after < before/2 }

// mayContinue reports whether the log of next, whose objects are l, directly follows the chain of
// b. If the last manifest of b could not be read, only Fetch can tell where its log ends.
func (s *Series) mayContinue(b *backup.Backup, l *listing, next *backup.Backup) bool {
	isAdjacent := b.Number+len(s.chains[b]) == l.number
	return isAdjacent && (continues(b, next) || (next.Continues && s.partial[b]))
}

// continues reports whether the log of next can be appended to that of b.
func continues(b, next *backup.Backup) bool {
	return next.Continues && b.Last.Zxid >= next.First.Zxid
}

// checkOneSeries refuses to choose, because the newest series may be that of an empty ensemble.
func (s *Store) checkOneSeries(ctx context.Context, listings []*listing) error {
	newest := map[string]*listing{}
	for _, l := range listings {
		newest[path.Dir(l.dir)] = l
	}
	if len(newest) <= 1 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, unneededTimeout)
	defer cancel()
	listings = slices.DeleteFunc(slices.Clone(listings), func(l *listing) bool {
		return l.isComplete() && !s.hasSnapshot(ctx, l)
	})
	table := ui.NewTable("SERIES", "NEWEST BACKUP", "SIZE", "LAST STATE")
	for _, series := range slices.Sorted(maps.Keys(newest)) {
		var size int64
		for _, pieces := range newest[series].files {
			size += lastWithoutGap(pieces).end
		}
		table.Add(s.url(series), path.Base(newest[series].dir), ui.Bytes(size),
			lastState(listings, series))
	}
	return fmt.Errorf("%v has backups from several directories, which may belong to different "+
		"ensembles or histories. Name one of these:\n%v", s, table)
}

// hasSnapshot reports whether a complete backup still has all pieces of its snapshot. Without a
// readable manifest, it can miss the loss of a file's last pieces.
func (s *Store) hasSnapshot(ctx context.Context, l *listing) bool {
	m, _, _ := s.read(ctx, l.files[completeFile][0])
	if m == nil {
		m = new(backup.Manifest)
		m.Znodes.Size = 1 // never empty
	}
	for file, size := range m.SnapshotFiles() {
		end := lastWithoutGap(l.files[file]).end
		if end < size || slices.ContainsFunc(l.files[file], func(p piece) bool { return p.end > end }) {
			return false
		}
	}
	return true
}

// lastState returns the time up to which a series can be restored, as far as the keys show.
func lastState(listings []*listing, series string) string {
	last, next := int64(0), 0 // the log of the backup with the number next needs no snapshot
	for _, l := range listings {
		if path.Dir(l.dir) != series || (!l.isComplete() && l.number != next) {
			continue
		}
		log := l.files[backup.LogFile]
		end := lastWithoutGap(log).end
		for _, p := range slices.Concat(l.files[completeFile], log) {
			next = 0
			if p.end <= end {
				last, next = max(last, p.time), l.number+1
			}
		}
	}
	if last == 0 {
		return "none"
	}
	return backup.FormatTime(time.UnixMilli(last))
}

// describeAll reads the manifests, the newest first. It omits the backups that it skips.
func (s *Series) describeAll(
	ctx context.Context, listings []*listing, t backup.Target,
) (map[*listing]*backup.Backup, error) {
	described := map[*listing]*backup.Backup{}
	var skipped error
	covered := false // a snapshot before the target has been found
	for i, l := range slices.Backward(listings) {
		_, stamp, _ := strings.Cut(path.Base(l.dir), "-")
		isLater := t.Time != nil && stamp > t.Time.UTC().Format("20060102T150405Z")
		hasTwin := i+1 < len(listings) && listings[i+1].number == l.number
		needed := !isLater && (!covered || hasTwin)
		b, err := s.describe(ctx, l, needed)
		switch {
		case err == nil:
			described[l] = b
			if b != nil && l.isComplete() && b.BeginsBy(t) {
				covered = true
			}
		case ctx.Err() != nil, needed && t.Zxid == nil: // Fetch fails if no backup has the zxid
			return nil, err
		default:
			skipped = err
			s.warn(fmt.Errorf("ignoring the backup %s: %w", path.Base(l.dir), err))
		}
	}
	if covered {
		return described, nil
	}
	return described, skipped
}

// describe returns a backup with its last manifest that can be read, or nil if it has none.
func (s *Series) describe(ctx context.Context, l *listing, needed bool) (*backup.Backup, error) {
	if !needed {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, unneededTimeout)
		defer cancel()
	}
	const maxTried = 10 // with a wrong private key, none can be read
	log := slices.DeleteFunc(slices.Clone(l.files[backup.LogFile]), func(p piece) bool {
		return p.time == 0
	})
	var damage error
	candidates := slices.Concat(l.files[completeFile], log[max(0, len(log)-maxTried):])
	for _, p := range slices.Backward(candidates) {
		if damage != nil && !isUnreadable(damage) && p.file != completeFile {
			continue // each try would wait for the store again
		}
		m, _, err := s.store.read(ctx, p)
		if damage == nil || !isDeleted(err) {
			damage = cmp.Or(err, damage)
		}
		if m != nil {
			b := &backup.Backup{Path: s.store.url(l.dir), Manifest: *m}
			if damage != nil {
				s.warn(damage)
				s.partial[b] = true
			}
			return b, nil
		}
	}
	return nil, damage
}
