package localsocket

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const nameVariable = "ZEBU_TEST_SOCKET"

// TestMain lets a child process print what it gets at a socket. It has the checks of Dial only with
// the argument "dial".
func TestMain(m *testing.M) {
	name := os.Getenv(nameVariable)
	if name == "" {
		os.Exit(m.Run())
	}
	if slices.Contains(os.Args, "dial") {
		_, err := Dial(context.Background(), name, 0)
		fmt.Print(err)
		return
	}
	c, err := net.Dial("unix", name)
	if err != nil {
		panic(err)
	}
	_, _ = io.Copy(os.Stdout, c)
}

// serve opens a socket that tells each caller its name.
func serve(t *testing.T) string {
	t.Helper()
	name := "@zebu-test/" + rand.Text()
	l, err := Listen(name)
	require.NoError(t, err)
	var serving sync.WaitGroup
	serving.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			fmt.Fprint(c, Caller(ConnContext(t.Context(), c)))
			c.Close()
		}
	})
	t.Cleanup(func() { l.Close(); serving.Wait() })
	return name
}

func TestName(t *testing.T) {
	for addr, want := range map[string]string{
		"0.0.0.0:2181":            "@zebu/:2181",
		"[::]:2181":               "@zebu/:2181",
		"[::ffff:127.0.0.1]:2379": "@zebu/127.0.0.1:2379",
		"[fe80::1%eth0]:2181":     "@zebu/[fe80::1]:2181",
	} {
		assert.Equal(t, want, Name(netip.MustParseAddrPort(addr)))
	}
}

func TestDialChecksTheServersUser(t *testing.T) {
	name := serve(t)
	c, err := Dial(t.Context(), name, os.Geteuid())
	require.NoError(t, err)
	c.Close()
	_, err = Dial(t.Context(), name, os.Geteuid()+1)
	assert.ErrorContains(t, err, "but the server runs as")
}

func TestListenerChecksTheCaller(t *testing.T) {
	name := serve(t)
	for caller, c := range map[string]struct {
		process syscall.SysProcAttr
		want    string
	}{
		"same user":         {want: "unix:" + userName(os.Geteuid())},
		"other user":        {process: syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4321}}},
		"root in container": {process: syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}},
	} {
		t.Run(caller, func(t *testing.T) {
			var got strings.Builder
			cmd := exec.CommandContext(t.Context(), "/proc/self/exe")
			cmd.Env = append(os.Environ(), nameVariable+"="+name)
			cmd.SysProcAttr, cmd.Stdout = &c.process, &got
			if err := cmd.Start(); err != nil {
				t.Skipf("it needs root: %v", err)
			}
			require.NoError(t, cmd.Wait())
			assert.Equal(t, c.want, got.String())
		})
	}
}

// The server only closes the connection of another user, so Dial must say why.
func TestDialExplainsWhoMayCall(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "dial")
	cmd.Env = append(os.Environ(), nameVariable+"="+serve(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 4321}}
	var got strings.Builder
	cmd.Stdout = &got
	if err := cmd.Start(); err != nil {
		t.Skipf("it needs root: %v", err)
	}
	require.NoError(t, cmd.Wait())
	assert.Contains(t, got.String(), "only root and the server's user")
}

func TestOnlyRootAndTheServersUserMayCall(t *testing.T) {
	for caller, want := range map[int]bool{0: true, 1000: true, 1001: false} {
		assert.Equal(t, want, mayCall(caller, 1000), "user %d", caller)
	}
}
