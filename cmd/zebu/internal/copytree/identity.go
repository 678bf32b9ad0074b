package copytree

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/conf/samehost"
	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
)

// ParseEnd parses the source or the destination. A path alone means the servers of t.
func ParseEnd(ctx context.Context, text string, t *connect.Target) (treecopy.Location, error) {
	if !strings.HasPrefix(text, "/") {
		return treecopy.ParseLocation(text)
	}
	text, err := t.FullPath(text)
	if err != nil {
		return treecopy.Location{}, err
	}
	addrs, err := t.ClientPorts(ctx)
	if err != nil {
		return treecopy.Location{}, err
	}
	scheme := "zk://"
	if t.UsesTLS(addrs) {
		scheme = "zks://"
	}
	l, err := treecopy.ParseLocation(scheme + strings.Join(addrs, ",") + text)
	l.Dial = t.Dial
	return l, err
}

// sharedCredentials returns the credentials that every command has. It stores those for etcd and
// SASL in the location. If the user has asked for TLS, an address without TLS gets none.
func sharedCredentials(l *treecopy.Location, t *connect.Target) (auths []treecopy.Auth) {
	switch {
	case t.WantsTLS() && l.TLS == nil:
	case l.Etcd && l.User == "":
		l.User, l.Password, _ = strings.Cut(t.EtcdUser, ":")
	case !l.Etcd:
		l.Login = t.JobLogin
		for _, a := range t.Auth {
			auths = append(auths, treecopy.Auth(a))
		}
	}
	return auths
}

// ParseCredentials parses the credentials for the source or the destination. For etcd, it stores
// them in the location. Without flags for this side, it uses those of shared.
func ParseCredentials(
	side string, l *treecopy.Location, auths []string, t treecopy.TLS, shared *connect.Target,
) ([]treecopy.Auth, error) {
	switch {
	case l.TLS != nil && t == treecopy.TLS{} && shared.TLS.IsSet():
		l.TLS = new(treecopy.TLS(shared.TLS))
	case l.TLS != nil:
		if (t != treecopy.TLS{}) {
			l.Dial = nil
		} else if shared.WantsTLS() && !l.Etcd {
			l.Dial = shared.Dial
		}
		t.Flags = "--" + side + "-"
		l.TLS = &t
	case t != treecopy.TLS{}:
		return nil, fmt.Errorf("--%s-cacert, --%s-cert and --%s-key need a zks:// or etcds:// "+
			"address, not %v", side, side, side, l)
	}
	if len(auths) == 0 {
		return sharedCredentials(l, shared), nil
	}
	if !l.Etcd {
		return sessionAuths(auths)
	}
	for _, a := range auths {
		text, err := connect.Secret(a)
		if err != nil {
			return nil, err
		}
		if l.User != "" {
			return nil, fmt.Errorf("--%s-auth: etcd accepts only one user", side)
		}
		var ok bool
		l.User, l.Password, ok = strings.Cut(text, ":")
		if !ok || l.User == "" || l.Password == "" {
			return nil, fmt.Errorf("--%s-auth: expected USER:PASSWORD for etcd", side)
		}
	}
	return nil, nil
}

func sessionAuths(args []string) ([]treecopy.Auth, error) {
	parsed, err := connect.ParseAuths(args)
	var auths []treecopy.Auth
	for _, a := range parsed {
		auths = append(auths, treecopy.Auth(a))
	}
	return auths, err
}

// copyHint returns a hint for a node that could not be copied.
func copyHint(err error) string {
	switch {
	case errors.Is(err, treecopy.ErrCounterLimit):
		return " (see --counter-steps)"
	case errors.Is(err, treecopy.ErrAnonymous):
		return " (see --dst-auth)"
	case errors.Is(err, proto.ErrNoAuth):
		return " (set a SASL user with CLIENT_JVMFLAGS, or a digest user with --src-auth or " +
			"--dst-auth)"
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return " (set the user with --src-auth or --dst-auth)"
	case errors.Is(err, proto.ErrInvalidACL):
		return " (the destination does not support the scheme; enable its authProvider there, as " +
			"at the source)"
	}
	return ""
}

// restoreHint returns a hint for a node that could not be restored.
func restoreHint(err error) string {
	switch {
	case errors.Is(err, proto.ErrNoAuth), errors.Is(err, treecopy.ErrAnonymous):
		return " (set a SASL user with CLIENT_JVMFLAGS, or a digest user with --auth)"
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return " (set the user with --etcd-user)"
	case errors.Is(err, proto.ErrUnimplemented):
		return " (TTL nodes need extendedTypesEnabled=true)"
	}
	return copyHint(err)
}

// endHint returns a hint for a source or destination that could not be opened.
func endHint(err *treecopy.EndError) string {
	if err.Destination {
		return connectHint(err, "--dst-", "--dst-auth")
	}
	return connectHint(err, "--src-", "--src-auth")
}

// connectHint returns a hint for a failed connection. The flags for TLS begin with prefix.
func connectHint(err error, prefix, userFlag string) string {
	var authority x509.UnknownAuthorityError
	var name x509.HostnameError
	switch {
	case errors.As(err, &authority):
		return fmt.Sprintf(" (set the CA certificates to trust with %scacert FILE)", prefix)
	case errors.As(err, &name):
		return " (use the host name in the server's certificate)"
	case errors.Is(err, treecopy.ErrRefused):
		return fmt.Sprintf(" (set a client certificate that the server accepts with %scert "+
			"FILE and %skey FILE)", prefix, prefix)
	case errors.Is(err, rpctypes.ErrUserEmpty), errors.Is(err, rpctypes.ErrAuthFailed),
		errors.Is(err, rpctypes.ErrPermissionDenied):
		return fmt.Sprintf(" (set the user with %s USER:PASSWORD or @FILE)", userFlag)
	}
	return ""
}

// DefaultTLS finds certificates for each zks:// address that has no flags for them. They come
// from the properties of ZooKeeper's client, or else from this machine's server.
func DefaultTLS(ends ...*treecopy.Location) (err error) {
	settings := client.TLSSettings{Properties: conf.ClientProperties(os.Getenv)}
	for _, l := range ends {
		if l.Etcd || l.TLS == nil || l.Dial != nil || client.TLSFiles(*l.TLS).IsSet() {
			continue
		}
		if settings.IsSet() {
			if l.Dial, err = settings.Dialer(); err != nil {
				return err
			}
			continue
		}
		local := connect.LocalServer()
		if local != nil && local.Client.SecureAddr.IsSet() &&
			allHavePort(l.Servers, local.Client.SecureAddr.Port) {
			l.Dial = samehost.Dialer(local) // it would use plain text for other ports
		}
	}
	return nil
}

func allHavePort(addrs []string, port int) bool {
	suffix := ":" + strconv.Itoa(port)
	return !slices.ContainsFunc(addrs, func(a string) bool { return !strings.HasSuffix(a, suffix) })
}
