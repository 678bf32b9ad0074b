package sim

import (
	"bytes"

	"zebu/mvcc"
	"zebu/replica"
	"zebu/storage/replicastore"
)

// commitEtcd writes a batch of the key space in use, if there is one.
func (h *Host) commitEtcd(b *mvcc.Batch) {
	if b != nil {
		_ = h.etcd.Storage.Commit(b) // memory does not fail
		h.etcd.Store.BatchCommitted(b)
	}
}

// storeEtcd commits the latest changes to storage, but not every time. First it makes the images of
// the key space that learners need with their snapshots.
func (h *Host) storeEtcd() {
	for _, v := range h.m.TakeSnapshots() {
		snapshot := hostSnapshot{Snapshot: v}
		if v.Etcd {
			for _, b := range v.Batches {
				h.commitEtcd(b)
			}
			if len(v.Tail) > 0 {
				h.w.check.count("etcd transactions sent after an image")
			}
			err := replicastore.SendKeys(&snapshot.keys, h.etcd.Storage.View(), v.Tail)
			if err != nil {
				h.w.recordFailure("server %d: %v", h.id, err)
			}
		}
		h.snapshots = append(h.snapshots, snapshot)
	}
	store := h.rep.Etcd()
	if store == nil {
		return
	}
	if store.Compacting() && h.w.chance(3) {
		store.CompactStep(1 + h.w.intn(4))
	}
	if h.w.chance(2) {
		h.commitEtcd(store.TakeBatch())
	}
	if h.rep.EtcdHub().Lagging() > 0 && h.w.chance(3) {
		h.catchUp()
	}
}

// hostSnapshot is the state that is sent with a SNAP packet.
type hostSnapshot struct {
	replica.Snapshot
	keys bytes.Buffer
}

// syncEtcd is [replicastore.History].SyncKeys.
func (h *Host) syncEtcd() error {
	if h.etcd == nil {
		return nil
	}
	for b := h.etcd.Store.ForceTakeBatch(); b != nil; b = h.etcd.Store.ForceTakeBatch() {
		h.commitEtcd(b)
	}
	return h.history.Keys.Sync(h.etcd)
}

// discardEtcd removes a key space that is not in use. A server may not get to that before it ends.
func (h *Host) discardEtcd(p *replicastore.OpenKeys) {
	if p != nil && h.w.chance(2) {
		_ = h.history.Keys.Discard(p) // the next start removes what is left
	}
}
