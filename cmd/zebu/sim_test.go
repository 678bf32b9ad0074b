package main

import (
	"bytes"
	"regexp"
	"strings"
	"testing"
)

func runSim(t *testing.T, args ...string) (string, error) {
	t.Helper()
	var out bytes.Buffer
	root := newRootCommand()
	root.SetArgs(append([]string{"sim"}, args...))
	root.SetOut(&out)
	root.SetErr(&out)
	err := root.Execute()
	return out.String(), err
}

// TestSimSeed checks that a seed gives the same run every time, that --noise and --faults change
// the run, and that a range of seeds passes.
func TestSimSeed(t *testing.T) {
	hash := regexp.MustCompile(`hash [0-9a-f]{16}`)
	a, err := runSim(t, "--seed", "7")
	if err != nil {
		t.Fatal(err)
	}
	b, err := runSim(t, "--seed", "7")
	if err != nil || hash.FindString(a) == "" || hash.FindString(a) != hash.FindString(b) {
		t.Errorf("%v, %s, then %s", err, a, b)
	}
	c, err := runSim(t, "--seed", "7", "--noise", "1", "--faults", "0,1", "--clients", "1")
	if err != nil || hash.FindString(c) == hash.FindString(a) {
		t.Errorf("%v, %s", err, c)
	}
	out, err := runSim(t, "--seeds", "1..2")
	if err != nil || !strings.Contains(out, "\n2 seeds, ") || !strings.HasSuffix(out, "\nAll 2 seeds passed: nothing was lost, and all clients were served at the end.\n") {
		t.Errorf("%v, %s", err, out)
	}
	if strings.Contains(a+out, "map[") {
		t.Errorf("Go's form of a map in\n%s\n%s", a, out)
	}
}

// TestProgress checks the progress on standard error: a new line every ten seconds, or on a
// terminal one line that changes.
func TestProgress(t *testing.T) {
	var log bytes.Buffer
	p := newProgress(&log)
	text := func() string { return "1 of 2" }
	p.show(text) // too early
	p.last = p.last.Add(-logInterval)
	p.show(text)
	p.clear()
	if log.String() != "1 of 2\n" {
		t.Errorf("in a log: %q", log.String())
	}
	log.Reset()
	p.every = terminalInterval
	p.last = p.last.Add(-terminalInterval)
	p.show(text)
	p.clear()
	p.clear()
	if log.String() != "\r\x1b[K1 of 2\r\x1b[K" {
		t.Errorf("on a terminal: %q", log.String())
	}
}

// TestSimInvalid checks the exit code for wrong command lines.
func TestSimInvalid(t *testing.T) {
	for _, args := range [][]string{{}, {"--seeds", "3"}, {"--seeds", "3..1"}, {"--seeds", "0..0"}, {"--seed", "1", "--faults", "a"}, {"--seed", "1", "--voters", "0"}, {"x"}} {
		if out, err := runSim(t, args...); exitCode(err) != exitInvalid {
			t.Errorf("%v: %v, %s", args, err, out)
		}
	}
}
