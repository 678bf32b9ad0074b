//go:build unix

package sock

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

const reserveTest = "SOCK_TEST_RESERVE"

// TestMain runs the tests. In a child process of TestReserveDescriptors, it runs the server
// instead.
func TestMain(m *testing.M) {
	if os.Getenv(reserveTest) == "" {
		os.Exit(m.Run())
	}
	if err := serveWithReserve(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// serveWithReserve sends a greeting to all accepted clients, and opens files on request.
func serveWithReserve() error {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(ln.Addr())
	go func() {
		l := ReserveDescriptors(ln, zap.NewExample())
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte("!"))
		}
	}()
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
		return err
	}
	for range minReserve - 1 {
		if _, err := os.Open(os.Args[0]); err != nil {
			return err
		}
	}
	fmt.Println("opened")
	return nil
}

// TestReserveDescriptors opens connections to a server with a limit of 128 file descriptors, until
// the server refuses one. The server must still be able to open files, and must log the problem
// once.
func TestReserveDescriptors(t *testing.T) {
	cmd := exec.Command("sh", "-c", `ulimit -n 128 && exec "$0"`, os.Args[0])
	cmd.Env = append(os.Environ(), reserveTest+"=1")
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	lines := bufio.NewReader(out)
	addr, err := lines.ReadString('\n')
	require.NoError(t, err)
	accepted, refused := 0, 0
	for refused < 10 && accepted < 200 {
		c, err := net.Dial("tcp", strings.TrimSpace(addr))
		require.NoError(t, err)
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		switch n, err := c.Read(make([]byte, 1)); {
		case n == 1:
			accepted++
		case errors.Is(err, os.ErrDeadlineExceeded):
			t.Fatalf("the connection was neither served nor closed: %v", err)
		default:
			refused++
		}
	}
	assert.GreaterOrEqual(t, accepted, 50)
	assert.LessOrEqual(t, accepted, 128-minReserve)
	_, err = io.WriteString(in, "\n")
	require.NoError(t, err)
	said, err := io.ReadAll(lines)
	err = errors.Join(err, cmd.Wait())
	assert.NoError(t, err, string(said))
	assert.Regexp(t, `opened\n$`, string(said))
	if n := strings.Count(string(said), "refusing new connections"); n != 1 {
		t.Errorf("%d log lines tell of refused connections, want 1:\n%s", n, said)
	}
}
