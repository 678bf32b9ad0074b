package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const aboutGroup = "About this program"

func init() {
	cobra.EnableCommandSorting = false // the help lists them in the order in which they are added
	cobra.AddTemplateFunc("groupedFlags", groupedFlags)
}

// connectionFlag is the annotation of the flags that the help shows as a group of their own.
const connectionFlag = "connection"

func markConnectionFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		_ = cmd.Flags().SetAnnotation(name, connectionFlag, nil) // it fails only for a wrong name
	}
}

// groupedFlags returns the help for a command's own flags, and then for those of the connection.
func groupedFlags(all *pflag.FlagSet) string {
	var own, connection pflag.FlagSet
	all.VisitAll(func(f *pflag.Flag) {
		if _, ok := f.Annotations[connectionFlag]; ok {
			connection.AddFlag(f)
		} else {
			own.AddFlag(f)
		}
	})
	if !connection.HasFlags() {
		return own.FlagUsages()
	}
	return own.FlagUsages() + "\nConnection Flags:\n" + connection.FlagUsages()
}

func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// addHelp adds cobra's commands help and completion.
func addHelp(root *cobra.Command) {
	root.SetUsageTemplate(strings.NewReplacer(
		// A command with subcommands runs only to print its help or an error.
		"{{if .Runnable}}", "{{if and .Runnable (not .HasAvailableSubCommands)}}",
		"{{else}}{{range $group", "{{else}}\n\nAvailable Commands:{{range $group",
		".LocalFlags.FlagUsages", "groupedFlags .LocalFlags",
	).Replace(root.UsageTemplate()))
	root.SetHelpCommandGroupID(aboutGroup)
	root.SetCompletionCommandGroupID(aboutGroup)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "help":
			cmd.Args = checkHelpTopic
		case "completion":
			for _, shell := range cmd.Commands() {
				shell.Args = maxArgs(0)
			}
		}
	}
}

func checkHelpTopic(help *cobra.Command, args []string) error {
	cmd, rest, err := help.Root().Find(args)
	if err == nil && len(rest) > 0 && cmd.Name() != "cli" {
		return unknownCommand(cmd, rest[0])
	}
	return err
}

// refuseUnknownCommands makes each command with subcommands fail for any other word. cobra would
// print the help and report success.
func refuseUnknownCommands(cmd *cobra.Command) {
	if !cmd.HasSubCommands() {
		return
	}
	cmd.SuggestionsMinimumDistance = 2
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return unknownCommand(cmd, args[0])
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	for _, sub := range cmd.Commands() {
		refuseUnknownCommands(sub)
	}
}

// flagError is the error for a wrong flag. After an unknown command, that is the mistake.
func flagError(cmd *cobra.Command, err error) error {
	if cmd.HasSubCommands() && cmd.Flags().NArg() > 0 {
		return unknownCommand(cmd, cmd.Flags().Arg(0))
	}
	return usage(cmd, err)
}

// otherPrograms has advice for commands of etcdctl and other programs that zebu does not have.
var otherPrograms = map[string]string{
	"zebu snapshot save": "To back up a running ensemble, use 'zebu backup DIR'. " +
		"'etcdctl snapshot save' works too, but saves only the etcd keys.",
	"zebu snapshot restore": "Use 'zebu restore' for a backup, or 'zebu datadir from-etcd' for a " +
		"file from 'etcdctl snapshot save'.",
	"zebu snapshot status": "Use 'zebu snapshot stats', or 'zebu restore DIR --list' for backups.",
	"zebu config validate": "Use 'zebu config check'.",
	"zebu txnlog check":    "Use 'zebu txnlog verify'.",
	"zebu datadir prune":   "Use 'zebu datadir purge'.",
	"zebu start":           "Use 'zebu server'.",
	"zebu endpoint":        "Use 'zebu status', or etcdctl.",
	"zebu member":          "Use 'zebu status' and 'zebu cli reconfig', or etcdctl.",
	"zebu ls":              "Use 'zebu cli ls'.",
	"zebu get":             "Use 'zebu cli get' for znodes, and etcdctl for keys.",
	"zebu put":             "Use 'zebu cli create' for znodes, and etcdctl for keys.",
}

func unknownCommand(parent *cobra.Command, word string) error {
	text := fmt.Sprintf("unknown command %q for %q", word, parent.CommandPath())
	if advice := otherPrograms[parent.CommandPath()+" "+word]; advice != "" {
		text += "\n" + advice
	} else if similar := parent.SuggestionsFor(word); len(similar) > 0 && word != "" {
		text += "\nDid you mean " + strings.Join(similar, " or ") + "?"
	}
	return usage(parent, errors.New(text))
}
