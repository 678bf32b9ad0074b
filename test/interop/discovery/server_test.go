package discovery

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// limit is the longest wait for another program.
const limit = time.Minute

func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }

// zebu is a running server with discovery.
type zebu struct {
	*peers.Server
	dns, http int // ports
}

// settings returns the lines for zoo.cfg that enable discovery on free ports.
func (z *zebu) settings(t *testing.T) []string {
	t.Helper()
	z.dns, z.http = peertest.FreePort(t), peertest.FreePort(t)
	return []string{
		fmt.Sprintf("discovery.dnsPort=%d", z.dns), fmt.Sprintf("discovery.httpPort=%d", z.http),
		"discovery.from.1=curator:/services", "discovery.from.2=dubbo:/dubbo",
	}
}

func start(t *testing.T) *zebu {
	t.Helper()
	z := &zebu{}
	config := peers.Config{Dir: t.TempDir(), Extra: z.settings(t)}
	z.Server = peertest.StartServer(t, peertest.Zebu(t), config)
	return z
}

func (z *zebu) consul(t *testing.T) *api.Client {
	t.Helper()
	c, err := api.NewClient(&api.Config{Address: fmt.Sprintf("127.0.0.1:%d", z.http)})
	require.NoError(t, err)
	return c
}

// registry returns a registry that lasts until the end of the test.
func (z *zebu) registry(t *testing.T, base string, layout recipes.RegistryLayout) *recipes.Registry {
	t.Helper()
	c, err := recipes.Connect([]string{z.Addr}, recipes.Options{})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return recipes.NewRegistry(c, base, layout)
}

func register(t *testing.T, r *recipes.Registry, i recipes.Instance) *recipes.Registration {
	t.Helper()
	g, err := r.Register(t.Context(), i, recipes.Health{})
	require.NoError(t, err)
	return g
}

// run starts a program that runs until the end of the test.
func run(t *testing.T, program string, args ...string) {
	t.Helper()
	var log strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("output of %s:\n%s", program, log.String())
		}
	})
}

// hostPort returns the address and the port of a listener on this machine.
func hostPort(t *testing.T, addr net.Addr) (string, int) {
	t.Helper()
	a, ok := addr.(*net.TCPAddr)
	require.True(t, ok, "%v", addr)
	return a.IP.String(), a.Port
}
