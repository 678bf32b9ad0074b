package clients

import (
	"zebu/internal/monitor/metrics"
	"zebu/proto"
	"zebu/replica"
)

// countedOps has the operations that each counter op_count_NAME counts.
var countedOps = []struct {
	name string
	ops  []proto.OpCode
}{
	{"add_watch", []proto.OpCode{proto.OpAddWatch}},
	{"check", []proto.OpCode{proto.OpCheck}},
	{"check_watches", []proto.OpCode{proto.OpCheckWatches}},
	{"close_session", []proto.OpCode{proto.OpCloseSession}},
	{"create", []proto.OpCode{
		proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL,
	}},
	{"create_session", []proto.OpCode{proto.OpCreateSession}},
	{"delete", []proto.OpCode{proto.OpDelete, proto.OpDeleteContainer}},
	{"exists", []proto.OpCode{proto.OpExists}},
	{"get_acl", []proto.OpCode{proto.OpGetACL}},
	{"get_all_children_number", []proto.OpCode{proto.OpGetAllChildrenNumber}},
	{"get_children", []proto.OpCode{proto.OpGetChildren, proto.OpGetChildren2}},
	{"get_data", []proto.OpCode{proto.OpGetData}},
	{"get_ephemerals", []proto.OpCode{proto.OpGetEphemerals}},
	{"multi", []proto.OpCode{proto.OpMulti}},
	{"multi_read", []proto.OpCode{proto.OpMultiRead}},
	{"ping", []proto.OpCode{proto.OpPing}},
	{"reconfig", []proto.OpCode{proto.OpReconfig}},
	{"remove_watches", []proto.OpCode{proto.OpRemoveWatches}},
	{"set_acl", []proto.OpCode{proto.OpSetACL}},
	{"set_data", []proto.OpCode{proto.OpSetData}},
	{"set_watches", []proto.OpCode{proto.OpSetWatches, proto.OpSetWatches2}},
	{"sync", []proto.OpCode{proto.OpSync}},
	{"who_am_i", []proto.OpCode{proto.OpWhoAmI}},
}

// opCounters has the counter of each operation, indexed by the low byte of its code.
type opCounters [256]*metrics.Counter

// newOpCounters adds the counters of ZooKeeper 3.10 and their sum to a registry.
func newOpCounters(r *metrics.Registry) *opCounters {
	var byOp opCounters
	var all []*metrics.Counter
	for _, counted := range countedOps {
		c := r.Counter("op_count_" + counted.name)
		all = append(all, c)
		for _, op := range counted.ops {
			byOp[uint8(op)] = c
		}
	}
	r.Counter("op_count_total", all...)
	return &byOp
}

// count counts an answered request. Like ZooKeeper, it counts a failed read, but no failed write.
// The reply to a failed multi has no error in its header, so it counts.
func (byOp *opCounters) count(op proto.OpCode, code proto.ErrCode) {
	isFailedWrite := code != proto.OK && replica.IsWrite(op)
	if code != proto.ErrUnimplemented {
		op = op.Plain()
	}
	isKnown := op == proto.OpCode(int8(op))
	if c := byOp[uint8(op)]; c != nil && isKnown && !isFailedWrite {
		c.Inc()
	}
}
