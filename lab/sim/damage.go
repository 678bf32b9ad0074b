package sim

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path/filepath"
	"slices"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage/filenames"
	"zebu/storage/historyend"
)

// damage damages a file, at an offset if the kind of damage has one.
func (h *Host) damage(r random, name string, at int) {
	switch {
	case r.chance(4):
		h.makeUnreadable(name)
	case !r.chance(3) && h.keepMark():
		kind := destruction(r.intn(int(destructions)))
		h.destroy(kind, name, at)
		// The mark is written together with the log, so one fault can hit both.
		if at%4 == 0 && (kind != missingFile || h.copyShows(name)) {
			h.destroyMark(at%8 == 0)
		}
	default:
		h.flipBit(name, at)
	}
}

// destruction is a kind of damage that can look like a crash, or like a file that never existed.
type destruction int

const (
	zeroedBlock destruction = iota
	junkBlock
	junkEnd
	cutFile
	emptyFile
	missingFile
	destructions
)

// destroy damages a file of a stopped server, from the block that has an offset.
func (h *Host) destroy(kind destruction, name string, at int) {
	const block = 4096
	b := h.disk.Contents(name)
	from := min(at, len(b)) / block * block
	to := min(from+block, len(b))
	switch kind {
	case zeroedBlock:
		clear(b[from:to])
	case junkBlock:
		copy(b[from:to], bytes.Repeat([]byte{0xa5}, block))
	case junkEnd:
		copy(b[from:], bytes.Repeat([]byte{0xa5}, len(b)))
	case cutFile:
		b = b[:min(at, len(b))]
	default:
		b = nil
	}
	h.disk.SetContents(name, b)
	if kind == missingFile && h.disk.Remove(name) == nil {
		_ = h.disk.SyncDir(filepath.Dir(name)) // without that, the file may come back
	}
	h.w.tracef("%d: %s is destroyed at %d (kind %d)", h.id, name, at, kind)
	h.w.check.count("destroyed files")
	h.corrupt = name
}

// destroyMark damages or removes the mark of a stopped server. Only its copy shows a removal.
func (h *Host) destroyMark(remove bool) {
	kind := junkBlock
	if remove && len(h.files(filenames.HistoryEndCopy)) > 0 {
		kind = missingFile
		h.w.check.count("removed marks")
	}
	h.destroy(kind, h.files("historyEnd")[0], 0)
}

// copyShows reports whether the copy of the mark shows that a file has existed. After a power cut
// it may lack the last second, like the mark itself.
func (h *Host) copyShows(name string) bool {
	first, _ := filenames.Zxid(filepath.Base(name))
	copies := h.files(filenames.HistoryEndCopy)
	return len(copies) == 0 || historyend.Parse(h.disk.Contents(copies[0])).Zxid >= proto.Zxid(first)
}

// keepMark reports whether a stopped server has a mark that covers its whole history, and makes
// that durable. Beyond the mark, damage may pass for a crash.
func (h *Host) keepMark() bool {
	marks := h.files("historyEnd")
	if h.up || !h.hasHistory() || len(marks) != 1 {
		return false
	}
	b := h.disk.Contents(marks[0])
	if len(b) < 12 || proto.Zxid(binary.BigEndian.Uint64(b[4:])) < h.logged {
		return false
	}
	h.disk.SetContents(marks[0], b)
	return h.disk.SyncDir(filepath.Dir(marks[0])) == nil
}

// syncMark makes the mark durable now and then.
func (h *Host) syncMark() {
	h.later(Second, func() {
		err := h.store.SyncHistoryEnd()
		if errors.Is(err, vfs.ErrCrashed) {
			h.handleDiskError(err)
			return
		}
		h.syncMark()
	})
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
