package shell

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
)

func TestScriptStopsAtItsFirstError(t *testing.T) {
	o := startWithTree(t)
	for lines, code := range map[string]int{
		"export /app " + t.TempDir() + "/none/app.json": ExitFailed,
		"get /none":                 ExitNoNode,
		"create /none/x":            ExitNoNode,
		"delquota /app":             ExitNoNode,
		"diff /app /none":           ExitNoNode,
		"cd /none":                  ExitNoNode,
		"delete /app":               ExitConflict,
		"set -v 7 /app x":           ExitConflict,
		"lss /":                     ExitUnknown,
		"set /app 'half\nthe rest'": ExitUsage,
		`set /app "it's`:            ExitUsage,
		"set -f - /app":             ExitUsage,
	} {
		got := run(t, o, "sync /\n"+lines+"\ndeleteall /app\n")
		assert.Equal(t, code, got.code, lines)
		assert.Contains(t, got.err, "The script stopped at line 2.\n", lines)
		assert.Equal(t, "root\n", run(t, o, "get /app").out, lines)
	}
}

func TestScriptContinuesAfterHarmlessResults(t *testing.T) {
	o := startWithTree(t)
	for lines, code := range map[string]int{
		"create /app":         ExitConflict,
		"create -p /app/a":    ExitConflict,
		"create /app\nredo 0": ExitConflict,
		"delete /none":        ExitNoNode,
		"deleteall /none":     ExitNoNode,
		"rm -r /none":         ExitNoNode,
		"rmr /none":           ExitNoNode,
		"diff /app/a /app/b":  ExitNo,
		"find -name none":     ExitNo,
		"grep none /app\n ":   ExitNo,
		" # it's a 'comment":  0,
	} {
		assert.Equal(t, code, run(t, o, lines).code, "as the last command: %s", lines)
		got := run(t, o, lines+"\nget /app")
		assert.Zero(t, got.code, lines)
		assert.Regexp(t, "root\n$", got.out, lines)
	}
}

func TestZkCliScriptContinuesAfterErrors(t *testing.T) {
	o := startWithTree(t)
	o.Compat = true
	got := run(t, o, "set /app 'half\ncd /app\ncd none\nrm b\nget /app\nget /app/b")
	assert.Zero(t, got.code)
	assert.Contains(t, got.out, "root\ntwo words\n")
	assert.Contains(t, got.err, "no closing quote")
}

func TestScriptDoesNotRunATruncatedLine(t *testing.T) {
	o := startWithTree(t)
	broken := o
	broken.Out, broken.Err = io.Discard, io.Discard
	broken.In = io.MultiReader(strings.NewReader("sync /\ndeleteall /app"),
		iotest.ErrReader(errors.New("broken")))
	assert.Equal(t, ExitFailed, Run(t.Context(), broken))
	assert.Equal(t, "root\n", run(t, o, "get /app").out)
}

// A script of zkCli continues after errors, but not after a signal.
func TestCancelledScriptRunsNoMoreLines(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out strings.Builder
	o := startWithTree(t)
	o.Compat, o.In, o.Out = true, strings.NewReader("get /none\nversion\n"), &out
	o.Err = onWrite(cancel)
	Run(ctx, o)
	assert.NotContains(t, out.String(), "version")
}
