package kerberos_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/security/kerberos"
	"zebu/proto"
	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// clientTimeout limits the run of a client.
const clientTimeout = 60 * time.Second

// TestMain removes what the peers have built.
func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }

// saslServer is a server that knows only new sessions, pings and SASL. To other requests, it
// answers that the node does not exist.
type saslServer struct {
	t       *testing.T
	service *kerberos.Service
	addr    string
	users   chan string // the user of each connection that sends a request after it authenticated
	tasks   sync.WaitGroup
}

func startServer(t *testing.T, service *kerberos.Service) *saslServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &saslServer{t: t, service: service, addr: l.Addr().String(), users: make(chan string, 100)}
	s.tasks.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s.tasks.Go(func() {
				defer c.Close()
				if err := s.serve(c); err != nil && err != io.EOF {
					t.Logf("connection: %v", err)
				}
			})
		}
	})
	t.Cleanup(func() {
		l.Close()
		s.tasks.Wait()
	})
	return s
}

func receive(c net.Conn) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	b := make([]byte, min(binary.BigEndian.Uint32(size[:]), 1<<20))
	_, err := io.ReadFull(c, b)
	return b, err
}

func send(c net.Conn, b []byte) error {
	_, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...))
	return err
}

func (s *saslServer) serve(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(clientTimeout)); err != nil {
		return err
	}
	if _, err := receive(c); err != nil {
		return err
	}
	connected := proto.ConnectResponse{
		Timeout:     60000,
		SessionID:   1,
		Passwd:      make([]byte, 16),
		HasReadOnly: true,
	}
	if err := send(c, connected.Append(nil)); err != nil {
		return err
	}
	exchange := s.service.NewServer(time.Now())
	reported := false
	for {
		b, err := receive(c)
		if err != nil {
			return err
		}
		var request proto.RequestHeader
		d := proto.NewDecoder(b)
		request.Decode(&d)
		reply := proto.ReplyHeader{Xid: request.Xid}
		var body []byte
		switch request.Op {
		case proto.OpPing, proto.OpCloseSession:
		case proto.OpSASL:
			var in proto.TokenRecord
			in.Decode(&d)
			answer, _, err := exchange.Step(in.Token)
			if err != nil {
				return err
			}
			body = proto.AppendBuf(nil, answer)
		default:
			reply.Err = proto.ErrNoNode
			if user := exchange.User(); user != "" && !reported {
				reported = true
				s.users <- user
			}
		}
		err = send(c, append(reply.Append(nil), body...))
		if err != nil || request.Op == proto.OpCloseSession {
			return err
		}
	}
}

// expect runs a client and checks which user it authenticates as.
func (s *saslServer) expect(cmd *exec.Cmd, want string) {
	s.t.Helper()
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	require.NoError(s.t, cmd.Start())
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	user := ""
	select {
	case user = <-s.users:
		_ = cmd.Process.Kill()
		<-ended
	case err := <-ended:
		select {
		case user = <-s.users:
		default:
			s.t.Logf("the client has ended: %v", err)
		}
	}
	if user != want {
		s.t.Errorf("authenticated as %q, want %q; the client says:\n%s",
			user, want, output.Bytes()[max(0, output.Len()-3000):])
	}
}

// jaasFile writes a JAAS file with one section.
func jaasFile(t *testing.T, section, keytab, principal string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "jaas.conf")
	text := fmt.Sprintf(`%s {
	com.sun.security.auth.module.Krb5LoginModule required
	useKeyTab=true keyTab="%s" storeKey=true useTicketCache=false principal="%s@%s";
};`, section, keytab, principal, kdctest.Realm)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// TestClients authenticates the Java client and kazoo.
func TestClients(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	kdc := kdctest.Start(t)
	keytab := kdc.AddPrincipal(t, principal)
	user := kdc.AddPrincipal(t, "alice")
	t.Run("Java", func(t *testing.T) {
		java := peertest.Apache39(t)
		ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
		defer cancel()
		s := startServer(t, newService(t, principal, keytab))
		s.expect(exec.CommandContext(ctx, "java", "-cp", java.ClassPath(),
			"-Djava.security.krb5.conf="+kdc.Config,
			"-Djava.security.auth.login.config="+jaasFile(t, "Client", user, "alice"),
			"-Dzookeeper.server.principal="+principal+"@"+kdctest.Realm,
			"org.apache.zookeeper.ZooKeeperMain", "-server", s.addr, "ls", "/",
		), "alice@EXAMPLE.COM")
	})
	t.Run("kazoo", func(t *testing.T) {
		imports := exec.Command(peertest.DebianPython, "-c", "import kazoo, kerberos, puresasl")
		if err := imports.Run(); err != nil {
			peertest.RequirePeer(t, &peers.Missing{
				What: "kazoo with Kerberos",
				Why:  "Debian packages python3-kazoo, python3-kerberos and python3-pure-sasl",
			})
		}
		ctx, cancel := context.WithTimeout(t.Context(), clientTimeout)
		defer cancel()
		s := startServer(t, newService(t, principal, keytab))
		_, port, err := net.SplitHostPort(s.addr)
		require.NoError(t, err)
		cmd := exec.CommandContext(ctx, peertest.DebianPython, "-c", `import sys, kazoo.client
sasl = {"mechanism": "GSSAPI", "service": "zookeeper"}
c = kazoo.client.KazooClient(hosts=sys.argv[1], sasl_options=sasl)
c.start(timeout=30)
c.exists("/")
`, "localhost:"+port)
		cmd.Env = append(os.Environ(), "KRB5_CONFIG="+kdc.Config, "KRB5_CLIENT_KTNAME="+user,
			"KRB5CCNAME="+filepath.Join(t.TempDir(), "tickets"))
		s.expect(cmd, "alice@EXAMPLE.COM")
	})
}

// TestApacheServer authenticates our client to Apache ZooKeeper.
func TestApacheServer(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	kdc := kdctest.Start(t)
	java := peertest.Apache39(t)
	keytab := kdc.AddPrincipal(t, principal)
	server, err := peers.Start(t.Context(), java, peers.Config{
		Dir:   t.TempDir(),
		Extra: []string{"authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"},
		Properties: []string{
			"java.security.krb5.conf=" + kdc.Config,
			"java.security.auth.login.config=" + jaasFile(t, "Server", keytab, principal),
		},
	})
	require.NoError(t, err)
	defer server.Kill()
	ticket, err := newLogin(t, kdc, "alice").Ticket(principal)
	require.NoError(t, err)
	w, err := peertest.ConnectRaw(server.Addr, clientTimeout)
	require.NoError(t, err)
	defer w.Close()
	client := kerberos.NewClient(ticket, time.Now())
	var answer []byte
	for done := false; !done; {
		var token []byte
		token, done, err = client.Step(answer)
		require.NoError(t, err)
		body, err := w.MustCall(proto.OpSASL, &proto.TokenRecord{Token: token})
		if err != nil {
			t.Fatalf("%v; the server says:\n%s", err, server.LogTail(40))
		}
		var in proto.TokenRecord
		d := proto.NewDecoder(body)
		in.Decode(&d)
		answer = in.Token
	}
	if answer != nil {
		t.Errorf("the last answer is %x, want a null token", answer)
	}
	body, err := w.MustCall(proto.OpWhoAmI, nil)
	require.NoError(t, err)
	if !bytes.Contains(body, []byte("alice@EXAMPLE.COM")) {
		t.Errorf("whoAmI: got %q, want alice@EXAMPLE.COM; the server says:\n%s",
			body, server.LogTail(40))
	}
}
