package sim

import (
	"path/filepath"
	"slices"
)

// damage damages a file, at an offset if the kind of damage has one.
func (h *Host) damage(r random, name string, at int) {
	if r.chance(4) {
		h.makeUnreadable(name)
	} else {
		h.flipBit(name, at)
	}
}

// makeUnreadable makes all reads of a file fail.
func (h *Host) makeUnreadable(name string) {
	if h.disk.MakeUnreadable(name) {
		h.w.tracef("%d: %s becomes unreadable", h.id, name)
		h.w.check.count("unreadable files")
		h.corrupt = name
	}
}

// damageEpoch damages an epoch file of a stopped server.
// The server does not count as damaged: it must start, and keep its promises.
func (h *Host) damageEpoch(r random) {
	names := []string{"acceptedEpoch", "currentEpoch"}
	for _, name := range names {
		// After an interrupted write of one file, damage to the other would be a second fault.
		epoch := string(h.disk.Contents(filepath.Join(dataDir, name)))
		if h.up || !slices.Contains(h.disk.Files(dataDir), "copy."+name+"."+epoch) {
			return
		}
	}
	if h.disk.SyncDir(dataDir) != nil {
		return
	}
	name := filepath.Join(dataDir, names[r.intn(2)])
	h.w.tracef("%d: %s is damaged", h.id, name)
	h.w.check.count("damaged epochs")
	h.disk.SetContents(name, []byte([]string{"", "\x00", "0"}[r.intn(3)]))
}
