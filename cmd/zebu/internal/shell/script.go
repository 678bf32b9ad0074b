package shell

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"zebu/internal/text/textfile"
)

// runScript runs the commands from the input, one for each line, and returns the exit code of the
// last one that ran. It stops at the first error, except in [Options.Compat] mode.
func (s *shell) runScript(ctx context.Context) int {
	if s.o.Compat {
		fmt.Fprint(s.out, "Welcome to ZooKeeper!\nJLine support is disabled\n")
	}
	lines := bufio.NewReader(textfile.NewReader(s.o.In))
	for number, more := 1, true; more && !s.quit && ctx.Err() == nil; number++ {
		line, err := readLine(lines, s.dataLimit())
		if err != nil && err != io.EOF {
			return s.fail(fmt.Errorf("read commands: line %d of standard input: %w", number, err))
		}
		more = err == nil
		if !s.o.Compat && strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		err = s.runLine(ctx, strings.TrimRight(line, "\r\n"))
		if !s.o.Compat && stopsScript(err) {
			if !s.o.JSON && !s.ending.Load() {
				fmt.Fprintf(s.o.Err, "The script stopped at line %d.\n", number)
			}
			break
		}
	}
	return s.lastExitCode
}

// isScript reports whether the input has the commands.
func (s *shell) isScript() bool { return len(s.o.Command) == 0 && !s.o.Terminal }

// harmlessError is the error of a command whose goal was already reached, such as deleting a
// missing node.
type harmlessError struct{ error }

func (e *harmlessError) Unwrap() error { return e.error }

func stopsScript(err error) bool {
	return err != nil && !errors.Is(err, errExitNo) && !errors.As(err, new(*harmlessError))
}
