package configcheck

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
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
	r.checkWildcards(q)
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

// OwnNameError returns an error if members with the same settings and server lines would refuse
// this server because of the names in its certificate.
func OwnNameError(c *conf.Config) error {
	if !c.QuorumTLS() || c.PortUnification || len(c.Quorum.Config.Members) < 2 {
		return nil
	}
	links := c.QuorumCerts()
	if ssl := &c.QuorumSSL; !ssl.ClientHostnameVerification || ssl.ClientAuth == certs.None {
		links = links[:1]
		links[0].Role = certs.Server // nobody checks its client certificate
	}
	for _, o := range links {
		for _, p := range certs.Check(o, time.Now()) {
			if strings.HasSuffix(p.Text, certs.NameRemedy) {
				return fmt.Errorf("%s: %s", p.Key, p.Text)
			}
		}
	}
	return nil
}

// checkWildcards reports the lines that have no host with which a certificate could be compared.
// Servers that all have such lines must share one certificate.
func (r *certReport) checkWildcards(q *conf.Quorum) {
	const listenOnAll = "Write its host, and set quorumListenOnAllIPs=true"
	hasHost := func(m quorum.Member) bool { return len(q.Hosts(m.ID)) > 0 }
	for _, m := range q.Config.Members {
		p := certs.Problem{Key: fmt.Sprintf("server.%d", m.ID), Warning: true}
		switch {
		case hasHost(m):
			continue
		case m.ID != q.ServerID:
			p.Warning = !slices.ContainsFunc(q.Config.Members, hasHost)
			p.Text = "has no host, so this server would refuse that member's own certificate. " +
				listenOnAll + " there. With reconfigEnabled=true, change the line with reconfig"
		case q.Reconfig:
			p.Text = "has no host, and replaces the others' lines if this server leads. After " +
				"their restart, they would refuse its certificate. " + listenOnAll
		default:
			p.Text = "has no host, so this server's certificate was not checked. To check it, " +
				"run this command on another member while this one is running"
		}
		r.problems = append(r.problems, p)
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
