package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"zebu/conf"
)

func newConfigCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Check and print configurations",
	}
	cmd.AddCommand(newConfigCheckCommand(), newConfigGetCommand(), newConfigDefaultCommand())
	return cmd
}

func newConfigDefaultCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "default",
		Short:   "Print the configuration of a server that is started without a file",
		Example: "  zebu config default > zoo.cfg",
		Args:    maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := io.WriteString(cmd.OutOrStdout(), conf.DefaultText())
			return err
		},
	}
}

func newConfigCheckCommand() *cobra.Command {
	var config configFlags
	var output string
	var given, otherMachine bool
	cmd := &cobra.Command{
		Use:   "check [FILE]",
		Short: "Check a zoo.cfg and print its settings",
		Long: `Check the configuration that 'zebu server' would use: FILE, -D flags, and the
environment variables SERVER_JVMFLAGS and JVMFLAGS. Without FILE, check the default
configuration. Print every setting with its source, then the warnings, the most
important first. Passwords are not printed.

The command also checks what a server needs on this machine: myid, certificates, the
JAAS file, the data directory and its data, and the ports. Run it as the user that
runs the server. It changes nothing. With --other-machine it checks only zoo.cfg.

For each TLS port with a trust store, the command says whether the server's
certificate chain leads to that store. Only ports between servers require this. It
warns about every certificate that expires within 30 days.

Exit codes: 0 valid, 2 invalid. All errors are printed at once.`,
		Example: `  zebu config check /etc/zookeeper/zoo.cfg
  zebu config check zoo.cfg --given
  zebu config check zoo.cfg -Dzookeeper.snapCount=10000 -o json | jq .warnings`,
		Args: maxArgs(4),
		RunE: func(cmd *cobra.Command, args []string) error {
			if output != "table" && output != "json" {
				return &exitError{exitInvalid, fmt.Errorf("--output %s: expected table or json", output)}
			}
			o, err := config.options(cmd, args)
			if err != nil {
				return err
			}
			cfg, errs := conf.Inspect(o)
			warnOpenAdmin(cfg)
			var tls certReport
			if otherMachine {
				errs = slices.DeleteFunc(errs, isMissingMyID)
			} else {
				tls = checkCerts(cfg, time.Now())
				errs = slices.Concat(errs, fileErrors(cfg), tls.apply(cfg), machineErrors(cfg))
			}
			if output == "json" {
				err = printJSON(cmd.OutOrStdout(), cfg, errs, tls, given)
			} else {
				err = printTable(cmd.OutOrStdout(), cfg, errs, tls, given)
			}
			if err == nil && len(errs) > 0 {
				err = &exitError{exitInvalid, configError{errs}}
			}
			return err
		},
	}
	config.add(cmd)
	cmd.Flags().StringVarP(&output, "output", "o", "table", "output format: table or json")
	cmd.Flags().BoolVar(&given, "given", false, "omit settings that have ZooKeeper's default")
	cmd.Flags().BoolVar(&otherMachine, "other-machine", false,
		"check only zoo.cfg, because it is for another machine")
	return cmd
}

// isMissingMyID reports whether err says that the myid file is missing or cannot be read.
func isMissingMyID(err error) bool {
	var failure *conf.Error
	return errors.As(err, &failure) && failure.Key == "myid" && failure.Source.Kind == conf.FromDefault
}

// valuesToPrint returns the values to print. If given is set, it leaves out defaults.
func valuesToPrint(c *conf.Config, given bool) []conf.Value {
	all := c.Values()
	if !given {
		return all
	}
	var some []conf.Value
	for _, v := range all {
		if v.Source.Kind != conf.FromDefault {
			some = append(some, v)
		}
	}
	return some
}

// printTable prints the values, the certificate chains and the warnings. If there are errors, it
// leaves out the values. The caller reports the errors.
func printTable(w io.Writer, c *conf.Config, errs conf.Errors, tls certReport, given bool) error {
	if len(errs) == 0 {
		if err := printValues(w, c, given); err != nil {
			return err
		}
	}
	var chains, warnings []string
	for _, chain := range tls.chains {
		chains = append(chains, chain.Link+": "+chain.Message)
	}
	for _, cause := range c.Causes() {
		// A store can have an error and also a certificate that expires.
		if !repeatsError(cause, errs) || tls.hasProblem(cause.Message) {
			warnings = append(warnings, cause.String())
		}
	}
	text := listSection("Certificate chains", chains) + listSection("Warnings", warnings)
	if len(errs) > 0 && text != "" {
		text = text[1:] + "\n" // no values precede the text, and the errors follow it
	}
	_, err := io.WriteString(w, text)
	return err
}

// listSection returns an empty line, a title and indented lines. Without lines it returns "".
func listSection(title string, lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return "\n" + title + ":\n  " + strings.Join(lines, "\n  ") + "\n"
}

// repeatsError reports whether a warning is only about a value that is also reported as an error.
func repeatsError(cause conf.Cause, errs conf.Errors) bool {
	return slices.ContainsFunc(errs, func(err error) bool {
		var failure *conf.Error
		return errors.As(err, &failure) && failure.Key == cause.Keys() && failure.Source.String() == cause.Sources()
	})
}

func printValues(w io.Writer, c *conf.Config, given bool) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, "KEY\tVALUE\tSOURCE")
	for _, v := range valuesToPrint(c, given) {
		value := v.Value
		if value == "" {
			value = "-"
		}
		fmt.Fprintf(tw, "%s\t%s\t%s\n", v.Key, value, v.Source)
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	mode := "a standalone server"
	if c.Distributed() {
		mode = fmt.Sprintf("a member of an ensemble of %d", len(c.Quorum.Config.Members))
	}
	if slices.ContainsFunc(c.Warnings(), func(w conf.Warning) bool { return w.Message == portInUse }) {
		mode += ", which can start when its ports are free"
	}
	_, err := fmt.Fprintf(w, "\nValid: %s.\n", mode)
	return err
}

// report is the result of 'zebu config check' as JSON.
type report struct {
	File     string        `json:"file"`
	Valid    bool          `json:"valid"`
	Ensemble bool          `json:"ensemble"`
	Values   []reportValue `json:"values"`
	Warnings []reportNote  `json:"warnings"`
	Errors   []reportNote  `json:"errors"`
	Chains   []chainReport `json:"chains,omitempty"`
}

type reportValue struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"`
}

type reportNote struct {
	Source  string `json:"source"`
	Key     string `json:"key"`
	Message string `json:"message"`
}

func printJSON(w io.Writer, c *conf.Config, errs conf.Errors, tls certReport, given bool) error {
	r := report{
		File: c.File, Valid: len(errs) == 0, Ensemble: c.Distributed(),
		Values: []reportValue{}, Warnings: []reportNote{}, Errors: errorNotes(errs),
		Chains: tls.chains,
	}
	for _, v := range valuesToPrint(c, given) {
		r.Values = append(r.Values, reportValue{v.Key, v.Value, v.Source.String()})
	}
	for _, n := range c.Warnings() {
		r.Warnings = append(r.Warnings, reportNote{n.Source.String(), n.Key, n.Message})
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(r)
}

func errorNotes(errs conf.Errors) []reportNote {
	notes := []reportNote{}
	for _, failure := range errs {
		var f *conf.Error
		if errors.As(failure, &f) {
			notes = append(notes, reportNote{f.Source.String(), f.Key, f.Problem})
		} else {
			notes = append(notes, reportNote{Message: failure.Error()})
		}
	}
	return notes
}
