package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/internal/text/terminal"
)

// Reason says why a TLS handshake failed. It is a label of metrics.
type Reason string

// Reasons for failed handshakes.
const (
	ReasonClosed        Reason = "closed"         // the peer has closed, as port checks do
	ReasonTimeout       Reason = "timeout"        // the peer did not answer in time
	ReasonPlainText     Reason = "plain_text"     // the peer does not speak TLS
	ReasonVersion       Reason = "version"        // no common version of TLS
	ReasonCipher        Reason = "cipher"         // no common cipher suite
	ReasonNoCertificate Reason = "no_certificate" // the peer showed no certificate
	ReasonAuthority     Reason = "authority"      // the authority of the certificate is not trusted
	ReasonExpired       Reason = "expired"        // the certificate has expired or is not yet valid
	ReasonRevoked       Reason = "revoked"        // the certificate is revoked
	ReasonNoList        Reason = "no_crl"         // there is no current revocation list for it
	ReasonPurpose       Reason = "purpose"        // the certificate is for something else
	ReasonName          Reason = "name"           // the certificate is for another host
	ReasonRefused       Reason = "refused"        // the peer refused our certificate or protocol
	ReasonOther         Reason = "other"
)

// PeerError says why the certificate of a peer was refused.
type PeerError struct {
	Cert   *x509.Certificate
	Reason Reason
	Text   string // follows the description of the certificate
	Err    error  // the cause, or nil
}

// Error implements error.
func (e *PeerError) Error() string { return describeCert(e.Cert) + " " + e.Text }

// Unwrap returns the cause.
func (e *PeerError) Unwrap() error { return e.Err }

// reject returns a [PeerError].
func reject(cert *x509.Certificate, reason Reason, format string, args ...any) error {
	return &PeerError{Cert: cert, Reason: reason, Text: fmt.Sprintf(format, args...)}
}

// describeCert names a certificate in messages: its subject, the end of its serial number, and its
// purpose.
func describeCert(cert *x509.Certificate) string {
	serial := fmt.Sprintf("%x", cert.SerialNumber)
	if len(serial) > 8 {
		serial = ".." + serial[len(serial)-8:]
	}
	client := hasUsage(cert, x509.ExtKeyUsageClientAuth)
	server := hasUsage(cert, x509.ExtKeyUsageServerAuth)
	use := "neither clients nor servers"
	switch {
	case client && server:
		use = "clients and servers"
	case client:
		use = "clients"
	case server:
		use = "servers"
	}
	return fmt.Sprintf("certificate %s (serial %s, for %s)", subject(cert), serial, use)
}

// Describe returns one line that says why a TLS handshake with a peer failed, and what can be done.
// Peer is an address, or a description such as "server 2 (zk2:3888)".
func (s *Source) Describe(peer string, err error) (string, Reason) {
	text, reason := s.describe(err)
	return fmt.Sprintf("%s: %s: %s", s.options.Link, peerName(peer), text), reason
}

// peerName leaves out the port of an address, because it differs for each connection.
func peerName(peer string) string {
	if a, err := netip.ParseAddrPort(peer); err == nil {
		return a.Addr().Unmap().String()
	}
	return terminal.Line(peer)
}

func (s *Source) describe(err error) (string, Reason) {
	var unverified *tls.CertificateVerificationError
	if errors.As(err, &unverified) {
		err = s.verifyAgain(unverified)
	}
	var peer *PeerError
	var header tls.RecordHeaderError
	var op *net.OpError
	text := strings.TrimPrefix(err.Error(), "tls: ")
	switch {
	case errors.As(err, &peer):
		return peer.Error(), peer.Reason
	case errors.As(err, &header):
		if s.options.PlainPort != "" {
			return "speaks plain text; that is " + s.options.PlainPort, ReasonPlainText
		}
		return "speaks plain text; expected TLS", ReasonPlainText
	case errors.As(err, &op) && op.Op == "remote error":
		return s.describeAlert(strings.TrimPrefix(op.Err.Error(), "tls: "))
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return "did not finish the TLS handshake in time", ReasonTimeout
	case isClosed(err):
		return "closed the connection during the TLS handshake", ReasonClosed
	case strings.Contains(text, "unsupported versions"),
		strings.Contains(text, "selected unsupported protocol version"):
		return s.describeVersions(text), ReasonVersion
	case strings.Contains(text, "no cipher suite supported by both"):
		return "shares no cipher suite with us: see " + s.options.key("ciphersuites"), ReasonCipher
	case strings.Contains(text, "didn't provide a certificate"):
		text = "presented no certificate, but " + s.options.key("clientAuth") + " requires one"
		return text, ReasonNoCertificate
	}
	return terminal.Line(text), ReasonOther
}

