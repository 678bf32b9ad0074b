package transport

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/certstest"
	"zebu/test/harness/need"
	"zebu/test/harness/wait"
)

// configWithHosts returns a configuration in which server i+1 has the host hosts[i].
func configWithHosts(hosts ...string) *quorum.Config {
	c := &quorum.Config{}
	for i, host := range hosts {
		m := quorum.Member{ID: proto.ServerID(i + 1), Addrs: []quorum.PeerAddr{{Host: host}}}
		c.Members = append(c.Members, m)
	}
	return c
}

// testTLS is the TLS of one server, and its log.
type testTLS struct {
	*TLS
	log    *observer.ObservedLogs
	logger *zap.Logger
}

func newTestTLS(t *testing.T, own, trusted *ca.Pair) testTLS {
	t.Helper()
	core, logs := observer.New(zap.WarnLevel)
	store := certs.Store{Location: certstest.Dir(t, own, trusted)}
	source, err := certs.New(certs.Options{
		Link:       "quorum",
		KeyPrefix:  "ssl.quorum.",
		Role:       certs.Member,
		KeyStore:   store,
		TrustStore: store,
	}, zap.New(core))
	require.NoError(t, err)
	members := &Members{}
	members.Set(configWithHosts("zk1", "zk2", "zk3", "0.0.0.0"), nil)
	return testTLS{NewTLS(TLSOptions{
		Accept:           source,
		Dial:             source,
		DetectionTimeout: testTimeout,
		Members:          members,
		CheckDialed:      true,
		CheckAccepted:    true,
	}), logs, zap.New(core)}
}

func (s testTLS) net() Net { return Net{TLS: s.TLS, Log: s.logger} }

// awaitFailures waits for n failed handshakes. The log must have one line about them.
func (s testTLS) awaitFailures(t *testing.T, reason certs.Reason, n uint64, text string) {
	t.Helper()
	wait.Until(t, fmt.Sprintf("%d failures for the reason %s", n, reason), func() bool {
		return s.o.Accept.Counters().HandshakeFailures[reason] >= n && s.log.Len() > 0
	})
	if all := s.log.All(); len(all) != 1 || !strings.Contains(all[0].Message, text) {
		t.Errorf("log %v, want one line with %q", all, text)
	}
}

// follow connects to server 1 as the learner with an id. It returns the leader's end of the link,
// or the learner's error.
func follow(t *testing.T, l *testLeader, n Net, id int64) (*Link, error) {
	t.Helper()
	events := make(chan LinkEvent)
	link, err := Dial(t.Context(), DialOptions{
		Net:     n,
		Server:  1,
		Addrs:   []proto.HostPort{l.addr},
		Timeout: testTimeout,
		Link:    LinkOptions{Events: events, Timeout: testTimeout},
	})
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { link.Close(nil) })
	link.Send(proto.QuorumPacket{Type: proto.PacketFollowerInfo, Data: proto.AppendInt64(nil, id)})
	select {
	case e := <-l.events:
		return e.Link, e.Err
	case e := <-events:
		return nil, e.Err
	}
}

func TestTLSRejectsPeers(t *testing.T) {
	t.Parallel()
	root, other := certstest.Authority(t, "root"), certstest.Authority(t, "other")
	good := certstest.Member(t, root, "zk2")
	early := ca.Request{Name: "m", Hosts: []string{"zk2"}, NotBefore: time.Now().Add(time.Hour)}
	for name, tt := range map[string]struct {
		cert   *ca.Pair
		reason certs.Reason
		text   string
	}{
		"other authority": {certstest.Member(t, other, "zk2"), certs.ReasonAuthority, "is signed by CN=other"},
		"ended":           {certstest.Expired(t, root, "m", "zk2"), certs.ReasonExpired, "expired on"},
		"not yet valid":   {certstest.Issue(t, root, early), certs.ReasonExpired, "is valid only from"},
		"wrong purpose":   {certstest.Server(t, root, "zk2"), certs.ReasonPurpose, "lacks clientAuth"},
		"wrong host":      {certstest.Member(t, root, "app"), certs.ReasonName, "is for app; expected zk2"},
		"other server":    {certstest.Member(t, root, "zk3"), certs.ReasonName, "quorum: server 2 (127.0.0.1)"},
		"plain text":      {nil, certs.ReasonPlainText, "speaks plain text"},
	} {
		t.Run(name, func(t *testing.T) {
			server := newTestTLS(t, certstest.Member(t, root, "zk1"), root)
			var peer Net
			if tt.cert != nil {
				peer = newTestTLS(t, tt.cert, root).net()
			}
			l := newLeader(t, func(o *ListenOptions) { o.Net = server.net() })
			_, err := follow(t, l, peer, 2)
			require.Error(t, err, "the quorum port accepts the peer")
			m := newMesh(t, 1, func(o *MeshOptions) { o.Net = server.net() })
			newMesh(t, 2, func(o *MeshOptions) { o.Net = peer }, at(1, m.addr))
			server.awaitFailures(t, tt.reason, 3, tt.text)
			assert.Empty(t, m.Events(), "the election port accepts the peer")
			_, err = follow(t, l, newTestTLS(t, good, root).net(), 2)
			assert.NoError(t, err, "with the right certificate")
		})
	}
}

