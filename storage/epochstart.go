package storage

import (
	"slices"

	"zebu/proto"
)

// A snapshot from the start of an epoch has a zxid with the counter 0. That does not show
// whether it contains transactions that the logs lack. It does if ZooKeeper has received it from a
// leader, because ZooKeeper keeps its old logs then. A learner must not get the logs on both sides
// of such a snapshot, unless there is proof that nothing is missing between them.

// zxidJump is the place between two logged transactions whose zxids are not consecutive.
type zxidJump struct {
	prev, next proto.Zxid
	txn        []byte // the transaction next
	needsLink  bool   // without a link, a whole log may be missing here
}

// mayLackTxns reports whether the logs may lack transactions at a jump. Only transactions
// after last count, because the learner has the others.
func (s *Store) mayLackTxns(snaps []dataFile, j zxidJump, last proto.Zxid) (bool, error) {
	links, err := s.links()
	sum := uint32(checksumOf(j.txn))
	if err != nil || slices.Contains(links, link{j.next, sum, j.prev}) {
		return err != nil, err
	}
	known := max(j.prev, last) // the learner will have the history up to here
	for _, snap := range snaps {
		if snap.zxid <= known || snap.zxid >= j.next || snap.zxid.Counter() != 0 {
			continue
		}
		if !s.snapshotEndsAt(snap, j.prev) {
			return true, nil
		}
		known = snap.zxid
	}
	isLinked := j.next == known+1
	for _, l := range links {
		if l.first != j.next || l.sum != sum {
			continue
		}
		if l.prev > known { // it names a snapshot that is missing
			return true, nil
		}
		isLinked = true
	}
	return j.needsLink && !isLinked, nil
}

// requireLinkedSnapshot returns a [CorruptError] if a record of a log continues a snapshot after
// last. A start would have begun with that snapshot, so it is missing.
func (s *Store) requireLinkedSnapshot(last proto.Zxid, log string, rec *bufferedRecord) error {
	next := rec.Header.Zxid
	if next == last+1 {
		return nil
	}
	j := zxidJump{prev: last, next: next, txn: rec.Txn}
	isMissing, err := s.mayLackTxns(nil, j, last)
	if isMissing && err == nil {
		return gapError(log, rec.Offset, last, next)
	}
	return err
}

// snapshotEndsAt reports whether a snapshot says that z is its last transaction. ZooKeeper
// stores that zxid with the digest, if it has applied a transaction since it loaded its state.
func (s *Store) snapshotEndsAt(snap dataFile, z proto.Zxid) bool {
	r, err := OpenSnapshot(s.opt.FS, snap.path)
	if err != nil {
		return false
	}
	defer func() { _ = r.Close() }() // read only
	tail, err := ReadSnapshotStream(r, NopBuilder{})
	return err == nil && tail.DigestZxid > 0 && tail.DigestZxid == z
}
