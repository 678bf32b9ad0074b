package shell

import (
	"context"
	"fmt"
	"strconv"
)

var shellCommands = []command{
	{
		name:  "connect",
		args:  "[host:port,…/chroot]",
		help:  "open a new session",
		local: true,
		run:   connect,
	},
	{
		name:      "cd",
		args:      "[path]",
		help:      "set the base node for relative paths",
		extension: true,
		run:       cd,
	},
	{name: "close", help: "close the session", run: closeSession},
	{name: "version", help: "print the version", run: version},
	{
		name:  "history",
		help:  "print the numbered command history",
		local: true,
		run:   history,
	},
	{
		name:    "redo",
		args:    "number",
		help:    "repeat a command from the history",
		min:     1,
		local:   true,
		noFlags: true,
		run:     redo,
	},
	{
		name:  "printwatches",
		args:  "[on|off]",
		help:  "turn watch events on or off",
		local: true,
		run:   printWatches,
	},
	{name: "quit", help: "close the session and exit", local: true, run: quit},
	{
		name:      "help",
		args:      "[command]",
		help:      "list the commands, or the flags of one command",
		local:     true,
		extension: true,
		run:       help,
	},
}

func connect(_ context.Context, c *call) error {
	host := c.host
	if len(c.args) > 0 {
		host = c.args[0]
	}
	if err := c.connect(host); err != nil {
		return &usageError{err.Error()}
	}
	return nil
}

func closeSession(_ context.Context, c *call) error {
	c.close()
	return nil
}

func version(_ context.Context, c *call) error {
	if len(c.args) > 0 {
		return c.cmd.usageError()
	}
	return c.emit(map[string]string{"version": c.o.Version},
		"ZooKeeper CLI version: "+c.o.Version+"\n")
}

// commandNumber returns the number of the running command, which is the last one in the history.
func (s *shell) commandNumber() int { return max(len(s.history)-1, 0) }

func history(_ context.Context, c *call) error {
	type item struct {
		Number int    `json:"number"`
		Line   string `json:"line"`
	}
	var items []item
	text := ""
	for i := max(c.commandNumber()-10, 0); i <= c.commandNumber() && i < len(c.history); i++ {
		items = append(items, item{i, c.history[i]})
		text += strconv.Itoa(i) + " - " + c.history[i] + "\n"
	}
	return c.emit(items, text)
}

func redo(ctx context.Context, c *call) error {
	n, err := strconv.Atoi(c.args[0])
	if err != nil {
		return &usageError{c.args[0] + " is not a number: " + c.cmd.synopsis()}
	}
	if n < 0 || n >= c.commandNumber() {
		return &usageError{"Command index out of range"}
	}
	line := c.history[n]
	words, _ := split(line) // the history has only valid lines
	if words[0] == "redo" {
		return &usageError{"No redoing redos"}
	}
	c.history[len(c.history)-1] = line
	return c.execute(ctx, words)
}

func printWatches(_ context.Context, c *call) error {
	if len(c.args) > 0 {
		if c.args[0] != "on" && c.args[0] != "off" && !c.o.Compat {
			return c.cmd.usageError()
		}
		c.hideEvents.Store(c.args[0] != "on")
		return nil
	}
	state := "on"
	if c.hideEvents.Load() {
		state = "off"
	}
	return c.emit(map[string]bool{"printwatches": state == "on"},
		fmt.Sprintf("printwatches is %s\n", state))
}

func quit(_ context.Context, c *call) error {
	c.quit = true
	c.close()
	return nil
}
