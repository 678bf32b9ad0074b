package preflight

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/quorum"
)

// handshakeTimeout limits the wait for the certificates of the other members.
const handshakeTimeout = 2 * time.Second

// checkMembers compares the certificates of the other members with their lines. It skips those that
// do not complete a TLS handshake, because a member may be down, or not use TLS yet.
func (r *certReport) checkMembers(c *conf.Config) {
	q, links := &c.Quorum, c.QuorumCerts()
	if !c.SSLQuorum || !c.QuorumSSL.HostnameVerification || q.Self() == nil {
		return
	}
	source, err := certs.New(links[len(links)-1], zap.NewNop())
	if err != nil {
		return // checkQuorum has reported it
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	shown := make([]*x509.Certificate, len(q.Config.Members))
	var group sync.WaitGroup
	for i, m := range q.Config.Members {
		if m.ID != q.ServerID && len(q.Hosts(m.ID)) > 0 {
			group.Go(func() { shown[i] = certificateAt(ctx, source, m.Addrs[0]) })
		}
	}
	group.Wait()
	for i, m := range q.Config.Members {
		if shown[i] == nil {
			continue
		}
		if err := certs.CheckNames(shown[i], q.Hosts(m.ID)); err != nil {
			r.problems = append(r.problems, certs.Problem{
				Key:  fmt.Sprintf("server.%d", m.ID),
				Text: fmt.Sprintf("this server would refuse it: its %v. %s", err, certs.NameRemedy),
			})
		}
	}
}

// certificateAt returns the trusted certificate of a member's election port, or nil. It sends no
// server id, so it takes no part in elections.
func certificateAt(ctx context.Context, source *certs.Source, a quorum.PeerAddr) *x509.Certificate {
	dialer := tls.Dialer{Config: source.ClientConfig()}
	dialer.Config.ServerName = a.Host
	c, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(a.Host, strconv.Itoa(a.Election)))
	if err != nil {
		return nil
	}
	defer c.Close()
	return c.(*tls.Conn).ConnectionState().PeerCertificates[0]
}