func TestTLSWithoutCertificate(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	server := newTestTLS(t, certstest.Member(t, root, "zk1"), root)
	l := newLeader(t, func(o *ListenOptions) { o.Net = server.net() })
	config := server.o.Dial.ClientConfig()
	config.GetClientCertificate = nil
	mustEnd(t, tls.Client(dialRaw(t, l.addr), config))
	server.awaitFailures(t, certs.ReasonNoCertificate, 1, "ssl.quorum.clientAuth requires one")
}

func TestTLSNames(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	for name, tt := range map[string]struct {
		leader, learner string // the names in the certificates
		id              int64
		fits            bool
	}{
		"own lines":                    {"zk1", "zk2", 2, true},
		"leader of another line":       {"zk3", "zk2", 2, false},
		"proposed line":                {"zk1", "moved", 2, true},
		"wildcard address, known host": {"zk1", "zk3", 4, true},
		"wildcard address, other host": {"zk1", "app", 4, false},
		"no line, known host":          {"zk1", "zk3", 9, true},
		"no line, other host":          {"zk1", "app", 9, false},
	} {
		leader := newTestTLS(t, certstest.Member(t, root, tt.leader), root)
		learner := newTestTLS(t, certstest.Member(t, root, tt.learner), root)
		leader.o.Members.Set(configWithHosts("zk1", "zk2", "zk3", "0.0.0.0"), configWithHosts("zk1", "moved"))
		l := newLeader(t, func(o *ListenOptions) { o.Net = leader.net() })
		_, err := follow(t, l, learner.net(), tt.id)
		assert.Equal(t, tt.fits, err == nil, "%s: error %v", name, err)
		assert.Equal(t, tt.fits, leader.NameMismatches()+learner.NameMismatches() == 0, name)
	}
}

func TestOwnLineWithWildcardAddress(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	own := certstest.Member(t, root, "zk1")
	server := newTestTLS(t, own, root)
	server.o.Members = &Members{}
	server.o.Members.Set(configWithHosts("0.0.0.0", "zk2", "zk3"), nil)
	l := newLeader(t, func(o *ListenOptions) { o.Net = server.net() })

	stranger := newTestTLS(t, certstest.Member(t, root, "app"), root)
	for _, id := range []int64{1, 2, 7} {
		_, err := follow(t, l, stranger.net(), id)
		assert.Error(t, err, "a stranger with the id %d", id)
	}

	member := newTestTLS(t, certstest.Member(t, root, "zk2"), root)
	_, err := follow(t, l, member.net(), 2)
	assert.NoError(t, err)
	member.o.Members.Set(configWithHosts("0.0.0.0", "zk2", "zk3"), nil)
	_, err = follow(t, l, member.net(), 2)
	assert.NoError(t, err, "after it has adopted the leader's lines")

	server.o.Members.Set(configWithHosts("0.0.0.0"), nil)
	_, err = follow(t, l, newTestTLS(t, own, root).net(), 2)
	assert.NoError(t, err, "a new member that shares the certificate")

	server.o.Members.Set(configWithHosts("0.0.0.0", "zk2"), nil)
	_, err = follow(t, l, newTestTLS(t, own, root).net(), 3)
	assert.NoError(t, err, "also if other lines have names")
}

