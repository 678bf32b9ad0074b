package sim

// askOracle asks the oracle at regular intervals.
func (h *Host) askOracle() {
	if h.w.o.Oracle && h.m.AsksOracle() {
		h.m.SetOracleAnswer(h.w.grants(h))
		h.later(Time(h.w.o.Tick)*Millisecond/2, func() { h.input(func() {}) })
	}
}

// grants is the oracle of an ensemble of two servers. It lets one server continue alone while the
// other one is down. Until both have the same history again, it gives this permission only to the
// same server.
func (w *World) grants(h *Host) bool {
	if !w.mayContinueAlone(h) {
		return false
	}
	if w.oracleGrantedTo == 0 {
		w.oracleGrantedTo = h.id
		w.check.count("oracle's grants")
	}
	return true
}

// resetOracleIfBothServe ends the oracle's grant if both servers serve, and have logged all that
// is committed.
func (w *World) resetOracleIfBothServe() {
	for _, h := range w.hosts {
		if !h.up || !h.m.Serving() || !w.check.contains(h.logged, w.check.lastCommitted()) {
			return
		}
	}
	w.oracleGrantedTo = 0
	w.check.count("reunions")
}
