package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/server/configcheck"
)

// Servers are the client ports that a command talks to.
type Servers struct {
	Addrs []string
	Dial  client.DialFunc
	// Single means that Addrs has one server, which may be in an ensemble with others.
	Single bool
}

// Target is the ensemble that the user has named, and how to connect to it. Any goroutine may use
// it.
//
// Credentials leave only through [Target.Connect], [Target.Get] and [Target.Post], and only for an
// address that [Target.Find] has returned: one that the user has named, or that of a member of the
// same ensemble. If the user has asked for TLS, Dial uses it for every address, and Find returns no
// AdminServer without HTTPS unless the user has named one.
type Target struct {
	Dial     client.DialFunc // connects to client ports
	Timeout  time.Duration   // limits each question to a server
	Auth     []Auth          // identities for sessions
	Login    client.Login    // SASL for sessions, or nil
	EtcdUser string          // USER:PASSWORD, or ""
	TLS      client.TLSFiles
	Local    bool   // the user has named no server, so this is that of the machine
	Hint     string // what may explain that no server answers, or ""
	Chroot   string // set only with [Options.AppliesChroot]; sessions do not use it
	// JobLogin is Login for a job that runs for long. It is not limited by Timeout. After it has
	// succeeded once, it fails without credentials, so that the session retries with its identity.
	JobLogin client.Login

	names     []name
	only      bool
	identity  Auth         // for AdminServers: the last one of --auth
	local     *conf.Config // this machine's zoo.cfg, or nil
	wantsTLS  bool
	dialTLS   client.DialFunc // nil unless the user has named certificates or properties
	dialHTTPS client.DialFunc

	namesConfig bool // the user has named local with --config

	sockets socketTransport
	// defaultEtcd is the port whose socket is tried if the default server does not run.
	defaultEtcd string

	// noAdminCerts says that the AdminServers ask for no certificates, so x509 would be refused.
	noAdminCerts atomic.Bool

	secure  sync.Map // addresses of client ports that are known to need TLS
	trusted sync.Map // the addresses and URLs that may get credentials
}

// setDial chooses the certificates: the user's, or else those of this machine's server.
func (t *Target) setDial() {
	t.Dial, t.dialHTTPS = t.dialTLS, t.dialTLS
	if t.dialTLS != nil {
		return
	}
	clientTLS, adminTLS := &client.TLS{}, &client.TLS{}
	if t.hasServerCerts() {
		clientTLS = client.TLSFromServer(t.local.LocalClient())
	}
	if !t.wantsTLS && t.local != nil && configcheck.AdminUsesHTTPS(t.local) {
		adminTLS = client.TLSFromServer(localAdminClient(t.local))
	}
	dialTLS := clientTLS.LazyDialer()
	t.dialHTTPS = adminTLS.LazyDialer()
	t.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if t.usesTLS(addr) {
			return dialTLS(ctx, network, addr)
		}
		return client.DialPlain(ctx, network, addr)
	}
}

func (t *Target) hasServerCerts() bool { return t.localSecurePort() != "" }

// localSecurePort returns the TLS client port of this machine's server, or "". A new host has no
// myid to select its server line, so the first line with such a port counts.
func (t *Target) localSecurePort() string {
	switch c := t.local; {
	case c == nil:
	case c.Client.SecureAddr.IsSet():
		return strconv.Itoa(c.Client.SecureAddr.Port)
	case c.Quorum.Self() == nil:
		for _, m := range c.Quorum.Config.Members {
			if m.SecureClient.Port != 0 {
				return strconv.Itoa(m.SecureClient.Port)
			}
		}
	}
	return ""
}

// usesTLS reports whether Dial uses TLS for the address of a client port.
func (t *Target) usesTLS(addr string) bool {
	if t.wantsTLS || !t.hasServerCerts() {
		return t.wantsTLS
	}
	_, known := t.secure.Load(addr)
	return known || strings.HasSuffix(addr, ":"+t.localSecurePort())
}

// ClientPorts returns the client ports of the named servers. It connects only if the user has named
// a server by a URL.
func (t *Target) ClientPorts(ctx context.Context) (addrs []string, err error) {
	for _, n := range t.names {
		addrs = append(addrs, n.client)
	}
	if !slices.Contains(addrs, "") {
		return addrs, nil
	}
	addrs = nil
	for _, m := range t.FindClientPorts(ctx) {
		if m.Client != "" {
			addrs = append(addrs, m.Client)
		} else if err == nil {
			err = fmt.Errorf("%s: %s", m.Name(), m.NoClient)
		}
	}
	if len(addrs) > 0 {
		return addrs, nil
	}
	return nil, err
}

// Config returns the zoo.cfg that the user has named, or else that of this machine if the user has
// named no server. Otherwise it returns nil, because the servers may have nothing to do with it.
func (t *Target) Config() *conf.Config {
	if t.Local || t.namesConfig {
		return t.local
	}
	return nil
}

// WantsTLS reports whether the user has asked for TLS.
func (t *Target) WantsTLS() bool { return t.wantsTLS }

// UsesTLS reports whether Dial uses TLS for all these addresses.
func (t *Target) UsesTLS(addrs []string) bool {
	return !slices.ContainsFunc(addrs, func(addr string) bool { return !t.usesTLS(addr) })
}

// errNotMember is the error for an address that must not get the credentials.
var errNotMember = errors.New("it is not known to be a member of the ensemble")

// Connect opens a session with the user's identities on one of the servers. It accepts a server
// without a quorum. Addresses that [Target.Find] has not returned are left out.
func (t *Target) Connect(ctx context.Context, addrs ...string) (*client.Client, error) {
	if len(t.Auth) > 0 || t.Login != nil {
		addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool {
			_, trusted := t.trusted.Load(addr)
			return !trusted
		})
	}
	if len(addrs) == 0 {
		return nil, errNotMember
	}
	return t.openSession(ctx, strings.Join(addrs, ","), t.Auth, t.Login)
}

func (t *Target) openSession(
	ctx context.Context, servers string, auths []Auth, login client.Login,
) (*client.Client, error) {
	o := client.Options{Servers: servers, Dial: t.Dial, Login: login, ReadOnly: true}
	session, err := client.New(o)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, t.Timeout)
	defer cancel()
	err = session.Opened(limited)
	for _, a := range auths {
		if err == nil {
			err = session.AddAuth(limited, a.Scheme, []byte(a.Credentials))
		}
	}
	if err != nil {
		t.closeSession(ctx, session)
		return nil, err
	}
	return session, nil
}

func (t *Target) closeSession(ctx context.Context, session *client.Client) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout)
	defer cancel()
	_ = session.Close(ctx) // otherwise the session expires
}
