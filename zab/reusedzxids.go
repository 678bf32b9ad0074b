package zab

import (
	"errors"
	"slices"

	"zebu/proto"
)

// After a file-level restore, an ensemble uses zxids again, so equal zxids do not prove equal
// histories. Equal transaction headers do, because they have the session and the time.
//
// DIFF and TRUNC therefore carry the header of the leader's transaction at the zxid from which the
// learner continues. A learner that has another one changes nothing, and ends its role with
// [ErrOtherHistory]. In the next one, it asks for a snapshot; see [LearnerOptions].Replace.
//
// A server has no header for a zxid that it got only as a snapshot. Nothing is checked then.

// ErrOtherHistory ends the role of a learner whose history the leader's does not continue.
var ErrOtherHistory = errors.New("zab: the leader has another transaction at this server's zxid")

// wantsSnapshot follows the epoch in the ACKEPOCH of a learner with [LearnerOptions].Replace.
const wantsSnapshot = "\x03"

// SetBase records the header of a transaction that the history has before this log.
func (c *CommitLog) SetBase(h proto.TxnHeader) { c.base = h }

// headerAt returns the header of transaction z, or the zero value if it is unknown.
func (c *CommitLog) headerAt(z proto.Zxid) proto.TxnHeader {
	if at, found := slices.BinarySearchFunc(c.txns, z, byZxid); found {
		return proto.HeaderOf(c.txns[at].Data)
	}
	if c.base.Zxid == z {
		return c.base
	}
	return proto.TxnHeader{}
}

// checkBase compares this server's transaction z with the header in a DIFF or TRUNC. If this server
// does not have its own in memory, it returns the leader's, or nil if there is none.
func (l *Learner) checkBase(z proto.Zxid, header []byte) (unchecked []byte, err error) {
	own := l.o.Log.headerAt(z)
	switch {
	case len(header) == 0 || own == proto.TxnHeader{}:
		return header, nil
	case own != proto.HeaderOf(header):
		return nil, ErrOtherHistory
	}
	return nil, nil
}
