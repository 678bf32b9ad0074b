package conf

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Setting is a configured value and its source.
type Setting struct {
	Value  string
	Source Source
}

// Source is the source of a value.
type Source struct {
	Kind SourceKind
	File string // for FromFile
	Line int    // line of the file or number of the argument, starting at 1
	Name string // for FromEnv, the name of the variable
}

// SourceKind is the type of a [Source].
type SourceKind int

// Types of sources.
const (
	FromDefault SourceKind = iota // ZooKeeper's default
	FromEnv                       // -D in an environment variable
	FromFlag                      // -D on the command line
	FromFile                      // zoo.cfg, the dynamic file or myid
	FromArgs                      // arguments of ZooKeeperServerMain
)

// String returns the source for messages: "zoo.cfg:12", "-D", "SERVER_JVMFLAGS" or "default".
func (s Source) String() string {
	switch s.Kind {
	case FromEnv:
		return s.Name
	case FromFlag:
		return "-D"
	case FromFile:
		return s.File + ":" + strconv.Itoa(s.Line)
	case FromArgs:
		return fmt.Sprintf("argument %d", s.Line)
	}
	return "default"
}

// hidden replaces a secret.
const hidden = "(hidden)"

// Error is an error in a configuration.
type Error struct {
	Source  Source
	Key     string // empty if the error does not belong to one key
	Value   string // the configured value; [hidden] for secrets
	Problem string // what is wrong or what was expected
}

// Error returns the source, the configured value and the problem.
func (e *Error) Error() string {
	var b strings.Builder
	if e.Source.Kind != FromDefault {
		b.WriteString(e.Source.String() + ": ")
	}
	if e.Key != "" {
		b.WriteString(e.Key)
		if e.Value != "" || strings.HasPrefix(e.Problem, "expected ") {
			b.WriteString("=" + clip(e.Value))
		}
		b.WriteString(": ")
	}
	return b.String() + e.Problem
}

// SourceOf returns the source of a key's value.
func (c *Config) SourceOf(key string) Source { return c.settings[key].Source }

// Fault returns an error about the value of a key. It is for errors that occur only when the value
// is used.
func (c *Config) Fault(key, problem string) *Error {
	set := c.settings[key]
	if isSecret(key) && set.Value != "" {
		set.Value = hidden
	}
	return &Error{Source: set.Source, Key: key, Value: set.Value, Problem: problem}
}

// clip shortens a value for a message.
func clip(s string) string {
	const most = 60
	if len(s) > most {
		return strings.ToValidUTF8(s[:most], "") + "…"
	}
	return s
}

// Errors contains all errors in a configuration, in the order in which they were found. As an
// error, it is never empty.
type Errors []error

// Error returns one line for each error.
func (e Errors) Error() string { return errors.Join(e...).Error() }

// Unwrap returns the errors.
func (e Errors) Unwrap() []error { return e }
