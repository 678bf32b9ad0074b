package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"net/netip"
	"time"
)

// VerifyClient checks the certificates that a client has shown in a handshake on another link.
func (s *Source) VerifyClient(chain []*x509.Certificate) error {
	if len(chain) == 0 {
		return errors.New("the client presented no certificate")
	}
	_, _, trust := s.current()
	return s.verify(trust, chain, x509.ExtKeyUsageClientAuth)
}

// AcceptsClient reports whether a handshake with a client at addr would ask for its certificate and
// accept it.
func (s *Source) AcceptsClient(
	ctx context.Context, chain []*x509.Certificate, addr netip.Addr,
) bool {
	if s.options.ClientAuth == None || s.VerifyClient(chain) != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return !s.options.ClientNames || s.checkAddr(ctx, chain[0], addr) == nil
}
