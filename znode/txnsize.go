package znode

import "zebu/proto"

const (
	// maxTxnBytes limits the size of a planned transaction. Servers read log records and packets of
	// up to 256 MiB.
	maxTxnBytes = 255 << 20
	// maxGrowth limits how much larger than its request a transaction may be, because all members
	// must hold it. Each entry "auth" of an ACL is replaced by all identities of the connection.
	maxGrowth = 16 << 20
)

// checkTxnSize checks that the transaction at the end of dst has room for an ACL and the given
// number of further bytes.
func (p *Planner) checkTxnSize(dst []byte, acl []proto.ACL, bytes int) proto.ErrCode {
	const entryBytes = 3 * 4 // the permissions and two lengths
	size := int64(len(dst)-p.txnStart) + int64(bytes)
	for _, a := range acl {
		size += int64(entryBytes + len(a.ID.Scheme) + len(a.ID.ID))
	}
	// The request can count twice, and a recursive deletion can add up to MaxBuffer.
	ordinary := 2*int64(len(p.req.Body)) + int64(p.o.t.opts.MaxBuffer)
	if size > min(ordinary+maxGrowth, maxTxnBytes) {
		return proto.ErrBadArguments
	}
	return proto.OK
}
