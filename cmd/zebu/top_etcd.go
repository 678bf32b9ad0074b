package main

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"zebu/internal/tool/top"
)

// topEtcdFlags say how 'zebu top' connects to the etcd API.
type topEtcdFlags struct{ endpoint, user, cacert, cert, key string }

func (f *topEtcdFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.endpoint, "etcd-endpoint", "", "`[https://]HOST:PORT` of the etcd API")
	flags.StringVar(&f.user, "etcd-user", "", "`USER:PASSWORD` or @FILE of an etcd user")
	flags.StringVar(&f.cacert, "etcd-cacert", "",
		"`FILE` with the CA certificates of the etcd API (default: the system's)")
	flags.StringVar(&f.cert, "etcd-cert", "", "`FILE` with a client certificate for the etcd API")
	flags.StringVar(&f.key, "etcd-key", "",
		"`FILE` with the private key, if --etcd-cert does not contain it")
}

// resolve reads the files that the flags name. It returns nil if no flag is set.
func (f *topEtcdFlags) resolve(timeout time.Duration) (*top.Etcd, error) {
	if *f == (topEtcdFlags{}) {
		return nil, nil
	}
	addr, secure := strings.CutPrefix(strings.TrimSuffix(f.endpoint, "/"), "https://")
	e := &top.Etcd{Address: strings.TrimPrefix(addr, "http://"), Timeout: timeout}
	host, port, _ := net.SplitHostPort(e.Address) // both are empty after an error
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || host == "" {
		return nil, errors.New("--etcd-endpoint: expected one HOST:PORT or https://HOST:PORT")
	}
	user, err := fromFile(f.user)
	if err != nil {
		return nil, fmt.Errorf("--etcd-user: %w", err)
	}
	var ok bool
	if e.User, e.Password, ok = strings.Cut(user, ":"); f.user != "" && (!ok || e.User == "") {
		return nil, errors.New("--etcd-user: expected USER:PASSWORD")
	}
	e.Transport, err = f.transport(secure)
	return e, err
}

func (f *topEtcdFlags) transport(secure bool) (credentials.TransportCredentials, error) {
	switch {
	case !secure && f.cacert+f.cert+f.key != "":
		return nil, errors.New("--etcd-cacert, --etcd-cert and --etcd-key need an https:// endpoint")
	case !secure:
		return insecure.NewCredentials(), nil
	case f.key != "" && f.cert == "":
		return nil, errors.New("--etcd-key needs --etcd-cert")
	}
	config, err := transport.TLSInfo{
		TrustedCAFile: f.cacert, CertFile: f.cert, KeyFile: cmp.Or(f.key, f.cert),
	}.ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("read the certificates for the etcd API: %w", err)
	}
	return credentials.NewTLS(config), nil
}
