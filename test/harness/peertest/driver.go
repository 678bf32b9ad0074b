package peertest

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// Driver runs the steps of a test with one client library. Steps and results are lines of text.
type Driver interface {
	// Do runs one step and returns its result.
	Do(line string) (string, error)
	// Close ends the driver.
	Close()
}

// driverProcess is a driver in its own process. It reads steps from its standard input and writes
// results to its standard output.
type driverProcess struct {
	cmd   *exec.Cmd
	in    io.WriteCloser
	lines chan string
	log   string
	limit time.Duration // for one step
}

// StepTimeout limits one step. The longest step waits for a session to expire.
const StepTimeout = 40 * time.Second

// StartProcess starts a driver in its own process and ends it with the test.
func StartProcess(t *testing.T, cmd *exec.Cmd) Driver {
	t.Helper()
	return StartSlowProcess(t, StepTimeout, cmd)
}

// StartSlowProcess is [StartProcess] with another timeout for each step.
func StartSlowProcess(t *testing.T, limit time.Duration, cmd *exec.Cmd) Driver {
	t.Helper()
	p := &driverProcess{
		limit: limit,
		cmd:   cmd,
		lines: make(chan string, 1),
		log:   filepath.Join(t.TempDir(), "driver.log"),
	}
	log, err := os.Create(p.log)
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = log
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if p.in, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(p.lines)
		defer log.Close()
		for s := bufio.NewScanner(out); s.Scan(); {
			p.lines <- s.Text()
		}
	}()
	t.Cleanup(func() {
		p.Close()
		if b, err := os.ReadFile(p.log); t.Failed() && err == nil && len(b) > 0 {
			t.Logf("output of the driver:\n%s", b[max(0, len(b)-3000):])
		}
	})
	return p
}

// Do implements [Driver].
func (p *driverProcess) Do(line string) (string, error) {
	if _, err := io.WriteString(p.in, line+"\n"); err != nil {
		return "", err
	}
	select {
	case out, ok := <-p.lines:
		if !ok {
			return "", fmt.Errorf("the driver has ended")
		}
		return out, nil
	case <-time.After(p.limit):
		return "", fmt.Errorf("no answer within %v", p.limit)
	}
}

// Close implements [Driver].
func (p *driverProcess) Close() {
	p.in.Close()
	timer := time.AfterFunc(5*time.Second, func() { _ = p.cmd.Process.Kill() })
	defer timer.Stop()
	for range p.lines {
	}
	_ = p.cmd.Wait() // the exit status does not matter, only the results do
}
