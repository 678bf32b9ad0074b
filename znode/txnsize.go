package znode

import "zebu/proto"

// maxTxnBytes limits the size of a planned transaction. Servers read log records and packets of up
// to 256 MiB. A transaction can be far larger than its request, because each entry "auth" of an ACL
// is replaced by all identities of the connection.
const maxTxnBytes = 255 << 20

// checkTxnSize checks that the transaction at the end of dst has room for an ACL and the given
// number of further bytes.
func (p *Planner) checkTxnSize(dst []byte, acl []proto.ACL, bytes int) proto.ErrCode {
	const entryBytes = 3 * 4 // the permissions and two lengths
	size := int64(len(dst)-p.txnStart) + int64(bytes)
	for _, a := range acl {
		size += int64(entryBytes + len(a.ID.Scheme) + len(a.ID.ID))
	}
	if size > maxTxnBytes {
		return proto.ErrBadArguments
	}
	return proto.OK
}
