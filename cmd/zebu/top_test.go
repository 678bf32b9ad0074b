package main

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"

	"zebu/test/harness/tooltest"
)

// topProcess is 'zebu top' on a pseudo-terminal.
type topProcess struct {
	*tooltest.Transcript
	cmd      *exec.Cmd
	keyboard io.Writer
}

func startTopOnTerminal(t *testing.T, args ...string) *topProcess {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], append([]string{"top"}, args...)...)
	cmd.Env = append(os.Environ(), programVariable+"=1", "TERM=xterm-256color", "LC_ALL=C.UTF-8")
	f, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 24, Cols: 80})
	if errors.Is(err, pty.ErrUnsupported) {
		t.Skip("LEFT OUT: this system has no pseudo-terminals")
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	p := &topProcess{tooltest.NewTranscript(), cmd, f}
	go io.Copy(p.Transcript, f)
	return p
}

func (p *topProcess) press(key string) { io.WriteString(p.keyboard, key) }

func (p *topProcess) quit(t *testing.T) {
	t.Helper()
	p.press("q")
	assert.NoError(t, p.cmd.Wait())
}

func TestTopOnTerminal(t *testing.T) {
	addr := tooltest.FakeServer(t, tooltest.Full(tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x1")))
	color := regexp.MustCompile(`\x1b\[([349][0-7]m|[34]8[;:])`)
	for _, noColor := range []string{"", "1"} {
		t.Setenv("NO_COLOR", noColor)
		p := startTopOnTerminal(t, addr)
		text := p.Await(t, "(?s).*leader")[0]
		assert.Equal(t, noColor == "", color.MatchString(text), "NO_COLOR=%s: %q", noColor, text)
		p.quit(t)
	}
}

func TestTopEscapesJSONOnTerminal(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		// This is both a roster and a report.
		io.WriteString(w, `{"members": [{}], "now": {"flows": [
			{"api": "etcd", "name": "a\u009bz", "requests": 9, "evidence": 9}]}}`)
	}))
	defer server.Close()
	p := startTopOnTerminal(t, server.URL, "-o", "json")
	assert.Contains(t, p.Await(t, `"path": "a.*z"`)[0], `a\u009bz`)
	assert.NoError(t, p.cmd.Wait())
}

func TestTopUsage(t *testing.T) {
	for flag, want := range map[string]string{
		"--interval=1s": "not a terminal",
		"--interval=0":  "at least",
		"--auth=x":      "SCHEME:",
		"--sort=size":   "expected load",
		"--limit=0":     "at least 1",
		"--since=--1s":  "or a duration",
		"--output=yaml": "json",
		"--once":        "no server returned traffic data",
	} {
		root := newRootCommand()
		root.SetArgs([]string{"top", tooltest.UnusedAddr(t), flag})
		root.SetOut(io.Discard)
		assert.ErrorContains(t, root.Execute(), want, flag)
	}
}
