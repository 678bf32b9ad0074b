package s3

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/storage/backup"
)

// This file compares the store with what the directory has uploaded.

const (
	uploadsPerCheck  = 30
	maxCheckInterval = 5 * time.Minute
)

var (
	errForeign = errors.New("may have a different history, as after a rollback or a disk clone")
	errLost    = errors.New("has disappeared from the store, or was changed there")
)

func needsRescan(err error) bool { return errors.Is(err, errForeign) || errors.Is(err, errLost) }

// openSeries returns the prefix to upload to, and the intact objects there. It starts a new series
// if another copy of the directory has written to the old one.
func (u *Uploader) openSeries(
	ctx context.Context, j journal, local []*backup.Backup,
) (string, []*listing, error) {
	values, err := j.read(seriesFile)
	if err != nil {
		return "", nil, err
	}
	series := cmp.Or(values[seriesFile], local[0].Series)
	listings, err := u.Store.list(ctx, path.Join(u.Store.prefix, series), "")
	if err == nil {
		err = u.checkNumbers(listings, local)
	}
	if err == nil && values[seriesFile] == "" {
		err = u.adopt(ctx, j, listings, local)
	}
	if err == nil {
		err = u.keepIntact(j, listings)
	}
	if errors.Is(err, errForeign) {
		series = rand.Text()
		u.Warn(fmt.Errorf("starting the new series %s: %w", series, err))
		listings, err = nil, nil
	}
	if err == nil && series != values[seriesFile] {
		err = j.add(seriesFile, seriesFile+"="+series)
	}
	return path.Join(u.Store.prefix, series), listings, err
}

func (u *Uploader) foreign(l *listing) error {
	return fmt.Errorf("%s %w", u.Store.url(l.dir), errForeign)
}

// checkNumbers fails if the series has, or will get, two backups with one number.
func (u *Uploader) checkNumbers(listings []*listing, local []*backup.Backup) error {
	names := map[int]string{}
	for _, b := range local {
		names[b.Number] = b.Name()
	}
	for _, l := range listings {
		names[l.number] = cmp.Or(names[l.number], path.Base(l.dir))
		if l.number > local[len(local)-1].Number || names[l.number] != path.Base(l.dir) {
			return u.foreign(l)
		}
	}
	return nil
}

// adopt writes the journal for objects that were uploaded without one, unless the end of a log
// contradicts the local one. The rest may be encrypted or from another history, so nothing relies
// on such a log. A new series would break the restore commands that name only the prefix.
func (u *Uploader) adopt(
	ctx context.Context, j journal, listings []*listing, local []*backup.Backup,
) error {
	for _, l := range listings {
		var lines []string
		i := slices.IndexFunc(local, func(b *backup.Backup) bool { return b.Number == l.number })
		if log := l.files[backup.LogFile]; i >= 0 && len(log) > 0 {
			lines = append(lines, adoptedKey)
			last := log[len(log)-1]
			m, _, err := u.Store.read(ctx, last)
			if err != nil && !isUnreadable(err) {
				return err
			}
			if last.end > local[i].Log.Size || (m != nil && !local[i].HasLogOf(m)) {
				return u.foreign(l)
			}
		}
		for p, o := range l.objects {
			lines = append(lines, path.Base(p.key())+"="+o.version)
		}
		if err := j.add(l.dir, lines...); err != nil {
			return err
		}
	}
	return nil
}

// keepIntact drops the pieces that have changed since their upload, and the archived ones of the
// newest backup. It fails if the journal lacks a piece.
func (u *Uploader) keepIntact(j journal, listings []*listing) error {
	for i, l := range listings {
		sent, err := j.read(l.dir)
		if err != nil {
			return err
		}
		_, l.adopted = sent[adoptedKey]
		bad := map[piece]bool{}
		for p, o := range l.objects {
			version, isOwn := sent[path.Base(p.key())]
			if !isOwn {
				return u.foreign(l)
			}
			same := strings.HasPrefix(version, o.version) || strings.HasPrefix(o.version, version)
			bad[p] = !same || (o.archived && i == len(listings)-1)
		}
		for file, pieces := range l.files {
			l.files[file] = slices.DeleteFunc(pieces, func(p piece) bool { return bad[p] })
		}
	}
	return nil
}

// CheckCopy returns an error if only a new snapshot can make the last state of b restorable.
func (u *Uploader) CheckCopy(b *backup.Backup) error {
	c := u.stateOf(b)
	if c.adopted {
		return fmt.Errorf("cannot verify the earlier uploads of %s", b.Name())
	}
	return cmp.Or(c.snapshotDamage, c.logDamage)
}

// listIntact lists the series after a key.
func (u *Uploader) listIntact(ctx context.Context, after string) ([]*listing, error) {
	series, j := u.destination()
	if series == "" {
		return nil, nil
	}
	listings, err := u.Store.list(ctx, series, after)
	return listings, cmp.Or(err, u.keepIntact(j, listings))
}

// checkTail looks for the objects of another writer after the end of b, with one request.
func (u *Uploader) checkTail(ctx context.Context, b *backup.Backup) error {
	start := u.lastPiece(b, backup.LogFile).start
	_, err := u.listIntact(ctx, fmt.Sprintf("%s/%s.%012d", u.dirOf(b), backup.LogFile, start))
	return err
}

// checkNewest checks the objects that a restore of the last state needs.
func (u *Uploader) checkNewest(ctx context.Context) error {
	want, oldest := u.neededPieces()
	listings, err := u.listIntact(ctx, oldest)
	if err != nil {
		return err
	}
	for _, p := range want {
		var got piece
		if i := slices.IndexFunc(listings, func(l *listing) bool { return l.dir == p.dir }); i >= 0 {
			got = lastWithoutGap(listings[i].files[p.file])
		}
		if got.end < p.end || (got.end == p.end && got.time < p.time) {
			return fmt.Errorf("a part of %s/%s %w", u.Store.url(p.dir), p.file, errLost)
		}
	}
	return nil
}

// neededPieces returns the last piece of each file, back to the newest complete backup.
func (u *Uploader) neededPieces() (pieces []piece, oldestDir string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, b := range slices.Backward(u.local) {
		c := u.copyOf(b)
		pieces = slices.AppendSeq(pieces, maps.Values(c.last))
		if c.isComplete() {
			return pieces, path.Join(u.series, b.Name()) + "/" // SeaweedFS needs the slash
		}
	}
	return pieces, ""
}

// watch repeats checkNewest until ctx ends or the store must be scanned again.
func (u *Uploader) watch(ctx context.Context, uploadInterval time.Duration) error {
	interval := uploadsPerCheck * min(uploadInterval, maxCheckInterval/uploadsPerCheck)
	for pause := interval; sleep.For(ctx, pause); {
		err := u.checkNewest(ctx)
		if needsRescan(err) {
			return err
		}
		pause = interval
		if err != nil {
			pause = min(uploadInterval, interval)
			u.warnOfRetry(ctx, err)
		}
	}
	return nil
}

// forgetStore makes the next scan list the store again. No upload may be running.
func (u *Uploader) forgetStore(cause error) {
	u.Warn(fmt.Errorf("uploading again: %w", cause))
	u.mu.Lock()
	defer u.mu.Unlock()
	u.series, u.journal, u.copies = "", "", nil
}
