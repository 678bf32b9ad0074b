package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"zebu/proto"
)

// Span describes the transactions in the logs around a zxid. The zero value means that the logs do
// not go back to that zxid, or that it would take too long to read them.
type Span struct {
	Prev    proto.Zxid // the last transaction that is not after the zxid
	Next    proto.Zxid // the first transaction after the zxid; 0 if there is none
	Through proto.Zxid // the logs have no gap between Prev and Through
	// PrevHeader is the header of Prev, or the zero value if the logs begin after Prev.
	PrevHeader proto.TxnHeader
}

// SpanAround returns the transactions around z. It reads the log only up to limit, which must
// already be durable. It returns the zero value if the transactions after z are larger than
// maxBytes in total (docs/protocol/zab.md#synchronisation). It may be called while another
// goroutine appends to the log.
func (s *Store) SpanAround(z, limit proto.Zxid, maxBytes int64) (Span, error) {
	logs, err := s.logsFrom(z, limit)
	if err != nil || len(logs) == 0 || maxBytes <= 0 {
		return Span{}, err
	}
	if logs[0].zxid <= z {
		return s.extendSpan(Span{}, logs, z, limit, maxBytes)
	}
	if !s.isLinkedTo(logs[0], z) {
		return Span{}, nil
	}
	return s.extendSpan(Span{Prev: z, Through: z}, logs, z, limit, maxBytes)
}

// WholeSpan is like [Store.SpanAround] for a server that cannot send a snapshot. It has no limit of
// size. If the logs begin after z, Prev is the snapshot that they continue, which may be after z.
// Without such a snapshot, the result is the zero value.
func (s *Store) WholeSpan(z, limit proto.Zxid) (Span, error) {
	logs, err := s.logsFrom(z, limit)
	if err != nil || len(logs) == 0 {
		return Span{}, err
	}
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return Span{}, err
	}
	var start Span
	hasStart := logs[0].zxid <= z
	for _, snap := range snaps {
		if max(z, snap.zxid) < logs[0].zxid {
			start = Span{Prev: snap.zxid, Through: snap.zxid}
			hasStart = true
		}
	}
	if !hasStart {
		return Span{}, nil
	}
	return s.extendSpan(start, logs, z, limit, math.MaxInt64)
}

// extendSpan continues a span around z with the transactions in logs.
func (s *Store) extendSpan(
	span Span, logs []dataFile, z, limit proto.Zxid, maxBytes int64,
) (Span, error) {
	snaps, err := list(s.opt.FS, s.snapDir, snapshotPrefix)
	if err != nil {
		return Span{}, err
	}
	gap := false
	err = s.eachLogged(logs, z, limit, func(at proto.Zxid, txn []byte) error {
		if at > z {
			maxBytes -= int64(len(txn))
		}
		switch {
		case maxBytes < 0:
			return errTooLarge
		case gap:
		case at <= z:
			span.Prev, span.Through, span.PrevHeader = at, at, proto.HeaderOf(txn)
		default:
			// After a crash, a snapshot can be newer than the end of the log. The next log then
			// begins after the snapshot.
			follows, err := s.follows(span.Through, at, txn)
			gap = !follows || skipsSnapshot(snaps, span.Through, at)
			if !gap && at != span.Through+1 {
				j := zxidJump{prev: span.Through, next: at, txn: txn}
				// No start has checked that the logs before the newest snapshot are all there.
				j.needsLink = span.Through != 0 && beginsLog(logs, at)
				gap, err = s.mayLackTxns(snaps, j, z)
			}
			if gap {
				return err
			}
			if span.Next == 0 {
				span.Next = at
			}
			span.Through = at
		}
		return nil
	})
	if errors.Is(err, errTooLarge) {
		return Span{}, nil
	}
	return span, err
}

var errTooLarge = errors.New("the transactions are too large")

// beginsLog reports whether z is the first transaction of one of the logs.
func beginsLog(logs []dataFile, z proto.Zxid) bool {
	return slices.ContainsFunc(logs, func(f dataFile) bool { return f.zxid == z })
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
	return s.eachLogged(logs, after, through, func(z proto.Zxid, txn []byte) error {
		if z <= after {
			return nil
		}
		return f(z, txn)
	})
}

// LoggedWithoutGap is like [Store.Logged], but fails at the first transaction that the logs lack.
// Another process may have purged it.
func (s *Store) LoggedWithoutGap(
	after, through proto.Zxid, f func(z proto.Zxid, txn []byte) error,
) error {
	logs, err := s.logsFrom(after, through)
	if err != nil {
		return err
	}
	// The zxids of the transactions would not show that the end of an epoch is missing.
	if len(logs) > 0 && logs[0].zxid > after+1 && !s.isLinkedTo(logs[0], after) {
		return fmt.Errorf("the logs no longer have the transactions after %v", after)
	}
	last := after
	err = s.eachLogged(logs, after, through, func(z proto.Zxid, txn []byte) error {
		if z <= after {
			return nil
		}
		if follows, err := s.follows(last, z, txn); err != nil {
			return err
		} else if !follows {
			return fmt.Errorf("the logs have a gap between %v and %v", last, z)
		}
		last = z
		return f(z, txn)
	})
	if err == nil && last != through {
		return fmt.Errorf("the log ends at %v instead of %v", last, through)
	}
	return err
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

// eachLogged calls f for the transactions in logs, up to limit. It may skip some that are before
// from.
func (s *Store) eachLogged(
	logs []dataFile, from, limit proto.Zxid, f func(z proto.Zxid, txn []byte) error,
) error {
	// The record after limit may be incomplete, so it is not read.
	upToLimit := stopBefore(min(limit, noNextLog-1)+1, func(rec *bufferedRecord) error {
		return f(rec.Header.Zxid, rec.Txn)
	})
	for i := range logs {
		r, err := OpenLog(s.opt.FS, logs[i].path, s.opt.MaxRecord)
		if err != nil {
			return err
		}
		s.log.index.seek(r, from)
		err = r.each(stopBefore(nextLog(logs, i), upToLimit), nil)
		_ = r.Close() // read only
		if err != nil {
			return err
		}
	}
	return nil
}
