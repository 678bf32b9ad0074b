package badgerfiles

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4/pb"
)

// mergeRetry is the pause after a merge that has failed. Badger would repeat it after 50 ms.
const mergeRetry = time.Second

// MergeGuard makes a merge of Badger fail if it has not created all its tables; see "Failed merges"
// in the documentation of package backend. hooks.go connects it to Badger.
type MergeGuard struct {
	fail  func(error)
	pause func(time.Duration) bool

	built atomic.Int64 // tables that the running merge has built in memory

	mu       sync.Mutex
	file     *os.File // MANIFEST
	accepted int64    // length of its verified records
}

// NewMergeGuard returns a guard that calls fail when MANIFEST cannot be relied on any more. It
// calls pause to wait before a failed merge is repeated.
func NewMergeGuard(fail func(error), pause func(time.Duration) bool) *MergeGuard {
	return &MergeGuard{fail: fail, pause: pause}
}

// Built returns how many tables the running merge has built in memory. It is for tests.
func (g *MergeGuard) Built() int64 { return g.built.Load() }

// Manifest returns Badger's own handle of MANIFEST, once Badger has synced it. It is for tests.
func (g *MergeGuard) Manifest() *os.File {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.file
}

// syncManifest verifies and syncs the record that Badger has just appended. After an error, Badger
// keeps the old tables and deletes the new ones. So the record is then removed again.
func (g *MergeGuard) syncManifest(f *os.File) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if f != g.file {
		g.file, g.accepted = f, int64(len(manifestMagic))
	}
	rest, err := io.ReadAll(io.NewSectionReader(f, g.accepted, math.MaxInt64-g.accepted))
	if err != nil {
		return g.freeze(err)
	}
	// The first call also reads the records from before Open.
	for {
		r, after, ok := cutManifestRecord(rest)
		switch {
		case !ok: // a start would ignore all later records
			return g.reject(errors.New("an earlier write to the manifest was incomplete"))
		case len(after) == 0:
			if err := g.accept(r); err != nil {
				return g.reject(err)
			}
			return nil
		}
		g.accepted += int64(len(rest) - len(after))
		rest = after
	}
}

// accept verifies the last record, and makes it durable.
func (g *MergeGuard) accept(r ManifestRecord) error {
	if len(r.tables(pb.ManifestChange_DELETE)) > 0 {
		created, built := len(r.tables(pb.ManifestChange_CREATE)), int(g.built.Load())
		if created != built {
			return fmt.Errorf("a merge created only %d of %d tables, so the old ones are "+
				"retained (check the disk, its free inodes, and the open "+
				"file limit)", created, built)
		}
		// An empty record tells the next Open that the merge is verified.
		if _, err := g.file.Write(make([]byte, manifestRecordHead)); err != nil {
			return err
		}
	}
	if err := g.file.Sync(); err != nil {
		g.fail(err)
		return err
	}
	end, err := g.file.Seek(0, io.SeekCurrent)
	if err == nil {
		g.accepted = end
	}
	return err
}

// reject removes everything after the verified records. It returns the error for Badger.
func (g *MergeGuard) reject(reason error) error {
	_, err := g.file.Seek(g.accepted, io.SeekStart)
	err = errors.Join(err, g.file.Truncate(g.accepted), g.file.Sync())
	if err != nil {
		return g.freeze(errors.Join(reason, err))
	}
	return reason
}

// freeze ends all writes to MANIFEST, so that the next Open finds an unverified merge at its end.
// It returns the error for Badger.
func (g *MergeGuard) freeze(reason error) error {
	g.fail(reason)
	return errors.Join(reason, g.file.Close())
}
