package backups

import (
	"fmt"
	"io"
	"sync"

	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

// Output prints the results, warnings and progress of a command. Only a terminal gets the progress.
type Output struct {
	mu       sync.Mutex // an upload prints beside its job
	out, err io.Writer
	line     *ui.Progress
	json     bool
}

// NewOutput returns an Output for standard output and standard error.
func NewOutput(stdout ui.Results, stderr io.Writer) *Output {
	return &Output{
		out:  stdout.W,
		err:  terminal.Writer(stderr),
		line: ui.NewTerminalProgress(stderr),
		json: stdout.JSON,
	}
}

// Close removes the progress line.
func (o *Output) Close() { o.line.Clear() }

// printf prints a result for people. It does nothing if the output is JSON.
func (o *Output) printf(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.line.Clear()
	if !o.json {
		fmt.Fprintf(o.out, format, args...)
	}
}

// printJSON prints a result for scripts. It does nothing if the output is text.
func (o *Output) printJSON(v any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.line.Clear()
	if o.json {
		_ = ui.JSONLines(o.out).Encode(v) // as in printf, the work goes on
	}
}

func (o *Output) warn(err error) { o.warnf("%v", err) }

func (o *Output) warnf(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.line.Clear()
	fmt.Fprintf(o.err, "warning: "+format+"\n", args...)
}

func (o *Output) progress(step string, done, total int64) {
	o.line.Show(func() string {
		if total == 0 {
			return fmt.Sprintf("%s: %s", step, ui.Bytes(done))
		}
		return fmt.Sprintf("%s: %d%% of %s", step, min(100, 100*done/total), ui.Bytes(total))
	})
}
