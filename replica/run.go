package replica

import (
	"errors"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// MemberIO does the disk and network I/O of a [Member]. The server implements it, and so does the
// simulator. If a method fails, [Member.Run] stops and returns the error.
type MemberIO interface {
	// Deliver calls [Member.Deliver] until no work remains, and sends the resulting replies and
	// events.
	Deliver() error
	// Write starts disk writes, which must become durable in the given order. The implementation
	// reports their completion with [Member.Synced] or [Member.DiskWriteDone].
	Write([]zab.Write) error
	// SendNotifications sends votes to other servers.
	SendNotifications([]election.Message) error
	// SendMessages sends messages on quorum links, in this order for each link.
	SendMessages([]zab.Message) error
	// CloseLink closes a quorum link, after the messages that SendMessages was given for it.
	CloseLink(zab.Drop) error
	// QueryLog searches the log on disk for the transactions that a learner needs, and passes the
	// result to [Member.LogQueryResult].
	QueryLog(zab.LogQuery) error
	// SetConfig saves a committed configuration and puts it into force. The configuration must be
	// durable before any later write.
	SetConfig(*quorum.Config) error
	// SetRole opens and closes quorum links as a new role requires.
	SetRole(*Role) error
	// ServeObservers accepts links of observers until the role ends.
	ServeObservers() error
}

// errOutputOutsideDeliver reports a bug; see runWithoutOutput.
var errOutputOutsideDeliver = errors.New("replica: replies were made outside of Deliver")

// Run carries out each [Ready] until the member has nothing more to do. wake is the latest time for
// the next call of [Member.Advance], or 0 if no call is needed.
//
// Each round has these steps:
//
//  1. [Member.Ready] says what is due.
//  2. io starts the writes, sends the notifications and messages, closes links and queries the log.
//     This precedes step 4, because the disk and the other servers are the slow part. A newly
//     committed configuration is saved first, because these writes may overwrite the file that
//     still holds it as a proposal.
//  3. io puts a new role into force.
//  4. io calls [Member.Deliver], which applies committed transactions, and sends the replies.
//  5. [Member.Continue] handles what the deliveries have led to, for example by planning a request
//     that a learner has forwarded. The next round returns the results.
//
// Step 4 comes before step 2 if a message or write needs the state after the deliveries: to send a
// snapshot, to install one, or to truncate the history.
//
// These invariants hold:
//
//   - A Ready is carried out completely before the next one is taken.
//   - Replies and events for ZooKeeper clients are made only in step 4. Run fails if step 1 or 5
//     makes one, because these run without the state lock.
//   - Unless it fails, Run returns only when a Ready directly after Continue is empty. The member
//     then waits for an input or for the time wake, and the invariants of invariants.go hold.
func (m *Member) Run(io MemberIO) (wake proto.Millis, err error) {
	var ready Ready
	takeReady := func() {
		ready = m.Ready()
		if ready.Empty() {
			m.Continue()
			ready = m.Ready()
		}
	}
	for {
		if err := m.runWithoutOutput(takeReady); err != nil {
			return 0, err
		}
		if ready.Empty() {
			return ready.Wake, m.checkCheapInvariants()
		}
		if err := ready.perform(io); err != nil {
			return 0, err
		}
		if err := m.runWithoutOutput(m.Continue); err != nil {
			return 0, err
		}
	}
}

// runWithoutOutput runs step, and returns an error if step has responded to a client or closed a
// connection. Only Deliver may do those, because only Deliver runs under the state lock, and the
// caller sends outputs only after Deliver.
func (m *Member) runWithoutOutput(step func()) error {
	before, _ := m.r.conns.Outputs()
	step()
	if after, _ := m.r.conns.Outputs(); len(after) > len(before) {
		return errOutputOutsideDeliver
	}
	return nil
}

// perform carries out r through io, in the order that [Member.Run] describes.
func (r *Ready) perform(io MemberIO) error {
	if r.Deliver && r.DeliverFirst {
		if err := io.Deliver(); err != nil {
			return err
		}
	}
	if r.Config != nil {
		if err := io.SetConfig(r.Config); err != nil {
			return err
		}
	}
	if err := r.send(io); err != nil {
		return err
	}
	if r.Role != nil {
		if err := io.SetRole(r.Role); err != nil {
			return err
		}
	}
	if r.Observers {
		if err := io.ServeObservers(); err != nil {
			return err
		}
	}
	if r.Deliver && !r.DeliverFirst {
		return io.Deliver()
	}
	return nil
}

// send passes r's writes, notifications, messages, link closures and log queries to io.
func (r *Ready) send(io MemberIO) error {
	if err := io.Write(r.Writes); err != nil {
		return err
	}
	if err := io.SendNotifications(r.Notifications); err != nil {
		return err
	}
	if err := io.SendMessages(r.Messages); err != nil {
		return err
	}
	for _, d := range r.Drop {
		if err := io.CloseLink(d); err != nil {
			return err
		}
	}
	for _, q := range r.Queries {
		if err := io.QueryLog(q); err != nil {
			return err
		}
	}
	return nil
}
