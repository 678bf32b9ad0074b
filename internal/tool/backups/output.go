package backups

import (
	"fmt"
	"io"

	"zebu/internal/sys/terminal"
	"zebu/internal/tool/ui"
)

// Output prints the results, warnings and progress of a command. Only a terminal gets the progress.
type Output struct {
	out, err io.Writer
	line     *ui.Progress
}

// NewOutput returns an Output for standard output and standard error.
func NewOutput(stdout, stderr io.Writer) *Output {
	return &Output{terminal.Writer(stdout), terminal.Writer(stderr), ui.NewTerminalProgress(stderr)}
}

// Close removes the progress line.
func (o *Output) Close() { o.line.Clear() }

func (o *Output) printf(format string, args ...any) {
	o.line.Clear()
	fmt.Fprintf(o.out, format, args...)
}

func (o *Output) warnf(format string, args ...any) {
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
