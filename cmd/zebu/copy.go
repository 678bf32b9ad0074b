package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/sys/terminal"
	"zebu/mirror"
	"zebu/proto"
)

// Exit codes of 'zebu copy' besides 0 to 2. They are the same as those of 'zebu cli'.
const (
	exitNoNode      = 3
	exitUnreachable = 6
	exitInterrupted = 130
)

// copyFlags are the flags of 'zebu copy'.
type copyFlags struct {
	o                        mirror.Options
	acl, output              string
	srcAuth, dstAuth         []string
	srcTLS, dstTLS           mirror.TLS
	verify, follow, quiet    bool
	rescan, reconnectTimeout time.Duration
	warnings                 int
	mode                     string
}

func newCopyCommand() *cobra.Command {
	var f copyFlags
	cmd := &cobra.Command{
		Use:   "copy SRC DST",
		Short: "Copy or compare the trees of two clusters",
		Long: `Copy a tree of nodes from one cluster to another while both are in use. SRC and DST
have one of these forms:

  zk://HOST:PORT,…/path      a path in a ZooKeeper or zebu cluster; zk:// is optional
  etcd://HOST:PORT,…/prefix  a prefix of etcd keys; node /a/b is key /prefix/a/b
  zks://…, etcds://…         the same with TLS. For the source, --src-cacert, --src-cert and --src-key
                             have the meaning of etcdctl's --cacert, --cert and --key. For the
                             destination, use --dst-…

The command writes only what differs. If it was interrupted, run it again to
continue. The copy is not a snapshot: each node has the state in which it was read.
Nodes that the source does not have stay at the destination, unless --delete is
given.

The command copies persistent nodes, their data and their ACLs. It omits /zookeeper
and ephemeral nodes (in etcd: keys with a lease). Container and TTL nodes become
ordinary persistent nodes. The counters of sequential nodes start again. See
docs/copy.md for details.

Progress and errors go to standard error. Standard output has the steps of
--dry-run, the differences of --verify and, with -o json, the summary.

Exit codes:

    0  copied, or equal
    1  there are differences, or some nodes could not be copied
    2  invalid command line
    3  the source does not exist
    6  the source or destination cannot be reached
  130  interrupted before the copy was complete. Ctrl-C ends --follow with 0`,
		Example: `  zebu copy zk1:2181,zk2:2181/app new1:2181/app                # run it again to copy later changes
  zebu copy zk1/app new1/app --follow                          # copy changes until Ctrl-C
  zebu copy zk1/app new1/app --verify                          # exit code 1 if they differ
  zebu copy zk1/ new1/ --exclude '/brokers/ids/**' --dry-run
  zebu copy zk1/config etcd://etcd1:2379/config
  zebu copy zks://zk1:2281/app zk2/app --src-cacert ca.pem --src-cert me.pem --src-key me.key
  zebu copy zk1/config etcds://etcd1:2379/config --dst-cacert ca.pem --dst-cert me.pem --dst-key me.key`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.parse(args); err != nil {
				return &exitError{exitInvalid, usageError{cmd, err}}
			}
			if err := defaultCopyTLS(cmd, &f.o.Source, &f.o.Destination); err != nil {
				return &exitError{exitInvalid, err}
			}
			if f.follow && !cmd.Flags().Changed("patience") {
				f.o.Patience = forever
			}
			return f.run(cmd.Context(), terminal.Writer(cmd.OutOrStdout()), cmd.ErrOrStderr())
		},
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := cobra.ExactArgs(2)(cmd, args); err != nil {
			return &exitError{exitInvalid, usageError{cmd, err}}
		}
		return nil
	}
	f.mode = "copy"
	f.add(cmd)
	return cmd
}

