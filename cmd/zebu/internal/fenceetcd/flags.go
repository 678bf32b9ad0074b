package fenceetcd

import (
	"cmp"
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
	"zebu/internal/client"
)

const skipVerifyVariable = "ETCDCTL_INSECURE_SKIP_TLS_VERIFY"

// Flags are those of etcdctl, which the other steps of a move need too.
type Flags struct {
	Endpoints, User, CACert, Cert, Key string
	Timeout                            time.Duration
	SkipVerify                         bool
}

// Servers returns the servers that the flags or etcdctl's variables name. It does not connect.
func (f Flags) Servers() (servers []connect.Etcd, err error) {
	or := func(flag, name string) string { return cmp.Or(flag, os.Getenv("ETCDCTL_"+name)) }
	server := connect.Etcd{Timeout: f.Timeout}
	if f.Timeout <= 0 {
		return nil, fmt.Errorf("--timeout %v: expected a positive duration", f.Timeout)
	}
	user, err := connect.Secret(or(f.User, "USER"))
	if err != nil {
		return nil, fmt.Errorf("--user: %w", err)
	}
	server.User, server.Password, _ = strings.Cut(user, ":")
	server.Password = or(server.Password, "PASSWORD")
	if user != "" && (server.User == "" || server.Password == "") {
		return nil, errors.New("--user: expected USER:PASSWORD")
	}
	files := client.TLSFiles{
		CACert: or(f.CACert, "CACERT"),
		Cert:   or(f.Cert, "CERT"),
		Key:    or(f.Key, "KEY"),
		Flags:  "--",
	}
	skipVerify, err := strconv.ParseBool(cmp.Or(os.Getenv(skipVerifyVariable), "false"))
	if err != nil {
		return nil, errors.New(skipVerifyVariable + ": expected true or false")
	}
	skipVerify = skipVerify || f.SkipVerify
	endpoints := cmp.Or(or(f.Endpoints, "ENDPOINTS"), "127.0.0.1:2379")
	for endpoint := range strings.SplitSeq(endpoints, ",") {
		server.Address, server.Transport, err = parseEndpoint(endpoint, files, skipVerify)
		if err != nil {
			return nil, err
		}
		servers = append(servers, server)
	}
	return servers, nil
}

// parseEndpoint uses TLS for an endpoint without a scheme if a flag is about TLS, as etcdctl does.
func parseEndpoint(
	endpoint string, files client.TLSFiles, skipVerify bool,
) (address string, _ credentials.TransportCredentials, _ error) {
	address, isSecure := strings.CutPrefix(strings.Trim(endpoint, " /"), "https://")
	address, isPlain := strings.CutPrefix(address, "http://")
	if host, _, err := net.SplitHostPort(address); err != nil || host == "" || host == "unix" {
		return "", nil, fmt.Errorf("endpoint %q: expected HOST:PORT or https://HOST:PORT", endpoint)
	}
	if isPlain || (!isSecure && !files.IsSet() && !skipVerify) {
		return address, insecure.NewCredentials(), nil
	}
	dialer, err := files.Load(nil)
	if err != nil {
		return "", nil, err
	}
	config := dialer.StandardConfig()
	config.InsecureSkipVerify = skipVerify
	return address, credentials.NewTLS(config), nil
}
