package links

import (
	"sync/atomic"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/transport"
)

// Report is what goroutines other than the loop may know of a [Set].
type Report struct {
	tls       *transport.TLS // nil without TLS
	dialsTLS  bool
	proposals *proposalSizes
	// plainPeers has the servers to which there is a connection in plain text. It is updated only
	// with portUnification.
	plainPeers atomic.Pointer[[]proto.ServerID]
}

// Report returns the part of the set that any goroutine may use.
func (s *Set) Report() *Report { return s.report }

// TLS returns nil without TLS.
func (r *Report) TLS() *status.QuorumTLS {
	if r.tls == nil {
		return nil
	}
	return &status.QuorumTLS{
		Dials:          r.dialsTLS,
		PlainPeers:     *r.plainPeers.Load(),
		NameMismatches: r.tls.NameMismatches(),
	}
}

// ProposalSizes returns the sizes of this leader's proposals.
func (r *Report) ProposalSizes() status.Sizes { return r.proposals.load() }

// ResetProposalSizes resets ProposalSizes.
func (r *Report) ResetProposalSizes() { r.proposals.reset() }
