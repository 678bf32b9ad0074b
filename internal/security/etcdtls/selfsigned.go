package etcdtls

import (
	"crypto/tls"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"zebu/internal/security/certs/ca"
)

// SelfSigned returns the files of a self-signed certificate in dir. It creates one for the hosts of
// the URLs, unless dir has one that is still valid.
func SelfSigned(dir string, urls []url.URL, years int) (certFile, keyFile string, err error) {
	certFile, keyFile = filepath.Join(dir, ca.CertFile), filepath.Join(dir, ca.KeyFile)
	now := time.Now()
	old, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err == nil && now.Before(old.Leaf.NotAfter) {
		return certFile, keyFile, nil
	}
	request := ca.Request{Name: "zebu", NotAfter: now.AddDate(years, 0, 0)}
	for _, u := range urls {
		if host := u.Hostname(); host != "" {
			request.Hosts = append(request.Hosts, host)
		}
	}
	pair, err := ca.SelfSigned(request)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}
	if err == nil {
		err = pair.Write(dir, pair)
	}
	if err != nil {
		return "", "", fmt.Errorf("create a self-signed certificate: %w", err)
	}
	return certFile, keyFile, nil
}
