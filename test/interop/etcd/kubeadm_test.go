package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/peers"
)

// kubeadmFlags are the flags of kubeadm's static pod, without names and addresses.
const kubeadmFlags = `--cert-file=PKI/tls.crt --key-file=PKI/tls.key --trusted-ca-file=PKI/ca.crt
	--peer-cert-file=PKI/tls.crt --peer-key-file=PKI/tls.key --peer-trusted-ca-file=PKI/ca.crt
	--client-cert-auth=true --peer-client-cert-auth=true --feature-gates=InitialCorruptCheck=true
	--snapshot-count=10000 --watch-progress-notify-interval=5s`

// kubeadm creates certificates, and returns the flags of members and the configuration of clients.
func kubeadm(t *testing.T) (authority *ca.Pair, flags []string, client *tls.Config) {
	authority = certstest.Authority(t, "etcd-ca")
	dir := certstest.Dir(t, certstest.Member(t, authority, "127.0.0.1"), authority)
	for flag := range strings.FieldsSeq(kubeadmFlags) {
		flags = append(flags, strings.Replace(flag, "PKI", dir, 1))
	}
	return authority, slices.Clip(flags), clientTLS(authority, certstest.Client(t, authority, "kube-apiserver-etcd-client"))
}

func clientTLS(authority, cert *ca.Pair) *tls.Config {
	c := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{cert.TLS()}}
	c.RootCAs.AddCert(authority.Cert)
	return c
}

func httpGet(ctx context.Context, url string, secure *tls.Config) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	r, err := (&http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if r.StatusCode != http.StatusOK {
		return errors.New(r.Status)
	}
	return nil
}

// TestKubeadmImageChange changes the program of a single member and nothing else.
func TestKubeadmImageChange(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	m := newMembers(t, "https", 1)[0]
	_, flags, secure := kubeadm(t)
	probes, second := "http://"+freeAddress(t), "https://"+freeAddress(t)
	flags = append(flags, "--listen-metrics-urls="+probes, "--listen-client-urls="+second+","+m.ClientURL)
	startMembers(t, etcd, flags, m)
	c := connectTo(t, m.ClientURL, secure)
	putKey(t, c, "/registry/pods/a")
	m.End(syscall.SIGTERM)
	before := fileSums(t, filepath.Join(m.DataDir, "member"))

	startMembers(t, zebu, flags, m)
	for _, path := range []string{"/livez", "/readyz", "/health?exclude=NOSPACE&serializable=true", "/metrics"} {
		awaitSuccess(t, path, func(ctx context.Context) error { return httpGet(ctx, probes+path, nil) })
	}
	assert.Error(t, httpGet(t.Context(), second+"/version", &tls.Config{RootCAs: secure.RootCAs}),
		"a client without a certificate was served")
	putKey(t, c, "/registry/pods/b")
	awaitMembers(t, c, m)
	m.End(os.Kill)
	startMembers(t, zebu, flags, m)
	requireKeys(t, connectTo(t, second, secure), 2)
	m.End(syscall.SIGTERM)
	requireStartError(t, m, etcd, "not a directory", flags...)
	stepBack(t, m)
	if after := fileSums(t, filepath.Join(m.DataDir, "member")); after != before {
		t.Errorf("etcd's files were\n%s\nand are\n%s", before, after)
	}

	startMembers(t, etcd, flags, m)
	requireKeys(t, connectTo(t, second, secure), 1)
	m.End(syscall.SIGTERM)
	requireStartError(t, m, zebu, "has changed since zebu created", flags...)
}

// awaitMembers waits until the list of members has exactly these voters, and returns it.
func awaitMembers(t *testing.T, c *clientv3.Client, want ...*peers.EtcdMember) (list []*pb.Member) {
	t.Helper()
	awaitSuccess(t, "member list", func(ctx context.Context) error {
		r, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		list = r.Members
		if !slices.EqualFunc(list, want, func(got *pb.Member, m *peers.EtcdMember) bool {
			return got.Name == m.Name && !got.IsLearner &&
				slices.Equal(got.PeerURLs, []string{m.PeerURL}) && slices.Equal(got.ClientURLs, []string{m.ClientURL})
		}) {
			return fmt.Errorf("the members are %v", list)
		}
		return nil
	})
	return list
}

// TestKubeadmJoin makes the calls of 'kubeadm join --control-plane' and 'kubeadm reset'.
func TestKubeadmJoin(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "https", 3)
	_, flags, secure := kubeadm(t)
	flags = append(flags, "--election-timeout=10000") // a change of members cannot be repeated
	for i, m := range all {
		m.InitialCluster = peers.InitialCluster(all[:i+1]...)
	}
	startMembers(t, zebu, flags, all[0])
	c := connectTo(t, all[0].ClientURL, secure)
	putKey(t, c, "a")
	joining := append(flags, "--initial-cluster-state=existing")
	for i, m := range all[1:] {
		requireStartError(t, m, zebu, "run 'etcdctl member add' first", joining...)
		added, err := c.MemberAddAsLearner(t.Context(), []string{m.PeerURL})
		require.NoError(t, err)
		_, err = c.MemberPromote(t.Context(), added.Member.ID)
		require.ErrorIs(t, err, rpctypes.ErrMemberLearnerNotReady,
			"promotion of a learner that has not started")
		startMembers(t, zebu, joining, m)
		awaitSuccess(t, "promote", func(ctx context.Context) error {
			_, err := c.MemberPromote(ctx, added.Member.ID)
			if errors.Is(err, rpctypes.ErrMemberNotLearner) {
				return nil
			}
			return err
		})
		awaitMembers(t, connectTo(t, m.ClientURL, secure), all[:i+2]...)
	}

	all[0].End(os.Kill)
	c = connectTo(t, all[2].ClientURL, secure)
	putKey(t, c, "b")
	list := awaitMembers(t, c, all...)
	startMembers(t, zebu, flags, all[0]) // its flags name only itself
	requireKeys(t, connectTo(t, all[0].ClientURL, secure), 2)

	_, err := c.MemberRemove(t.Context(), list[0].ID)
	require.NoError(t, err)
	if code := all[0].Wait(); code != 0 {
		t.Errorf("the removed member has exit code %d", code)
	}
	requireStartError(t, all[0], zebu, "permanently removed", flags...)
	awaitMembers(t, c, all[1:]...)
}
