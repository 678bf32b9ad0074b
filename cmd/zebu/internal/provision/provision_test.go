package provision

import (
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"software.sslmate.com/src/go-pkcs12"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/exit"
	"zebu/test/harness/must"
)

func newEnsemble(t *testing.T) string {
	e := Ensemble{Dir: filepath.Join(t.TempDir(), "new"), Hosts: []string{"zk1", "ZK2", "10.0.0.3"}}
	require.NoError(t, e.Init())
	return e.Dir
}

// contents returns all files below dir by their relative paths, and checks that they are private.
func contents(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		require.NoError(t, err)
		if runtime.GOOS != "windows" {
			assert.Zero(t, must.Get(d.Info())(t).Mode()&0o077, path)
		}
		if !d.IsDir() {
			files[path] = string(must.Get(os.ReadFile(filepath.Join(dir, path)))(t))
		}
		return nil
	})
	require.NoError(t, err)
	return files
}

func certificate(t *testing.T, dir, name string) *x509.Certificate {
	dir = filepath.Join(dir, name)
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
	require.NoError(t, err)
	return pair.Leaf
}

func TestInit(t *testing.T) {
	dir := newEnsemble(t)
	files := contents(t, dir)
	password := strings.TrimSpace(strings.TrimPrefix(files["super.auth"], "digest:"))
	for path, text := range files {
		assert.Equal(t, path == "ca.key", strings.Contains(text, files["ca.key"]), path)
		assert.Equal(t, path == "super.auth", strings.Contains(text, password), path)
		assert.NotContains(t, path, "initialize")
	}
	assert.Equal(t, "2\n", files["zk2/myid"])
	assert.Contains(t, files["zk2/zoo.cfg"], "superDigest="+new(conf.Auth).DigestID(password)+"\n")
	assert.Contains(t, files["zk2/zoo.cfg"], "\nserver.3=10.0.0.3:2888:3888;;2181\n")
	assert.Contains(t, files["env"], "ZEBU_SERVER=zk1:2181,zk2:2181,10.0.0.3:2181\n")
	assert.True(t, certs.MatchesHost(certificate(t, dir, "10.0.0.3"), []string{"10.0.0.3"}))

	err := (&Ensemble{Dir: dir, Hosts: []string{"other"}}).Init()
	assert.ErrorContains(t, err, "already exists")
	assert.Equal(t, files, contents(t, dir))
}

func TestPlainClients(t *testing.T) {
	e := Ensemble{Dir: filepath.Join(t.TempDir(), "it's"), Hosts: []string{"zk1"}, PlainClients: true}
	require.NoError(t, e.Init())
	files := contents(t, e.Dir)
	assert.Contains(t, files["zk1/zoo.cfg"], "\nserver.1=zk1:2888:3888;2181;2281\n")
	assert.Contains(t, files["zk1/zoo.cfg"], "\nsslQuorum=true\n")
	assert.Contains(t, files["env"], "ZEBU_SERVER=zk1:2281\n")
	assert.Contains(t, files["env"], `it'\''s`)
	assert.Contains(t, e.Steps(), "Plain text:  zk1:2181,")
}

func TestBadHostsWriteNothing(t *testing.T) {
	for _, host := range []string{
		"", "ZK1", "zk2:2181", "zk2,zk3", "../zk2", "..", "zk 2", "zk2\nskipACL=yes", "-zk", "*.a",
		"a..b", "10.0.0.256", "2", "0.0.0.0", "::", "fe80::1%eth0", "224.0.0.1", "admin", "ca.key",
		"billing.invalid", strings.Repeat("a", 64), strings.Repeat("a.", 127) + "a",
	} {
		parent := t.TempDir()
		err := (&Ensemble{Dir: filepath.Join(parent, "a", "b"), Hosts: []string{"zk1", host}}).Init()
		assert.ErrorContains(t, err, "the host name", host)
		assert.Equal(t, exit.Invalid, exit.Code(err), host)
		assert.Empty(t, must.Get(os.ReadDir(parent))(t), host)
	}
}

