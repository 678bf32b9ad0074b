package reports

import (
	"slices"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica/internal/state"
)

// Ending describes a closed or expired session, or an expired etcd lease, for the event journal.
type Ending struct {
	Session proto.SessionID // 0 for a lease
	Lease   mvcc.LeaseID    // 0 for a session
	// Expired is false if the client closed the session, and the fields below are then unset. On a
	// learner it can be wrongly true: a learner takes any closeSession with cxid 0 for an expiry.
	Expired bool
	Decided bool         // this server decided the expiry, rather than applying another's
	Timeout proto.Millis // the session's timeout or the lease's TTL; 0 for a local session
	Names   []string     // some of the session's ephemeral nodes, or of the lease's keys
	Total   int          // the number of all those nodes or keys
}

// pendingExpiries tracks the expiries that this leader has proposed, until they are applied and
// become an [Ending].
type pendingExpiries struct {
	maxNames int // the maximum length of Ending.Names; 0 means that no Ending is recorded
	// expiring has the sessions for which this leader has planned closeSession.
	expiring map[proto.SessionID]bool
	// revoking holds the Ending of each expired lease whose revocation this leader has proposed. It
	// is reported only if the revocation is applied.
	revoking map[mvcc.LeaseID]Ending
}

// KeepEndings makes the collector record each closed session and expired etcd lease, with up to
// maxNames of its ephemeral nodes or keys. The caller must then call TakeEndings regularly.
func (c *Collector) KeepEndings(maxNames int) {
	c.expiries = pendingExpiries{
		maxNames: maxNames,
		expiring: map[proto.SessionID]bool{},
		revoking: map[mvcc.LeaseID]Ending{},
	}
}

// TakeEndings returns the closed sessions and expired etcd leases since the last call.
func (c *Collector) TakeEndings() []Ending {
	list := c.ready.endings
	c.ready.endings = nil
	return list
}

// SessionExpiring records that this leader closes a session because it has expired.
func (c *Collector) SessionExpiring(s proto.SessionID) {
	if c.expiries.maxNames > 0 {
		c.expiries.expiring[s] = true
	}
}

// RecordSessionEnd records the [Ending] for the closeSession transaction hdr. before is the state
// to which hdr has not been applied yet, and leads says that this server is the leader.
func (c *Collector) RecordSessionEnd(hdr *proto.TxnHeader, before *state.Machine, leads bool) {
	all, s := &c.expiries, hdr.ClientID
	timeout, exists := before.Sessions.Timeout(s)
	if all.maxNames == 0 || !exists {
		return
	}
	e := Ending{Session: s, Decided: all.expiring[s] && hdr.Cxid == 0}
	e.Expired = e.Decided || (hdr.Cxid == 0 && !leads)
	delete(all.expiring, s)
	if e.Expired {
		e.Timeout = proto.Millis(timeout)
		e.Names, e.Total = before.Tree.SomeEphemerals(s, all.maxNames)
	}
	c.ready.endings = append(c.ready.endings, e)
}

// LocalSessionExpired records the expiry of a local session, which only this server knows, and
// which ends without a transaction.
func (c *Collector) LocalSessionExpired(s proto.SessionID) {
	if all := &c.expiries; all.maxNames > 0 {
		c.ready.endings = append(c.ready.endings, Ending{Session: s, Expired: true, Decided: true})
	}
}

// LeaseExpiring records that this leader proposes to revoke a lease because it has expired.
func (c *Collector) LeaseExpiring(id mvcc.LeaseID, store *mvcc.Store) {
	all := &c.expiries
	lease, exists := store.Lease(id)
	if all.maxNames == 0 || !exists {
		return
	}
	keys := store.LeaseKeys(id)
	all.revoking[id] = Ending{
		Lease:   id,
		Expired: true,
		Decided: true,
		Timeout: proto.Millis(lease.TTL * 1000),
		Names:   slices.Clone(keys[:min(len(keys), all.maxNames)]),
		Total:   len(keys),
	}
}

// LeaseRevoked reports the [Ending] of a lease whose revocation this leader has applied, if it was
// revoked because it had expired.
func (c *Collector) LeaseRevoked(id mvcc.LeaseID) {
	all := &c.expiries
	if e, hasExpired := all.revoking[id]; hasExpired {
		c.ready.endings = append(c.ready.endings, e)
		delete(all.revoking, id)
	}
}

// ForgetRevocations drops the Endings prepared by LeaseExpiring that are not reported yet. Call it
// when the role ends, because their revocations may never commit.
func (c *Collector) ForgetRevocations() { clear(c.expiries.revoking) }
