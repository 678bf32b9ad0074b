package sim

import (
	"math"
	"time"

	"github.com/anishathalye/porcupine"

	"zebu/proto"
)

// operation is a request and its result, as a client knows them.
type operation struct {
	client    int
	op        proto.OpCode
	key       int
	value     string // the written value
	expected  int32  // expected version, or -1
	call, ret Time
	err       proto.ErrCode // ErrConnectionLoss: the outcome is unknown
	node      node          // what the reply says
}

// record records a request for the linearizability check, if the check applies to it. n is the node
// according to the reply, or nil.
func (c *checker) record(cl *client, r *request, n *node, err proto.ErrCode) {
	if r.key < 0 || r.key >= c.w.o.Keys {
		return
	}
	if full := len(c.history[r.key]) >= maxHistory; full && c.fullSince[r.key] == 0 {
		c.fullSince[r.key] = c.w.now
	}
	if full := c.fullSince[r.key]; full != 0 {
		if r.call > full || r.op == proto.OpGetData {
			return
		}
		n = nil // it may have been applied before the last recorded requests
	}
	o := operation{
		client:   cl.index,
		op:       r.op,
		key:      r.key,
		value:    r.value,
		expected: r.version,
		call:     r.call,
		ret:      c.w.now,
		err:      err,
	}
	switch r.op {
	case proto.OpGetData:
		if n == nil || !r.afterSync || err == proto.ErrNoAuth {
			return
		}
	case proto.OpSetData, proto.OpDelete, proto.OpCreate2:
	case proto.OpMulti:
		if err != proto.OK && n != nil {
			return // the result depends on another node
		}
	default:
		return
	}
	// the reply was lost
	if n == nil {
		o.err = proto.ErrConnectionLoss
		o.ret = math.MaxInt64
	} else {
		o.node = *n
	}
	c.history[r.key] = append(c.history[r.key], o)
}

// maxHistory is the number of requests that are checked for each key. With many unknown outcomes, a
// longer history would take too long.
const maxHistory = 300

// step is the sequential model of a node.
func step(n node, o *operation) (bool, node) {
	possible := n.exists && (o.expected == -1 || o.expected == n.stat.Version)
	next := n
	switch o.op {
	case proto.OpCreate2:
		possible = !n.exists
		next = node{exists: true, value: o.value}
	case proto.OpDelete:
		next = node{}
	case proto.OpMulti:
		possible = n.exists
		next.value, next.stat.Version = o.value, n.stat.Version+1
	case proto.OpSetData:
		next.value, next.stat.Version = o.value, n.stat.Version+1
	case proto.OpGetData:
		sameData := n.value == o.node.value && n.stat.Version == o.node.stat.Version
		return n.exists == (o.err == proto.OK) && (!n.exists || sameData), n
	}
	switch o.err {
	case proto.OK:
		return possible && (!next.exists || next.stat.Version == o.node.stat.Version), next
	case proto.ErrConnectionLoss:
		if possible {
			return true, next
		}
	case proto.ErrNoNode:
		return !n.exists, n
	case proto.ErrNodeExists:
		return n.exists, n
	case proto.ErrBadVersion:
		return n.exists && n.stat.Version != o.expected, n
	}
	return true, n
}

// checkLinearizable looks for an order of each node's requests that explains all replies. It uses
// only what clients know, while the other checks rely on zxids.
func (c *checker) checkLinearizable() {
	model := porcupine.Model{
		Init: func() any { return node{} },
		Step: func(state, input, _ any) (bool, any) {
			ok, next := step(state.(node), input.(*operation))
			return ok, next
		},
	}
	for key, history := range c.history {
		ops := make([]porcupine.Operation, 0, len(history))
		for i := range history {
			o := &history[i]
			ret := int64(o.ret)
			ops = append(ops, porcupine.Operation{
				ClientId: o.client,
				Input:    o,
				Call:     int64(o.call),
				Return:   ret,
			})
		}
		switch porcupine.CheckOperationsTimeout(model, ops, 100*time.Millisecond) {
		case porcupine.Illegal:
			c.w.recordFailure("%s: the responses are not linearizable", c.w.path(key))
		case porcupine.Unknown:
			c.unchecked++
		}
	}
}
