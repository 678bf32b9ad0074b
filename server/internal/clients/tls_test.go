package clients_test

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/proto"
	"zebu/server"
	"zebu/server/internal/clients"
	"zebu/test/harness/certstest"
	"zebu/test/harness/need"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// tlsServer is a server with a port for TLS, and what its clients need.
type tlsServer struct {
	*testServer
	t         *testing.T
	authority *ca.Pair
	logs      *observer.ObservedLogs
	stop      func() error
	from      net.IP // the address of new clients
}

func startTLSServer(t *testing.T, change func(*conf.Config)) *tlsServer {
	t.Helper()
	ts := &tlsServer{t: t, authority: certstest.Authority(t, "Test CA"), from: net.IPv4(127, 0, 0, 1)}
	dir := certstest.Dir(t, certstest.Server(t, ts.authority, "127.0.0.1"), ts.authority)
	cfg := zktest.Config(t)
	cfg.Client.SecureAddr = conf.Address("127.0.0.1", 0)
	cfg.SSL.KeyStore.Location, cfg.SSL.TrustStore.Location = dir, dir
	cfg.Auth.Schemes = []string{"x509"}
	if change != nil {
		change(cfg)
	}
	var core, logs = observer.New(zap.InfoLevel)
	ts.logs = logs
	ts.testServer, ts.stop = startWith(t, server.Options{Config: cfg, Log: zap.New(core)})
	return ts
}

// config returns the configuration of a client with this certificate. Without one, it shows none.
func (ts *tlsServer) config(own *ca.Pair) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(ts.authority.Cert)
	c := &tls.Config{RootCAs: roots, ServerName: "127.0.0.1"}
	if own != nil {
		pair := own.TLS()
		// Otherwise the client would not show a certificate of another authority.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return c
}

// dialTLS connects to an address without waiting for the end of the handshake.
func (ts *tlsServer) dialTLS(addr net.Addr, c *tls.Config) *zktest.Client {
	ts.t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: ts.from}}
	nc, err := d.DialContext(ts.t.Context(), "tcp", addr.String())
	require.NoError(ts.t, err)
	ts.t.Cleanup(func() { nc.Close() })
	require.NoError(ts.t, nc.SetDeadline(time.Now().Add(zktest.Timeout)))
	if c != nil {
		nc = tls.Client(nc, c)
	}
	return &zktest.Client{T: ts.t, Conn: nc}
}

// user connects with a certificate for this name.
func (ts *tlsServer) user(name string) *zktest.Client {
	ts.t.Helper()
	r := ts.dialTLS(ts.SecureAddr(), ts.config(certstest.Client(ts.t, ts.authority, name)))
	r.Connect(zktest.LongSession)
	return r
}

func TestServerDoesNotStartWithoutItsCertificate(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Client.SecureAddr = conf.Address("127.0.0.1", 0)
	missing := filepath.Join(t.TempDir(), "missing.pem")
	cfg.SSL.KeyStore.Location, cfg.SSL.TrustStore.Location = missing, missing
	_, err := server.New(server.Options{Config: cfg, Log: zap.NewNop()})
	if err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("got %v, want an error that names %s", err, missing)
	}
}

// TestIdleConnectionHasNoLargeBuffer checks the memory of many idle clients, with and without TLS.
func TestIdleConnectionHasNoLargeBuffer(t *testing.T) {
	s := startTLSServer(t, nil)
	for name, connect := range map[string]func() *zktest.Client{
		"plain": func() *zktest.Client { return newClient(t, s.testServer) },
		"TLS":   func() *zktest.Client { return s.user("alice") },
	} {
		// The buffer belongs to the reader, so it can be examined only when that has ended. A
		// reader may end before it has begun to wait, and then that connection shows nothing.
		wait.Until(t, name+": a reader that has waited with a small buffer", func() bool {
			client := connect()
			client.Must(1, proto.OpExists, zktest.Read("/", false))
			c := connOf(t, s.testServer, client)
			before := s.Server().Connections
			c.Abort()
			wait.Until(t, "the end", func() bool { return s.Server().Connections < before })
			return c.ReadBufferSize() < clients.BusyReadBuffer
		})
	}
}

