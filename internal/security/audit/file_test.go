package audit

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

// fileLogger returns a logger whose files have space for two lines of logDeletes.
func fileLogger(t *testing.T, path string) (*Logger, *observer.ObservedLogs) {
	t.Helper()
	core, logs := observer.New(zap.InfoLevel)
	l := New(zap.New(core))
	require.NoError(t, l.UseFile(FileOptions{Path: path, MaxSize: 200, Keep: 2}))
	t.Cleanup(l.Close)
	return l, logs
}

func logDeletes(l *Logger, from, through int) {
	for n := from; n <= through; n++ {
		l.Log(Event{Operation: Delete, Path: fmt.Sprint("/", n), Result: Success})
	}
}

var deleteLine = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} INFO ` +
	`o\.a\.z\.a\.Slf4jAuditLogger: operation=delete\tznode=/(\d)\tresult=success\n`)

// requireDeletes compares the numbers in the files, by the ends of their names.
func requireDeletes(t *testing.T, path string, want map[string]string) {
	t.Helper()
	for suffix, numbers := range want {
		text, err := os.ReadFile(path + suffix)
		if got := deleteLine.ReplaceAllString(string(text), "$1"); got != numbers {
			t.Errorf("file %q has %q (%v), want %q", suffix, got, err, numbers)
		}
	}
}

func TestRotation(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, _ := fileLogger(t, path)
	logDeletes(l, 1, 5)
	l.Close()
	l, logs := fileLogger(t, path)
	logDeletes(l, 6, 7)
	requireDeletes(t, path, map[string]string{"": "7", ".1": "56", ".2": "34", ".3": ""})
	if logs.Len() > 0 {
		t.Errorf("the server's log has %v", logs.All())
	}
}

func TestFailedRotationLosesNoLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	require.NoError(t, os.Mkdir(path+".2", 0o700))
	l, logs := fileLogger(t, path)
	logDeletes(l, 1, 6)
	if logs.Len() != 3 || logs.FilterMessageSnippet("operation=delete").Len() != 2 {
		t.Errorf("the server's log has %v, want the error and two events", logs.All())
	}
	require.NoError(t, os.Remove(path+".2"))
	logDeletes(l, 7, 7)
	requireDeletes(t, path, map[string]string{"": "7", ".1": "34", ".2": "12"})
}
