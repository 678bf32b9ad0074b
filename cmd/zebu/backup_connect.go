package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"zebu/internal/client"
	"zebu/internal/data/backup"
)

// backupAccessFlags say how backup and restore connect to AdminServers.
type backupAccessFlags struct {
	auth, etcdUser string
	tls            client.TLSSettings
}

func (f *backupAccessFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.auth, "auth", "",
		"`IDENTITY` with all permissions on /: digest:USER:PASSWORD, ip, x509 or @FILE\n"+
			"(default: x509 with --cert, otherwise ip)")
	flags.StringVar(&f.etcdUser, "etcd-user", "",
		"`USER:PASSWORD` or @FILE of an etcd user with the role root")
	flags.StringVar(&f.tls.CACert, "cacert", "",
		"use HTTPS, and trust the CA certificates in `FILE` (default: the system's)")
	flags.StringVar(&f.tls.Cert, "cert", "", "use HTTPS with the client certificate in `FILE`")
	flags.StringVar(&f.tls.Key, "key", "",
		"`FILE` with the private key of the client certificate, if --cert does not contain it")
}

// client returns a client of the AdminServers. Each element of servers can be a comma-separated
// list.
func (f *backupAccessFlags) client(servers []string) (_ *backup.Client, err error) {
	o := backup.ClientOptions{Servers: strings.Split(strings.Join(servers, ","), ",")}
	if o.Authorization, err = f.authorization(); err != nil {
		return nil, fmt.Errorf("--auth: %w", err)
	}
	if o.EtcdUser, err = fromFile(f.etcdUser); err != nil {
		return nil, fmt.Errorf("--etcd-user: %w", err)
	}
	if f.etcdUser != "" && !strings.Contains(o.EtcdUser, ":") {
		return nil, errors.New("--etcd-user: expected USER:PASSWORD")
	}
	if o.DialTLS, err = f.tls.Dialer(); err != nil {
		return nil, err
	}
	return backup.NewClient(o)
}

// authorization returns the value of the HTTP header Authorization.
func (f *backupAccessFlags) authorization() (string, error) {
	text, err := fromFile(f.auth)
	scheme, credentials, _ := strings.Cut(text, ":")
	switch {
	case err != nil, text == "ip", text == "x509":
		return text, err
	case f.auth == "" && f.tls.Cert != "":
		return "x509", nil
	case f.auth == "":
		return "ip", nil
	case scheme != "digest" || credentials == "" || strings.ContainsAny(credentials, " \r\n"):
		return "", errors.New("expected digest:USER:PASSWORD without spaces, ip or x509")
	}
	return scheme + " " + credentials, nil
}
