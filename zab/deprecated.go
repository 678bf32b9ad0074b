package zab

import "zebu/proto"

// ErrHandingOver is the former name of [ErrTransferInProgress].
//
// Deprecated: use [ErrTransferInProgress].
var ErrHandingOver = ErrTransferInProgress

// ErrNoHeir is the former name of [ErrBadSuccessor].
//
// Deprecated: use [ErrBadSuccessor].
var ErrNoHeir = ErrBadSuccessor

// ErrHandedOver is the former name of [ErrLeadershipTransferred].
//
// Deprecated: use [ErrLeadershipTransferred].
var ErrHandedOver = ErrLeadershipTransferred

// HandOver is the former name of [Leader.TransferLeadership].
//
// Deprecated: use [Leader.TransferLeadership].
func (l *Leader) HandOver(to proto.ServerID) error { return l.TransferLeadership(to) }

// HandingOver is the former name of [Leader.Transferring].
//
// Deprecated: use [Leader.Transferring].
func (l *Leader) HandingOver() bool { return l.Transferring() }

// Heir is the former name of [Leader.Successor].
//
// Deprecated: use [Leader.Successor].
func (l *Leader) Heir() (proto.Successor, proto.Zxid) { return l.Successor() }

// OracleSays is the former name of [Leader.SetOracleAnswer].
//
// Deprecated: use [Leader.SetOracleAnswer].
func (l *Leader) OracleSays(grants bool) { l.SetOracleAnswer(grants) }

// ErrDisloyal is the former name of [ErrVoterLooking].
//
// Deprecated: use [ErrVoterLooking].
var ErrDisloyal = ErrVoterLooking

// Census is the former name of [LearnerCounts].
//
// Deprecated: use [LearnerCounts].
type Census = LearnerCounts

// Census is the former name of [Leader.LearnerCounts].
//
// Deprecated: use [Leader.LearnerCounts].
func (l *Leader) Census() LearnerCounts { return l.LearnerCounts() }

// Census is the former name of [ObserverMaster.LearnerCounts].
//
// Deprecated: use [ObserverMaster.LearnerCounts].
func (m *ObserverMaster) Census() LearnerCounts { return m.LearnerCounts() }

// View is the former name of [TakeImage].
//
// Deprecated: use [TakeImage].
const View = TakeImage

// SnapshotSent is the former name of [Leader.Sent].
//
// Deprecated: use [Leader.Sent].
func (l *Leader) SnapshotSent(id proto.ServerID) { l.Sent(id) }

// SnapshotSent is the former name of [ObserverMaster.Sent].
//
// Deprecated: use [ObserverMaster.Sent].
func (m *ObserverMaster) SnapshotSent(id proto.ServerID) { m.Sent(id) }
