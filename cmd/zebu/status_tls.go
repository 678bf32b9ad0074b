package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
)

// expiryWarningDays is how long before a certificate expires 'zebu status' prints a warning.
const expiryWarningDays = 14

// tlsStatus is the state of a server's certificates and of its links to the other servers.
type tlsStatus struct {
	ExpiresInDays int64 `json:"expiresInDays"` // negative if a certificate has expired
	// SSLQuorum is nil unless the server has reported that it accepts TLS from other servers.
	SSLQuorum      *bool    `json:"sslQuorum"`
	PlainTextPeers []string `json:"plainTextPeers,omitempty"` // server ids
}

// recordCertificate returns a function that dials, and sets s.TLS from the server's certificate.
// That also works with servers that do not answer mntr.
func (s *serverStatus) recordCertificate(dial client.DialFunc) client.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if secure, ok := c.(interface{ ConnectionState() tls.ConnectionState }); ok {
			left := time.Until(secure.ConnectionState().PeerCertificates[0].NotAfter)
			s.TLS = &tlsStatus{ExpiresInDays: int64(math.Floor(left.Hours() / 24))}
		}
		return c, err
	}
}

// tlsFrom returns the values of TLS from an answer to mntr, or nil if there are none.
func tlsFrom(v fourletter.Values) *tlsStatus {
	days, ok := v.Int("tls_expires_in_days")
	if !ok {
		return nil
	}
	t := &tlsStatus{ExpiresInDays: days}
	if enabled, ok := v.Int("quorum_tls_enabled"); ok {
		t.SSLQuorum = new(enabled == 1)
	}
	t.PlainTextPeers = strings.FieldsFunc(v["quorum_plain_text_peer_ids"], func(r rune) bool {
		return r != '-' && (r < '0' || r > '9')
	})
	return t
}

// warning returns "" unless a certificate must be renewed soon.
func (t *tlsStatus) warning() string {
	switch {
	case t == nil || t.ExpiresInDays >= expiryWarningDays:
		return ""
	case t.ExpiresInDays < 0:
		return "a certificate has expired"
	}
	return fmt.Sprintf("a certificate expires within %d days", expiryWarningDays)
}

// writeTLS writes a row for each server that has certificates.
func (e *ensembleStatus) writeTLS(b *strings.Builder) {
	if !slices.ContainsFunc(e.Servers, func(s serverStatus) bool { return s.TLS != nil }) {
		return
	}
	fmt.Fprintln(b)
	tw := tabwriter.NewWriter(b, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, "TLS OF\tDAYS LEFT\tSSLQUORUM\tPLAIN TEXT WITH")
	for i := range e.Servers {
		t, plain := e.Servers[i].TLS, "-"
		if t == nil {
			continue
		}
		if t.SSLQuorum != nil {
			plain = cmp.Or(strings.Join(t.PlainTextPeers, ","), "none")
		}
		fmt.Fprintf(tw, "%s\t%d\t%s\t%s\n",
			e.Servers[i].Address, t.ExpiresInDays, formatOptional(t.SSLQuorum), plain)
	}
	tw.Flush() // writes to memory
}
