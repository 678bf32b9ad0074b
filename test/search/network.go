package search

import (
	"slices"

	"zebu/proto"
)

// network gives numbers to messages and to queues of them, so that a state is small.
type network struct {
	packets   table[proto.QuorumPacket]
	votes     table[proto.Notification]
	snapshots table[snapshot]
	configs   []config
	queues    []queue
	pushed    map[queueEnd]queueID
}

// table gives equal values the same index.
type table[T any] struct {
	values        []T
	indexes       map[fingerprint]int32
	fingerprinter fingerprinter
}

func (t *table[T]) index(value T) int32 {
	f := t.fingerprinter.of(value)
	i, ok := t.indexes[f]
	if !ok {
		if t.indexes == nil {
			t.indexes = map[fingerprint]int32{}
		}
		i = int32(len(t.values))
		t.values = append(t.values, value)
		t.indexes[f] = i
	}
	return i
}

// configIndex gives equal configurations the same index. There are few, and it is called often.
func (n *network) configIndex(c config) int32 {
	if !slices.Contains(n.configs, c) {
		n.configs = append(n.configs, c)
	}
	return int32(slices.Index(n.configs, c))
}

// queueID is an index in network.queues. Equal queues have the same one.
type queueID uint32

const empty queueID = 0

// queue is a list of inputs on their way. It never changes.
type queue struct {
	queueEnd
	first input
	rest  queueID // all but the first
}

type queueEnd struct {
	before queueID // all but the last
	last   input
}

func newNetwork() *network {
	return &network{queues: []queue{empty: {}}, pushed: map[queueEnd]queueID{}}
}

// push returns q with one more input at its end.
func (n *network) push(q queueID, in input) queueID {
	end := queueEnd{q, in}
	if id, ok := n.pushed[end]; ok {
		return id
	}
	longer := queue{queueEnd: end, first: in}
	if q != empty {
		longer.first, longer.rest = n.queues[q].first, n.push(n.queues[q].rest, in)
	}
	id := queueID(len(n.queues))
	n.queues = append(n.queues, longer)
	n.pushed[end] = id
	return id
}

func (n *network) endsWith(q queueID, kind inputKind) bool {
	return q != empty && n.queues[q].last.kind == kind
}
