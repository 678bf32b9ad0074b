package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"zebu/conf/javaopt"
	"zebu/internal/sys/exit"
)

func newJavaClassCommand() *cobra.Command {
	return &cobra.Command{
		Use:                "java-class ARGUMENT...",
		Short:              "Print the class that Java would run and its arguments, NUL-terminated",
		Hidden:             true, // only dist/java uses it, to look into an @FILE
		Args:               cobra.ArbitraryArgs,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			program, err := javaopt.Program(args)
			if err != nil {
				return exit.With(exit.Invalid, err)
			}
			for _, word := range program {
				if _, err := fmt.Fprint(cmd.OutOrStdout(), word, "\x00"); err != nil {
					return err
				}
			}
			return nil
		},
	}
}
