package znode

import (
	"errors"

	"zebu/proto"
)

// Sizes of encoded records.
const (
	digestLen = 12 // proto.TxnDigest
	minACL    = 12 // smallest proto.ACL
)

// txn is a decoded transaction of any type. Its fields alias the transaction's bytes.
type txn struct {
	op      proto.OpCode
	path    string
	data    []byte
	acl     []proto.ACL
	owner   proto.SessionID
	version int32 // new version; for a create, the parent's new cversion or -1
	err     proto.ErrCode
	timeout int32
	paths   []string
}

// txnDecoder holds records that are reused to decode each transaction.
type txnDecoder struct {
	txn       txn
	multi     proto.MultiTxn
	create    proto.CreateTxn
	container proto.CreateContainerTxn
	ttl       proto.CreateTTLTxn
	setACL    proto.SetACLTxn
	close     proto.CloseSessionTxn
}

// decode decodes a transaction's body into td.txn, or into td.multi for a multi.
func (td *txnDecoder) decode(h *proto.TxnHeader, op proto.OpCode, d *proto.Decoder) error {
	switch op {
	case proto.OpMulti:
		td.multi.Decode(d)
		return d.Err()
	case proto.OpCreateSession:
		td.txn = txn{op: op, timeout: d.Int32()}
		return d.Err()
	case proto.OpCloseSession:
		td.decodeClose(d)
		return nil
	case proto.OpCreate:
		return td.decodeCreate(h, op, d, true)
	case proto.OpReconfig, proto.OpSetACL:
		return td.decodeBody(h, op, d)
	case proto.OpEtcd:
		td.txn = txn{op: op, data: d.Buf()}
		return d.Err()
	}
	return td.decodeSub(h, op, d)
}

// decodeSub decodes the types that can be part of a multi.
//
// A check outside a multi changes nothing. Clients could write one to the logs of ZooKeeper before
// 3.8.5 and 3.9.3, and these servers could not restart.
func (td *txnDecoder) decodeSub(h *proto.TxnHeader, op proto.OpCode, d *proto.Decoder) error {
	switch op {
	case proto.OpCreate, proto.OpCreate2:
		return td.decodeCreate(h, op, d, false)
	case proto.OpCreateContainer, proto.OpCreateTTL, proto.OpDelete, proto.OpDeleteContainer,
		proto.OpSetData, proto.OpCheck, proto.OpError:
		return td.decodeBody(h, op, d)
	}
	return errTxnType
}

func (td *txnDecoder) decodeBody(h *proto.TxnHeader, op proto.OpCode, d *proto.Decoder) error {
	t := &td.txn
	*t = txn{op: op}
	switch op {
	case proto.OpCreateContainer:
		r := &td.container
		r.Decode(d)
		t.path, t.data, t.acl, t.version = r.Path, r.Data, r.ACL, r.ParentCVersion
		t.owner = proto.ContainerOwner
		return checkCreate(t.path, d)
	case proto.OpCreateTTL:
		r := &td.ttl
		r.Decode(d)
		t.path, t.data, t.acl, t.version = r.Path, r.Data, r.ACL, r.ParentCVersion
		t.owner = ttlOwner(r.TTL)
		return checkCreate(t.path, d)
	case proto.OpDelete, proto.OpDeleteContainer:
		t.path = d.Str()
	case proto.OpSetData, proto.OpReconfig:
		t.path, t.data, t.version = d.Str(), d.Buf(), d.Int32()
	case proto.OpSetACL:
		r := &td.setACL
		r.Decode(d)
		t.path, t.acl, t.version = r.Path, r.ACL, r.Version
	case proto.OpCheck:
		t.path, t.version = d.Str(), d.Int32()
	case proto.OpError:
		t.err = proto.ErrCode(d.Int32())
	}
	return d.Err()
}

// decodeCreate decodes a create or create2 transaction. If v0 is set, it also accepts the old
// format without parentCVersion (docs/protocol/files.md#transactions).
func (td *txnDecoder) decodeCreate(
	h *proto.TxnHeader, op proto.OpCode, d *proto.Decoder, v0 bool,
) error {
	start := *d
	r := &td.create
	r.Decode(d)
	if v0 && errors.Is(d.Err(), proto.ErrShort) {
		*d = start
		r.Path, r.Data = d.Str(), d.Buf()
		r.ACL = nil
		if n := d.VectorLen(minACL); n >= 0 {
			r.ACL = make([]proto.ACL, n)
		}
		for i := range r.ACL {
			r.ACL[i].Decode(d)
		}
		r.Ephemeral, r.ParentCVersion = d.Bool(), -1
	}
	td.txn = txn{op: op, path: r.Path, data: r.Data, acl: r.ACL, version: r.ParentCVersion}
	if r.Ephemeral {
		td.txn.owner = h.ClientID
	}
	return checkCreate(r.Path, d)
}

// checkCreate returns an error if the record could not be decoded or its path cannot be split.
func checkCreate(path string, d *proto.Decoder) error {
	if d.Err() != nil {
		return d.Err()
	}
	if !canSplit(path) {
		return errTxnPath
	}
	return nil
}

// decodeClose decodes a closeSession transaction. Some transactions have no list of paths: those of
// older releases, and those of servers with closeSessionTxn.enabled=false. The latter can contain a
// digest, which must not be decoded as a list.
func (td *txnDecoder) decodeClose(d *proto.Decoder) {
	td.txn = txn{op: proto.OpCloseSession}
	start := *d
	n := d.Remaining()
	onlyDigest := n == digestLen && d.Int32() == proto.DigestVersion
	*d = start
	if n == 0 || onlyDigest {
		return
	}
	td.close.Decode(d)
	if d.Err() != nil {
		*d = proto.NewDecoder(nil)
		return
	}
	td.txn.paths = td.close.Paths
}
