package watch

// Count returns the number of a connection's data watches and child watches, in constant time.
func (r *Registry) Count(c ConnID) (n int) {
	for _, t := range []*table{&r.data, &r.child} {
		if int(c) < len(t.conns) {
			n += int(t.conns[c].count)
		}
	}
	return n
}

// Has reports whether the connection has a child watch, or a data watch, on path, in any mode.
func (r *Registry) Has(c ConnID, path string, child bool) bool {
	if child {
		return r.child.get(path, r.hash(path), c) != 0
	}
	return r.data.get(path, r.hash(path), c) != 0
}
