package cli

import (
	"context"
	"fmt"
	"strconv"
)

var shellCommands = []command{
	{name: "connect", args: "[host:port,…/chroot]", help: "open a new session", local: true, run: connect},
	{name: "close", help: "close the session", run: closeSession},
	{name: "version", help: "print the version", run: version},
	{name: "history", help: "print the last commands with their numbers", local: true, run: history},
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

func connect(_ context.Context, k *call) error {
	host := k.host
	if len(k.args) > 0 {
		host = k.args[0]
	}
	if err := k.connect(host); err != nil {
		return &usageError{err.Error()}
	}
	return nil
}

func closeSession(_ context.Context, k *call) error {
	k.close()
	return nil
}

func version(_ context.Context, k *call) error {
	if len(k.args) > 0 {
		return k.cmd.usageError()
	}
	return k.emit(map[string]string{"version": k.o.Version}, "ZooKeeper CLI version: "+k.o.Version+"\n")
}

// commandNumber returns the number of the running command, which is the last one in the history.
func (s *shell) commandNumber() int { return max(len(s.history)-1, 0) }

func history(_ context.Context, k *call) error {
	type item struct {
		Number int    `json:"number"`
		Line   string `json:"line"`
	}
	var items []item
	text := ""
	for i := max(k.commandNumber()-10, 0); i <= k.commandNumber() && i < len(k.history); i++ {
		items = append(items, item{i, k.history[i]})
		text += strconv.Itoa(i) + " - " + k.history[i] + "\n"
	}
	return k.emit(items, text)
}

func redo(ctx context.Context, k *call) error {
	n, err := strconv.Atoi(k.args[0])
	if err != nil {
		return &usageError{k.args[0] + " is not a number: " + k.cmd.synopsis()}
	}
	if n < 0 || n >= k.commandNumber() {
		return &usageError{"Command index out of range"}
	}
	line := k.history[n]
	words := split(line)
	if words[0] == "redo" {
		return &usageError{"No redoing redos"}
	}
	k.history[len(k.history)-1] = line
	return k.execute(ctx, words)
}

func printWatches(_ context.Context, k *call) error {
	if len(k.args) > 0 {
		k.hideEvents.Store(k.args[0] != "on")
		return nil
	}
	state := "on"
	if k.hideEvents.Load() {
		state = "off"
	}
	return k.emit(map[string]bool{"printwatches": state == "on"}, fmt.Sprintf("printwatches is %s\n", state))
}

func quit(_ context.Context, k *call) error {
	k.quit = true
	k.close()
	return nil
}
