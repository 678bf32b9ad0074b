// Package copytree runs 'zebu copy', and 'zebu restore' for a subtree. Package treecopy does the
// copying; this one finds the credentials, and prints the progress, the steps and the summary.
package copytree

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"zebu/internal/sys/exit"
	"zebu/internal/sys/interrupt"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/proto"
	"zebu/storage/treecopy"
)

// Exit codes of 'zebu copy' besides 0 to 2. They are the same as those of 'zebu cli'.
const (
	ExitNoNode      = 3
	ExitUnreachable = 6
	ExitInterrupted = 130
)

// maxWarnings is the number of failed nodes that are named in messages.
const maxWarnings = 50

// Job is one run of the command.
type Job struct {
	Options treecopy.Options
	Verify  bool          // only compare
	Follow  bool          // continue to copy changes
	Rescan  time.Duration // see [treecopy.Mirror.Follow]
	JSON    bool
	Quiet   bool     // show no progress
	Restore *Restore // nil for a copy

	out      io.Writer
	progress *ui.Progress
	start    time.Time
	warnings int
}

func (j *Job) mode() string {
	switch {
	case j.Verify:
		return "verify"
	case j.Follow:
		return "follow"
	case j.Options.DryRun:
		return "dry-run"
	case j.Restore != nil:
		return "restore"
	}
	return "copy"
}

// Run runs the job. The first Ctrl-C ends it with a summary, a later one at once.
func (j *Job) Run(ctx context.Context, stdout, stderr io.Writer) (err error) {
	ctx, stop := interrupt.Once(ctx, interrupt.Stop)
	defer stop()
	j.out, j.progress, j.start = terminal.Writer(stdout), ui.NewProgress(stderr), time.Now()
	j.Options.Report, j.Options.Warn = j.printStep, j.warn
	j.Options.Notify = func(text string) { j.progress.Println("zebu: " + text) }
	defer func() { err = cmp.Or(err, j.Restore.close()) }()
	m, err := j.open(ctx)
	if err != nil {
		return j.exitError(ctx, err)
	}
	defer m.Close()
	var showing sync.WaitGroup
	visible, hide := context.WithCancel(ctx)
	showing.Go(func() { j.showProgress(visible, m.Progress) })
	switch {
	case j.Verify:
		err = m.Compare(ctx)
	case j.Follow:
		err = m.Follow(ctx, j.Rescan)
	default:
		err = m.Copy(ctx)
	}
	hide()
	showing.Wait()
	return j.finish(ctx, m.Progress(), err)
}

func (j *Job) open(ctx context.Context) (*treecopy.Mirror, error) {
	if j.Restore != nil {
		return j.openRestore(ctx)
	}
	return treecopy.Open(ctx, j.Options)
}

// warn reports a node that could not be copied.
func (j *Job) warn(path string, err error) {
	j.warnings++
	if j.warnings <= maxWarnings {
		hint := copyHint(err)
		if j.Restore != nil {
			hint = restoreHint(err)
		}
		j.progress.Println(fmt.Sprintf("zebu: %s: %v%s", j.quote(path), err, hint))
	} else if j.warnings == maxWarnings+1 {
		j.progress.Println("zebu: more nodes failed; their names are not printed")
	}
}

// quote quotes a path if necessary, because keys can contain any bytes.
func (j *Job) quote(path string) string {
	if j.Restore == nil && utf8.ValidString(path) && !strings.ContainsFunc(path, unicode.IsControl) {
		return path
	}
	return ui.Word(path)
}

// printStep prints a step of a dry run, or a difference.
func (j *Job) printStep(s treecopy.Step) {
	j.progress.Clear()
	if !j.JSON || !utf8.ValidString(s.Path) {
		s.Path = j.quote(s.Path)
	}
	if j.JSON {
		// Writing the summary reports the error.
		_ = json.NewEncoder(j.out).Encode(s)
		return
	}
	fmt.Fprintf(j.out, "%-8s %s\n", s.What, s.Path)
}

// Summary is printed at the end with -o json.
type Summary struct {
	Mode        string `json:"mode"`
	Source      string `json:"source"`
	Destination string `json:"destination"`
	Result      string `json:"result"` // done, equal, different, incomplete, interrupted, failed
	Error       string `json:"error,omitempty"`
	Zxid        string `json:"zxid,omitempty"` // of the state of a restore
	ElapsedMS   int64  `json:"elapsed_ms"`
	treecopy.Progress
}

// finish prints the summary and returns the error with its exit code.
func (j *Job) finish(ctx context.Context, done treecopy.Progress, err error) error {
	s := Summary{
		Mode:        j.mode(),
		Source:      j.Options.Source.String(),
		Destination: j.Options.Destination.String(),
		Result:      "done",
		ElapsedMS:   time.Since(j.start).Milliseconds(),
		Progress:    done,
	}
	if r := j.Restore; r != nil {
		s.Source, s.Zxid = r.Dir, r.state.Zxid.String()
	}
	if done.Following { // a signal is the normal way to stop, and does not explain an error
		ctx = context.WithoutCancel(ctx)
	}
	// The last comparison of --follow shows whether a node that was kept is still there.
	fellShort := done.CountersBehind > 0 || (done.Kept > 0 && !j.Follow)
	code := 0
	switch {
	case err != nil && ctx.Err() != nil:
		s.Result, code = "interrupted", ExitInterrupted
	case err != nil:
		s.Result, s.Error = "failed", err.Error()
	case done.Failed > 0, done.Differences == 0 && fellShort:
		s.Result, code = "incomplete", exit.Unexpected
	case done.Differences > 0:
		s.Result, code = "different", exit.Unexpected
	case j.Verify:
		s.Result = "equal"
	}
	if err == nil || done.Visited > 0 {
		j.progress.Println(summaryText(s))
	}
	if s.Mode == "restore" && done.Created > 0 && !j.Options.Destination.Etcd {
		j.progress.Println("Restart the clients that watched these nodes: the deletion ended their " +
			"watches.")
	}
	if j.JSON {
		if werr := json.NewEncoder(j.out).Encode(s); werr != nil {
			err = errors.Join(err, werr)
		}
	}
	if code != 0 {
		return exit.With(code, exit.ErrReported)
	}
	return j.exitError(ctx, err)
}

// exitError adds the exit code to an error.
func (j *Job) exitError(ctx context.Context, err error) error {
	var option *treecopy.OptionError
	var end *treecopy.EndError
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return exit.With(ExitInterrupted, errors.New("interrupted"))
	case errors.As(err, &option):
		return exit.With(exit.Invalid, err)
	case errors.Is(err, treecopy.ErrNoSource):
		return exit.With(ExitNoNode, err)
	case errors.As(err, &end) && j.Restore != nil:
		err = fmt.Errorf("%w%s", err, connectHint(err, "--", "--etcd-user"))
	case errors.As(err, &end):
		err = fmt.Errorf("%w%s", err, endHint(end))
	}
	if errors.Is(err, proto.ErrConnectionLoss) || treecopy.Unreachable(err) {
		return exit.With(ExitUnreachable, err)
	}
	return err
}
