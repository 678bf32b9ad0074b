package shell

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
)

// command is one command of the shell.
type command struct {
	name      string
	args      string // arguments as the usage shows them
	help      string // one line
	flags     []flag
	min       int   // minimum number of arguments
	local     bool  // needs no session
	noFlags   bool  // words with a dash are arguments
	extension bool  // does not exist in zkCli
	harmless  error // a script continues after this error
	run       func(context.Context, *call) error
}

var (
	statFlag    = flag{"s", "", "also print the node's metadata"}
	watchFlag   = flag{"w", "", "set a one-shot watch"}
	versionFlag = flag{"v", "version", "only if the node has this version"}
	dryRunFlag  = flag{"n", "", "print the changes without applying them; same as --dry-run"}
	fileFlag    = flag{"f", "file", "read the data from a file (- for standard input)"}
)

// commands is filled in init, because help and redo refer to it.
var commands map[string]*command

func init() {
	commands = map[string]*command{}
	lists := [][]command{
		nodeCommands, aclCommands, watchCommands, quotaCommands,
		ensembleCommands, shellCommands, treeCommands, transferCommands,
	}
	for _, list := range lists {
		for i := range list {
			commands[list[i].name] = &list[i]
		}
	}
}

// oldNames maps old names of commands to the current ones, with the advice that zkCli prints.
var oldNames = map[string]struct {
	words []string
	hint  string
}{
	"ls2": {[]string{"ls", "-s"}, "'ls2' has been deprecated. Please use 'ls [-s] path' instead."},
	"rmr": {
		[]string{"deleteall"},
		"The command 'rmr' has been deprecated. Please use 'deleteall' instead.",
	},
}

// commandNames returns the sorted names of all commands.
func commandNames() []string { return slices.Sorted(maps.Keys(commands)) }

// synopsis returns the command with its flags and arguments.
func (c *command) synopsis() string {
	var b strings.Builder
	b.WriteString(c.name)
	for _, f := range c.flags {
		b.WriteString(" [-" + f.name)
		if f.value != "" {
			b.WriteString(" " + f.value)
		}
		b.WriteString("]")
	}
	if c.args != "" {
		b.WriteString(" " + c.args)
	}
	return b.String()
}

// oldArgument lists the commands that had one more argument in ZooKeeper 3.4: a version, or any
// word for a watch.
var oldArgument = []string{"ls", "get", "stat", "set", "delete"}

// hasStray reports whether there are too many arguments. zkCli ignores these, so "deleteall /a /b"
// would succeed and leave /b.
func (c *command) hasStray(args []string) bool {
	most := len(strings.Fields(c.args))
	if len(args) == most+1 && slices.Contains(oldArgument, c.name) {
		isWatch := c.lookupFlag("w") != nil
		return isWatch && strings.HasPrefix(args[most], "/")
	}
	return len(args) > most
}

// usageError returns the error for wrong arguments. It shows the synopsis.
func (c *command) usageError() error { return &usageError{"Usage: " + c.synopsis()} }

// suggestCommand returns the command that is most similar to a misspelt name. It returns "" if
// every command differs in more than two letters.
func suggestCommand(name string) string {
	if strings.EqualFold(name, "exit") {
		return "quit"
	}
	for _, n := range commandNames() {
		if strings.EqualFold(n, name) {
			return n
		}
	}
	best, least := "", 3
	for _, n := range commandNames() {
		d := levenshtein.ComputeDistance(strings.ToLower(n), strings.ToLower(name))
		if d < least && d < len(name) {
			best, least = n, d
		}
	}
	return best
}

// help prints the list of commands, or one command with its flags.
func help(_ context.Context, c *call) error {
	var b strings.Builder
	if len(c.args) > 0 {
		entry := commands[c.args[0]]
		if now, ok := oldNames[c.args[0]]; ok {
			entry = commands[now.words[0]]
		}
		if entry == nil {
			return &unknownCommand{c.args[0]}
		}
		fmt.Fprintf(&b, "%s\n  %s\n", entry.synopsis(), entry.help)
		for _, f := range append(slices.Clone(entry.flags), outputFlag) {
			fmt.Fprintf(&b, "  -%-14s %s\n", strings.TrimSpace(f.name+" "+f.value), f.help)
		}
		v := map[string]string{"command": entry.name, "usage": entry.synopsis(), "help": entry.help}
		return c.emit(v, b.String())
	}
	for _, extension := range []bool{false, true} {
		if extension {
			b.WriteString("\nNot in zkCli:\n")
		}
		for _, n := range commandNames() {
			if entry := commands[n]; entry.extension == extension {
				fmt.Fprintf(&b, "  %-22s %s\n", n, entry.help)
			}
		}
	}
	b.WriteString("\nUse help COMMAND to list the flags of a command.\n")
	return c.emit(commandNames(), b.String())
}
