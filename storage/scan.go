package storage

import (
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// Dirs returns the directories of the snapshots and of the logs. They can be the same.
func (s *Store) Dirs() (snapshots, logs string) { return s.snapDir, s.logDir }

// FS returns the file system of the directories.
func (s *Store) FS() vfs.FS { return s.opt.FS }

// Scan calls f for the transactions in the range (after, through] that the logs still have. It
// skips the rest of a damaged log. hdr and body are valid only during the call.
//
// complete reports whether these were all transactions of the range. If the first one begins an
// epoch, a log or a snapshot must show that after was the one before.
func (s *Store) Scan(
	after, through proto.Zxid, f func(hdr *proto.TxnHeader, body []byte) error,
) (complete bool, err error) {
	logs, err := s.logsFrom(after, through)
	if err != nil {
		return false, err
	}
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return false, err
	}
	last, gap := after, false
	known := slices.ContainsFunc(snaps, func(f dataFile) bool { return f.zxid == after })
	for i := range logs {
		err := s.eachRecord(logs, i, func(rec *bufferedRecord) error {
			z := rec.Header.Zxid
			switch {
			case z > through:
				return errStop
			case z <= after:
				known = known || z == after
				return nil
			}
			follows, err := s.follows(last, z, rec.Txn)
			if err != nil {
				return err
			}
			newEpoch := known && follows && !skipsSnapshot(snaps, last, z)
			gap = gap || (z != last+1 && !newEpoch)
			last, known = z, true
			return f(&rec.Header, rec.Body)
		}, nil)
		if _, damaged := CorruptionReason(err); damaged {
			gap = gap || last < through
		} else if err != nil {
			return false, err
		}
	}
	return !gap && last == through, nil
}

// LogsBeginAtZero reports whether the snapshot of the empty state still exists, so that the logs
// may go back to the first transaction.
func (s *Store) LogsBeginAtZero() (bool, error) {
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	return len(snaps) > 0 && snaps[0].zxid == 0, err
}

// BeforeRecentLogs returns the zxid before the newest logs that together have at least size bytes.
// It returns 0 if all logs are smaller.
func (s *Store) BeforeRecentLogs(size int64) (proto.Zxid, error) {
	logs, err := list(s.opt.FS, s.logDir, logPrefix)
	for _, l := range slices.Backward(logs) {
		info, err := s.opt.FS.Stat(l.path)
		if err != nil {
			return 0, err
		}
		size -= info.Size()
		if size <= 0 {
			return l.zxid - 1, nil
		}
	}
	return 0, err
}