// The others know the new host by the name of the old one, until they are restarted.
func TestReplacedHostHasBothNames(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	server := newTestTLS(t, certstest.Member(t, root, "zk1"), root)
	l := newLeader(t, func(o *ListenOptions) { o.Net = server.net() })
	both := certstest.Issue(t, root, ca.Request{Name: "zk4", Hosts: []string{"zk4", "zk3"}})
	for _, host := range []string{"zk3", "zk4"} {
		server.o.Members.Set(configWithHosts("zk1", "zk2", host), nil)
		_, err := follow(t, l, newTestTLS(t, both, root).net(), 3)
		assert.NoError(t, err, host)
	}
}

func TestPortUnification(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	server := newTestTLS(t, certstest.Member(t, root, "zk1"), root)
	server.o.AcceptPlain = true
	l := newLeader(t, func(o *ListenOptions) { o.Net = server.net() })
	m := newMesh(t, 1, func(o *MeshOptions) { o.Net = server.net() })
	for id, n := range map[proto.ServerID]Net{2: newTestTLS(t, certstest.Member(t, root, "zk2"), root).net(), 3: {}} {
		if link, err := follow(t, l, n, int64(id)); err != nil || link.Encrypted() != (n.TLS != nil) {
			t.Fatalf("server %d: error %v, or the wrong protocol", id, err)
		}
		v := vote(1)
		newMesh(t, id, func(o *MeshOptions) { o.Net = n }, at(1, m.addr)).Send(1, &v)
		m.received(id)
	}
	if got := m.PlainPeers(); !slices.Equal(got, []proto.ServerID{3}) {
		t.Errorf("plain text with %v, want server 3", got)
	}
}

func TestTLSOnPlainPort(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	core, log := observer.New(zap.WarnLevel)
	m := newMesh(t, 1, func(o *MeshOptions) { o.Log = zap.New(core) })
	peer := newTestTLS(t, certstest.Member(t, root, "zk2"), root)
	newMesh(t, 2, func(o *MeshOptions) { o.Net = peer.net() }, at(1, m.addr))
	wait.Until(t, "a warning", func() bool { return log.Len() > 0 })
	assert.Contains(t, fmt.Sprint(log.All()[0].ContextMap()), "set portUnification=true")
}

// halfHello is the beginning of a ClientHello.
var halfHello = []byte{0x16, 3, 1, 2, 0, 1}

func TestTLSHandshakeTimeout(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	for _, unified := range []bool{false, true} {
		server := newTestTLS(t, certstest.Member(t, root, "zk1"), root)
		server.o.AcceptPlain = unified
		l := newLeader(t, func(o *ListenOptions) { o.Net, o.HandshakeTimeout = server.net(), 50*time.Millisecond })
		c := dialRaw(t, l.addr)
		mustWrite(t, c, halfHello)
		mustEnd(t, c)
		if !unified { // otherwise a delayed write counts as plain text
			server.awaitFailures(t, certs.ReasonTimeout, 1, "did not finish the TLS handshake in time")
		}
	}
}

// TestUnfinishedHandshakes checks that one host cannot keep the members from connecting.
func TestUnfinishedHandshakes(t *testing.T) {
	need.OpenFiles(t, 2000)
	t.Parallel()
	root := certstest.Authority(t, "root")
	server := newTestTLS(t, certstest.Member(t, root, "zk1"), root)
	l := newLeader(t, func(o *ListenOptions) { o.Net, o.HandshakeTimeout = server.net(), time.Hour })
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	for i := range 1000 {
		c, err := dialer.Dial("tcp", l.addr.String())
		if err != nil && i == 0 {
			t.Skipf("no second loopback address: %v", err)
		} else if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_, _ = c.Write(halfHello) // the server closes those above its limit
	}
	_, err := follow(t, l, newTestTLS(t, certstest.Member(t, root, "zk2"), root).net(), 2)
	assert.NoError(t, err)
	all := server.log.All()
	require.Len(t, all, 1)
	assert.Contains(t, all[0].Message, "too many handshakes")
}

func TestEitherOwnCertificateFitsAServerWithoutALine(t *testing.T) {
	t.Parallel()
	root := certstest.Authority(t, "root")
	accepts, dials := certstest.Member(t, root, "a"), certstest.Member(t, root, "b")
	s := newTestTLS(t, accepts, root)
	s.o.Dial = newTestTLS(t, dials, root).o.Dial
	assert.NoError(t, s.checkNames(accepts.Cert, 9))
	assert.NoError(t, s.checkNames(dials.Cert, 9))
	s.o.Dial = nil
	assert.Error(t, s.checkNames(dials.Cert, 9))
}
