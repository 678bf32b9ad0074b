package znode

// A parent whose ACL has [proto.InheritMarker] gives that ACL to the children that ask for the open
// one (docs/protocol/authentication.md#inheritance). Only the planner decides. The transaction has
// the whole ACL, so servers that do not know the marker apply it too.

import (
	"slices"

	"zebu/proto"
)

// inherit returns the ACL of a new node whose request has acl. It may overwrite acl.
func (p *Planner) inherit(acl, parent []proto.ACL) []proto.ACL {
	if !proto.Inherits(parent) || !slices.Equal(acl, openACL) {
		return acl
	}
	p.inherited = true
	p.acl = append(acl[:0], parent...)
	return p.acl
}

// checkInheritedSize checks that inherited ACLs have not made the transaction at the end of dst too
// large for ZooKeeper's log, if the given number of bytes follows.
func (p *Planner) checkInheritedSize(dst []byte, bytes int) proto.ErrCode {
	if p.inherited && len(dst)-p.txnStart+bytes > p.o.t.opts.MaxBuffer+txnSlack {
		return proto.ErrBadArguments
	}
	return proto.OK
}

// Uninherited counts the nodes that were created with the open ACL although their parent has the
// marker. Only a leader that does not know the marker creates them.
type Uninherited struct {
	Count int64
	Path  string // one of them
}
