package statusreport

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"strings"
	"time"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/security/certs"
	"zebu/internal/text/ui"
)

// expiryWarningDays is how long before a certificate expires 'zebu status' prints a warning.
const expiryWarningDays = 14

// tlsStatus is the state of a server's certificates and of its links to the other servers.
type tlsStatus struct {
	ExpiresInDays int64 `json:"expiresInDays"` // negative if a certificate has expired
	// SSLQuorum is nil unless the server has reported that it accepts TLS from other servers.
	SSLQuorum      *bool    `json:"sslQuorum"`
	PlainTextPeers []string `json:"plainTextPeers,omitempty"` // server ids

	isFresh bool // it is known that no certificate is overdue
}

// recordCertificate returns a function that dials, and sets s.TLS from the server's certificate.
// That also works with servers that do not answer mntr.
func (s *Server) recordCertificate(dial client.DialFunc) client.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if secure, ok := c.(interface{ ConnectionState() tls.ConnectionState }); ok {
			leaf := secure.ConnectionState().PeerCertificates[0]
			dates := certs.Certificate{NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter}
			s.TLS = &tlsStatus{
				ExpiresInDays: int64(math.Floor(time.Until(leaf.NotAfter).Hours() / 24)),
				isFresh:       !dates.IsOverdue(time.Now()),
			}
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
	overdue, _ := v.Int("tls_overdue_certificates")
	t := &tlsStatus{ExpiresInDays: days, isFresh: overdue == 0}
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
	case t == nil || t.isFresh || t.ExpiresInDays >= expiryWarningDays:
		return ""
	case t.ExpiresInDays < 0:
		return "a certificate has expired"
	case t.ExpiresInDays == 0:
		return "a certificate expires within 24 hours"
	}
	return fmt.Sprintf("a certificate expires within %d days", expiryWarningDays)
}

// tlsTable has a row for each server that has certificates.
func (r *Report) tlsTable() *ui.Table {
	table := ui.NewTable("TLS OF", "DAYS LEFT", "SSLQUORUM", "PLAIN TEXT WITH")
	for i := range r.Servers {
		t, plain := r.Servers[i].TLS, "-"
		if t == nil {
			continue
		}
		if t.SSLQuorum != nil {
			plain = cmp.Or(strings.Join(t.PlainTextPeers, ","), "none")
		}
		table.Add(r.Servers[i].Address, t.ExpiresInDays, Optional(t.SSLQuorum), plain)
	}
	return table
}
