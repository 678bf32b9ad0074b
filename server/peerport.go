package server

import (
	"zebu/internal/etcd/peerport"
	"zebu/transport"
)

// electionNet returns the options for the connections of elections.
func (e *ensemble) electionNet() transport.Net {
	n := e.net(true)
	if p := e.s.peerPort; p != nil {
		n.Listen, n.DialContext = p.Election.Listen, p.Election.Dial
		n.MaxBackoff = peerport.RedialInterval
	}
	return n
}

// quorumNet returns the options for the links between a leader and its learners.
func (e *ensemble) quorumNet(noDelay bool) transport.Net {
	n := e.net(noDelay)
	if p := e.s.peerPort; p != nil {
		n.Listen, n.DialContext = p.Quorum.Listen, p.Quorum.Dial
	}
	return n
}
