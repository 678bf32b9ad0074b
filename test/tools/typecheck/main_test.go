package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheck(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":     "module m\ngo 1.26\n",
		"m.go":       "package m\n",
		"m_linux.go": "package m\nfunc onlyLinux() {}\n",
		"m_test.go":  "package m\nfunc helper() { onlyLinux() }\n",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	c := newChecker(dir)
	if problems, err := c.check("linux"); len(problems) > 0 || err != nil {
		t.Errorf("linux: %q, %v, want no problem", problems, err)
	}
	const want = "undefined: onlyLinux"
	problems, err := c.check("darwin")
	if len(problems) != 1 || !strings.HasSuffix(problems[0], want) {
		t.Errorf("darwin: %q, %v, want only %q", problems, err, want)
	}
}
