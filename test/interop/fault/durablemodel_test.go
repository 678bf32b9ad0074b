package fault

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"zebu/proto"
	"zebu/test/harness/peertest"
)

// durableNode is a node in the model. mzxid is 0 if the write has not been acknowledged.
type durableNode struct {
	data    string
	version int32
	mzxid   proto.Zxid
}

// durableTree is the model of a client's subtree. Only this client writes there, so the model can
// predict every result.
type durableTree struct {
	nodes     map[string]durableNode
	creations int32 // number of children created so far, which is the next sequence number
}

func (d *durableTree) clone() *durableTree {
	return &durableTree{nodes: maps.Clone(d.nodes), creations: d.creations}
}

// durableOp is a write of the load.
type durableOp struct {
	kind    durableKind
	name    string // name of the node
	other   string // name of the second node of a multi
	data    string
	version int32
}

type durableKind int

const (
	opCreate durableKind = iota
	opSequential
	opSet
	opDelete
	opMultiWrite // sets name and creates other in one transaction
	durableKinds
)

// nextOp returns a random write. Most of them succeed.
func (d *durableTree) nextOp(r *rand.Rand, n int) durableOp {
	op := durableOp{kind: durableKind(r.IntN(int(durableKinds))), data: fmt.Sprintf("%d-%x", n, r.Uint64()), version: -1}
	if len(d.nodes) > 40 {
		op.kind = opDelete
	}
	op.name, op.other = fmt.Sprintf("n%d", r.IntN(20)), fmt.Sprintf("n%d", r.IntN(20))
	if len(d.nodes) > 0 && (op.kind == opSet || op.kind == opDelete || op.kind == opMultiWrite) {
		names := slices.Sorted(maps.Keys(d.nodes))
		op.name = names[r.IntN(len(names))]
	}
	if op.kind == opSet && r.IntN(3) > 0 {
		// The current version or the previous one.
		op.version = d.nodes[op.name].version - int32(r.IntN(2))
	}
	return op
}

// apply applies a write to the model and returns the expected result.
func (d *durableTree) apply(op durableOp, z proto.Zxid) proto.ErrCode {
	old, there := d.nodes[op.name]
	switch op.kind {
	case opCreate:
		if there {
			return proto.ErrNodeExists
		}
		d.creations++
		d.nodes[op.name] = durableNode{data: op.data, mzxid: z}
	case opSequential:
		d.nodes[fmt.Sprintf("s%010d", d.creations)] = durableNode{data: op.data, mzxid: z}
		d.creations++
	case opSet:
		switch {
		case !there:
			return proto.ErrNoNode
		case op.version != -1 && op.version != old.version:
			return proto.ErrBadVersion
		}
		d.nodes[op.name] = durableNode{data: op.data, version: old.version + 1, mzxid: z}
	case opDelete:
		if !there {
			return proto.ErrNoNode
		}
		delete(d.nodes, op.name)
	case opMultiWrite:
		if _, exists := d.nodes[op.other]; !there || exists {
			return proto.OK // the reply header of a failed multi has no error
		}
		d.creations++
		d.nodes[op.name] = durableNode{data: op.data, version: old.version + 1, mzxid: z}
		d.nodes[op.other] = durableNode{data: op.data, mzxid: z}
	}
	return proto.OK
}

// encode returns the request for a write in the directory dir.
func (op durableOp) encode(dir string) (proto.OpCode, peertest.Record) {
	path, data := dir+"/"+op.name, []byte(op.data)
	switch op.kind {
	case opCreate:
		return proto.OpCreate, &proto.CreateRequest{Path: path, Data: data, ACL: peertest.OpenACL}
	case opSequential:
		return proto.OpCreate, &proto.CreateRequest{Path: dir + "/s", Data: data, ACL: peertest.OpenACL, Flags: proto.PersistentSequential}
	case opSet:
		return proto.OpSetData, &proto.SetDataRequest{Path: path, Data: data, Version: op.version}
	case opDelete:
		return proto.OpDelete, &proto.PathVersion{Path: path, Version: -1}
	}
	return proto.OpMulti, peertest.EncodeMulti(
		peertest.EncodeMultiOp(proto.OpSetData, &proto.SetDataRequest{Path: path, Data: data, Version: -1}),
		peertest.EncodeMultiOp(proto.OpCreate, &proto.CreateRequest{Path: dir + "/" + op.other, Data: data, ACL: peertest.OpenACL}))
}

// same reports whether the server's subtree is equal to the model. It compares only known zxids.
func (d *durableTree) same(got *durableTree) bool {
	if d.creations != got.creations || len(d.nodes) != len(got.nodes) {
		return false
	}
	for name, want := range d.nodes {
		g, ok := got.nodes[name]
		if !ok || g.data != want.data || g.version != want.version || (want.mzxid != 0 && g.mzxid != want.mzxid) {
			return false
		}
	}
	return true
}
