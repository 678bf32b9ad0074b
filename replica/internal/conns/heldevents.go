package conns

import "zebu/proto"

// The caller has one budget for the watch events that are held here and those that it has not sent
// yet. This file tells it what the held ones cost.

// countHeld adds a holder to each run, or removes one if change is -1.
func (x Exclusive) countHeld(runs []*EventRun, change int32) {
	for _, run := range runs {
		size := RunReferenceSize
		run.heldBy += change
		if run.heldBy == 0 || run.heldBy == change {
			size += run.Size()
		}
		x.heldEventBytes += int(change) * size
	}
}

// HeldEventBytes returns the memory of all held events. What connections share counts once.
func (t *Table) HeldEventBytes() int { return t.heldEventBytes }

// HeldFor returns how long the oldest held output of c has waited, or 0.
func (c *Conn) HeldFor(now proto.Millis) proto.Millis {
	if c.heldOutput == nil {
		return 0
	}
	return now - c.heldOutput.since
}

// HeldShare returns the part of [Table.HeldEventBytes] that is due to c, which must have held
// output. A shared event is divided among its holders.
func (c *Conn) HeldShare() (size int) {
	for _, o := range c.heldOutput.outs {
		for _, run := range o.Events {
			size += RunReferenceSize + run.Size()/int(run.heldBy)
		}
	}
	return size
}

// DropHeldEvents discards the held events of a connection that is closing.
func (x Exclusive) DropHeldEvents(c *Conn) {
	if h := c.heldOutput; h != nil {
		for i := range h.outs {
			x.countHeld(h.outs[i].Events, -1)
			h.outs[i].Events = nil
		}
	}
}
