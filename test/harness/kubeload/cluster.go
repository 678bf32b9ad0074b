// Package kubeload runs a Kubernetes API server on three members of etcd or zebu, for tests and
// benchmarks. The API server is k8s.io/apiextensions-apiserver, which has the storage code of
// kube-apiserver. Its watch cache is off, so that all lists and watches reach the members.
package kubeload

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/freeport"
	"zebu/test/harness/peers"
)

// Cluster is a running API server with its members, and one watch of all objects.
type Cluster struct {
	Members []*peers.EtcdMember

	program   string // what the members run
	apiServer *peers.Process
	url       string
	client    http.Client
	lastName  atomic.Int64
	watchers  sync.WaitGroup

	mu       sync.Mutex
	created  map[string]creation
	watched  map[string]time.Time // when the event of an object arrived
	watchErr error
}

// Start starts the members with a program that takes etcd's flags, and then the API server.
func Start(ctx context.Context, program, dir string) (*Cluster, error) {
	c := &Cluster{program: program, created: map[string]creation{}, watched: map[string]time.Time{}}
	err := c.startMembers(ctx, dir)
	if err == nil {
		err = c.startAPIServer(ctx, dir)
	}
	if err == nil {
		err = c.defineAndWatch(ctx)
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	return c, nil
}

// Stop kills all processes.
func (c *Cluster) Stop() {
	c.apiServer.End(os.Kill)
	for _, m := range c.Members {
		m.End(os.Kill)
	}
	c.watchers.Wait()
}

func (c *Cluster) startMembers(ctx context.Context, dir string) (err error) {
	if c.Members, err = peers.NewEtcdCluster(dir, "http", 3); err != nil {
		return err
	}
	return c.start(ctx, c.Members...)
}

func (c *Cluster) start(ctx context.Context, members ...*peers.EtcdMember) error {
	for _, m := range members {
		err := m.Start(c.program, "--snapshot-count=10000", "--watch-progress-notify-interval=5s")
		if err != nil {
			return err
		}
	}
	for _, m := range members {
		if err := m.AwaitLog(ctx, peers.EtcdReady); err != nil {
			return err
		}
	}
	return nil
}

// buildAPIServer returns the path of the program. The first build takes several minutes.
func buildAPIServer(ctx context.Context) (string, error) {
	root, err := peers.SourceDir(ctx)
	if err != nil {
		return "", err
	}
	cache, err := peers.CacheDir()
	if err != nil {
		return "", err
	}
	program := filepath.Join(cache, "apiextensions-apiserver")
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", program,
		"k8s.io/apiextensions-apiserver")
	cmd.Dir = filepath.Join(root, "test", "harness", "peers", "kubernetes")
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the API server: %w\n%s", err, out)
	}
	return program, nil
}

// kubeconfig points to the API server itself. The API server requires the address of a
// kube-apiserver, but needs no answers from it.
const kubeconfig = `{"apiVersion": "v1", "kind": "Config", "current-context": "self",
"contexts": [{"name": "self", "context": {"cluster": "self", "user": "self"}}],
"clusters": [{"name": "self", "cluster": {"server": %q, "certificate-authority": "ca.crt"}}],
"users": [{"name": "self", "user": {"client-certificate": "tls.crt", "client-key": "tls.key"}}]}`

func (c *Cluster) startAPIServer(ctx context.Context, dir string) error {
	program, err := buildAPIServer(ctx)
	if err != nil {
		return err
	}
	port, err := freeport.Next()
	if err != nil {
		return err
	}
	c.url = fmt.Sprint("https://127.0.0.1:", port)
	config := filepath.Join(dir, "kubeconfig")
	if err := os.WriteFile(config, fmt.Appendf(nil, kubeconfig, c.url), 0o600); err != nil {
		return err
	}
	if err := c.createCertificate(dir); err != nil {
		return err
	}
	var endpoints []string
	for _, m := range c.Members {
		endpoints = append(endpoints, m.ClientURL)
	}
	c.apiServer, err = peers.StartProcess(filepath.Join(dir, "apiserver.log"), program,
		"--etcd-servers="+strings.Join(endpoints, ","), "--watch-cache=false",
		"--bind-address=127.0.0.1", fmt.Sprint("--secure-port=", port),
		"--tls-cert-file="+filepath.Join(dir, ca.CertFile),
		"--tls-private-key-file="+filepath.Join(dir, ca.KeyFile),
		"--client-ca-file="+filepath.Join(dir, ca.TrustFile), "--kubeconfig="+config,
		"--authentication-kubeconfig="+config, "--authorization-kubeconfig="+config,
		"--authentication-skip-lookup", "--enable-priority-and-fairness=false",
		"--disable-admission-plugins=NamespaceLifecycle,"+
			"MutatingAdmissionPolicy,MutatingAdmissionWebhook,"+
			"ValidatingAdmissionPolicy,ValidatingAdmissionWebhook")
	if err != nil {
		return err
	}
	return c.apiServer.AwaitLog(ctx, "Serving securely")
}

// createCertificate creates one certificate for the API server and its administrator.
func (c *Cluster) createCertificate(dir string) error {
	admin := pkix.Name{CommonName: "admin", Organization: []string{"system:masters"}}
	pair, err := ca.SelfSigned(ca.Request{Subject: admin, Hosts: []string{"127.0.0.1"}})
	if err != nil {
		return err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair.TLS()}}
	config.RootCAs.AddCert(pair.Cert)
	c.client.Transport = &http.Transport{
		TLSClientConfig:     config,
		MaxIdleConnsPerHost: Writers,
		DisableCompression:  true,
	}
	return pair.Write(dir, pair)
}
