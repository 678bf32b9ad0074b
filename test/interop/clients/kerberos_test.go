package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/security/kerberos"
	"zebu/proto"
	"zebu/test/harness/kdctest"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// The principals of the server, of another service and of the clients.
const (
	serverPrincipal = "zookeeper/localhost"
	otherPrincipal  = "backup/localhost"
	clientPrincipal = "hbase/h1"
)

// realm is a KDC with the keytabs of its principals.
type realm struct {
	*kdctest.KDC
	keytabs map[string]string
	jaas    string // file with the sections Server and Client
}

func startRealm(t *testing.T) *realm {
	t.Helper()
	r := &realm{kdctest.Start(t), map[string]string{}, filepath.Join(t.TempDir(), "jaas.conf")}
	for _, name := range []string{serverPrincipal, otherPrincipal, clientPrincipal} {
		r.keytabs[name] = r.AddPrincipal(t, name)
	}
	var text []byte
	for section, name := range map[string]string{"Server": serverPrincipal, "Client": clientPrincipal} {
		text = fmt.Appendf(text, `%s { com.sun.security.auth.module.Krb5LoginModule required
			useKeyTab=true storeKey=true keyTab=%q principal="%s@%s"; };
			`, section, r.keytabs[name], name, kdctest.Realm)
	}
	require.NoError(t, os.WriteFile(r.jaas, text, 0o600))
	return r
}

// javaProperties returns the properties for a server or a client.
func (r *realm) javaProperties() []string {
	return []string{"java.security.krb5.conf=" + r.Config, "java.security.auth.login.config=" + r.jaas}
}

func (r *realm) startServer(t *testing.T, m peers.Factory, lines ...string) *peers.Server {
	t.Helper()
	return peertest.StartServer(t, m, peers.Config{
		Dir:        t.TempDir(),
		Properties: r.javaProperties(),
		Extra: append(lines, "maxSessionTimeout=60000",
			"authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"),
	})
}

func (r *realm) startJava(t *testing.T) steps {
	t.Helper()
	d := steps{t, javaDriver().start(t)}
	for _, p := range append(r.javaProperties(), "zookeeper.server.principal="+serverPrincipal) {
		d.expect("property "+strings.Replace(p, "=", " ", 1), "ok")
	}
	return d
}

func (r *realm) startKazoo(t *testing.T) steps {
	t.Helper()
	if exec.Command(peertest.DebianPython, "-c", "import kazoo, kerberos, puresasl").Run() != nil {
		peertest.RequirePeer(t, &peers.Missing{
			What: "kazoo with Kerberos",
			Why:  "Debian packages python3-kazoo, python3-kerberos and python3-pure-sasl",
		})
	}
	return r.startWithMIT(t, exec.Command(peertest.DebianPython, "driver.py"))
}

func (r *realm) startC(t *testing.T) steps {
	t.Helper()
	if found, _ := filepath.Glob("/usr/lib/*/sasl2/libgssapiv2.so"); len(found) == 0 {
		peertest.RequirePeer(t, &peers.Missing{
			What: "Cyrus SASL with Kerberos",
			Why:  "Debian package libsasl2-modules-gssapi-mit",
		})
	}
	return r.startWithMIT(t, secureCCommand(t))
}

// startWithMIT starts a driver that uses the library of MIT Kerberos.
func (r *realm) startWithMIT(t *testing.T, cmd *exec.Cmd) steps {
	t.Helper()
	cmd.Env = append(os.Environ(), "KRB5_CONFIG="+r.Config, "KRB5CCNAME=MEMORY:",
		"KRB5_CLIENT_KTNAME="+r.keytabs[clientPrincipal])
	d := steps{t, peertest.StartProcess(t, cmd)}
	d.expect("kerberos zookeeper", "ok")
	return d
}

// newClient returns the client's side of an exchange, with a ticket for a service. The client's
// clock is wrong by skew.
func (r *realm) newClient(t *testing.T, service string, skew time.Duration) *kerberos.Client {
	t.Helper()
	name, err := kerberos.ParsePrincipal(clientPrincipal, kdctest.Realm)
	require.NoError(t, err)
	profile, err := kerberos.ReadProfile(r.Config)
	require.NoError(t, err)
	login, err := kerberos.NewLogin(profile, r.keytabs[clientPrincipal], name)
	require.NoError(t, err)
	defer login.Close()
	ticket, err := login.Ticket(service)
	require.NoError(t, err)
	return kerberos.NewClient(ticket, time.Now().Add(skew))
}

// byName returns the address of a server with the host of its principal.
func byName(s *peers.Server) string { return strings.Replace(s.Addr, "127.0.0.1", "localhost", 1) }

// TestKerberosClients expects the same identities and the same refusals from both servers.
func TestKerberosClients(t *testing.T) {
	t.Parallel()
	onEach(t, bothServers(t), func(t *testing.T, m peers.Factory) {
		r := startRealm(t)
		const fullName = clientPrincipal + "@" + kdctest.Realm
		servers := map[string]*peers.Server{
			fullName: r.startServer(t, m),
			"hbase": r.startServer(t, m,
				"kerberos.removeHostFromPrincipal=true", "kerberos.removeRealmFromPrincipal=true"),
		}
		for name, start := range map[string]func(*testing.T) steps{
			"java":   r.startJava,
			"python": r.startKazoo,
			"c":      r.startC,
		} {
			t.Run(name, func(t *testing.T) {
				d := start(t)
				for id, s := range servers {
					session := fmt.Sprint(s.PID())
					d.connect(session, byName(s))
					d.expect("create "+session+" /"+name+" 01 31:auth: 0", "path=")
					d.expect("getacl "+session+" /"+name, "acl=31:sasl:"+id+" ")
				}
			})
		}
		sendTickets(t, r, servers[fullName])
	})
}

// sendTickets checks which first tokens a server accepts.
func sendTickets(t *testing.T, r *realm, s *peers.Server) {
	token := func(service string, skew time.Duration) []byte {
		b, _, err := r.newClient(t, service, skew).Step(nil)
		require.NoError(t, err)
		return b
	}
	expect := func(what string, token []byte, want proto.ErrCode) {
		reply, err := rawSession(t, s).Call(proto.OpSASL, &proto.TokenRecord{Token: token})
		if err != nil || reply.Err != want {
			t.Errorf("%s: %v %v, want %v", what, reply.Err, err, want)
		}
	}
	first := token(serverPrincipal, 0)
	expect("a valid token", first, proto.OK)
	expect("the same token again", first, proto.ErrAuthFailed)
	expect("a clock that is 6 minutes behind", token(serverPrincipal, -6*time.Minute), proto.ErrAuthFailed)
	expect("a ticket for another service", token(otherPrincipal, 0), proto.ErrAuthFailed)
	r.ChangeKey(t, serverPrincipal, r.keytabs[serverPrincipal])
	expect("a ticket for the server's new key", token(serverPrincipal, 0), proto.OK)
}
