//go:build unix

package main

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/tooltest"
)

func TestShellLeavesNoSession(t *testing.T) {
	const lines = "clientPortAddress=127.0.0.1\nclientPort=0\nadmin.enableServer=false\n4lw.commands.whitelist=*\n"
	addr := startServer(t, 1, lines).Await(t, `--server (\S+)\n`)[1]
	for range 10 {
		run(t, "cli", "-server", addr, "help")
		run(t, "cli", "-server", addr, "nosuch")
	}
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGPIPE} {
		shell, errs := exec.CommandContext(t.Context(), os.Args[0], "cli", "-server", addr), tooltest.NewTranscript()
		shell.Env, shell.Stderr = append(os.Environ(), programVariable+"=1"), errs
		in, _ := shell.StdinPipe()
		out, _ := shell.StdoutPipe()
		require.NoError(t, shell.Start())
		_, _ = io.WriteString(in, "create -e /held\n")
		errs.Await(t, "Created /held")
		if signal == syscall.SIGPIPE {
			out.Close()
			_, _ = io.WriteString(in, "ls /\n")
		} else if err := shell.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		_ = shell.Wait()
		if code := shell.ProcessState.ExitCode(); code != 128+int(signal) || strings.Count(errs.Text(), "\n") != 1 {
			t.Errorf("after %v: exit code %d, want %d and one line:\n%s",
				signal, code, 128+int(signal), errs.Text())
		}
	}
	sessions := queryStatus(t, addr).Servers[0].Sessions
	assert.Zero(t, *sessions, "sessions are left")
}
