package localensemble

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/statusreport"
	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/internal/monitor/status"
	"zebu/internal/sys/vfs"
)

// member is a server of a local ensemble. Only the ensemble's loop uses it.
type member struct {
	id      int
	address string
	config  string
	log     string

	process   *process      // nil if the server is not running
	requested string        // "stopped" or "killed" after such a command
	seen      observedState // as last printed
	missed    bool          // it did not answer the last poll
	failed    bool          // it exited by itself, not because of a command or a signal
}

// process is a running server.
type process struct {
	member       *member
	cmd          *exec.Cmd
	pollInFlight bool
}

// processExit reports the end of a process.
type processExit struct {
	process *process
	state   *os.ProcessState
}

// observedState is the result of polling a running server.
type observedState struct {
	role   status.Mode // "" before the first answer
	detail string      // printed after the role
}

// start runs the server. When the server ends, it reports that on exits, which must not block.
func (m *member) start(cmd *exec.Cmd, exits chan<- processExit) error {
	log, err := vfs.OpenFile(m.log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return err
	}
	cmd.Stdout, cmd.Stderr = log, log
	setSignals(cmd)
	err = tieToParent(cmd)
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("start server %d: %w", m.id, err), log.Close())
	}
	p := &process{member: m, cmd: cmd}
	m.process, m.requested, m.seen, m.missed, m.failed = p, "", observedState{}, false, false
	go func() {
		_ = cmd.Wait()  // ProcessState has the result
		_ = log.Close() // the server writes through its own descriptor
		exits <- processExit{p, cmd.ProcessState}
	}()
	return nil
}

func (m *member) pid() int { return m.process.cmd.Process.Pid }

func (m *member) kill() {
	m.requested = "killed"
	_ = m.process.cmd.Process.Kill() // fails only if the process is gone
}

func (m *member) stop() {
	m.requested = "stopped"
	terminate(m.process.cmd.Process)
}

// recordExit records the end of the process and returns the reason.
func (m *member) recordExit(state *os.ProcessState) string {
	m.process, m.seen = nil, observedState{}
	switch {
	case m.requested != "":
		return m.requested
	case state.ExitCode() < 0:
		return state.String() // "signal: killed"
	}
	m.failed = true
	return fmt.Sprintf("%v; last line of %s: %s", state, m.log, lastLine(m.log))
}

// lastLine returns the last line of a log, which usually says why the server ended.
func lastLine(name string) string {
	f, err := os.Open(name)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil {
		_, _ = f.Seek(max(0, st.Size()-1000), io.SeekStart) // if this fails, read the whole log
	}
	text, err := io.ReadAll(f)
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return lines[len(lines)-1]
}

// pollServer asks a server for its role. last is the previous result. If it is the zero value, a
// server that does not answer may still be starting.
func pollServer(
	ctx context.Context, dial client.DialFunc, address string, last observedState,
) observedState {
	s, err := statusreport.QuerySummary(ctx, dial, address)
	switch {
	case errors.Is(err, fourletter.ErrNotServing):
		return observedState{role: statusreport.Looking, detail: " for a leader"}
	case err != nil && last.role == "":
		return last
	case err != nil:
		return observedState{
			role:   statusreport.Down,
			detail: ": " + connect.FailureReason(err, pollTimeout),
		}
	case s.Mode == status.Leader:
		return observedState{role: s.Mode, detail: fmt.Sprintf(" of epoch %d", s.Zxid.Epoch())}
	}
	return observedState{role: s.Mode}
}
