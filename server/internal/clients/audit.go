package clients

import (
	"strings"

	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/replica"
)

// auditEntry is the part of an audit log entry that is known before the write has succeeded or
// failed. A multi has one entry for each operation.
type auditEntry struct {
	xid   int32
	op    proto.OpCode
	event audit.Event
	ops   []auditEntry
}

// noteAudit stores the audit entry of a write until the reply is ready.
func (c *conn) noteAudit(req *replica.Request) {
	if !c.set.security.Audit.logger.Enabled() || !replica.IsWrite(req.Op) {
		return
	}
	names := make([]string, 0, len(req.IDs))
	for _, id := range req.IDs {
		names = append(names, audit.UserName(id))
	}
	base := audit.Event{
		Session: c.rc.Session,
		User:    strings.Join(names, ","),
		IP:      c.remote.Addr().String(),
	}
	d := proto.NewDecoder(req.Body)
	e := describeWrite(req.Op, &d, base)
	e.xid = req.Xid
	c.mu.Lock()
	c.audits = append(c.audits, e)
	c.mu.Unlock()
}

// describeWrite decodes the operation and the path of a write. It leaves out what it cannot decode:
// such a write fails.
func describeWrite(op proto.OpCode, d *proto.Decoder, base audit.Event) auditEntry {
	e := auditEntry{op: op, event: base}
	ev := &e.event
	switch op.Plain() {
	case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer:
		var req proto.CreateRequest
		req.Decode(d)
		ev.Operation, ev.Path = audit.Create, strings.Clone(req.Path)
		ev.NodeType = audit.NodeType(int32(req.Flags))
	case proto.OpCreateTTL:
		var req proto.CreateTTLRequest
		req.Decode(d)
		ev.Operation, ev.Path = audit.Create, strings.Clone(req.Path)
		ev.NodeType = audit.NodeType(int32(req.Flags))
	case proto.OpDelete, proto.OpCheck:
		var req proto.PathVersion
		req.Decode(d)
		op.SkipKeeperFields(d)
		ev.Operation, ev.Path = audit.Delete, strings.Clone(req.Path)
	case proto.OpSetData:
		var req proto.SetDataRequest
		req.Decode(d)
		ev.Operation, ev.Path = audit.SetData, strings.Clone(req.Path)
	case proto.OpSetACL:
		var req proto.SetACLRequest
		req.Decode(d)
		ev.Operation, ev.Path = audit.SetACL, strings.Clone(req.Path)
		for _, a := range req.ACL {
			id := proto.ID{Scheme: strings.Clone(a.ID.Scheme), ID: strings.Clone(a.ID.ID)}
			ev.ACL = append(ev.ACL, proto.ACL{Perms: a.Perms, ID: id})
		}
	case proto.OpReconfig:
		ev.Operation = audit.Reconfig
	case proto.OpMulti:
		ev.Operation = audit.Multi
		for {
			var h proto.MultiHeader
			h.Decode(d)
			if d.Err() != nil || h.Done {
				break
			}
			e.ops = append(e.ops, describeWrite(h.Op, d, base))
		}
	}
	return e
}

// auditReply logs the result of the oldest write in flight. frame is the reply to it. The caller
// holds c.mu.
func (c *conn) auditReply(o *replica.Output, frame []byte) {
	if !c.set.security.Audit.logger.Enabled() || len(c.audits) == 0 {
		return
	}
	e := c.audits[0]
	c.audits = c.audits[1:]
	for o.Lost && e.xid != o.Xid && len(c.audits) > 0 {
		// A lost connection gets no replies to requests that were refused without a transaction.
		// Their entries are skipped.
		e, c.audits = c.audits[0], c.audits[1:]
	}
	d := proto.NewDecoder(frame)
	d.Int32() // length
	var hdr proto.ReplyHeader
	hdr.Decode(&d)
	switch {
	case e.event.Operation == "": // closeSession is not audited
	case o.Err != proto.OK:
		e.event.Result = audit.Failure
		c.set.security.Audit.add(e.event)
	case e.op == proto.OpMulti:
		c.auditMulti(&e, &d)
	default:
		c.auditSuccess(&e, &d)
	}
}

func (c *conn) auditSuccess(e *auditEntry, d *proto.Decoder) {
	e.event.Result = audit.Success
	if e.event.Operation == audit.Create {
		e.event.Path = strings.Clone(d.Str()) // the path with its sequence number
	}
	c.set.security.Audit.add(e.event)
}

// auditMulti logs each operation of a multi that succeeded, or one line for a multi that failed.
func (c *conn) auditMulti(e *auditEntry, d *proto.Decoder) {
	for i := range e.ops {
		op := &e.ops[i]
		var h proto.MultiHeader
		h.Decode(d)
		if d.Err() != nil || h.Op == proto.OpError {
			e.event.Result = audit.Failure
			c.set.security.Audit.add(e.event)
			return
		}
		switch h.Op.Plain() {
		case proto.OpCreate, proto.OpCreate2:
			c.auditSuccess(op, d)
		case proto.OpDelete, proto.OpSetData:
			c.auditSuccess(op, d)
		}
		skipStat(h.Op, d)
	}
}

// skipStat skips the stat at the end of an operation's result.
func skipStat(op proto.OpCode, d *proto.Decoder) {
	if op == proto.OpCreate2 || op == proto.OpSetData {
		var st proto.Stat
		st.Decode(d)
	}
}
