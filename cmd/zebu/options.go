package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"zebu/conf"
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

// load reads the configuration from the flags, the arguments and the environment. It returns all
// errors as one error.
func (f *configFlags) load(cmd *cobra.Command, args []string) (*conf.Config, error) {
	o, err := f.options(cmd, args)
	if err != nil {
		return nil, err
	}
	c, err := conf.Load(o)
	if err != nil {
		return nil, &exitError{exitInvalid, configError{err}}
	}
	return c, nil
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
