package top

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/client"
)

// EtcdFlags are the flags that say how to connect to the etcd API.
type EtcdFlags struct{ Endpoint, User, CACert, Cert, Key string }

// Resolve reads the files that the flags name. It returns nil if no flag is set.
func (f *EtcdFlags) Resolve(timeout time.Duration) (*Etcd, error) {
	if *f == (EtcdFlags{}) {
		return nil, nil
	}
	addr, secure := strings.CutPrefix(strings.TrimSuffix(f.Endpoint, "/"), "https://")
	e := &Etcd{Address: strings.TrimPrefix(addr, "http://"), Timeout: timeout}
	host, port, _ := net.SplitHostPort(e.Address) // both are empty after an error
	if _, err := strconv.ParseUint(port, 10, 16); err != nil || host == "" {
		return nil, errors.New("--etcd-endpoint: expected one HOST:PORT or https://HOST:PORT")
	}
	user, err := connect.Secret(f.User)
	if err != nil {
		return nil, fmt.Errorf("--etcd-user: %w", err)
	}
	var ok bool
	e.User, e.Password, ok = strings.Cut(user, ":")
	if f.User != "" && (!ok || e.User == "") {
		return nil, errors.New("--etcd-user: expected USER:PASSWORD")
	}
	e.Transport, err = f.transport(secure)
	return e, err
}

func (f *EtcdFlags) transport(secure bool) (credentials.TransportCredentials, error) {
	files := client.TLSFiles{CACert: f.CACert, Cert: f.Cert, Key: f.Key, Flags: "--etcd-"}
	switch {
	case !secure && files.IsSet():
		return nil, errors.New("--etcd-cacert, --etcd-cert and --etcd-key need an https:// endpoint")
	case !secure:
		return insecure.NewCredentials(), nil
	}
	dialer, err := files.Load(conf.ClientProperties(os.Getenv))
	if err != nil {
		return nil, err
	}
	return credentials.NewTLS(dialer.StandardConfig()), nil
}
