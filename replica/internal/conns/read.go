package conns

import (
	"zebu/proto"
	"zebu/replica/internal/reads"
	"zebu/replica/internal/requests"
)

// The methods in this file change nothing in the table, so several goroutines may call them while
// they hold the state lock for reading.

func (c *Conn) client() reads.Client {
	return reads.Client{ID: c.ID, Session: c.Session, IDs: c.IDs, Keeper: &c.keeper}
}

// Read calls [reads.Reader.Read]. If the connection's session has ended or moved to another
// connection, there is no reply and no watch, because the slot may belong to another one by now.
func (t *Table) Read(c *Conn, req *requests.Request, dst []byte) ([]byte, reads.Effect) {
	if !c.open {
		return dst, reads.Effect{Close: true}
	}
	return t.reader.Read(c.client(), req, dst)
}

// ReadChildren calls [reads.Reader.ReadChildren], or returns nil if c is closed.
func (t *Table) ReadChildren(c *Conn, req *requests.Request) *reads.ChildrenReply {
	if !c.open {
		return nil
	}
	return t.reader.ReadChildren(c.client(), req)
}

// CountWatches calls [reads.Reader.CountWatches], or returns zeros if c is closed.
func (t *Table) CountWatches(c *Conn, req *requests.Request) (has, adds int) {
	if !c.open {
		return 0, 0
	}
	return t.reader.CountWatches(c.client(), req)
}

// MayAnswer reports whether an answer may be sent to c at the given monotonic time. If not, a read
// must be submitted instead of run at once. The caller must hold the state lock, and must read the
// clock after it has got the request.
func (t *Table) MayAnswer(c *Conn, now proto.Millis) bool {
	return !t.suspension.active && c.heldOutput == nil && t.hasLease(c, now)
}
