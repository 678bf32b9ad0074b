package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"zebu/conf"
	"zebu/internal/tool/preflight"
	"zebu/internal/tool/ui"
)

// configFlags are the flags that select a configuration.
type configFlags struct {
	file   string
	define []string
}

func (f *configFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&f.file, "config", "c", "", "configuration file (zoo.cfg)")
	cmd.Flags().StringArrayVarP(&f.define, "define", "D", nil,
		"Java system property of ZooKeeper, such as -Dzookeeper.snapCount=10000; repeatable")
}

// options returns the sources of the configuration. Two or more arguments are those of
// ZooKeeperServerMain: port, data directory, tickTime, maxClientCnxns.
func (f *configFlags) options(cmd *cobra.Command, args []string) (conf.Options, error) {
	o := conf.Options{File: f.file, Define: f.define, Env: os.Getenv}
	switch {
	case len(args) > 0 && f.file != "":
		return o, &exitError{exitInvalid, usageError{cmd, fmt.Errorf("--config %s cannot be "+
			"combined with arguments: %s", f.file, strings.Join(args, " "))}}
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
	return preflight.Load(o)
}

// loadForServer is like load, but also checks the files that the configuration names.
func (f *configFlags) loadForServer(cmd *cobra.Command, args []string) (*conf.Config, error) {
	o, err := f.options(cmd, args)
	if err != nil {
		return nil, err
	}
	return preflight.LoadForServer(o)
}

// inspect reads the configuration even if it has errors. It returns an error only if the file
// cannot be read.
func (f *configFlags) inspect(cmd *cobra.Command) (*conf.Config, error) {
	o, err := f.options(cmd, nil)
	if err != nil {
		return nil, err
	}
	c, errs := conf.Inspect(o)
	if c.DataDir == "" && len(errs) > 0 {
		return nil, &exitError{exitInvalid, configError{errs}}
	}
	return c, nil
}

// configError lists the errors of a configuration, one on each line.
type configError struct{ errs error }

func (e configError) Error() string {
	return "invalid configuration\n  " + strings.ReplaceAll(e.errs.Error(), "\n", "\n  ")
}

func (e configError) Unwrap() error { return e.errs }

// outputFlag is the flag -o. It selects JSON, or the command's format for people.
type outputFlag struct{ value, plain string }

// add adds the flag. plain is the name of the format for people, and note ends the flag's help.
func (f *outputFlag) add(cmd *cobra.Command, plain, note string) {
	f.plain = plain
	cmd.Flags().StringVarP(&f.value, "output", "o", plain, "output format: "+plain+" or json"+note)
}

func (f *outputFlag) check() error { return ui.CheckFormat("--output", f.value, f.plain, "json") }

func (f *outputFlag) json() bool { return f.value == "json" }
