package timetravel

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage"
	"zebu/storage/filenames"
)

// dataDir is the directory of a server, which may be running.
type dataDir struct {
	path            string
	logs, snapshots []file
	// epoch is the current epoch of a member of an ensemble. A standalone server has none.
	epoch  proto.Epoch
	member bool

	// These are set by [OpenLive] and [Open].
	live         Live
	lacksTempDir bool
}

func openDataDir(dir, logDir string) (_ *dataDir, err error) {
	if dir, err = findVersionDir(dir); err != nil {
		return nil, err
	}
	d := &dataDir{path: dir}
	if d.logs, d.snapshots, err = listFiles(dir); err != nil {
		return nil, err
	}
	if logDir != "" {
		if logDir, err = findVersionDir(logDir); err != nil {
			return nil, err
		}
		if d.logs, _, err = listFiles(logDir); err != nil {
			return nil, err
		}
	}
	if len(d.logs) == 0 && logDir == "" {
		return nil, fmt.Errorf("%s contains no transaction logs; they are in dataLogDir if the "+
			"server has one", dir)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "currentEpoch")); err == nil {
		epoch, _ := strconv.Atoi(strings.TrimSpace(string(text))) // 0 confirms no transaction
		d.epoch, d.member = proto.Epoch(epoch), true
	}
	return d, nil
}

// maxUncommitted is how long a leader is assumed to propose after it has lost its quorum. The limit
// is syncLimit, whose usual value is 10 seconds.
const maxUncommitted = 30 * time.Second

// MayBeUncommitted reports whether a transaction is at the end of a member's log. Members log a
// transaction before it is committed, and their files do not record commits. A member that has
// joined a later epoch has removed what that epoch's leader lacked.
func (d *dataDir) MayBeUncommitted(z proto.Zxid, at, last time.Time) bool {
	return d.member && z.Epoch() >= d.epoch && last.Sub(at) <= maxUncommitted
}

func (d *dataDir) Read(ctx context.Context, r Reader) error {
	s := logScan{dir: d, reader: r}
	limit := proto.Zxid(math.MaxInt64)
	if d.live.Committed != 0 {
		limit = d.live.Committed + 1
	}
	for i, log := range d.logs {
		// A log ends where the next one begins. After a crash, it can have more records.
		end := limit
		if i+1 < len(d.logs) {
			end = min(limit, d.logs[i+1].zxid)
		}
		if err := s.readLog(ctx, log.path, end); err != nil {
			return err
		}
	}
	isGap := s.damage != nil || s.skipsSnapshot(limit)
	if err := ctx.Err(); err != nil || !isGap {
		return err
	}
	return r.Gap(Gap{After: s.last, Damage: s.damage})
}

// logScan is one pass over the logs.
type logScan struct {
	dir    *dataDir
	reader Reader
	last   proto.Zxid // 0 before the first transaction
	damage error      // why transactions after last may be missing
}

func (s *logScan) readLog(ctx context.Context, path string, end proto.Zxid) error {
	r, err := storage.OpenLog(vfs.OS, path, math.MaxInt32)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the server has purged it meanwhile
	}
	if err != nil {
		return s.noteDamage(err)
	}
	defer r.Close()
	for s.last+1 < end && ctx.Err() == nil {
		rec, err := r.Next()
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return s.noteDamage(err)
		case rec.Header.Zxid >= end:
			return nil
		case rec.Header.Zxid > s.last:
			if err := s.pass(ctx, &rec); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}

// noteDamage returns err, unless it reports a damaged log.
func (s *logScan) noteDamage(err error) error {
	if !errors.As(err, new(*storage.CorruptError)) {
		return err
	}
	s.damage = errors.Join(s.damage, err)
	return nil
}

// pass passes a transaction to the reader, and before it the gap that it follows.
func (s *logScan) pass(ctx context.Context, rec *storage.Record) error {
	if err := s.dir.live.pace(); err != nil {
		return err
	}
	z := rec.Header.Zxid
	gap := s.damage != nil
	if s.last != 0 && z != s.last+1 {
		gap = gap || !storage.Follows(s.last, z) || s.skipsSnapshot(z)
	}
	if err := ctx.Err(); err != nil { // a cancelled read of a snapshot is no gap
		return err
	}
	if gap {
		if err := s.reader.Gap(Gap{After: s.last, Before: z, Damage: s.damage}); err != nil {
			return err
		}
	}
	if gap || s.last == 0 {
		if err := s.reader.Begin(s.dir.runAt(z, !gap)); err != nil {
			return err
		}
	}
	s.last, s.damage = z, nil
	return s.reader.Txn(rec)
}

// skipsSnapshot reports whether a snapshot may have a transaction between the last one and before.
// The zxids alone do not show whether the end of an epoch is missing.
func (s *logScan) skipsSnapshot(before proto.Zxid) bool {
	return slices.ContainsFunc(s.dir.snapshots, func(f file) bool {
		if f.zxid <= s.last || f.zxid >= before {
			return false
		}
		if f.zxid.Counter() != 0 {
			return true
		}
		last, err := s.dir.readSnapshot(f, storage.NopBuilder{})
		if errors.Is(err, fs.ErrNotExist) {
			return false // the server has purged it meanwhile
		}
		if err != nil {
			s.damage = err
			return true
		}
		return s.last < last && last < before
	})
}

// servers returns this server and its last voters. The files that name them may be missing.
func (d *dataDir) servers() (all quorum.Set) {
	for _, path := range []string{filepath.Join(d.path, filenames.Voters), filepath.Join(d.path, "../myid")} {
		if text, err := os.ReadFile(path); err == nil {
			all = all.Union(quorum.ParseIDs(strings.TrimSpace(string(text))))
		}
	}
	return all
}

// runAt describes the run that begins with z.
func (d *dataDir) runAt(z proto.Zxid, first bool) *Run {
	run := &Run{Servers: d.servers()}
	if len(d.snapshots) == 0 {
		return run
	}
	nearest := d.snapshots[0]
	for _, f := range d.snapshots {
		tooOld := nearest.zxid < z && !storage.Follows(nearest.zxid, z)
		if tooOld || f.zxid < z {
			nearest = f
		}
	}
	run.Znodes = func(b storage.Builder) error {
		_, err := d.readSnapshot(nearest, b)
		return err
	}
	if !storage.Follows(nearest.zxid, z) {
		return run
	}
	run.Before = nearest.zxid
	// Any later snapshot can stand for etcd keys. That includes one at the beginning of the first
	// epoch, because the leader may have been a standalone server.
	if first && nearest.zxid == 0 && z.Counter() == 1 && !d.lacksTempDir {
		run.Keys = func(ctx context.Context) (*Keys, error) {
			return openKeys(ctx, nil, d.live.MaxBytes)
		}
	}
	return run
}
