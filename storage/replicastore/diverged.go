package replicastore

import (
	"path/filepath"
	"slices"
	"strings"

	"zebu/proto"
	"zebu/storage/filenames"
)

// divergence is the evidence that a member has committed transactions which its leader lacks. That
// happens if the ensemble was restored without it. The next Install then keeps the old files for
// good, because these writes may be on no other server.
type divergence struct {
	tree bool // the members have compared their trees
	// keys says that the leader has asked to truncate a transaction that went from the log into the
	// keys. Only committed ones do. The member gets a snapshot then, so nothing is compared.
	// SetOtherHistory sets it too.
	keys bool
	// recovered says that a damaged member gives up its history for that of a recovery. Its keys
	// may have writes that the recovered server lacks.
	recovered bool
}

// SetGivenUp records that the member gives up its history for that of a recovery.
func (h *History) SetGivenUp() {
	h.diverged.recovered = h.damage != "" || len(h.unusableKeys) > 0
}

// SetDiverged records that the member's tree differs from that of other members.
func (h *History) SetDiverged() { h.diverged.tree = true }

// SetOtherHistory records that the leader has another transaction at one of the member's zxids.
func (h *History) SetOtherHistory() { h.diverged.keys = true }

// Contradicts reports whether the logs have a transaction with the zxid of header, but another
// header. It returns false for an empty header, and if that transaction cannot be read.
func (h *History) Contradicts(header []byte) (differs bool) {
	if len(header) == 0 {
		return false
	}
	want := proto.HeaderOf(header)
	_ = h.Store.Logged(want.Zxid-1, want.Zxid, func(_ proto.Zxid, txn []byte) error {
		differs = proto.HeaderOf(txn) != want
		return nil
	})
	return differs
}

// hasLogged reports whether z came through this server's logs, and not with a leader's snapshot.
// If the logs cannot be listed, it assumes so, because that only keeps more files.
func (h *History) hasLogged(z proto.Zxid) bool {
	logs, err := h.logs()
	if err != nil || len(logs) == 0 {
		return err != nil
	}
	first, ok := filenames.Zxid(logs[0])
	return ok && proto.Zxid(first) <= z
}

// keepDiverged prepares the files for an Install. received is nil if the keys stay.
func (h *History) keepDiverged(received *OpenKeys) error {
	d := h.diverged
	h.diverged = divergence{}
	if d == (divergence{}) {
		return nil
	}
	h.lacksOnlyKeys = false // so the old logs leave the history
	if d.tree || d.keys {
		if err := h.Store.SetDiverged(); err != nil {
			return err
		}
	}
	if received == nil || (!d.keys && !d.recovered) {
		return nil
	}
	if inUse := h.Keys.inUse; inUse != nil && !inUse.isEmpty() {
		return h.Keys.SetDiffers(inUse, true)
	}
	for _, name := range h.unusableKeys {
		if err := h.Keys.SetDiffers(&OpenKeys{Dir: h.Keys.path(name)}, true); err != nil {
			return err
		}
	}
	return nil
}

// DivergedFiles returns a pattern for each directory that has files which were kept in this way.
// Any goroutine may call it.
func (h *History) DivergedFiles() (patterns []string) {
	snapshots, logs := h.Store.Dirs()
	isKept := func(name string) bool { return strings.HasPrefix(name, filenames.Diverged) }
	for _, dir := range slices.Compact([]string{snapshots, logs}) {
		if names, _ := h.Store.FS().ReadDir(dir); slices.ContainsFunc(names, isKept) {
			patterns = append(patterns, filepath.Join(dir, filenames.Diverged+"*"))
		}
	}
	return patterns
}
