package replica

import (
	"slices"

	"zebu/mvcc"
	"zebu/proto"
)

// Ending is the end of a session, or the expiry of a lease of the etcd API.
type Ending struct {
	Session proto.SessionID // 0 for a lease
	Lease   mvcc.LeaseID
	// Expired is false if a client has closed the session. The fields below are then not set. A
	// learner concludes it from the cxid 0, which a client could use too.
	Expired bool
	Decided bool         // this server has found that it has expired
	Timeout proto.Millis // 0 for a local session
	Names   []string     // the first of its ephemeral nodes or keys
	Total   int          // the number of all of them
}

// endings has what [Replica.TakeEndings] returns.
type endings struct {
	maxNames int // 0 if endings are not kept
	list     []Ending
	// expiring has the sessions for which this leader has planned closeSession.
	expiring map[proto.SessionID]bool
	// revoking has the leases whose revocation this leader has proposed. That may never commit.
	revoking map[mvcc.LeaseID]Ending
}

// KeepEndings makes the replica keep endings, each with up to maxNames names. The caller must then
// call TakeEndings regularly.
func (r *Replica) KeepEndings(maxNames int) {
	r.endings = endings{
		maxNames: maxNames,
		expiring: map[proto.SessionID]bool{},
		revoking: map[mvcc.LeaseID]Ending{},
	}
}

// TakeEndings returns the endings since the last call. It lacks sessions whose end was part of a
// snapshot or of a replayed log.
func (r *Replica) TakeEndings() []Ending {
	list := r.endings.list
	r.endings.list = nil
	return list
}

// noteExpiring records that this leader closes a session because it has expired.
func (r *Replica) noteExpiring(s proto.SessionID) {
	if r.endings.maxNames > 0 {
		r.endings.expiring[s] = true
	}
}

// noteSessionEnd records a transaction closeSession, before it is applied.
func (r *Replica) noteSessionEnd(hdr *proto.TxnHeader) {
	all, s := &r.endings, hdr.ClientID
	timeout, exists := r.table.Timeout(s)
	if all.maxNames == 0 || !exists {
		return
	}
	e := Ending{Session: s, Decided: all.expiring[s] && hdr.Cxid == 0}
	e.Expired = e.Decided || (hdr.Cxid == 0 && r.role != leading)
	delete(all.expiring, s)
	if e.Expired {
		e.Timeout = proto.Millis(timeout)
		e.Names, e.Total = r.tree.SomeEphemerals(s, all.maxNames)
	}
	all.list = append(all.list, e)
}

func (r *Replica) noteLocalExpiry(s proto.SessionID) {
	if all := &r.endings; all.maxNames > 0 {
		all.list = append(all.list, Ending{Session: s, Expired: true, Decided: true})
	}
}

// noteLeaseExpiry records that this leader proposes to revoke a lease because it has expired.
func (r *Replica) noteLeaseExpiry(id mvcc.LeaseID) {
	all := &r.endings
	lease, exists := r.kv.store.Lease(id)
	if all.maxNames == 0 || !exists {
		return
	}
	keys := r.kv.store.LeaseKeys(id)
	all.revoking[id] = Ending{
		Lease:   id,
		Expired: true,
		Decided: true,
		Timeout: proto.Millis(lease.TTL * 1000),
		Names:   slices.Clone(keys[:min(len(keys), all.maxNames)]),
		Total:   len(keys),
	}
}

// noteLeaseEnd records that this leader has applied the revocation of a lease.
func (r *Replica) noteLeaseEnd(id mvcc.LeaseID) {
	all := &r.endings
	if e, hasExpired := all.revoking[id]; hasExpired {
		all.list = append(all.list, e)
		delete(all.revoking, id)
	}
}
