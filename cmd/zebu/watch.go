package main

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/text/userinput"
)

// watchFlag is the flag --watch, whose value is optional.
type watchFlag struct {
	every time.Duration // 0: only once

	// next is the index of the argument after a --watch without "=", or -1.
	next      int
	arguments func() int // how many have been parsed so far
}

// bareWatch is the value of a --watch without "=". Its spelling tells it from --watch=2s.
const bareWatch = "2.0s"

func (f *watchFlag) add(cmd *cobra.Command) {
	f.next, f.arguments = -1, cmd.Flags().NArg
	flag := cmd.Flags().VarPF(f, "watch", "w", "repeat at this `INTERVAL` until Ctrl-C")
	flag.NoOptDefVal = bareWatch
}

// Set implements pflag.Value, like String and Type.
func (f *watchFlag) Set(text string) (err error) {
	f.next = -1
	if text == bareWatch {
		f.next = f.arguments()
	}
	f.every, err = time.ParseDuration(text)
	return err
}

func (f *watchFlag) String() string {
	if f.every == 0 {
		return ""
	}
	return f.every.String()
}

func (f *watchFlag) Type() string { return "duration" }

// parse takes the interval of "--watch 1s" out of the arguments.
func (f *watchFlag) parse(args []string) ([]string, error) {
	if f.next >= 0 && f.next < len(args) {
		text := args[f.next]
		if _, err := strconv.ParseFloat(text, 64); err == nil {
			text += "s" // as for watch(1); no host has such a name
		}
		if every, err := userinput.Duration(text); err == nil {
			if every <= 0 {
				return nil, fmt.Errorf("--watch %s: expected a positive duration", args[f.next])
			}
			f.every, args = every, slices.Delete(slices.Clone(args), f.next, f.next+1)
		}
	}
	if f.every < 0 {
		return nil, fmt.Errorf("--watch=%v: expected a positive duration", f.every)
	}
	return args, nil
}
