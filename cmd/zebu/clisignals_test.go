//go:build unix

package main

import (
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"zebu/internal/dev/tooltest"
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
		if err := shell.Start(); err != nil {
			t.Fatal(err)
		}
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
			t.Errorf("after %v: exit code %d:\n%s", signal, code, errs.Text())
		}
	}
	if sessions := queryStatus(t, addr).Servers[0].Sessions; *sessions != 0 {
		t.Errorf("%d sessions are left", *sessions)
	}
}
