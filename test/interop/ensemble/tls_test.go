package ensemble

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/level"
	"zebu/test/harness/need"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// replaceFile replaces a file in a member's directory in one step, and returns its path.
func replaceFile(t *testing.T, m *peertest.Member, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(m.Dir, name)
	require.NoError(t, os.WriteFile(path+".new", data, 0o600))
	require.NoError(t, os.Rename(path+".new", path))
	return path
}

// setKeyStore gives a member a certificate for hosts. It returns the property that names the file.
func setKeyStore(t *testing.T, m *peertest.Member, authority *ca.Pair, hosts ...string) string {
	t.Helper()
	cert := certstest.Member(t, authority, hosts...)
	key, err := cert.KeyPEM()
	require.NoError(t, err)
	path := replaceFile(t, m, "own.pem", append(cert.CertPEM(), key...))
	return "zookeeper.ssl.quorum.keyStore.location=" + path
}

func setTrustStore(t *testing.T, m *peertest.Member, authorities ...*ca.Pair) string {
	t.Helper()
	var text []byte
	for _, a := range authorities {
		text = append(text, a.CertPEM()...)
	}
	return "zookeeper.ssl.quorum.trustStore.location=" + replaceFile(t, m, "trusted.pem", text)
}

// issueCertificates gives all members certificates for their hosts, and returns the authority. They
// also have the source address of all connections, because ZooKeeper compares them with that.
func issueCertificates(e *peertest.Ensemble) *ca.Pair {
	root := certstest.Authority(e.T, "root")
	for _, m := range e.Members {
		keyStore := setKeyStore(e.T, m, root, m.Host, "127.0.0.1")
		m.Properties = append(m.Properties, keyStore, setTrustStore(e.T, m, root))
	}
	return root
}

var strictTLS = []string{"sslQuorum=true"}

var requireSASL = []string{
	"quorum.auth.enableSasl=true", "quorum.auth.learnerRequireSasl=true", "quorum.auth.serverRequireSasl=true",
}

func awaitLogLine(t *testing.T, m *peertest.Member, text string) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("%q in the log of member %v", text, m), func() bool {
		return strings.Contains(m.LogSinceStart(), text)
	})
}

// awaitRejected waits until member 3 has logged why it refuses member 1, and kills member 1.
func awaitRejected(e *peertest.Ensemble, why string) {
	e.T.Helper()
	awaitLogLine(e.T, e.Member(3), why)
	if mode := e.Member(1).Mode(); mode != "" {
		e.T.Errorf("member 1 is a %s, although %q", mode, why)
	}
	e.Kill(1)
}

// TestMixedTLS tests the election port, the quorum port and the observer master port between zebu
// and Apache ZooKeeper, in both directions. The third member leads.
func TestMixedTLS(t *testing.T) {
	t.Parallel()
	cases := []struct{ kinds, protocol string }{
		{"zebu zebu 3.9 3.9+o", "TLSv1.3"},
		{"3.9 3.9 zebu zebu+o", "TLSv1.3"},
		{"zebu 3.9 zebu zebu+o", "TLSv1.2"},
	}
	for _, tt := range level.Cases(cases, 1) {
		t.Run(tt.kinds, func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, strings.Fields(tt.kinds)...)
			enableObserverMasters(e)
			issueCertificates(e)
			e.Lines = append(append(e.Lines, strictTLS...), "ssl.quorum.enabledProtocols="+tt.protocol)
			// Without this, ZooKeeper connects with only the cipher suites of TLS 1.2.
			e.Lines = append(e.Lines, "ssl.quorum.protocol="+tt.protocol)
			e.Properties = append(e.Properties, "zookeeper.forceSnapshotSync=true")
			e.StartWithLeader(3)
			awaitObserverMaster(e, e.Member(4))
			peertest.CreateNodes(t, e.Connect(30*time.Second), "/load", 100)
			e.RequireSameData()
		})
	}
}

// startLightLoad creates up to 100 nodes a second. More would slow down the starts of the servers.
func startLightLoad(t *testing.T, addrs []string) *goLoad {
	t.Helper()
	g := &goLoad{Client: peertest.Connect(t, time.Minute, addrs...), stop: make(chan struct{})}
	g.firstSession = g.SessionID()
	g.MustCreate("/go", "0", 0)
	g.MustCreate("/go-ephemeral", "", zk.FlagEphemeral)
	g.ended.Go(func() {
		for tick := time.Tick(10 * time.Millisecond); ; {
			select {
			case <-g.stop:
				return
			case <-t.Context().Done():
				return
			case now := <-tick:
				path, err := g.Create(fmt.Sprint("/go/", now.UnixNano()), nil, 0, peertest.WorldACL)
				if err != nil {
					continue // its server has stopped
				}
				g.mu.Lock()
				g.written.created = append(g.written.created, path)
				g.mu.Unlock()
			}
		}
	})
	return g
}

// TestRollToTLS changes a running ensemble from plain text to TLS and back, one server at a time.
// No session and no acknowledged write may be lost. The servers also use DIGEST-MD5.
func TestRollToTLS(t *testing.T) {
	t.Parallel()
	for _, second := range level.Cases([]string{"zebu", "3.9"}, 0) {
		t.Run("with "+second, func(t *testing.T) { rollToTLS(t, second) })
	}
}

