package storage

import (
	"errors"
	"fmt"
	"io"

	"zebu/proto"
)

// ErrGap reports that the logs lack transactions, for example because they have been purged.
var ErrGap = errors.New("the logs do not contain the next transaction")

// Generation returns a number that changes before the history is truncated or replaced.
func (s *Store) Generation() int64 { return s.generation.Load() }

// Cursor reads the logs while another goroutine appends to them. It keeps no file open between
// calls. It is valid until [Store.Generation] changes.
type Cursor struct {
	s      *Store
	last   proto.Zxid
	file   string // the log that contains last
	offset int64  // where the record after last begins
}

// CursorAfter returns a cursor for the transactions after z, which must be part of the history.
func (s *Store) CursorAfter(z proto.Zxid) *Cursor { return &Cursor{s: s, last: z} }

// Read calls f for the next transactions, up to through, which must be durable. txn is valid only
// during the call. If a transaction may be missing, the error wraps [ErrGap].
func (c *Cursor) Read(through proto.Zxid, f func(txn []byte) error) error {
	if c.last >= through {
		return nil
	}
	logs, err := c.s.logsFrom(c.last+1, through)
	if err != nil {
		return err
	}
	for _, log := range logs {
		if err := c.readLog(log.path, through, f); err != nil || c.last == through {
			return err
		}
	}
	return c.gap()
}

func (c *Cursor) gap() error { return fmt.Errorf("%w after %v", ErrGap, c.last) }

func (c *Cursor) readLog(path string, through proto.Zxid, f func(txn []byte) error) error {
	r, err := OpenLog(c.s.opt.FS, path, c.s.opt.MaxRecord)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }() // read only
	if path == c.file && c.offset <= r.size {
		r.seek(c.offset, c.last)
	}
	for c.last < through { // the record after through may be incomplete
		rec, err := r.Next()
		z := rec.Header.Zxid
		switch {
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		case z <= c.last:
			continue
		case z > through:
			return c.gap()
		}
		if err := c.checkNext(z, rec.Txn); err != nil {
			return err
		}
		if err := f(rec.Txn); err != nil {
			return err
		}
		c.last, c.file, c.offset = z, path, r.off
	}
	return nil
}

// checkNext checks that there is no transaction between the last one and z. If z begins an epoch,
// the zxids do not show that. But the logs are complete from a snapshot to the next one, so the
// newest snapshot before z must not be after the last transaction.
func (c *Cursor) checkNext(z proto.Zxid, txn []byte) error {
	if z == c.last+1 {
		return nil
	}
	snaps, err := list(c.s.opt.FS, c.s.snapDir, snapshotPrefix)
	if err != nil {
		return err
	}
	complete := false
	for _, snap := range snaps {
		if snap.zxid < z {
			complete = snap.zxid <= c.last
		}
	}
	follows, err := c.s.follows(c.last, z, txn)
	if err == nil && (!complete || !follows) {
		return c.gap()
	}
	return err
}
