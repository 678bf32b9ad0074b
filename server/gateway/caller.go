package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"zebu/internal/security/audit"
)

// callerKey is the metadata key with the address and the user for whom the JSON gateway or the
// console makes a call. It is ignored on connections from outside the process, and withCaller
// replaces what a JSON client has sent.
const callerKey = "zebu-caller-bin"

// withCaller adds the caller of a context to the metadata of a call inside the process.
func withCaller(ctx context.Context) context.Context {
	c := audit.CallerOf(ctx)
	md, _ := metadata.FromOutgoingContext(ctx) // this is a copy
	if md == nil {
		md = metadata.MD{}
	}
	md.Set(callerKey, c.IP, c.User)
	return metadata.NewOutgoingContext(ctx, md)
}

// callerOf returns the address of a call's client, and the common name of its certificate.
func callerOf(ctx context.Context) audit.Caller {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return audit.Caller{}
	}
	fields := metadata.ValueFromIncomingContext(ctx, callerKey)
	if len(fields) == 2 && p.Addr.Network() == "pipe" {
		return audit.Caller{IP: fields[0], User: fields[1]}
	}
	info, _ := p.AuthInfo.(credentials.TLSInfo)
	return callerAt(p.Addr.String(), &info.State)
}

// certificatesOf returns the certificates that a call's client has presented.
func (s *Server) certificatesOf(ctx context.Context) []*x509.Certificate {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return nil
	}
	if call := s.jsonCalls.find(ctx); call != nil && p.Addr.Network() == "pipe" {
		return call.certificates
	}
	info, _ := p.AuthInfo.(credentials.TLSInfo)
	return info.State.PeerCertificates
}

// callerAt returns the caller of a connection. state may be nil.
func callerAt(addr string, state *tls.ConnectionState) (c audit.Caller) {
	c.IP, _, _ = net.SplitHostPort(addr) // a Unix socket has none
	if state != nil && len(state.PeerCertificates) > 0 {
		c.User = state.PeerCertificates[0].Subject.CommonName
	}
	return c
}
