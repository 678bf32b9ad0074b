package localensemble

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/conf/superpassword"
	"zebu/internal/client"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/interrupt"
	"zebu/internal/text/ui"
)

const (
	pollInterval = 200 * time.Millisecond
	pollTimeout  = time.Second
	stopTimeout  = 10 * time.Second
)

// errAllEnded is returned when all servers have ended and no command can start one again.
var errAllEnded = errors.New("all servers have stopped")

// ensemble runs the servers of a layout as child processes. Only the goroutine of run uses it.
type ensemble struct {
	layout *layout
	// command returns the command that runs a server in the foreground.
	command func(config string) *exec.Cmd
	out     io.Writer
	dial    client.DialFunc

	// stopTimeout is how long a server may take to stop before it is killed.
	stopTimeout time.Duration

	members     []*member
	exits       chan processExit
	pollResults chan pollResult
	polls       sync.WaitGroup
}

// pollResult is the result of polling a process.
type pollResult struct {
	process *process
	state   observedState
}

func newEnsemble(l *layout, command func(config string) *exec.Cmd, out io.Writer) *ensemble {
	e := &ensemble{
		layout:      l,
		command:     command,
		out:         out,
		stopTimeout: stopTimeout,
		exits:       make(chan processExit, l.size()),
		pollResults: make(chan pollResult),
	}
	for id := 1; id <= l.size(); id++ {
		e.members = append(e.members, &member{
			id:      id,
			address: l.address(id),
			config:  l.config(id),
			log:     l.log(id),
		})
	}
	return e
}

// run starts all servers, executes the commands in lines, and stops all servers when ctx ends or
// "quit" is read. It returns an error if a server cannot be started, or if all servers have ended
// and no command can start one again.
func (e *ensemble) run(ctx context.Context, lines <-chan string) error {
	var err error
	if e.dial, err = e.layout.dialer(); err != nil {
		return err
	}
	defer e.stopAll()
	for _, m := range e.members {
		if err := m.start(e.command(m.config), e.exits); err != nil {
			return err
		}
	}
	e.printHelp()
	defer e.polls.Wait()
	polling, cancel := context.WithCancel(ctx)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case line, more := <-lines:
			if !more {
				lines = nil
			} else if e.runCommand(ctx, line) {
				return nil
			}
		case x := <-e.exits:
			e.handleExit(x)
		case <-tick.C:
			e.pollMembers(polling)
		case found := <-e.pollResults:
			e.printChange(found)
		}
		if e.running() == 0 && (lines == nil || e.allFailed()) && len(e.exits) == 0 {
			return errAllEnded
		}
	}
}

// printHelp prints where the servers are and how to use them.
func (e *ensemble) printHelp() {
	l := e.layout
	fmt.Fprintf(e.out, "%s, data in %s\nConnect with: zebu cli --server %s\n"+
		"         or: etcdctl --endpoints %s\n\n",
		l.describe(), l.dir, l.connectString()+l.clientFlags(), l.endpoints()+l.clientFlags())
	if l.admin {
		fmt.Fprintf(e.out, "Consoles: %s\n%s\n", l.consoles(), superpassword.Hint(l.passwordFile))
	}
	table := ui.NewTable("SERVER", "CLIENTS", "PID", "LOG")
	for _, m := range e.members {
		table.Add(m.id, m.address, m.pid(), filepath.Join(strconv.Itoa(m.id), filepath.Base(m.log)))
	}
	fmt.Fprintln(e.out, table)
	if l.voters > 2 {
		fmt.Fprintf(e.out,
			"To test a failure, enter 'kill leader' or 'kill 1', or run 'kill -9 %d' in another "+
				"terminal.\n", e.members[0].pid())
	}
	fmt.Fprintf(e.out, "%s\n\n", ensembleCommands)
}

const ensembleCommands = "Commands: status, kill N, stop N, start N, help, quit. N is a number " +
	"or 'leader'. Ctrl-C stops all."

// printEvent prints an event of a server.
func (e *ensemble) printEvent(m *member, format string, args ...any) {
	fmt.Fprintf(e.out, "%s  server %d  %s\n",
		time.Now().Format("15:04:05.0"), m.id, fmt.Sprintf(format, args...))
}

func (e *ensemble) running() int {
	n := 0
	for _, m := range e.members {
		if m.process != nil {
			n++
		}
	}
	return n
}

// allFailed reports whether all servers have exited without a command to do so.
func (e *ensemble) allFailed() bool {
	for _, m := range e.members {
		if !m.failed {
			return false
		}
	}
	return true
}

func (e *ensemble) handleExit(x processExit) {
	m := x.process.member
	e.printEvent(m, "down: %s. Enter 'start %d' to start it again", m.recordExit(x.state), m.id)
}

