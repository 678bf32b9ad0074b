package console

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"zebu/internal/certs"
	"zebu/internal/origin"
	"zebu/proto"
)

// access is what a call needs (docs/console.md#who-can-see-what).
type access int

const (
	public access = iota // the answer has more details for a user who has signed in
	readZnodes
	writeZnodes
	signInEtcd // the call itself checks a password
	readKeys
	writeKeys
)

func (a access) writes() bool { return a == writeZnodes || a == writeKeys }

// tokenHeader contains the token of an etcd user.
const tokenHeader = "Etcd-Token"

// authorize checks a request and adds the user's credentials to it.
func (c *console) authorize(r *request, a access) error {
	if a == public {
		_ = c.authorize(r, readZnodes) // r.ids stays nil after an error
		return nil
	}
	switch {
	case !origin.Allowed(r.Request, nil) && !origin.IsSameOrigin(r.Request, c.Names):
		return fail(http.StatusForbidden, "To see stored data, open the console at an IP address, "+
			"at localhost, or at a host name that this server has in zoo.cfg.")
	case !c.Config.Admin.Snapshot:
		return fail(http.StatusForbidden,
			"The console shows no stored data, because admin.snapshot.enabled is false.")
	case a.writes() && !c.Config.Admin.Restore:
		return fail(http.StatusForbidden,
			"The console changes nothing, because admin.restore.enabled is false.")
	case !c.Server.Server().Serving:
		return errNotServing
	case a == readZnodes || a == writeZnodes:
		return c.identify(r)
	}
	if err := c.checkEtcdPort(r); err != nil || a == signInEtcd {
		return err
	}
	return c.identifyForEtcd(r)
}

// identify checks the header Authorization as the AdminServer's command snapshot does.
func (c *console) identify(r *request) (err error) {
	scheme, data, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch {
	case scheme == "":
		return errSignIn
	case data == "" && scheme != "ip" && scheme != "x509":
		return proto.ErrAuthFailed
	}
	subject := ""
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		if subject, err = certs.SubjectName(r.TLS.PeerCertificates[0].RawSubject); err != nil {
			return err
		}
	}
	r.ids, err = c.Server.Authorize(scheme, []byte(data), r.remote().Addr(), subject)
	if errors.Is(err, proto.ErrNoAuth) {
		return &failure{http.StatusForbidden,
			"The credentials are wrong, or do not have all permissions on the znode /.", "znode"}
	}
	return err
}

func (r *request) remote() netip.AddrPort { return parseAddr(r.RemoteAddr) }

// parseAddr parses the address of a TCP socket.
func parseAddr(text string) netip.AddrPort {
	a, _ := netip.ParseAddrPort(text)
	return netip.AddrPortFrom(a.Addr().Unmap(), a.Port())
}

// checkEtcdPort refuses a request if its user could not connect to the etcd port, because of that
// port's address or client certificates.
func (c *console) checkEtcdPort(r *request) error {
	if c.Etcd == nil {
		return fail(http.StatusNotFound, "This server has no etcd API. etcd.clientPort enables it.")
	}
	if e := &c.Config.Etcd; e.ClientCertAuth || e.TrustedCAFile != "" {
		return fail(http.StatusForbidden,
			"The console shows no keys, because the etcd API requires client certificates.")
	}
	etcd := parseAddr(c.EtcdAddr.String()).Addr()
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		used := parseAddr(local.String()).Addr()
		if etcd.IsUnspecified() || used == etcd || used.IsLoopback() {
			return nil
		}
	}
	return fail(http.StatusForbidden, "The etcd API listens only on "+etcd.String()+
		". To see keys, open the console at that address.")
}

// identifyForEtcd passes on the token while etcd users are enabled. The etcd API then checks it.
// Without users, keys need the same credentials as znodes.
func (c *console) identifyForEtcd(r *request) error {
	users, err := pb.NewAuthClient(c.Etcd).AuthStatus(r.ctx, &pb.AuthStatusRequest{})
	switch {
	case err == nil && !users.Enabled:
		return c.identify(r)
	case err != nil && !errors.Is(err, rpctypes.ErrGRPCUserEmpty):
		return err
	}
	token := r.Header.Get(tokenHeader)
	if token == "" {
		return errEtcdSignIn
	}
	r.ctx = metadata.AppendToOutgoingContext(r.ctx, rpctypes.TokenFieldNameGRPC, token)
	return nil
}

// check lets the page test credentials. The server keeps nothing about a user.
func (*console) check(*request, *struct{}) (any, error) { return struct{}{}, nil }

// signInToEtcd returns a token.
func (c *console) signInToEtcd(r *request, in *struct{ User, Password string }) (any, error) {
	resp, err := pb.NewAuthClient(c.Etcd).Authenticate(r.ctx,
		&pb.AuthenticateRequest{Name: in.User, Password: in.Password})
	return resp.GetToken(), err
}