// TestCertificatesAreIdentities uses the identities of certificates in ACLs.
func TestCertificatesAreIdentities(t *testing.T) {
	s := startTLSServer(t, func(c *conf.Config) { c.Auth.X509SuperUser = "CN=root" })
	ip := proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"}
	alice, bob, root := s.user("alice"), s.user("bob"), s.user("root")
	wantIdentities(alice, ip, proto.ClientInfo{AuthScheme: "x509", User: "CN=alice"})
	wantIdentities(root, ip, proto.ClientInfo{AuthScheme: "x509", User: "CN=root"}, proto.ClientInfo{AuthScheme: "super"})

	mine := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
	alice.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/alice", ACL: mine})
	forBob := []proto.ACL{{Perms: proto.PermRead, ID: proto.ID{Scheme: "x509", ID: "CN=bob"}}}
	alice.Must(2, proto.OpCreate, &proto.CreateRequest{Path: "/bob", ACL: forBob})
	code, _ := bob.Call(1, proto.OpGetData, zktest.Read("/alice", false))
	assert.Equal(t, proto.ErrNoAuth, code, "bob reads what is for alice")
	bob.Must(2, proto.OpGetData, zktest.Read("/bob", false))
	root.Must(1, proto.OpGetData, zktest.Read("/alice", false))

	assert.Equal(t, proto.OK, alice.Auth("x509", ""), "addauth with a certificate")
	plain := newClient(t, s.testServer)
	assert.Equal(t, proto.ErrAuthFailed, plain.Auth("x509", ""), "addauth without a certificate")
	plain.Closed()
	secure := 0
	for _, c := range s.Conns() {
		if c.Secure {
			secure++
		}
	}
	assert.Equal(t, 3, secure, "secure connections")
}

// TestEmptySubject checks that a certificate without a subject is not that of the super user if no
// super user is configured.
func TestEmptySubject(t *testing.T) {
	s := startTLSServer(t, nil)
	mine := &proto.CreateRequest{Path: "/alice", ACL: zktest.OnlyFor(proto.PermAll)}
	s.user("alice").Must(1, proto.OpCreate, mine)
	own := certstest.Issue(t, s.authority, ca.Request{Hosts: []string{"app.example"}})
	r := s.dialTLS(s.SecureAddr(), s.config(own))
	r.Connect(zktest.LongSession)
	code, _ := r.Call(1, proto.OpGetData, zktest.Read("/alice", false))
	assert.Equal(t, proto.ErrNoAuth, code, "read a node of alice")
}

// TestEnforcedCertificates refuses requests from clients without a certificate.
func TestEnforcedCertificates(t *testing.T) {
	s := startTLSServer(t, func(c *conf.Config) {
		c.Auth.Enforce, c.Auth.EnforceSchemes = true, []string{"x509"}
	})
	s.user("alice").Must(1, proto.OpGetData, zktest.Read("/", false))
	plain := newClient(t, s.testServer)
	code, _ := plain.Call(1, proto.OpGetData, zktest.Read("/", false))
	assert.Equal(t, proto.ErrSessionClosedRequireSASL, code, "a client without a certificate")
}

