package etcdcalls

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/session"
)

// Role says how a server serves the etcd API.
type Role uint8

// The roles.
const (
	Learner    Role = iota // forwards writes and questions to the leader
	Leader                 // its answers about leases wait for a quorum
	Standalone             // no other server can lead
)

// service is the state that lives as long as the server serves in one role.
type service struct {
	role           Role
	waitingForZxid []*Call // wait until a zxid is applied

	// Only a learner has these.
	asks         []ask   // questions to the leader, in the order of their ids
	readIndexAsk int64   // the pending question for a read index, or 0
	readers      []*Call // wait for the next question for a read index

	// Only a leader or a standalone server has these.
	lessor            *mvcc.Lessor
	stoppedFor        proto.Millis             // see [Dispatcher.ProcessPaused]
	leasesPaused      bool                     // see [Dispatcher.PauseLeases]
	pendingKeepAlives map[mvcc.LeaseID][]*Call // wait for a transaction on their lease
	leaseAnswers      []*Call                  // have their answer, which must be confirmed
}

// Output is what the caller must pass on, in this order.
type Output struct {
	Proposals []Proposal           // for a leader to plan
	Packets   []proto.QuorumPacket // for a learner to send
}

// Proposal is a transaction to plan.
type Proposal struct {
	Session proto.SessionID
	Request requests.Request
	// Own, unless it is nil, is a request of the leader itself, and replaces the other fields. It
	// must be valid only in the epoch that proposes it; see [mvcc.NewInternalRecord].
	Own mvcc.Message
}

// TakeOutput returns the output since the last call. It is valid until the next input.
func (d *Dispatcher) TakeOutput() Output {
	out := d.out
	d.out = Output{out.Proposals[:0], out.Packets[:0]}
	return out
}

// Serve starts service in an epoch. By now, everything in the history is committed. The first call
// with a store takes an id from ids, which identifies this process in transactions.
func (x Exclusive) Serve(role Role, epoch proto.Epoch, ids *session.IDs) error {
	x.service = &service{role: role}
	if x.store == nil {
		return nil
	}
	for more := true; more; more = len(x.waiting) > 0 {
		if err := x.Confirm(len(x.waiting)); err != nil {
			return err
		}
	}
	if x.writes.session == 0 {
		x.writes.session = ids.Next()
	}
	x.resumeWrites(epoch)
	if role != Learner {
		x.RestartLeases()
	}
	return nil
}

// Stop ends service, and all unfinished calls but the writes that can be resumed.
func (d *Dispatcher) Stop() {
	d.interruptWrites()
	s := d.service
	if s == nil {
		return
	}
	for _, a := range s.asks {
		d.FinishAll(a.calls, mvcc.ErrFenced)
	}
	d.FinishAll(slices.Concat(s.readers, s.waitingForZxid, s.leaseAnswers), mvcc.ErrFenced)
	d.failKeepAlives()
	d.service = nil
	d.reports.StopLeading()
}

// Limits on what one tick proposes.
const (
	maxRevokes     = 1000
	maxCheckpoints = 1000
)

// Tick proposes what has become due: revocations of expired leases, checkpoints of the remaining
// times, and compaction.
func (d *Dispatcher) Tick() {
	compactAt := int64(0)
	if d.compact != nil {
		compactAt = d.compact.Tick(d.now, d.store.Revision(), d.store.Compacted())
	}
	s := d.service
	if s == nil || s.lessor == nil || s.leasesPaused {
		return
	}
	for _, id := range s.lessor.Expired(d.leaseTime(), maxRevokes) {
		d.leaseCounts.Expired++
		d.reports.LeaseExpiring(id, d.store)
		d.proposeOwn(&pb.LeaseRevokeRequest{ID: int64(id)})
	}
	if list := s.lessor.Checkpoints(d.leaseTime(), maxCheckpoints); len(list) > 0 {
		d.proposeOwn(&pb.LeaseCheckpointRequest{Checkpoints: list})
	}
	if compactAt > 0 {
		d.proposeOwn(&pb.CompactionRequest{Revision: compactAt})
	}
}

func (d *Dispatcher) proposeOwn(m mvcc.Message) {
	d.out.Proposals = append(d.out.Proposals, Proposal{Own: m})
}
