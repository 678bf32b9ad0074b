package sim

import (
	"errors"

	"zebu/internal/sys/vfs"
)

// snapshot starts a snapshot if it is time for one.
func (h *Host) snapshot() {
	z := h.rep.Applied()
	tooSoon := z.Epoch() == h.lastSnapshot.Epoch() && int(z-h.lastSnapshot) < h.w.o.SnapshotEvery
	if !h.m.Serving() || h.snapshotImage != nil || tooSoon || z == h.lastSnapshot {
		return
	}
	img := h.rep.Image()
	h.snapshotImage, h.lastSnapshot, h.rollLog = img, z, !h.w.chance(4)
	h.later(Time(h.w.intn(int(50*Millisecond))), func() {
		if h.snapshotImage == img {
			h.finishSnapshot()
		}
	})
}

func (h *Host) finishSnapshot() {
	img := h.snapshotImage
	h.snapshotImage = nil
	_, err := h.history.Snapshot(img)
	if err == nil && h.w.chance(3) {
		err = h.purge()
	}
	h.w.tracef("%d snapshot %s (%v)", h.id, lazyZxid(img.Zxid()), err)
	// the previous snapshot remains valid
	if err != nil && h.faulty && !errors.Is(err, vfs.ErrCrashed) {
		return
	}
	h.handleDiskError(err)
}