// TestLargeMessagesOverTLS sends and receives more than fits into one record, in both versions of
// TLS.
func TestLargeMessagesOverTLS(t *testing.T) {
	s := startTLSServer(t, nil)
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		c := s.config(certstest.Client(t, s.authority, "alice"))
		c.MinVersion, c.MaxVersion = version, version
		r := s.dialTLS(s.SecureAddr(), c)
		r.Connect(zktest.LongSession)
		path := "/" + strings.ReplaceAll(tls.VersionName(version), " ", "")
		r.Must(1, proto.OpCreate, zktest.Create(path, 0))
		data := bytes.Repeat([]byte("0123456789"), 60_000)
		var frames [][]byte
		for i := range 100 { // many requests in one write
			frames = append(frames, zktest.Request(int32(i+2), proto.OpSetData, zktest.Set(path, data[:i*10])))
		}
		r.Send(append(frames, zktest.Request(102, proto.OpSetData, zktest.Set(path, data)))...)
		for i := range 101 {
			if hdr, _ := r.Reply(); hdr.Xid != int32(i+2) || hdr.Err != proto.OK {
				t.Fatalf("%s: reply %+v, want xid %d", path, hdr, i+2)
			}
		}
		if got := r.Must(103, proto.OpGetData, zktest.Read(path, false)); !bytes.Contains(got, data) {
			t.Errorf("%s: %d bytes, not the data", path, len(got))
		}
	}
}

// TestOneFrameInEachRecord reads more replies than fit into one buffer. Each call of Read returns
// the data of one record.
func TestOneFrameInEachRecord(t *testing.T) {
	r := startTLSServer(t, nil).user("alice")
	r.Must(1, proto.OpSetData, zktest.Set("/", make([]byte, 900)))
	const n = 200
	r.Send(slices.Repeat([][]byte{zktest.Request(2, proto.OpGetData, zktest.Read("/", false))}, n)...)
	record := make([]byte, 1<<16)
	for i := range n {
		size, err := r.Conn.Read(record)
		d := proto.NewDecoder(record)
		if frame := 4 + int(d.Int32()); err != nil || size != frame {
			t.Fatalf("record %d has %d bytes, and its first frame %d: %v; want the same",
				i, size, frame, err)
		}
	}
}

func TestNoRecordContinuesAfterASharedReply(t *testing.T) {
	r := startTLSServer(t, nil).user("alice")
	r.Must(1, proto.OpSetData, zktest.Set("/", make([]byte, 40_000)))
	large := zktest.Request(2, proto.OpGetData, zktest.Read("/", false))
	small := zktest.Request(3, proto.OpExists, zktest.Read("/", false))
	requests := [][]byte{small, large, small, small, large, large, small}
	r.Send(requests...)
	record := make([]byte, 1<<16)
	for i := range requests {
		size, err := r.Conn.Read(record)
		d := proto.NewDecoder(record)
		left := 4 + int(d.Int32()) - size
		for ; left > 0 && err == nil; left -= size {
			size, err = r.Conn.Read(record)
		}
		require.NoError(t, err)
		require.Zero(t, left, "reply %d", i)
	}
}

// TestFourLetterWordsOverTLS checks that the answer arrives complete, and then the end.
func TestFourLetterWordsOverTLS(t *testing.T) {
	s := startTLSServer(t, nil)
	r := s.dialTLS(s.SecureAddr(), s.config(certstest.Client(t, s.authority, "probe")))
	_, err := r.Conn.Write([]byte("ruok"))
	require.NoError(t, err)
	answer, err := io.ReadAll(r.Conn)
	assert.Equal(t, "imok", string(answer), "ruok")
	assert.NoError(t, err, "ruok")
}

// TestPortUnification connects to clientPort in plain text and with TLS.
func TestPortUnification(t *testing.T) {
	s := startTLSServer(t, func(c *conf.Config) {
		c.Client.SecureAddr, c.Client.PortUnification, c.SSL.ClientAuth = conf.HostPort{}, true, certs.Want
	})
	ip := proto.ClientInfo{AuthScheme: "ip", User: "127.0.0.1"}
	wantIdentities(newClient(t, s.testServer), ip)
	noCert := s.dialTLS(s.Addr(), s.config(nil))
	noCert.Connect(zktest.LongSession)
	wantIdentities(noCert, ip)
	alice := s.dialTLS(s.Addr(), s.config(certstest.Client(t, s.authority, "alice")))
	alice.Connect(zktest.LongSession)
	wantIdentities(alice, ip, proto.ClientInfo{AuthScheme: "x509", User: "CN=alice"})
	if st := s.Server(); st.NonMTLSLocal != 1 || st.NonMTLSRemote != 0 {
		t.Errorf("plain connections: %d and %d, want 1 from this machine", st.NonMTLSLocal, st.NonMTLSRemote)
	}
}

