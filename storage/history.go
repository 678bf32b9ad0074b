package storage

import (
	"slices"

	"zebu/proto"
)

// Span describes the transactions in the logs around a zxid. The zero value means that the logs do
// not go back to that zxid, or that it would take too long to read them.
type Span struct {
	Prev    proto.Zxid // the last transaction that is not after the zxid
	Next    proto.Zxid // the first transaction after the zxid; 0 if there is none
	Through proto.Zxid // the logs have no gap between Prev and Through
}

// SpanAround returns the transactions around z. It reads the log only up to limit, which must
// already be durable. It returns the zero value if the logs are larger than maxBytes in total
// (docs/protocol/zab.md#synchronisation). It may be called while another goroutine appends to the
// log.
func (s *Store) SpanAround(z, limit proto.Zxid, maxBytes int64) (Span, error) {
	logs, err := s.logsFrom(z, limit)
	if err != nil || len(logs) == 0 || logs[0].zxid > z {
		return Span{}, err
	}
	total := int64(0)
	for _, l := range logs {
		info, err := s.opt.FS.Stat(l.path)
		if err != nil {
			return Span{}, err
		}
		total += info.Size()
	}
	if total > maxBytes {
		return Span{}, nil
	}
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return Span{}, err
	}
	var span Span
	gap := false
	err = s.eachLogged(logs, limit, func(at proto.Zxid, _ []byte) error {
		switch {
		case gap:
		case at <= z:
			span.Prev, span.Through = at, at
		// After a crash, a snapshot can be newer than the end of the log. The next log then begins
		// after the snapshot.
		case !Follows(span.Through, at), skipsSnapshot(snaps, span.Through, at):
			gap = true
		default:
			if span.Next == 0 {
				span.Next = at
			}
			span.Through = at
		}
		return nil
	})
	return span, err
}

// skipsSnapshot reports whether a snapshot contains a transaction between prev and next. If next
// begins an epoch, only such a snapshot shows that the log lacks the end of the previous epoch.
func skipsSnapshot(snaps []dataFile, prev, next proto.Zxid) bool {
	return next != prev+1 && slices.ContainsFunc(snaps, func(f dataFile) bool {
		return prev < f.zxid && f.zxid < next && f.zxid.Counter() != 0
	})
}

// Logged calls f for every transaction in the logs whose zxid is in the range (after, through]. txn
// is valid only during the call. Logged may be called while another goroutine appends to the log.
func (s *Store) Logged(after, through proto.Zxid, f func(z proto.Zxid, txn []byte) error) error {
	logs, err := s.logsFrom(after, through)
	if err != nil {
		return err
	}
	return s.eachLogged(logs, through, func(z proto.Zxid, txn []byte) error {
		if z <= after {
			return nil
		}
		return f(z, txn)
	})
}

// logsFrom returns the logs that can contain transactions from z to limit.
func (s *Store) logsFrom(z, limit proto.Zxid) ([]dataFile, error) {
	logs, err := list(s.opt.FS, s.logDir, logPrefix)
	if err != nil {
		return nil, err
	}
	logs = logsFrom(logs, z)
	for len(logs) > 0 && logs[len(logs)-1].zxid > limit {
		logs = logs[:len(logs)-1]
	}
	return logs, nil
}

// eachLogged calls f for the transactions in logs, up to limit.
func (s *Store) eachLogged(
	logs []dataFile, limit proto.Zxid, f func(z proto.Zxid, txn []byte) error,
) error {
	for i := range logs {
		err := s.eachRecord(logs, i, func(rec *bufferedRecord) error {
			if rec.Header.Zxid > limit {
				return errStop
			}
			if err := f(rec.Header.Zxid, rec.Txn); err != nil || rec.Header.Zxid < limit {
				return err
			}
			return errStop // the next record may be incomplete
		}, nil)
		if err != nil {
			return err
		}
	}
	return nil
}
