package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/conf"
	"zebu/internal/access/guard"
	"zebu/internal/sys/terminal"
	"zebu/internal/tool/doctor"
	"zebu/internal/tool/preflight"
)

const doctorHelp = `Examine an ensemble of zebu or Apache ZooKeeper servers, before a migration or after
a failure. Each finding says what to do about it.

The command checks versions, quorum, lag, elections, clocks, fsync times, disk usage,
limits, large nodes, nodes with many watchers, settings that differ between the
servers, AdminServers that are open to other machines, and Kafka's migration to KRaft.
With --config, it also says what zebu would do differently with that zoo.cfg.

Name all servers, as for 'zebu status'. The command opens a session on each, and reads
the sizes and ACLs of nodes from one. It changes no node. It uses the four-letter
words srvr, mntr, conf, cons and wchp, and reports the checks that it had to skip.

Exit codes: 0 there are no findings, or only notes; 1 there is a problem or a warning;
2 invalid command line.`

type doctorFlags struct {
	connectFlags
	collector doctor.Collector
	output    string
	auth      []string
}

// doctorReport is the result of 'zebu doctor'. Scripts read it as JSON.
type doctorReport struct {
	Servers  []serverStatus   `json:"servers"`
	Nodes    int              `json:"examinedNodes"`
	Findings []doctor.Finding `json:"findings"`
}

func newDoctorCommand() *cobra.Command {
	var f doctorFlags
	cmd := &cobra.Command{
		Use:   "doctor [HOST:PORT…]",
		Short: "Examine an ensemble and say what to do about each finding",
		Long:  doctorHelp,
		Example: `  zebu doctor zk1 zk2 zk3
  zebu doctor zk1,zk2,zk3 --config /etc/zookeeper/conf/zoo.cfg
  zebu doctor zk1,zk2,zk3 --auth @super.txt -o json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query(cmd, args)
			if err == nil {
				err = f.parse()
			}
			if err != nil {
				return &exitError{exitInvalid, usageError{cmd, err}}
			}
			q.timeout, f.collector.Dial = f.collector.Timeout, q.dial
			return f.run(cmd, q)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&f.output, "output", "o", "text", "output format: text or json")
	flags.DurationVar(&f.collector.Timeout, "timeout", 5*time.Second, "timeout for each request")
	flags.IntVar(&f.collector.MaxNodes, "max-nodes", 100_000,
		"examine at most this many nodes; 0 skips the tree")
	flags.StringArrayVar(&f.auth, "auth", nil,
		"identity for reading nodes, as `SCHEME:CREDENTIALS` or @FILE; repeatable")
	f.add(cmd)
	return cmd
}

func (f *doctorFlags) parse() error {
	switch {
	case f.output != "text" && f.output != "json":
		return fmt.Errorf("--output %s: expected text or json", f.output)
	case f.collector.Timeout <= 0:
		return fmt.Errorf("--timeout %v: expected a time above 0", f.collector.Timeout)
	case f.collector.MaxNodes < 0:
		return fmt.Errorf("--max-nodes %d: expected 0 or more", f.collector.MaxNodes)
	}
	auths, err := parseAuths(f.auth)
	if err != nil {
		return fmt.Errorf("--auth: %w", err)
	}
	for _, a := range auths {
		f.collector.Auth = append(f.collector.Auth, doctor.Auth(a))
	}
	return nil
}

func (f *doctorFlags) run(cmd *cobra.Command, q *query) error {
	q.single = len(q.addrs) == 1
	state := q.run(cmd.Context())
	facts := doctorInput(state)
	if f.server.file != "" {
		addConfigInput(facts, conf.Options{File: f.server.file, Define: f.server.define, Env: os.Getenv})
	}
	line, visible := newProgress(cmd.ErrOrStderr()), terminal.Is(cmd.ErrOrStderr())
	f.collector.Progress = func(nodes int) {
		if visible {
			line.show(func() string { return fmt.Sprintf("examined %d nodes", nodes) })
		}
	}
	f.collector.Collect(cmd.Context(), facts)
	line.clear()

	report := doctorReport{state.Servers, facts.Nodes(), doctor.Check(facts)}
	var err error
	if f.output == "json" {
		encoder := json.NewEncoder(cmd.OutOrStdout())
		encoder.SetIndent("", "  ")
		err = encoder.Encode(report)
	} else {
		_, err = io.WriteString(terminal.Writer(cmd.OutOrStdout()), report.text())
	}
	if err == nil && len(report.Findings) > 0 && report.Findings[0].Severity != doctor.Note {
		return errors.New("the ensemble needs attention")
	}
	return err
}

func doctorInput(e *ensembleStatus) *doctor.State {
	facts := &doctor.State{Named: len(e.Servers), Problems: e.Problems, Warnings: e.Warnings}
	for _, s := range e.Servers {
		if s.Role == roleDown || s.Role == roleLooking {
			continue
		}
		server := &doctor.Server{
			Addr: s.Address, Version: shortVersion(s.Version), Mode: s.Role, Zxid: s.zxid,
			Outstanding: *s.Outstanding,
		}
		if s.Lag != nil {
			server.Lag = *s.Lag
		}
		facts.Servers = append(facts.Servers, server)
	}
	return facts
}

// addConfigInput checks a zoo.cfg, which may be that of another machine.
func addConfigInput(facts *doctor.State, o conf.Options) {
	c, errs := conf.Inspect(o)
	errs = append(errs, c.StartErrors()...)
	facts.HasConfig, facts.ConfigAdminOpen = true, guard.MayBeOpen(c)
	for _, failure := range slices.DeleteFunc(errs, preflight.IsMissingMyID) {
		facts.ConfigErrors = append(facts.ConfigErrors, failure.Error())
	}
	for _, warning := range c.Warnings() {
		facts.ConfigWarnings = append(facts.ConfigWarnings, warning.String())
	}
}

func (r *doctorReport) text() string {
	var b strings.Builder
	(&ensembleStatus{Servers: r.Servers}).writeTable(&b)
	counts := map[doctor.Severity]int{}
	for _, f := range r.Findings {
		counts[f.Severity]++
		fmt.Fprintf(&b, "\n%s: %s\n", strings.ToUpper(string(f.Severity)), f.Check)
		for _, detail := range f.Details {
			fmt.Fprintf(&b, "  - %s\n", terminal.Line(detail))
		}
		if f.Omitted > 0 {
			fmt.Fprintf(&b, "  - and %d more\n", f.Omitted)
		}
		writeHint(&b, f.Hint)
	}
	fmt.Fprintf(&b, "\nProblems: %d. Warnings: %d. Notes: %d. Nodes examined: %d.\n",
		counts[doctor.Problem], counts[doctor.Warning], counts[doctor.Note], r.Nodes)
	return b.String()
}

// writeHint writes an indented paragraph of at most 80 columns.
func writeHint(b *strings.Builder, advice string) {
	line := " "
	for word := range strings.FieldsSeq(advice) {
		if len(line)+1+len(word) > 80 {
			fmt.Fprintln(b, line)
			line = " "
		}
		line += " " + word
	}
	fmt.Fprintln(b, line)
}
