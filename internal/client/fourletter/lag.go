package fourletter

import "zebu/proto"

// Lag returns how many transactions of the leader's epoch a server has not applied, or false if
// their zxids do not tell. A server shows the leader's epoch only after the first transaction of
// that epoch. Before that transaction, the lag is 0.
func Lag(server, leader proto.Zxid) (int64, bool) {
	if server.Epoch() == leader.Epoch() {
		// The server may have answered later than the leader, and be ahead of the leader's answer.
		return max(0, int64(leader.Counter())-int64(server.Counter())), true
	}
	return 0, leader.Counter() == 0 && server.Epoch() < leader.Epoch()
}
