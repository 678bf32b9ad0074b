package replicastore

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
)

// lostValues follows the changes of a key space, to know which reads would meet a lost value.
type lostValues struct {
	*mvcc.Importer
	changes   map[string]bool // the changes whose values are lost
	keys      map[string]bool // the keys whose last change is one of them
	compactAt int64           // the last revision that has replaced one of them
}

// Change implements [mvcc.Contents]. The changes come in the order of their revisions.
func (l *lostValues) Change(change, value []byte) error {
	if isLost := l.changes[string(change)]; isLost || len(l.keys) > 0 {
		var kv mvccpb.KeyValue
		if err := kv.Unmarshal(value); err != nil {
			return err
		}
		l.replace(string(kv.Key), int64(binary.BigEndian.Uint64(change)))
		if isLost {
			l.keys[string(kv.Key)] = true
		}
	}
	return l.Importer.Change(change, value)
}

// replace notes that a key is put or deleted at a revision.
func (l *lostValues) replace(key string, revision int64) {
	if l.keys[key] {
		delete(l.keys, key)
		l.compactAt = revision
	}
}

// needsLostValue reports whether the effect of a request may depend on a lost value.
// Only a comparison of values and a put that keeps the value do. All else about a key is known.
func (l *lostValues) needsLostValue(request mvcc.Message) bool {
	switch r := request.(type) {
	case *pb.PutRequest:
		return r != nil && r.IgnoreValue && l.keys[string(r.Key)]
	case *pb.TxnRequest:
		needs := func(op *pb.RequestOp) bool {
			return l.needsLostValue(op.GetRequestPut()) || l.needsLostValue(op.GetRequestTxn())
		}
		return slices.ContainsFunc(r.GetCompare(), l.comparesLostValue) ||
			slices.ContainsFunc(r.GetSuccess(), needs) || slices.ContainsFunc(r.GetFailure(), needs)
	}
	return false
}

func (l *lostValues) comparesLostValue(c *pb.Compare) bool {
	if c.Target != pb.Compare_VALUE {
		return false
	}
	from, to := string(c.Key), string(c.RangeEnd)
	if to == "" {
		return l.keys[from]
	}
	for key := range l.keys {
		if key >= from && (key < to || to == "\x00") {
			return true
		}
	}
	return false
}
