package sock

// AvoidDeleted makes r dial a host whose name was deleted only while connected reports it. The
// address of a deleted container soon belongs to another one.
func (r *Resolver) AvoidDeleted(connected func(host string) bool) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connected = connected
}

// hasLeft reports whether the last known addresses of a host must not be dialed.
func (r *Resolver) hasLeft(host string) bool {
	r.mu.Lock()
	connected := r.connected
	deleted := connected != nil && r.isDeleted(host)
	r.mu.Unlock() // connected may take a lock that is held during SetHosts
	return deleted && !connected(host)
}

// isDeleted reports whether a name does not exist. If none exists, DNS has failed instead.
func (r *Resolver) isDeleted(host string) bool {
	if n := r.names[host]; n == nil || !n.missing {
		return false
	}
	for _, other := range r.names {
		if !other.missing {
			return true
		}
	}
	return false
}
