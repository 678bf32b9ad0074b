package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"zebu/conf"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/server/configcheck"
	"zebu/storage/dump"
)

// configFlags are the flags that select a configuration.
type configFlags struct {
	file   string
	define []string
}

func (f *configFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "configuration file (zoo.cfg)")
	cmd.Flags().StringArrayVarP(&f.define, "define", "D", nil,
		"ZooKeeper system property, such as -Dzookeeper.snapCount=10000; repeatable")
}

// sources returns the sources of the configuration: the flags and the environment.
func (f *configFlags) sources() conf.Options {
	return conf.Options{File: f.file, Define: f.define, Env: os.Getenv}
}

// options is like sources for a command with arguments. Two or more arguments are those of
// ZooKeeperServerMain: port, data directory, tickTime, maxClientCnxns.
func (f *configFlags) options(cmd *cobra.Command, args []string) (conf.Options, error) {
	o := f.sources()
	switch {
	case len(args) > 0 && f.file != "":
		return o, usage(cmd, fmt.Errorf("--config %s cannot be "+
			"combined with arguments: %s", f.file, strings.Join(args, " ")))
	case len(args) == 1:
		o.File = args[0]
	case len(args) > 1:
		o.Args = args
	}
	return o, nil
}

// load reads the configuration from the flags, the arguments and the environment.
func (f *configFlags) load(cmd *cobra.Command, args []string) (*conf.Config, error) {
	o, err := f.options(cmd, args)
	if err != nil {
		return nil, err
	}
	return configcheck.Load(o)
}

// loadForServer is like load, but also checks the files that the configuration names.
func (f *configFlags) loadForServer(cmd *cobra.Command, args []string) (*conf.Config, error) {
	o, err := f.options(cmd, args)
	if err != nil {
		return nil, err
	}
	return configcheck.LoadForServer(o)
}

// inspect reads the configuration even if it has errors. It returns an error only if the file
// cannot be read.
func (f *configFlags) inspect() (*conf.Config, error) { return configcheck.Inspect(f.sources()) }

// outputFlag is the flag -o. It selects JSON, or the command's format for people.
type outputFlag struct{ value string }

// add adds the flag. plain is the name of the default, and note ends the flag's help.
func (f *outputFlag) add(cmd *cobra.Command, plain, note string) {
	cmd.Flags().StringVarP(&f.value, "output", "o", plain, "`FORMAT`: text or json"+note)
}

func (f *outputFlag) check() error { return ui.CheckOutput("--output", f.value) }

func (f *outputFlag) json() bool { return f.value == "json" }

// results returns the printer for what a command reports.
func (f *outputFlag) results(cmd *cobra.Command) ui.Results {
	return ui.Results{W: terminal.Writer(cmd.OutOrStdout()), JSON: f.json()}
}

// perLine is the note of -o for a command that prints several objects.
const perLine = " (one object per line)"

// dumpFlags say how the content of a file is printed.
type dumpFlags struct {
	output outputFlag
	data   bool
}

func (f *dumpFlags) add(cmd *cobra.Command) {
	f.output.add(cmd, "text", " (one object per line)")
	cmd.Flags().BoolVar(&f.data, "data", false,
		"also print the data of nodes: quoted, or as base64 in JSON")
}

func (f *dumpFlags) format() (dump.Format, error) {
	return dump.Format{JSON: f.output.json(), Data: f.data}, f.output.check()
}
