package replica

import (
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/replica/internal/membership"
	"zebu/zab"
)

// When a role ends, its log may end with transactions that are not known to be committed: the tail.
// The next leader keeps or drops each of them. Until then they wait in memory, unapplied, because
// the tree cannot be rolled back. So truncating the tail changes only the log, and the member keeps
// its state and its clients. No client has seen a truncated transaction. Its request is sent to the
// new leader, like any other that the old leader has lost.
//
// The tail belongs to the history, because a restart would read it from the log. So votes,
// ACKEPOCH, the synchronisation and the proposed configuration all use [Replica.LastLogged]. The
// tail is applied before each of the following, which need the state at that zxid:
//
//   - a later transaction, which shows that the leader's history contains the tail;
//   - a snapshot for a learner;
//   - the beginning of service;
//   - a backup of a member without a leader.
//
// Only service under a leader proves that the tail is committed; read-only service does not. If the
// tail was applied earlier and a leader then truncates it, the state is read from the disk again,
// as after a restart.

// LastLogged returns the zxid at which the tail ends, or [Replica.Applied] if there is no tail. On
// a member that does not serve, that is the end of its history. It needs the state lock for
// reading.
func (r *Replica) LastLogged() proto.Zxid {
	if n := len(r.tail); n > 0 {
		return r.tail[n-1].Zxid
	}
	return r.state.Applied
}

// SurvivesTruncation reports whether the state in memory stays valid if the log is truncated to z,
// because only the tail is affected. Otherwise the caller must read the state from disk again.
func (r *Replica) SurvivesTruncation(z proto.Zxid) bool {
	isZ := func(t zab.Txn) bool { return t.Zxid == z }
	return z == r.state.Applied || slices.ContainsFunc(r.tail, isZ)
}

// ApplyTail applies the tail's first transaction if the member has no leader, and reports whether
// more remain. After the last one, the state contains the whole history. It needs the state lock
// for writing. Replies and events are held back until the member serves again. An error means that
// the state is corrupt and the server must stop.
func (m *Member) ApplyTail() (more bool, err error) {
	if !m.phase.InElection() || len(m.r.tail) == 0 {
		return false, nil
	}
	if err := m.r.locked().applyFirstOfTail(); err != nil {
		return false, err
	}
	return len(m.r.tail) > 0, nil
}

func (x exclusive) appendToTail(t zab.Txn) {
	x.tail = append(x.tail, t)
	if isEtcdTxn(t) {
		x.kv.MarkUsed() // if elected, this server must refuse learners without the etcd API
	}
}

func (x exclusive) applyFirstOfTail() error {
	first := x.tail[0]
	x.tail = x.tail[1:]
	if len(x.tail) == 0 {
		x.tail = nil
	}
	return x.apply(first.Data, false)
}

// truncateTail drops the tail's transactions after last. It panics if that is not enough to
// truncate the history to last; see [Replica.SurvivesTruncation].
func (x exclusive) truncateTail(last proto.Zxid) {
	if !x.SurvivesTruncation(last) {
		panic(fmt.Sprintf("the log is truncated to %v, but the state is at %v", last, x.Applied()))
	}
	x.tail = slices.DeleteFunc(x.tail, func(t zab.Txn) bool { return t.Zxid > last })
}

// needsTail reports whether [Member.Deliver] must apply the tail before it serves or delivers.
func (m *Member) needsTail() bool {
	if len(m.r.tail) == 0 || m.delivered > 0 {
		return false
	}
	getsSnapshot := m.learner != nil && m.learner.incoming != nil
	needsState := func(d zab.Delivery) bool {
		return d.Kind == zab.TakeImage || (d.Kind == zab.Apply && !getsSnapshot)
	}
	return m.wantedMode() != idle || slices.ContainsFunc(m.deliveries, needsState)
}

// history returns the applied state together with the tail, which is what a restart would read.
func (r *Replica) history() membership.History {
	return membership.History{State: &r.state, Tail: r.tail}
}

// etcdTxnsInTail returns how many transactions of the tail belong to the etcd API.
func (r *Replica) etcdTxnsInTail() (n int) {
	for _, t := range r.tail {
		if isEtcdTxn(t) {
			n++
		}
	}
	return n
}

func isEtcdTxn(t zab.Txn) bool { return proto.HeaderOf(t.Data).Type == proto.OpEtcd }
