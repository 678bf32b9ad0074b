package main

import (
	"fmt"
	"io"
	"os"

	"zebu/conf/javaopt"
	"zebu/internal/sys/exit"
)

// checkClientOptions names the options for ZooKeeper's client that the shell does not follow. Where
// Java would not start, the shell does not either: the options may ask for TLS.
func checkClientOptions(w io.Writer) error {
	_, err := javaopt.FromEnv(os.Getenv, "CLIENT_JVMFLAGS", "JVMFLAGS")
	if err != nil {
		err = fmt.Errorf("cannot read Java's options: %w", err)
		if javaopt.StandsIn(os.Getenv) {
			return exit.With(exit.Unexpected, err)
		}
		fmt.Fprintln(w, "zebu: warning:", err)
	}
	return nil
}
