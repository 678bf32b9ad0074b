package main

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"zebu/internal/text/userinput"
	"zebu/storage/timetravel"
)

// convertedValue is the value of a flag that accepts more spellings than its type does.
type convertedValue struct {
	pflag.Value
	convert func(text string) (string, error) // returns a text that Value accepts
}

// Set implements pflag.Value.
func (v convertedValue) Set(text string) error {
	if v.Value.Set(text) == nil {
		return nil
	}
	text, err := v.convert(text)
	if err != nil {
		return err
	}
	return v.Value.Set(text)
}

// acceptDurations lets all flags for durations accept what [userinput.Duration] reads, in a command
// and in those below it.
func acceptDurations(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if _, done := flag.Value.(convertedValue); done || flag.Value.Type() != "duration" {
			return
		}
		flag.Value = convertedValue{flag.Value, func(text string) (string, error) {
			d, err := userinput.Duration(text)
			return d.String(), err
		}}
		if flag.DefValue == "0s" {
			flag.DefValue = "0" // the help omits this default
		}
	})
	for _, sub := range cmd.Commands() {
		acceptDurations(sub)
	}
}

// acceptSize lets a flag for a number of bytes accept units.
func acceptSize(cmd *cobra.Command, name string) {
	flag := cmd.Flags().Lookup(name)
	flag.Value = convertedValue{flag.Value, func(text string) (string, error) {
		n, err := userinput.Size(text)
		return strconv.FormatInt(n, 10), err
	}}
}

// acceptTime lets a flag for a duration accept a time, which stands for the duration since then.
func acceptTime(cmd *cobra.Command, name string) {
	flag := cmd.Flags().Lookup(name)
	flag.Value = convertedValue{flag.Value, func(text string) (string, error) {
		t, err := parseTime(cmd, text)
		return time.Since(t).Round(time.Second).String(), err
	}}
}

// timeFlags select a range of time.
type timeFlags struct {
	cmd          *cobra.Command
	since, until string
}

func (f *timeFlags) add(cmd *cobra.Command) {
	f.cmd = cmd
	cmd.Flags().StringVar(&f.since, "since", "",
		"print nothing before this `TIME`: 2026-03-01T14:30:00Z, or an age such as 90m")
	cmd.Flags().StringVar(&f.until, "until", "", "print nothing after this `TIME`")
}

func (f *timeFlags) parse(s *timetravel.Selection) (err error) {
	if f.since != "" {
		if s.Since, err = parseTime(f.cmd, f.since); err != nil {
			return fmt.Errorf("--since %q: %w", f.since, err)
		}
	}
	if f.until == "" {
		return nil
	}
	if s.Until, err = parseTime(f.cmd, f.until); err != nil {
		return fmt.Errorf("--until %q: %w", f.until, err)
	}
	if s.Until.Before(s.Since) {
		return errors.New("--until is before --since")
	}
	return nil
}

// parseTime reads a time that selects what a command prints. It warns if it must assume the zone.
func parseTime(cmd *cobra.Command, text string) (time.Time, error) {
	t, assumed, err := userinput.Time(text, time.Now())
	if assumed {
		fmt.Fprintf(cmd.ErrOrStderr(), "zebu: warning: %q has no time zone; assuming %s\n",
			text, t.Format(time.RFC3339Nano))
	}
	return t, err
}

// parseExactTime reads a time on which data depends. It requires the zone, because the members of
// an ensemble may have different ones.
func parseExactTime(flag, text string) (time.Time, error) {
	t, assumed, err := userinput.Time(text, time.Now())
	if assumed {
		err = fmt.Errorf("this is ambiguous: expected a time with its zone, such as %s",
			t.Format(time.RFC3339Nano))
	}
	if err != nil {
		return t, fmt.Errorf("%s %q: %w", flag, text, err)
	}
	return t, nil
}
