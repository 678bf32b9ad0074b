package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"zebu/internal/sys/terminal"
)

// backupOutput prints the results, warnings and progress of backup and restore. Only a terminal
// gets the progress.
type backupOutput struct {
	out, err io.Writer
	line     *progress
}

func newBackupOutput(cmd *cobra.Command) *backupOutput {
	stderr, line := cmd.ErrOrStderr(), io.Discard
	if terminal.Is(stderr) {
		line = stderr
	}
	return &backupOutput{terminal.Writer(cmd.OutOrStdout()), terminal.Writer(stderr), newProgress(line)}
}

func (o *backupOutput) printf(format string, args ...any) {
	o.line.clear()
	fmt.Fprintf(o.out, format, args...)
}

func (o *backupOutput) warnf(format string, args ...any) {
	o.line.clear()
	fmt.Fprintf(o.err, "warning: "+format+"\n", args...)
}

func (o *backupOutput) progress(step string, done, total int64) {
	o.line.show(func() string {
		if total == 0 {
			return fmt.Sprintf("%s: %s", step, bytesText(done))
		}
		return fmt.Sprintf("%s: %d%% of %s", step, min(100, 100*done/total), bytesText(total))
	})
}