// pollMembers polls every running server, except those whose last poll is still in progress.
func (e *ensemble) pollMembers(ctx context.Context) {
	for _, m := range e.members {
		p, last := m.process, m.seen
		if p == nil || p.pollInFlight {
			continue
		}
		p.pollInFlight = true
		e.polls.Go(func() {
			limited, cancel := context.WithTimeout(ctx, pollTimeout)
			defer cancel()
			found := pollResult{p, pollServer(limited, e.dial, m.address, last)}
			select {
			case e.pollResults <- found:
			case <-ctx.Done():
			}
		})
	}
}

// printChange prints the result of a poll if it is new.
func (e *ensemble) printChange(found pollResult) {
	m := found.process.member
	found.process.pollInFlight = false
	if m.process != found.process || m.requested != "" || m.seen == found.state {
		m.missed = false
		return // the process has been replaced or is stopping
	}
	if found.state.role == statusreport.Down && !m.missed {
		// Report it only after a second failure: the server may just have ended, or the machine may
		// be busy.
		m.missed = true
		return
	}
	m.missed = false
	m.seen = found.state
	role := string(m.seen.role)
	if m.seen.role == statusreport.Down {
		role = "not responding"
	}
	e.printEvent(m, "%s%s", role, m.seen.detail)
}

// runCommand executes a command. It returns true for quit.
func (e *ensemble) runCommand(ctx context.Context, line string) bool {
	words := strings.Fields(line)
	switch {
	case len(words) == 0:
	case len(words) == 1 && (words[0] == "quit" || words[0] == "exit"):
		return true
	case len(words) == 1 && words[0] == "status":
		servers := connect.Servers{Addrs: e.layout.addresses(), Dial: e.dial}
		q := statusreport.Query{Servers: servers, Timeout: pollTimeout}
		fmt.Fprint(e.out, q.Run(ctx).Text())
	case len(words) == 2 && (words[0] == "start" || words[0] == "stop" || words[0] == "kill"):
		if err := e.runMemberCommand(words[0], words[1]); err != nil {
			fmt.Fprintln(e.out, err)
		}
	case len(words) == 1 && words[0] == "help":
		fmt.Fprintln(e.out, ensembleCommands)
	default:
		fmt.Fprintf(e.out, "unknown command %q. %s\n", line, ensembleCommands)
	}
	return false
}

// runMemberCommand executes a command for one server.
func (e *ensemble) runMemberCommand(verb, which string) error {
	m, err := e.find(which)
	switch {
	case err != nil:
		return err
	case verb == "start" && m.process != nil:
		return fmt.Errorf("server %d is already running, pid %d", m.id, m.pid())
	case verb == "start":
		if err := m.start(e.command(m.config), e.exits); err != nil {
			return err
		}
		e.printEvent(m, "started, pid %d", m.pid())
	case m.process == nil:
		return fmt.Errorf("server %d is down", m.id)
	case verb == "kill":
		m.kill()
	default:
		m.stop()
	}
	return nil
}

// find returns the server with the given number, or the leader.
func (e *ensemble) find(which string) (*member, error) {
	for _, m := range e.members {
		if which == strconv.Itoa(m.id) || (which == "leader" && m.seen.role == status.Leader) {
			return m, nil
		}
	}
	if which == "leader" {
		return nil, errors.New("there is no leader")
	}
	return nil, fmt.Errorf("no server %s: expected 1 to %d, or leader", which, len(e.members))
}

// stopAll stops all running servers. After the timeout or another signal, it kills those that are
// still running.
func (e *ensemble) stopAll() {
	if e.running() == 0 {
		return
	}
	fmt.Fprintln(e.out, "Stopping all servers. Press Ctrl-C again to kill them.")
	for _, m := range e.members {
		if m.process != nil {
			m.stop()
		}
	}
	ctx, cancel := interrupt.Again(context.Background(), interrupt.StopOrHangup)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, e.stopTimeout)
	defer cancel()
	timeout := ctx.Done()
	for e.running() > 0 {
		select {
		case x := <-e.exits:
			x.process.member.recordExit(x.state)
		case <-timeout:
			timeout = nil
			for _, m := range e.members {
				if m.process != nil {
					e.printEvent(m, "still running; killing it")
					m.kill()
				}
			}
		}
	}
	fmt.Fprintf(e.out, "All servers have stopped. Their data is in %s.\n", e.layout.dir)
}

// readLines returns a channel with the lines of in. It closes the channel at the end of in. When
// ctx ends, it stops, but a read that is in progress, such as one from a terminal, continues until
// the process ends.
func readLines(ctx context.Context, in io.Reader) <-chan string {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(in); s.Scan(); {
			select {
			case lines <- s.Text():
			case <-ctx.Done():
				return
			}
		}
	}()
	return lines
}
