package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

const loginConfig = "java.security.auth.login.config="

// jaasProperty writes a JAAS file with one section, and returns the property that names it.
func jaasProperty(t *testing.T, section, module, options string) string {
	file := filepath.Join(t.TempDir(), "jaas.conf")
	text := fmt.Appendf(nil, "%s { %s required %s; };", section, module, options)
	require.NoError(t, os.WriteFile(file, text, 0o600))
	return loginConfig + file
}

// runWithProperties runs a command of zebu, and returns its output and its exit code.
func runWithProperties(t *testing.T, line string, properties ...string) string {
	cmd := exec.CommandContext(t.Context(), peertest.Zebu(t).Binary, strings.Fields(line)...)
	cmd.Env = append(os.Environ(), "CLIENT_JVMFLAGS=-D"+strings.Join(properties, " -D"))
	out, _ := cmd.CombinedOutput()
	return fmt.Sprintf("%sexit %d", out, cmd.ProcessState.ExitCode())
}

func TestCommandsWithPassword(t *testing.T) {
	level.NeedLong(t)
	const module = "org.apache.zookeeper.server.auth.DigestLoginModule"
	login := jaasProperty(t, "Client", module, `username="kafka" password="${word}"`)
	old, err := peers.OldApache(t.Context(), "3.4.14")
	peertest.RequirePeer(t, err)
	for _, f := range []peers.Factory{peertest.Zebu(t), peertest.Apache39(t), old} {
		t.Run(f.Name(), func(t *testing.T) {
			s := peertest.StartServer(t, f, peers.Config{
				Dir:        t.TempDir(),
				Properties: []string{jaasProperty(t, "Server", module, `user_kafka="right"`)},
				Extra: []string{
					"fips-mode=false", "sessionRequireClientSASLAuth=true",
					"authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
				},
			})
			for _, c := range [][3]string{
				{"cli -server @ create /a x sasl:kafka:cdrwa", "word=right", "exit 0"},
				{"copy zk://@/a zk://@/b", "word=right", "exit 0"},
				{"cli -server @ get /b", "word=right", "^x\nexit 0"},
				{"doctor --server @", "word=right", "Nodes examined: [56]"},
				{"cli -server @ get /a", "word=wrong", "(?s)SASL authentication failed.*exit 5"},
				{"cli -zkcli -server @ get /a", "word=wrong", "(?s)AuthFailed.*exit 1"},
				{"cli -server @ get /a", "zookeeper.sasl.client=false", "exit 5"},
			} {
				line := strings.ReplaceAll(c[0], "@", s.Addr)
				assert.Regexp(t, c[2], runWithProperties(t, line, login, c[1]), c)
			}
		})
	}
}

func TestShellWithKerberos(t *testing.T) {
	level.NeedLong(t)
	r, cache := startRealm(t), filepath.Join(t.TempDir(), "tickets")
	kinit := exec.Command(peertest.Program(t, "kinit", "krb5-user"),
		"-c", cache, "-kt", r.keytabs[clientPrincipal], clientPrincipal)
	kinit.Env = append(os.Environ(), "KRB5_CONFIG="+r.Config)
	require.NoError(t, kinit.Run())
	withCache := func(file string) string {
		options := fmt.Sprintf("useTicketCache=true ticketCache=%q", file)
		return jaasProperty(t, "Client", "Krb5LoginModule", options)
	}
	for _, f := range peertest.BothFactories(t) {
		line := "cli -server " + r.startServer(t, f).Addr + " whoami"
		for property, want := range map[string]string{
			loginConfig + r.jaas:                           "sasl: hbase",
			withCache(cache):                               "sasl: hbase",
			withCache(os.DevNull):                          "malformed",
			withCache(cache + ".none"):                     "continuing without SASL",
			"zookeeper.server.principal=" + otherPrincipal: "exit 5",
		} {
			out := runWithProperties(t, line, append(r.javaProperties(), property)...)
			assert.Contains(t, out, want, f.Name())
		}
	}
}
