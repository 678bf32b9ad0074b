package sim

import (
	"zebu/mvcc"
	"zebu/proto"
)

// committedEtcd returns the committed etcd transactions in order.
func (w *World) committedEtcd() (zxids []proto.Zxid) {
	for _, z := range w.check.committed {
		if _, ok := w.etcd.bodies[z]; ok {
			zxids = append(zxids, z)
		}
	}
	return zxids
}

// referenceEtcd applies the committed transactions up to last, one after the other, to the first
// key space. It passes their results to seen, unless that is nil. After a failure it returns nil.
func (w *World) referenceEtcd(
	last proto.Zxid, seen func(*mvcc.Result),
) (*mvcc.Store, *mvcc.Memory) {
	memory := w.etcd.first.Copy()
	reference, err := mvcc.Open(memory, mvcc.Options{Quota: -1})
	if err != nil {
		w.recordFailure("%v", err)
		return nil, nil
	}
	for _, z := range w.committedEtcd() {
		if z > last {
			break
		}
		res, err := reference.Apply(z, w.etcd.bodies[z])
		if err != nil {
			w.recordFailure("%s: %v", lazyZxid(z), err)
			return nil, nil
		}
		if seen != nil {
			seen(&res)
		}
		storeAll(memory, reference)
	}
	return reference, memory
}

// checkEtcd checks the key spaces of all members at the end of a run, after all leases have ended.
// They and all responses to users must match the committed transactions.
func (w *World) checkEtcd(members []*Host) {
	var results []mvcc.Result
	reference, memory := w.referenceEtcd(w.check.lastCommitted(), func(res *mvcc.Result) {
		results = append(results, *res)
	})
	if reference == nil {
		return
	}
	want, err := compactedHash(memory, reference)
	if err != nil {
		w.recordFailure("%v", err)
		return
	}
	for _, h := range members {
		store := h.rep.Etcd()
		if store == nil {
			w.recordFailure("server %d has no etcd key space", h.id)
			return
		}
		hash, err := compactedHash(h.etcd.Storage.(*keyStorage).memory, store)
		if err != nil || hash != want {
			w.recordFailure("server %d: etcd hash %+v (%v), but the committed transactions "+
				"give %+v", h.id, hash, err, want)
		}
	}
	w.addToHash(uint64(want.Hash), uint64(reference.Revision()))
	if w.dismissed { // a disaster ends all promises
		return
	}
	changes := w.compareWithModel(results)
	w.checkWrites(results)
	w.checkRefusedReconfigs()
	w.checkLeases(results)
	for _, x := range w.etcd.watchers {
		for _, watch := range x.watches {
			w.checkWatch(x, watch, changes)
		}
	}
}

func storeAll(memory *mvcc.Memory, store *mvcc.Store) {
	if b := store.TakeBatch(); b != nil {
		memory.Commit(b)
		store.BatchCommitted(b)
	}
}

// compactedHash finishes the compaction and returns the hash of the key space.
func compactedHash(memory *mvcc.Memory, store *mvcc.Store) (mvcc.Hash, error) {
	for store.CompactStep(1000) {
		storeAll(memory, store)
	}
	storeAll(memory, store)
	return store.HashKV(0)
}

// leasesEnded reports whether no member has a lease.
func leasesEnded(members []*Host) bool {
	for _, h := range members {
		if h.rep != nil && h.rep.Etcd() != nil && h.rep.Etcd().NumLeases() > 0 {
			return false
		}
	}
	return true
}
