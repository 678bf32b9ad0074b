package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/exit"
	"zebu/test/harness/zoocfg"
)

// TestServer starts a server with a zoo.cfg, connects to the printed address, and stops the server.
func TestServer(t *testing.T) {
	text := "dataDir=" + t.TempDir() + "\nclientPort=0\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n"
	file := zoocfg.Write(t, t.TempDir(), text)
	ctx, cancel := context.WithCancel(t.Context())
	output, writer := io.Pipe()
	root := newRootCommand()
	root.SetArgs([]string{"server", file, "--log-level", "error"})
	root.SetOut(writer)
	done := make(chan error, 1)
	go func() {
		err := root.ExecuteContext(ctx)
		writer.CloseWithError(io.EOF)
		done <- err
	}()
	words := make([]byte, 1000)
	n, err := output.Read(words)
	if err != nil {
		t.Fatalf("the server printed nothing: %v; it ended with %v", err, <-done)
	}
	match := regexp.MustCompile(`zebu cli --server (127\.0\.0\.1:[0-9]+)\n`).FindSubmatch(words[:n])
	if match == nil {
		t.Fatalf("no address in %q", words[:n])
	}
	c, err := net.Dial("tcp", string(match[1]))
	require.NoError(t, err)
	defer c.Close()
	// A ConnectRequest for a new session, with a timeout of 10 s and an empty password.
	connect := make([]byte, 4+45)
	connect[3], connect[18], connect[19], connect[31] = 45, 0x27, 0x10, 16
	_, err = c.Write(connect)
	require.NoError(t, err)
	answer := make([]byte, 4+37)
	_, err = io.ReadFull(c, answer)
	require.NoError(t, err)
	assert.EqualValues(t, 37, answer[3])
	assert.EqualValues(t, 0x27, answer[10])
	assert.EqualValues(t, 0x10, answer[11])
	cancel()
	if err := <-done; err != nil {
		t.Errorf("stopped with %v", err)
	}
}

// TestServerThatCannotStart checks the exit codes for different errors.
func TestServerThatCannotStart(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	notADir := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(notADir, nil, 0o644))
	for name, c := range map[string]struct {
		port int
		dir  string
		code int
	}{
		"port taken":     {taken.Addr().(*net.TCPAddr).Port, t.TempDir(), exit.Port},
		"data directory": {0, notADir, exit.DataDir},
	} {
		t.Run(name, func(t *testing.T) {
			text := fmt.Sprintf("dataDir=%s\nclientPort=%d\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n", c.dir, c.port)
			file := zoocfg.Write(t, t.TempDir(), text)
			out, code := run(t, "server", file, "--log-level", "fatal")
			if code != c.code {
				t.Errorf("exit code %d, want %d:\n%s", code, c.code, out)
			}
		})
	}
}

// TestServerWithoutCertificate checks that a server does not start without TLS if TLS is configured
// but the certificate is missing.
func TestServerWithoutCertificate(t *testing.T) {
	text := "dataDir=" + t.TempDir() + "\nclientPort=0\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n" +
		"etcd.clientPort=0\netcd.certFile=/nowhere/cert.pem\netcd.keyFile=/nowhere/key.pem\n"
	file := zoocfg.Write(t, t.TempDir(), text)
	out, code := run(t, "server", file, "--log-level", "fatal")
	want := file + ":6: etcd.certFile=/nowhere/cert.pem: expected a PEM file with the server's certificate: open /nowhere/cert.pem: "
	if code != exit.Invalid || !strings.Contains(out, want) {
		t.Errorf("exit code %d: %s, not %s", code, out, want)
	}
}