func (f *copyFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.acl, "acl", "copy",
		"ACLs: copy them, open (all nodes get the open ACL), or skip (only new nodes get the "+
			"open ACL)")
	flags.BoolVar(&f.o.Ephemerals, "ephemerals", false,
		"also copy ephemeral nodes (in etcd: keys with a lease), as persistent ones")
	flags.StringArrayVar(&f.o.Include, "include", nil,
		"copy only nodes that match this pattern, and the nodes below them; repeatable")
	flags.StringArrayVar(&f.o.Exclude, "exclude", nil,
		"omit nodes that match this pattern, and the nodes below them; repeatable")
	flags.BoolVar(&f.o.Delete, "delete", false, "delete nodes that the source does not have")
	flags.BoolVarP(&f.o.DryRun, "dry-run", "n", false, "print the steps but change nothing")
	flags.BoolVar(&f.verify, "verify", false, "list the differences and copy nothing")
	flags.BoolVarP(&f.follow, "follow", "f", false,
		"continue to copy changes and deletions until Ctrl-C")
	flags.DurationVar(&f.rescan, "rescan", 0,
		"with --follow: compare the whole trees at this interval; only this finds changed ACLs")
	flags.StringArrayVar(&f.srcAuth, "src-auth", nil,
		"SCHEME:CREDENTIALS for the source, or @FILE to read them from a file; repeatable. For "+
			"etcd: USER:PASSWORD, only once")
	flags.StringArrayVar(&f.dstAuth, "dst-auth", nil, "the same for the destination")
	tlsFlags(cmd, "src", "source", &f.srcTLS)
	tlsFlags(cmd, "dst", "destination", &f.dstTLS)
	flags.IntVar(&f.o.Concurrency, "concurrency", 128, "number of nodes to read at the same time")
	flags.DurationVar(&f.reconnectTimeout, "patience", time.Minute,
		"how long to try to reconnect; with --follow the default is no limit")
	flags.StringVarP(&f.output, "output", "o", "text", "output format: text or json")
	flags.BoolVarP(&f.quiet, "quiet", "q", false, "do not print progress")
}

// parse checks the arguments and flags, and sets the options.
func (f *copyFlags) parse(args []string) (err error) {
	if f.o.Source, err = mirror.ParseLocation(args[0]); err != nil {
		return fmt.Errorf("source: %w", err)
	}
	if f.o.Destination, err = mirror.ParseLocation(args[1]); err != nil {
		return fmt.Errorf("destination: %w", err)
	}
	if f.o.SourceAuth, err = parseCredentials("src", &f.o.Source, f.srcAuth, f.srcTLS); err == nil {
		f.o.DestinationAuth, err = parseCredentials("dst", &f.o.Destination, f.dstAuth, f.dstTLS)
	}
	f.o.ACL = mirror.ACLPolicy(f.acl)
	f.o.Patience = f.reconnectTimeout
	switch {
	case err != nil:
	case f.acl != "copy" && f.acl != "open" && f.acl != "skip":
		err = fmt.Errorf("--acl=%s: expected copy, open or skip", f.acl)
	case f.output != "text" && f.output != "json":
		err = fmt.Errorf("--output %s: expected text or json", f.output)
	case f.follow && (f.verify || f.o.DryRun), f.verify && f.o.DryRun:
		err = errors.New("--follow, --verify and --dry-run cannot be combined")
	case f.rescan != 0 && !f.follow:
		err = errors.New("--rescan needs --follow")
	case f.o.Concurrency < 1 || f.o.Concurrency > 10000:
		err = fmt.Errorf("--concurrency %d: expected 1 to 10000", f.o.Concurrency)
	case f.reconnectTimeout < 0 || f.rescan < 0:
		err = errors.New("--patience and --rescan must not be negative")
	}
	switch {
	case f.verify:
		f.mode = "verify"
	case f.follow:
		f.mode = "follow"
	case f.o.DryRun:
		f.mode = "dry-run"
	}
	return err
}

// forever is how long --follow waits for a lost connection.
const forever = 100 * 365 * 24 * time.Hour

// maxWarnings is the number of failed nodes that are named in messages.
const maxWarnings = 50