// verifyAgain returns a better explanation of an error of crypto/tls about a client's certificate.
func (s *Source) verifyAgain(e *tls.CertificateVerificationError) error {
	_, _, trust := s.current()
	err := s.verify(trust, e.UnverifiedCertificates, x509.ExtKeyUsageClientAuth)
	if err == nil {
		return e
	}
	return err
}

func isClosed(err error) bool {
	causes := []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// IsRejection reports whether an error is an alert with which the peer refuses our certificate.
func IsRejection(err error) bool {
	var alert *net.OpError
	return errors.As(err, &alert) && alert.Op == "remote error" &&
		strings.Contains(alert.Err.Error(), "certificate")
}

// describeAlert explains an alert that the peer sent.
func (s *Source) describeAlert(alert string) (string, Reason) {
	switch {
	case alert == "certificate required":
		if s.options.KeyStore.Location == "" {
			alert = "requires a certificate: set " + s.options.key("keyStore.location")
			return alert, ReasonRefused
		}
		return "requires a certificate", ReasonRefused
	case strings.Contains(alert, "certificate"), alert == "access denied":
		return fmt.Sprintf("refuses our certificate (%s): see its log", alert), ReasonRefused
	case alert == "protocol version not supported":
		return "does not accept our TLS versions; " + s.describeEnabled(), ReasonVersion
	case alert == "handshake failure":
		return "refuses the handshake, perhaps because of the version, the cipher suites or a " +
			"missing certificate: see its log", ReasonRefused
	}
	return fmt.Sprintf("aborted the TLS handshake (%s): see its log", alert), ReasonRefused
}

// describeVersions explains an error that ends with the numbers of the client's versions of TLS,
// such as "client offered only unsupported versions: [302 301]".
func (s *Source) describeVersions(text string) string {
	_, list, _ := strings.Cut(text, "[")
	var names []string
	for _, number := range strings.Fields(strings.TrimSuffix(list, "]")) {
		if v, err := strconv.ParseUint(number, 16, 16); err == nil {
			names = append(names, tls.VersionName(uint16(v)))
		}
	}
	offer := "other TLS versions"
	if names != nil {
		offer = strings.Join(names, ", ")
	}
	return "offers " + offer + "; " + s.describeEnabled()
}

// describeEnabled says which versions of TLS are enabled.
func (s *Source) describeEnabled() string {
	return s.options.key("enabledProtocols") + " has " + s.protocol.String()
}

// HandshakeFailed counts a failed TLS handshake and logs why it failed, at most once a minute for
// each peer. See [Source.Describe] for the parameters.
func (s *Source) HandshakeFailed(peer string, err error) Reason {
	text, reason := s.Describe(peer, err)
	s.mu.Lock()
	if s.counters.HandshakeFailures == nil {
		s.counters.HandshakeFailures = map[Reason]uint64{}
	}
	s.counters.HandshakeFailures[reason]++
	s.mu.Unlock()
	if reason == ReasonClosed {
		s.log.Debug(text)
		return reason
	}
	skipped, ok := s.failures.Allow(peerName(peer), time.Now())
	if !ok {
		return reason
	}
	var fields []zap.Field
	if skipped > 0 {
		fields = append(fields, zap.Int("more failures since the last message", skipped))
	}
	s.log.Warn(text, fields...)
	return reason
}

// warnf logs a warning about the link.
func (s *Source) warnf(format string, args ...any) {
	s.log.Warn(s.options.Link + ": " + fmt.Sprintf(format, args...))
}

// Counters are numbers for metrics.
type Counters struct {
	ReloadFailures    uint64 // how often changed files could not be used
	HandshakeFailures map[Reason]uint64
}

// Counters returns a copy of the counters.
func (s *Source) Counters() Counters {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counters
	c.HandshakeFailures = maps.Clone(c.HandshakeFailures)
	return c
}