// The team has the name of a host that is added later, or whose directory is gone.
func TestTeamIsNoMember(t *testing.T) {
	dir := newEnsemble(t)
	c := must.Get(Issue(dir, "zk4", Team, nil))(t)
	assert.False(t, c.Renewed)
	cert := certificate(t, dir, "zk4")
	assert.False(t, certs.MatchesHost(cert, []string{"zk4"}))
	assert.Equal(t, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, cert.ExtKeyUsage)
	assert.False(t, cert.IsCA)
}

func TestRefusedCertificatesChangeNothing(t *testing.T) {
	dir := newEnsemble(t)
	before := contents(t, dir)
	for _, c := range []struct {
		name     string
		kind     Kind
		altNames []string
		want     string
	}{
		{"admin", Team, nil, "add --admin"},
		{"Admin", Team, nil, "not valid"},
		{"admin ", Team, nil, "not valid"},
		{"x,CN=admin", Team, nil, "not valid"},
		{"../x", Team, nil, "not valid"},
		{"env", Team, nil, "reserved"},
		{"zk1", Team, nil, "is a host"},
		{"billing", Team, []string{"zk1"}, "needs --host"},
		{"billing", Administrator, nil, `is named "admin"`},
		{"admin", Host, nil, "reserved"},
		{"zk4", Host, []string{"*"}, "not valid"},
	} {
		_, err := Issue(dir, c.name, c.kind, c.altNames)
		assert.ErrorContains(t, err, c.want, c)
		assert.Equal(t, exit.Invalid, exit.Code(err), c)
	}
	assert.Equal(t, before, contents(t, dir))

	must.Get(Issue(dir, "billing", Team, nil))(t)
	_, err := Issue(dir, "billing", Host, nil)
	assert.ErrorContains(t, err, "is a team")
	_, err = Issue(filepath.Join(dir, "zk1"), "billing", Team, nil)
	assert.ErrorContains(t, err, "cannot read the CA")
}

func TestRenewal(t *testing.T) {
	dir := newEnsemble(t)
	before := contents(t, dir)
	assert.True(t, must.Get(Issue(dir, Admin, Administrator, nil))(t).Renewed)
	must.Get(Issue(dir, "zk1", Host, []string{"zk.example.com", "10.0.0.1"}))(t)
	must.Get(Issue(dir, "zk1", Host, nil))(t)
	assert.Equal(t, []string{"zk1", "zk.example.com", "10.0.0.1"}, hostsOf(certificate(t, dir, "zk1")))
	must.Get(Issue(dir, "zk1", Host, []string{}))(t)
	assert.Equal(t, []string{"zk1"}, hostsOf(certificate(t, dir, "zk1")))

	after := contents(t, dir)
	var changed []string
	for path, text := range after {
		if text != before[path] {
			changed = append(changed, path)
		}
	}
	assert.ElementsMatch(t, changed,
		[]string{"admin/tls.crt", "admin/tls.key", "admin/tls.p12", "zk1/tls.crt", "zk1/tls.key"})
	password := strings.TrimSpace(after["admin/tls.p12.password"])
	_, cert, err := pkcs12.Decode([]byte(after["admin/tls.p12"]), password)
	require.NoError(t, err)
	assert.Equal(t, certificate(t, dir, Admin).Raw, cert.Raw)
}

func TestCertificatesEndWithTheCA(t *testing.T) {
	issue := func(left time.Duration) (*Certificate, error) {
		dir := t.TempDir()
		r := ca.Request{Name: "ca", Authority: true, NotAfter: time.Now().Add(left)}
		pair := must.Get(ca.SelfSigned(r))(t)
		key := must.Get(pair.KeyPEM())(t)
		require.NoError(t, writeFiles(dir, file{"ca.key", key}, file{"ca.crt", pair.CertPEM()}))
		return Issue(dir, "billing", Team, nil)
	}
	assert.WithinDuration(t, time.Now(), must.Get(issue(time.Hour))(t).Expires, time.Hour)
	_, err := issue(-time.Minute)
	assert.ErrorContains(t, err, "expired on")
}
