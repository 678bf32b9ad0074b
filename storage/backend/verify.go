package backend

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/dgraph-io/badger/v4"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
	"zebu/storage/filenames"
)

// Each read of a segment verifies its value. This file finds damage in the values that nobody
// reads; see "Damage in segments" in the documentation of the package.

const (
	// suspectName is an empty file. It says that a value could not be read.
	suspectName = filenames.KeysSuspect
	// defaultVerifyAtOpen is the size of all live values up to which Open verifies them itself.
	defaultVerifyAtOpen = 128 << 20
	// The values of a larger store are verified in steps, with pauses that leave the disk to
	// others.
	verifyStepBytes = 2 << 20
	verifyPause     = 20 * time.Millisecond
	// defaultVerifyInterval is the time after which all values are verified again.
	defaultVerifyInterval = 6 * time.Hour
)

// verifyOrDefer verifies all values in segments, if they are few or suspect. Otherwise it reports
// that runVerify must do so.
func (b *Backend) verifyOrDefer() (deferred bool, err error) {
	suspect := filepath.Join(b.dir, suspectName)
	_, err = os.Stat(suspect)
	if errors.Is(err, fs.ErrNotExist) && b.segments.liveBytes() > b.verifyAtOpen {
		return true, nil
	}
	if err := b.verify(b.segments.last, 0); err != nil {
		return false, err
	}
	if err := os.Remove(suspect); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return false, nil
}

// runVerify is the goroutine that verifies all values at intervals. If Open has deferred that, it
// begins with the segments up to last, which Open has found.
func (b *Backend) runVerify(deferred bool, last uint32) {
	var err error
	if deferred {
		err = b.verify(last, verifyPause)
	}
	for !isDamage(err) && b.pause(b.verifyInterval) {
		if err = b.verify(math.MaxUint32, verifyPause); err == nil {
			err = b.verifyLarge()
		}
	}
	if isDamage(err) {
		b.reportDamage(err)
	}
}

func isDamage(err error) bool { return err != nil && !errors.Is(err, badgerfiles.ErrNoMemTable) }

// verifyLarge reads the files of large values, one for each step.
func (b *Backend) verifyLarge() (err error) {
	for next := indexPrefix; err == nil && next != nil && b.pause(verifyPause); {
		v, start := b.newView(), next
		next = nil
		err = eachRecord(v.txn, start, func(item *badger.Item) (bool, error) {
			if !bytes.HasPrefix(item.Key(), indexPrefix) {
				return false, nil
			}
			next = append(item.KeyCopy(nil), 0)
			return false, item.Value(func(record []byte) error {
				if _, err := v.readLarge(record); errors.Is(err, mvcc.ErrDamaged) {
					return err
				}
				return nil // not if the process only has too many open files
			})
		})
		v.Close()
	}
	return err
}

// verify reads the live values in the segments up to a number, unless the Backend is closed before
// that. Values that are moved meanwhile are verified by their move.
func (b *Backend) verify(last uint32, pause time.Duration) (err error) {
	for next := []byte{changeKeyLetter}; err == nil && next != nil && b.pause(pause); {
		next, err = b.verifyStep(last, next)
	}
	return err
}

// verifyStep verifies some values from the key start on. next is nil if there are no more.
func (b *Backend) verifyStep(last uint32, start []byte) (next []byte, err error) {
	v := b.newView()
	defer v.Close()
	r := b.segments.reader()
	defer r.close()
	records, bytes := 0, 0
	err = eachRecord(v.txn, start, func(item *badger.Item) (bool, error) {
		if records == stepRecords || bytes >= verifyStepBytes {
			next = item.KeyCopy(nil)
			return false, nil
		}
		records++
		e, ok, err := extentOf(item)
		if ok && e.segment <= last {
			bytes += int(e.size)
			_, err = r.read(item.Key(), e)
		}
		return true, err
	})
	return next, err
}

// reportDamage handles the first value that cannot be read, or the first loss of records. It makes
// the next Open verify all values, lets nothing more be written, and tells the owner.
func (b *Backend) reportDamage(err error) {
	b.damage.Do(func() {
		if err := vfs.ReplaceFile(vfs.OS, filepath.Join(b.dir, suspectName), nil); err != nil {
			b.log.Warn("cannot record that the etcd storage is corrupt", zap.Error(err))
		}
		b.fail(err)
		b.cancelIntact(err)
	})
}

// OnDamage calls f, in a goroutine of its own, when a value could not be read or records were found
// to be lost, or at once if that has happened. The Backend must then be closed. The next Open
// refuses it if the damage remains.
func (b *Backend) OnDamage(f func(error)) {
	context.AfterFunc(b.intact, func() { f(context.Cause(b.intact)) })
}
