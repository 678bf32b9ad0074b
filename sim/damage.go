package sim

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