// TestRefusedHandshakes checks that the log has one line that says why, and that the metrics count
// it.
func TestRefusedHandshakes(t *testing.T) {
	need.Loopbacks(t)
	s := startTLSServer(t, func(c *conf.Config) { c.Client.Addr = conf.Address("127.0.0.1", 0) })
	other := certstest.Authority(t, "Other CA")
	old := s.config(certstest.Client(t, s.authority, "old"))
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	for i, tt := range []struct {
		config *tls.Config // nil: plain text
		want   string
	}{
		{s.config(certstest.Client(t, other, "eve")), "is signed by CN=Other CA, which is not in "},
		{s.config(certstest.Expired(t, s.authority, "late")), "expired on "},
		{s.config(nil), "presented no certificate, but ssl.clientAuth requires one"},
		{old, "ssl.enabledProtocols has "},
		{nil, "speaks plain text; that is port 0"},
	} {
		s.from = net.IPv4(127, 0, 0, byte(i+2)) // one failure a minute is logged for each address
		r := s.dialTLS(s.SecureAddr(), tt.config)
		_, err := r.Conn.Write([]byte("ruok"))
		answer, rerr := io.ReadAll(r.Conn)
		accepted := tt.config != nil && err == nil && rerr == nil
		if len(answer) > 0 || accepted {
			t.Errorf("%s: answer %q, errors %v and %v; want a refusal without an answer",
				tt.want, answer, err, rerr)
		}
		wait.Until(t, tt.want, func() bool { return s.metrics.UnsuccessfulHandshake.Count() == int64(i+1) })
		lines := slices.DeleteFunc(s.logs.TakeAll(), func(e observer.LoggedEntry) bool { return e.Level < zap.WarnLevel })
		if len(lines) != 1 || !strings.Contains(lines[0].Message, tt.want) ||
			!strings.HasPrefix(lines[0].Message, "client port: "+s.from.String()+": ") {
			t.Errorf("log %v, want %s", lines, tt.want)
		}
	}
	s.user("alice").Must(1, proto.OpGetData, zktest.Read("/", false))
}

// queueHandshake takes the only place for a handshake, and connects a client that must wait for it.
// The channel receives the result of the client's handshake.
func (ts *tlsServer) queueHandshake(places chan struct{}) (*tls.Conn, <-chan error) {
	ts.t.Helper()
	places <- struct{}{}
	before := ts.metrics.TLSHandshakeExceeded.Count()
	config := ts.config(certstest.Client(ts.t, ts.authority, "alice"))
	c := ts.dialTLS(ts.SecureAddr(), config).Conn.(*tls.Conn)
	result := make(chan error, 1)
	go func() { result <- c.Handshake() }()
	wait.Until(ts.t, "a waiting handshake", func() bool { return ts.metrics.TLSHandshakeExceeded.Count() > before })
	return c, result
}

func TestWaitingHandshakes(t *testing.T) {
	s := startTLSServer(t, func(c *conf.Config) { c.Client.MaxHandshakes = 1 })
	places := connOf(t, s.testServer, newClient(t, s.testServer)).Set().Handshakes()
	// On a busy machine, the server may miss that a client has gone.
	wait.Until(t, "no handshake for a client that has gone", func() bool {
		c, result := s.queueHandshake(places)
		require.NoError(t, c.NetConn().(*net.TCPConn).CloseWrite())
		<-places
		return <-result != nil && c.ConnectionState().Version == 0
	})

	_, result := s.queueHandshake(places)
	<-places
	assert.NoError(t, <-result, "a client that has waited")

	_, result = s.queueHandshake(places)
	assert.NoError(t, s.stop())
	assert.Error(t, <-result, "a handshake with a server that has stopped")
	<-places // the test's own
}
