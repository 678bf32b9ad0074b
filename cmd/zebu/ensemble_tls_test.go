//go:build unix

package main

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"zebu/internal/dev/peertest"
)

// TestEnsembleWithTLS runs real servers and the command that 'zebu ensemble --tls' prints.
func TestEnsembleWithTLS(t *testing.T) {
	l := newLayout(t, 3, 0)
	cmd := exec.Command(os.Args[0], "ensemble", "--tls", "--dir", l.dir, "--base-port", strconv.Itoa(l.base))
	cmd.Env = append(os.Environ(), programVariable+"=1")
	output := newTranscript()
	cmd.Stdout, cmd.Stderr = output, output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGINT)
		_ = cmd.Wait()
	})
	printed := strings.Fields(output.await(t, `Connect with: zebu (.*)\n`)[1])
	var status string
	peertest.Poll(t, 2*time.Minute, "three servers with TLS between them", func() bool {
		out, code := runStatus(t, printed[2:]...)
		status = strings.Join(strings.Fields(out), " ")
		return code == 0 && strings.Count(status, " true none") == 3
	}, &status)
	if out, code := run(t, append(printed, "whoami")...); code != 0 || !strings.Contains(out, "CN=client") {
		t.Errorf("%q: exit code %d: %s", printed, code, out)
	}
	if out, code := run(t, "status", l.connectString()); code == 0 {
		t.Errorf("the servers answer in plain text:\n%s", out)
	}
	if out, code := run(t, "config", "check", "--given", l.config(1)); code != 0 || strings.Contains(out, "Warnings") {
		t.Errorf("exit code %d:\n%s", code, out)
	}

	next, err := previousLayout(l.dir)
	if err != nil || !next.tls || next.base != l.base || !next.hasCerts() {
		t.Fatalf("the next run would not keep TLS, ports and certificates: %+v, %v", next, err)
	}
	if next.observers++; next.hasCerts() {
		t.Error("a new observer would get no certificate")
	}
}
