package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"

	"github.com/reeflective/readline"
	"github.com/reeflective/readline/inputrc"

	"zebu/internal/sys/interrupt"
	"zebu/internal/text/terminal"
)

// editor reads lines from the terminal.
//
// The readline library draws only from the goroutine that reads. Text that other goroutines print
// while a line is being edited is therefore queued. The library prints it when it receives
// printKey, to which printQueued is bound.
type editor struct {
	rl          *readline.Shell
	out         *output
	readingLine atomic.Bool
	queued      chan string
}

// printKey is an escape sequence that no keyboard sends.
const printKey = "\x1b[9917~"

// maxQueuedTexts is the capacity of the queue. If it is full, text is printed over the line being
// edited.
const maxQueuedTexts = 1024

func newEditor(s *shell) *editor {
	e := &editor{
		rl:     readline.NewShell(inputrc.WithApp("zebu")),
		out:    s.out,
		queued: make(chan string, maxQueuedTexts),
	}
	// The library can ask the terminal for the position of the cursor. Not every terminal answers,
	// and the library would take input that was typed early for the answer.
	_ = e.rl.Config.Set("cursor-position-probe", false)
	_ = e.rl.Config.Set("completion-ignore-case", true)
	e.rl.Prompt.Primary(s.prompt)
	e.rl.Completer = s.complete
	e.rl.History.Add("commands", newHistory(s.o.History))
	e.rl.Keymap.Register(map[string]func(){
		"zebu-print":     e.printQueued,
		"zebu-interrupt": e.interrupt,
	})
	// The first Tab inserts the common prefix of all candidates and lists them. Further Tabs select
	// one.
	_ = e.rl.Config.Set("menu-complete-display-prefix", true)
	for keymap, binds := range e.rl.Config.Binds {
		_ = e.rl.Config.Bind(keymap, printKey, "zebu-print", false)
		_ = e.rl.Config.Bind(keymap, "\x03", "zebu-interrupt", false)
		if binds["\t"].Action == "complete" {
			_ = e.rl.Config.Bind(keymap, "\t", "menu-complete", false)
		}
	}
	// The library calls SyntaxHighlighter whenever it draws, from the goroutine that reads.
	e.rl.SyntaxHighlighter = func(line []rune) string {
		if len(e.queued) > 0 {
			e.rl.Keys.Feed(false, []rune(printKey)...)
		}
		return string(line)
	}
	s.out.redirect(e.print)
	return e
}

// print queues text if a line is being edited. Otherwise, or if the queue is full, it returns
// false, and [output] writes the text directly.
func (e *editor) print(text string) bool {
	if !e.readingLine.Load() {
		return false
	}
	select {
	case e.queued <- string(terminal.Printable([]byte(text))):
		e.rl.Keys.RequestRefresh()
		return true
	default:
		return false
	}
}

// printQueued prints the queued text above the line being edited. It also redraws the prompt, which
// shows the state of the session.
func (e *editor) printQueued() {
	text := e.drain()
	if text == "" {
		return
	}
	// If the terminal is gone, the next read fails.
	_, _ = e.rl.PrintTransientf("%s", strings.TrimSuffix(text, "\n"))
}

// interrupt handles Ctrl-C: it discards the line. The library's own command for Ctrl-C also reads
// the next key. If there is one, it loses both.
func (e *editor) interrupt() {
	fmt.Fprint(os.Stdout, "^C")
	e.rl.Display.AcceptLine()
	e.rl.History.Accept(false, false, readline.ErrInterrupt)
}

func (e *editor) drain() string {
	var b strings.Builder
	for {
		select {
		case text := <-e.queued:
			b.WriteString(text)
		default:
			return b.String()
		}
	}
}

// nextLine reads one line. It returns io.EOF at the end of the input, and an empty line after
// Ctrl-C.
func (e *editor) nextLine() (string, error) {
	e.readingLine.Store(true)
	line, err := e.readLine()
	e.readingLine.Store(false)
	if text := e.drain(); text != "" {
		fmt.Fprint(e.out, text)
	}
	if errors.Is(err, readline.ErrInterrupt) {
		return "", nil
	}
	return line, err
}

// prompt returns the same prompt as zkCli, and adds the current node.
func (s *shell) prompt() string {
	state := "CLOSED"
	if c := s.client(); c != nil {
		state = c.State().String()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	dir := ""
	if s.dir != "" {
		dir = " " + terminal.Line(s.dir)
	}
	return fmt.Sprintf("[zk: %s(%s) %d%s] ", s.host, state, len(s.history), dir)
}

// runInteractive runs an interactive session.
func (s *shell) runInteractive(ctx context.Context) int {
	if s.o.Compat {
		fmt.Fprintln(s.out, "Welcome to ZooKeeper!")
	}
	fmt.Fprintln(s.out,
		"Enter help to list the commands. Tab completes commands and paths, Ctrl-R searches the "+
			"history, Ctrl-D exits.")
	e := newEditor(s)
	for !s.quit && ctx.Err() == nil {
		line, err := e.nextLine()
		if err != nil {
			if !errors.Is(err, io.EOF) {
				return s.fail(fmt.Errorf("read the terminal: %w", err))
			}
			fmt.Fprintln(s.out)
			break
		}
		running, stop := interrupt.Context(ctx, interrupt.CtrlC)
		_ = s.runLine(running, strings.TrimSpace(line)) // it has printed the error
		stop()
	}
	return 0
}

// withoutSlash removes the slash that completion leaves at the end of a path. It does not change
// data, nor the path of create, where the slash has a meaning: `create -s /a/` creates a node whose
// name is only a number.
func withoutSlash(cmd *command, args []string) []string {
	if cmd.name == "create" {
		return args
	}
	for i := range args {
		if len(args[i]) > 1 && cmd.isPath(i) {
			args[i] = strings.TrimSuffix(args[i], "/")
		}
	}
	return args
}
