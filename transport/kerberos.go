package transport

import (
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"zebu/internal/security/kerberos"
	"zebu/proto"
)

// Kerberos configures authentication between servers with the SASL mechanism GSSAPI.
type Kerberos struct {
	// Login gets the tickets for connections that this server opens. PeerService
	// (quorum.auth.kerberos.servicePrincipal) is the service that they are for.
	Login       *kerberos.Login
	PeerService string
	// Service accepts tickets for Principal. The host in a peer's principal must be in Members.
	Service   *kerberos.Service
	Principal kerberos.Principal
	Members   *Members
	Log       *zap.Logger
}

// dialed authenticates this server to the server with the given id.
func (k *Kerberos) dialed(c *conn, id proto.ServerID) error {
	host := c.host
	// The peer may have asked to be dialed at an address that is not in its server line.
	if hosts := k.Members.hosts(id); len(hosts) > 0 && !slices.Contains(hosts, host) {
		host = hosts[0]
	}
	service := kerberos.MemberService(k.PeerService, host)
	ticket, err := k.Login.Ticket(service)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrDenied, err)
	}
	client := kerberos.NewClient(ticket, time.Now())
	var challenge []byte
	for _, expected := range []int32{authInProgress, authSuccess} {
		token, _, err := client.Step(challenge)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrDenied, err)
		}
		if err := sendAuth(c, authInProgress, token); err != nil {
			return err
		}
		var status int32
		if status, challenge, err = receiveAuth(c.br); err != nil {
			return fmt.Errorf("authenticate: %w", err)
		}
		if status != expected {
			k.Login.Forget()
			return fmt.Errorf("%w: the peer rejected this server's ticket for %s: see its log",
				ErrDenied, service)
		}
	}
	return nil
}

// verify authenticates the peer on a connection that the peer has opened.
func (k *Kerberos) verify(c *conn) error {
	if _, err := k.Service.Reload(); err != nil {
		k.Log.Error("quorum: cannot use the new keytab", zap.Error(err))
	}
	server := k.Service.NewServer(time.Now())
	for {
		_, token, err := receiveAuth(c.br)
		if err != nil {
			return fmt.Errorf("authenticate: %w", err)
		}
		challenge, done, err := server.Step(token)
		if done {
			hosts := hostsOf(k.Members.peers()...)
			err = kerberos.CheckMember(server.Principal(), k.Principal, hosts)
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrDenied, err)
		}
		if done {
			return sendAuth(c, authSuccess, nil)
		}
		if err := sendAuth(c, authInProgress, challenge); err != nil {
			return err
		}
	}
}
