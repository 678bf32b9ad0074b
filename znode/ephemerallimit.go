package znode

import (
	"strings"

	"zebu/proto"
)

// plannedOwners counts the ephemeral nodes that outstanding transactions add to each session or
// take from it. It is empty without [Options.MaxEphemerals].
type plannedOwners struct {
	changes []ownerChange // in order of zxid
	added   map[proto.SessionID]int
}

type ownerChange struct {
	zxid    proto.Zxid
	session proto.SessionID
	added   int
}

// countEphemeral records that the current transaction adds n nodes of an owner. n may be negative.
func (o *outstanding) countEphemeral(owner proto.SessionID, n int) {
	if o.t.opts.MaxEphemerals > 0 && o.t.opts.kind(owner) == ownerSession {
		o.owners.changes = append(o.owners.changes, ownerChange{o.zxid, owner, n})
		o.owners.add(owner, n)
	}
}

func (p *plannedOwners) add(s proto.SessionID, n int) {
	p.added[s] += n
	if p.added[s] == 0 {
		delete(p.added, s)
	}
}

// applied drops the changes up to z, because the tree includes them.
func (p *plannedOwners) applied(z proto.Zxid) {
	for len(p.changes) > 0 && p.changes[0].zxid <= z {
		p.add(p.changes[0].session, -p.changes[0].added)
		p.changes = p.changes[1:]
	}
}

// rollback reverts all changes but the first n.
func (p *plannedOwners) rollback(n int) {
	for _, c := range p.changes[n:] {
		p.add(c.session, -c.added)
	}
	p.changes = p.changes[:n]
}

// OverLimit is a request that exceeds [Options.MaxEphemerals].
type OverLimit struct {
	Session proto.SessionID
	IDs     []proto.ID // the first few of the connection

	zxid proto.Zxid
}

// checkEphemerals checks that the request's session may get another ephemeral node. Unlike a quota,
// it counts outstanding transactions, so that neither a multi nor many requests at once exceed it.
//
// The error is not QUOTAEXCEEDED, which many clients do not know (docs/overload.md#limits).
func (p *Planner) checkEphemerals() proto.ErrCode {
	opts, s := &p.o.t.opts, p.req.Session
	if opts.MaxEphemerals == 0 {
		return proto.OK
	}
	if len(p.o.t.owned.sessions[s])+p.o.owners.added[s] < opts.MaxEphemerals {
		return proto.OK
	}
	if n := len(p.overLimit); n == 0 || p.overLimit[n-1].zxid != p.o.zxid {
		over := OverLimit{Session: s, zxid: p.o.zxid}
		for _, id := range p.req.IDs[:min(len(p.req.IDs), 4)] {
			id.Scheme, id.ID = strings.Clone(id.Scheme), strings.Clone(id.ID)
			over.IDs = append(over.IDs, id)
		}
		p.overLimit = append(p.overLimit, over)
	}
	if opts.WarnEphemerals {
		return proto.OK
	}
	return proto.ErrBadArguments
}

// TakeOverLimit returns the requests that have exceeded [Options.MaxEphemerals] since the last
// call.
func (p *Planner) TakeOverLimit() []OverLimit {
	over := p.overLimit
	p.overLimit = nil
	return over
}
