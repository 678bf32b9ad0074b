package znode

import (
	"strings"
	"testing"

	"zebu/proto"
)

// Such a transaction would be too large for the log, or for the memory of all members.
func TestHugeTransactionIsRefused(t *testing.T) {
	ids := []proto.ID{{Scheme: "digest", ID: strings.Repeat("u", 1<<20) + ":hash"}}
	acl := make([]proto.ACL, 17)
	for i := range acl {
		acl[i] = proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth", ID: string(rune(i))}}
	}
	create := &proto.CreateRequest{Path: "/a", ACL: acl}
	multi := create.Append((&proto.MultiHeader{Op: proto.OpCreate}).Append(nil))
	setData := make([]byte, 257<<20) // allowed by a large jute.maxbuffer
	copy(setData, proto.AppendInt32(proto.AppendStr(nil, "/"), 256<<20))
	for op, body := range map[proto.OpCode][]byte{
		proto.OpCreate:  create.Append(nil),
		proto.OpSetACL:  (&proto.SetACLRequest{Path: "/", ACL: acl, Version: -1}).Append(nil),
		proto.OpMulti:   (&proto.MultiHeader{Op: -1, Done: true}).Append(multi),
		proto.OpSetData: setData,
	} {
		r := &Request{Session: 1, Op: op, Body: body, IDs: ids}
		txn := NewPlanner(New(Options{NoDigest: true})).Plan(nil, r, 1, 1)
		end := proto.NewDecoder(txn[len(txn)-4:])
		if got := proto.ErrCode(end.Int32()); got != proto.ErrBadArguments {
			t.Errorf("%v: got %d bytes that end with %v, want %v", op, len(txn), got,
				proto.ErrBadArguments)
		}
	}
}