func rollToTLS(t *testing.T, second string) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", second, "zebu")
	issueCertificates(e)
	jaas := replaceFile(t, e.Member(1), "jaas.conf", []byte(quorumJAAS))
	e.Lines = append(e.Lines, requireSASL...)
	e.Properties = append(e.Properties, "java.security.auth.login.config="+jaas, "zookeeper.fips-mode=false")
	e.StartWithLeader(3)
	addrs := []string{e.Member(1).Addr(), e.Member(2).Addr(), e.Member(3).Addr()}
	g := startLightLoad(t, addrs)
	for _, step := range []struct{ lines, plainPeers string }{
		{"portUnification=true", "2"},
		{"portUnification=true sslQuorum=true", "0"},
		{"sslQuorum=true", "0"},
		{"portUnification=true sslQuorum=true", "0"},
		{"portUnification=true", "2"},
		{"", ""},
	} {
		for _, m := range e.Members {
			e.Stop(m.ID)
			g.awaitProgress(5)
			m.Lines = strings.Fields(step.lines)
			e.Start(m.ID)
			awaitApplied(e)
		}
		wait.Until(t, "count of plain text peers after "+step.lines, func() bool {
			return peertest.WordField(addrs[2], "mntr", "zk_quorum_plain_text_peers") == step.plainPeers
		})
	}
	g.awaitProgress(5)
	g.end()
	e.RequireSameData()
	for _, c := range e.Connect(30 * time.Second) {
		g.written.check(t, c, "/go", "/go-ephemeral", g.firstSession)
	}
	assert.False(t, g.Expired(), "the session has expired")
}

// TestNewAuthority replaces the authority in three steps. Members 2 and 3 never restart. Member 1
// restarts after each change, so that there are new connections.
func TestNewAuthority(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	old, next := issueCertificates(e), certstest.Authority(t, "next")
	e.Lines = append(e.Lines, strictTLS...)
	e.StartWithLeader(3)
	c := peertest.Connect(t, 30*time.Second, e.Member(2).Addr())
	for i, change := range []func(*peertest.Member){
		func(m *peertest.Member) { setTrustStore(t, m, old, next) },
		func(m *peertest.Member) { setKeyStore(t, m, next, m.Host) },
		func(m *peertest.Member) { setTrustStore(t, m, next) },
	} {
		for _, m := range e.Members {
			change(m)
			e.Stop(1)
			c.MustCreate(fmt.Sprintf("/step%d-%d", i, m.ID), "", 0)
			e.Start(1)
		}
	}
	e.RequireSameData()
	e.Stop(1)
	setKeyStore(t, e.Member(1), old, e.Member(1).Host)
	e.Launch(1)
	awaitLogLine(t, e.Member(1), "refuses our certificate")
	awaitRejected(e, "is signed by CN=root, which is not in")
}

// TestCertificateOfOtherHost checks which settings refuse a certificate that does not fit the line
// of its server.
func TestCertificateOfOtherHost(t *testing.T) {
	t.Parallel()
	for lines, refused := range map[string]bool{
		"fips-mode=true":                        true,
		"ssl.quorum.hostnameVerification=false": false,
	} {
		t.Run(lines, func(t *testing.T) {
			e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
			root := issueCertificates(e)
			setKeyStore(t, e.Member(1), root, "app")
			e.Lines = append(append(e.Lines, "sslQuorum=true"), strings.Fields(lines)...)
			e.Start(2, 3)
			e.Launch(1)
			if refused {
				awaitRejected(e, "is for app; expected 127.0.0.1\n")
				setKeyStore(t, e.Member(1), root, e.Member(1).Host)
				e.Start(1)
			} else {
				e.AwaitServing(1)
			}
			peertest.Connect(t, 30*time.Second, e.Member(2).Addr()).MustCreate("/written", "", 0)
			e.RequireSameData()
		})
	}
}

// TestJoinWithTLS adds a server whose host is in no line yet. The others accept its
// certificate after the reconfiguration.
func TestJoinWithTLS(t *testing.T) {
	t.Parallel()
	need.Loopbacks(t)
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	root := issueCertificates(e)
	e.Lines = append(append(e.Lines, strictTLS...), "reconfigEnabled=true")
	e.StartWithLeader(3)
	m := e.Add("zebu+o")
	m.Host = "127.0.0.5"
	m.Properties = []string{setKeyStore(t, m, root, m.Host), setTrustStore(t, m, root)}
	e.Launch(m.ID)
	awaitLogLine(t, e.Member(3), "is for 127.0.0.5; expected 127.0.0.1")
	c := peertest.Connect(t, 30*time.Second, e.Member(3).Addr())
	require.NoError(t, c.AddAuth("digest", []byte("super:test")))
	_, err := c.IncrementalReconfig([]string{"server.4=" + m.ServerLine()}, nil, -1)
	require.NoError(t, err)
	e.AwaitServing(m.ID)
	e.RequireSameData()
}
