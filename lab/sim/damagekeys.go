package sim

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"zebu/mvcc"
	"zebu/proto"
)

// badValueName is a file that stands for a damaged value in the key space of its directory.
const badValueName = "badValue"

// verify returns the error of a storage that finds a damaged value.
func (e keyEngine) verify(dir string) error {
	if slices.Contains(e.h.disk.Files(dir), badValueName) {
		return fmt.Errorf("%s: %w", dir, mvcc.ErrDamaged)
	}
	return nil
}

// damageKeys stops a server, and damages its etcd keys. Its log stays whole.
func (h *Host) damageKeys() {
	h.switchOff()
	h.w.tracef("%d has damaged keys", h.id)
	for _, dir := range slices.Sorted(maps.Keys(h.keys.spaces)) {
		if f, err := h.disk.Create(filepath.Join(dir, badValueName)); err == nil {
			_ = f.Close()
			_ = h.disk.SyncDir(dir)
		}
	}
	h.keysChanged = true
}

// damageKeysOfOthers damages the etcd keys of as many servers as the ensemble can survive. It needs
// one voter with keys that may lead, and that the others can synchronise from their logs.
func (w *World) damageKeysOfOthers(spared *Host, until Time) {
	mayLead := w.o.Groups == 0 && spared.index < min(w.o.Voters, keptVoters)
	if w.o.EtcdUsers == 0 || !mayLead || !w.canLoseDisk(spared) || w.isTooLateToOperate() {
		return
	}
	for _, h := range w.hosts {
		isServing := h.up && h.m.Serving() && h.entered == spared.entered
		bothServe := isServing && spared.up && spared.m.Serving()
		if h != spared && bothServe && h.logsReach(spared.logged) {
			h.damageKeys()
			w.after(Time(w.intn(int(until)+1)), h.start)
		}
	}
}

// logsReach reports whether the logs of a server have all that follows z. They continue each of its
// snapshots.
func (h *Host) logsReach(z proto.Zxid) bool {
	return z > 0 && slices.ContainsFunc(h.files("snapshot."), func(path string) bool {
		var at proto.Zxid
		_, err := fmt.Sscanf(filepath.Base(path), "snapshot.%x", &at)
		return err == nil && at <= z
	})
}

// lacksKeys reports whether a running server waits for the keys of a leader.
func (h *Host) lacksKeys() bool { return h.w.o.EtcdUsers > 0 && h.etcd == nil }
