package replica

import (
	"errors"

	"zebu/election"
	"zebu/mvcc"
	"zebu/proto"
)

// successorTimeout is how long, in milliseconds, a server starts elections with a vote for the
// successor after a leadership transfer. The old leader may still wait for its other learners
// before it ends its role, but not that long.
const successorTimeout proto.Millis = 1500

// ErrTransferAborted means that a leadership transfer was aborted and the leader continues to lead.
// The successor did not catch up in time, or a reconfiguration came in between.
var ErrTransferAborted = errors.New("replica: the leadership transfer was aborted")

// leaderTransfer is the state of a leadership transfer that this leader has started.
type leaderTransfer struct {
	call *Call // the request; nil if no transfer is in progress
}

// transferLeadership starts a leadership transfer.
func (m *Member) transferLeadership(c *Call) {
	if m.leader == nil || !m.serving {
		m.r.kv.finish(c, mvcc.ErrNoLeader)
		return
	}
	if err := m.leader.TransferLeadership(c.To); err != nil {
		m.r.kv.finish(c, err)
		return
	}
	m.transfer.call, m.r.transferInProgress = c, true
}

// finishTransfer answers the call when the transfer is complete or aborted. Once the role has
// ended, the election decides which server leads next.
func (m *Member) finishTransfer() {
	c := m.transfer.call
	switch {
	case c == nil, m.phase == inRole && m.leader.Transferring():
		return
	case m.phase == inRole:
		m.r.kv.finish(c, ErrTransferAborted)
	case m.r.kv.transferComplete:
		m.r.kv.finish(c, nil)
	default:
		m.r.kv.finish(c, mvcc.ErrFenced)
	}
	m.transfer.call, m.r.transferInProgress = nil, false
}

// setSuccessor records that the leader, perhaps this server, has transferred leadership. last is
// the last zxid of the successor's history. Everything that the leader has proposed is committed,
// and this server has received the commits.
func (m *Member) setSuccessor(successor proto.Successor, last proto.Zxid) {
	vote := election.Vote{Leader: successor.ID, Zxid: last, Epoch: successor.Epoch}
	m.el.SetSuccessor(vote, m.now()+successorTimeout)
	m.r.kv.transferComplete = true
}