// run executes the command. The first Ctrl-C ends it with a summary, the second one at once.
func (f *copyFlags) run(ctx context.Context, out, errs io.Writer) error {
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	context.AfterFunc(ctx, stop)
	p := &copyProgress{w: errs, terminal: terminal.Is(errs), quiet: f.quiet, mode: f.mode, start: time.Now()}
	f.o.Report = func(s mirror.Step) { f.step(out, p, s) }
	f.o.Warn = func(path string, err error) {
		if f.warnings++; f.warnings <= maxWarnings {
			p.line(fmt.Sprintf("zebu: %s: %v%s", path, err, copyHint(err)))
		} else if f.warnings == maxWarnings+1 {
			p.line("zebu: more nodes failed; their names are not printed")
		}
	}
	m, err := mirror.Open(ctx, f.o)
	if err != nil {
		return copyError(ctx, err)
	}
	defer m.Close()
	shown := make(chan struct{})
	showing, hide := context.WithCancel(ctx)
	go func() {
		defer close(shown)
		p.show(showing, m.Progress)
	}()
	switch {
	case f.verify:
		err = m.Compare(ctx)
	case f.follow:
		err = m.Follow(ctx, f.rescan)
	default:
		err = m.Copy(ctx)
	}
	hide()
	<-shown
	return f.finish(ctx, out, p, m.Progress(), err)
}

// step prints a step of a dry run, or a difference.
func (f *copyFlags) step(out io.Writer, p *copyProgress, s mirror.Step) {
	p.clear()
	if f.output == "json" {
		// Writing the summary reports the error.
		_ = json.NewEncoder(out).Encode(s)
		return
	}
	fmt.Fprintf(out, "%-8s %s\n", s.What, s.Path)
}

// copySummary is printed at the end with -o json.
type copySummary struct {
	Mode        string `json:"mode"`
	Source      string `json:"source"`
	Destination string `json:"destination"`
	Result      string `json:"result"` // done, equal, different, incomplete, interrupted, failed
	Error       string `json:"error,omitempty"`
	ElapsedMS   int64  `json:"elapsed_ms"`
	mirror.Progress
}

// finish prints the summary and returns the error with its exit code.
func (f *copyFlags) finish(ctx context.Context, out io.Writer, p *copyProgress, done mirror.Progress, err error) error {
	s := copySummary{
		Mode: f.mode, Source: f.o.Source.String(), Destination: f.o.Destination.String(), Result: "done",
		ElapsedMS: time.Since(p.start).Milliseconds(), Progress: done,
	}
	code := 0
	switch {
	case err != nil && ctx.Err() != nil:
		s.Result, code = "interrupted", exitInterrupted
	case err != nil:
		s.Result, s.Error = "failed", err.Error()
	case done.Failed > 0:
		s.Result, code = "incomplete", exitUnexpected
	case f.verify && done.Differences > 0:
		s.Result, code = "different", exitUnexpected
	case f.verify:
		s.Result = "equal"
	}
	if err == nil || done.Visited > 0 {
		p.line(summaryText(s))
	}
	if f.output == "json" {
		if werr := json.NewEncoder(out).Encode(s); werr != nil {
			err = errors.Join(err, werr)
		}
	}
	if code != 0 {
		return &exitError{code, errReported}
	}
	return copyError(ctx, err)
}

// copyError adds the exit code to an error.
func copyError(ctx context.Context, err error) error {
	var option *mirror.OptionError
	var end *mirror.EndError
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return &exitError{exitInterrupted, errors.New("interrupted")}
	case errors.As(err, &option):
		return &exitError{exitInvalid, err}
	case errors.Is(err, mirror.ErrNoSource):
		return &exitError{exitNoNode, err}
	case errors.As(err, &end):
		err = fmt.Errorf("%w%s", err, endHint(end))
	}
	if errors.Is(err, proto.ErrConnectionLoss) || mirror.Unreachable(err) {
		return &exitError{exitUnreachable, err}
	}
	return err
}
