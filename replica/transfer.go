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
	call     *Call // the request, if the transfer has one
	complete bool  // a successor has been announced since the request
}

// transferLeadership starts a leadership transfer. If the call names [proto.NoServer], the leader
// chooses its successor.
func (m *Member) transferLeadership(c *Call) {
	if m.leader == nil || !m.serving {
		m.r.kv.finish(c, mvcc.ErrNoLeader)
		return
	}
	var err error
	if c.To == proto.NoServer {
		err = m.leader.TransferToAny()
	} else {
		err = m.leader.TransferLeadership(c.To)
	}
	if err != nil {
		m.r.kv.finish(c, err)
		return
	}
	if old := m.transfer.call; old != nil { // it has been aborted since the last Ready
		m.r.kv.finish(old, ErrTransferAborted)
	}
	m.transfer = leaderTransfer{call: c}
	m.r.transferInProgress = m.leader.Transferring()
}

// finishTransfer answers the call when the transfer is complete or aborted. Once the role has
// ended, the election decides which server leads next.
func (m *Member) finishTransfer() {
	leads := m.phase == inRole && m.leader != nil
	m.r.transferInProgress = leads && m.leader.Transferring()
	c := m.transfer.call
	switch {
	case c == nil, leads && m.leader.TransferBegun():
		return
	case m.phase == inRole:
		m.r.kv.finish(c, ErrTransferAborted)
	case m.transfer.complete:
		m.r.kv.finish(c, nil)
	default:
		m.r.kv.finish(c, mvcc.ErrFenced)
	}
	m.transfer.call = nil
}

// setSuccessor records that the leader, perhaps this server, has transferred leadership. last is
// the zxid that the successor's history has reached. Everything that the leader has proposed is
// committed, and this server has received the commits.
func (m *Member) setSuccessor(successor proto.Successor, last proto.Zxid) {
	vote := election.Vote{Leader: successor.ID, Zxid: last, Epoch: successor.Epoch}
	m.el.SetSuccessor(vote, m.now()+successorTimeout)
	m.transfer.complete, m.r.kv.transferComplete = true, true
}
