package main

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mirror"
	"zebu/proto"
)

// tlsFlags adds the TLS flags for the source or the destination. Each has its own, because two
// clusters usually have certificates from different authorities.
func tlsFlags(cmd *cobra.Command, side, end string, t *mirror.TLS) {
	flags := cmd.Flags()
	flags.StringVar(&t.CACert, side+"-cacert", "",
		"for a zks:// or etcds:// "+end+": FILE with the CA certificates to trust (default: the system's)")
	flags.StringVar(&t.Cert, side+"-cert", "", "FILE with the client certificate")
	flags.StringVar(&t.Key, side+"-key", "", "FILE with the private key of the client certificate")
}

// parseCredentials parses the credentials for the source or the destination. For etcd, it stores
// them in the location.
func parseCredentials(side string, l *mirror.Location, auths []string, t mirror.TLS) ([]mirror.Auth, error) {
	switch {
	case l.TLS != nil:
		t.Flags = "--" + side + "-"
		l.TLS = &t
	case t != mirror.TLS{}:
		return nil, fmt.Errorf("--%s-cacert, --%s-cert and --%s-key need a zks:// or etcds:// "+
			"address, not %v", side, side, side, l)
	}
	if !l.Etcd {
		return parseAuths(auths)
	}
	for _, a := range auths {
		text, err := fromFile(a)
		if err != nil {
			return nil, err
		}
		if l.User != "" {
			return nil, fmt.Errorf("--%s-auth: etcd accepts only one user", side)
		}
		var ok bool
		if l.User, l.Password, ok = strings.Cut(text, ":"); !ok || l.User == "" || l.Password == "" {
			return nil, fmt.Errorf("--%s-auth: expected USER:PASSWORD for etcd", side)
		}
	}
	return nil, nil
}

// parseAuths parses arguments of the form scheme:credentials.
func parseAuths(args []string) (auths []mirror.Auth, err error) {
	for _, a := range args {
		if a, err = fromFile(a); err != nil {
			return nil, err
		}
		scheme, credentials, ok := strings.Cut(a, ":")
		if !ok || scheme == "" {
			return nil, errors.New("expected SCHEME:CREDENTIALS, such as digest:user:password")
		}
		auths = append(auths, mirror.Auth{Scheme: scheme, Credentials: credentials})
	}
	return auths, nil
}

// fromFile returns the content of the file if the argument is @file. Credentials in a file are not
// visible to other users of the machine, unlike arguments.
func fromFile(arg string) (string, error) {
	file, ok := strings.CutPrefix(arg, "@")
	if !ok {
		return arg, nil
	}
	text, err := os.ReadFile(file)
	return strings.TrimSpace(string(text)), err
}

// copyHint returns a hint for a node that could not be copied.
func copyHint(err error) string {
	switch {
	case errors.Is(err, proto.ErrNoAuth), errors.Is(err, rpctypes.ErrPermissionDenied):
		return " (set the user with --src-auth or --dst-auth)"
	case errors.Is(err, proto.ErrInvalidACL):
		return " (the destination does not support the scheme; use --acl=open or --acl=skip)"
	}
	return ""
}

// endHint returns a hint for a source or destination that could not be opened.
func endHint(err *mirror.EndError) string {
	side := "src"
	if err.Destination {
		side = "dst"
	}
	var authority x509.UnknownAuthorityError
	var name x509.HostnameError
	switch {
	case errors.As(err, &authority):
		return fmt.Sprintf(" (set the CA certificates to trust with --%s-cacert FILE)", side)
	case errors.As(err, &name):
		return " (use the host name in the server's certificate)"
	case errors.Is(err, mirror.ErrRefused):
		return fmt.Sprintf(" (set a client certificate that the server accepts with --%s-cert "+
			"FILE and --%s-key FILE)", side, side)
	case errors.Is(err, rpctypes.ErrUserEmpty), errors.Is(err, rpctypes.ErrAuthFailed), errors.Is(err, rpctypes.ErrPermissionDenied):
		return fmt.Sprintf(" (set the user with --%s-auth USER:PASSWORD or @FILE)", side)
	}
	return ""
}
