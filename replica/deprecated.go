package replica

import (
	"zebu/mvcc"
	"zebu/proto"
	"zebu/zab"
)

// ErrGaveUp is the former name of [ErrTransferAborted].
//
// Deprecated: use [ErrTransferAborted].
var ErrGaveUp = ErrTransferAborted

// HandOver is the former name of [TransferLeadership].
//
// Deprecated: use [TransferLeadership].
const HandOver = TransferLeadership

// Fired is the former name of [TriggeredWatch].
//
// Deprecated: use [TriggeredWatch].
type Fired = TriggeredWatch

// TakeFired is the former name of [Replica.TakeTriggeredWatches].
//
// Deprecated: use [Replica.TakeTriggeredWatches].
func (r *Replica) TakeFired() []TriggeredWatch { return r.TakeTriggeredWatches() }

// Unsettled is the former name of [Replica.HasReadyRequests].
//
// Deprecated: use [Replica.HasReadyRequests].
func (r *Replica) Unsettled() bool { return r.HasReadyRequests() }

// Settle is the former name of [Replica.AnswerReadyRequests].
//
// Deprecated: use [Replica.AnswerReadyRequests].
func (r *Replica) Settle() { r.AnswerReadyRequests() }

// OracleSays is the former name of [Member.SetOracleAnswer].
//
// Deprecated: use [Member.SetOracleAnswer].
func (m *Member) OracleSays(grants bool) { m.SetOracleAnswer(grants) }

// Unproven is the former name of [Replica.DigestError].
//
// Deprecated: use [Replica.DigestError].
func (r *Replica) Unproven() error { return r.DigestError() }

// Notified is the former name of [Member.HandleNotification].
//
// Deprecated: use [Member.HandleNotification].
func (m *Member) Notified(from proto.ServerID, n *proto.Notification) error {
	return m.HandleNotification(from, n)
}

// Census is the former name of [Member.LearnerCounts].
//
// Deprecated: use [Member.LearnerCounts].
func (m *Member) Census() zab.LearnerCounts { return m.LearnerCounts() }

// View is the former name of [Snapshot].
//
// Deprecated: use [Snapshot].
type View = Snapshot

// TakeViews is the former name of [Member.TakeSnapshots].
//
// Deprecated: use [Member.TakeSnapshots].
func (m *Member) TakeViews() []Snapshot { return m.TakeSnapshots() }

// TakeEtcdDeliveries is the former name of [Replica.TakeEtcdWatchResponses].
//
// Deprecated: use [Replica.TakeEtcdWatchResponses].
func (r *Replica) TakeEtcdDeliveries() []mvcc.WatchResponse { return r.TakeEtcdWatchResponses() }

// ReadPoint is the former name of [ReadIndex].
//
// Deprecated: use [ReadIndex].
const ReadPoint = ReadIndex

// SnapshotSent is the former name of [Member.Sent].
//
// Deprecated: use [Member.Sent].
func (m *Member) SnapshotSent(id proto.ServerID) { m.Sent(id) }

// Ended is the former name of [DeletedEphemeral].
//
// Deprecated: use [DeletedEphemeral].
type Ended = DeletedEphemeral

// TakeEnded is the former name of [Replica.TakeDeletedEphemerals].
//
// Deprecated: use [Replica.TakeDeletedEphemerals].
func (r *Replica) TakeEnded() []DeletedEphemeral { return r.TakeDeletedEphemerals() }

// Exclusive is the former name of [NeedsExclusiveAccess].
//
// Deprecated: use [NeedsExclusiveAccess].
func Exclusive(op proto.OpCode) bool { return NeedsExclusiveAccess(op) }
