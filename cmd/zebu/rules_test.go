package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/shell"
	"zebu/internal/sys/exit"
	"zebu/test/harness/zoocfg"
)

// The commands to which a rule does not apply, and why.
var (
	ownFlags = map[string]string{
		"cli":        "has zkCli's flags; package shell tests its commands",
		"etcd":       "has etcd's flags",
		"entrypoint": "runs another command",
		"java-class": "has Java's flags",
	}
	reportsNothing = map[string]string{
		"server":    "runs until it is stopped, and has --log-format",
		"ensemble":  "runs until it is stopped",
		"lab serve": "runs until it is stopped",
		"help":      "is for people",

		"datadir check-stopped": "has only an exit code, for a script",
		"datadir initialize":    "has only an exit code, for a script",
		"launch":                "runs another command",
		"lock":                  "runs another command",
	}
	ownServerFlags = map[string]string{"fence-etcd": "talks to etcd, with the flags of etcdctl"}
	deletesNothing = map[string]string{
		"history":     "prints deletions",
		"top":         "shows deletions",
		"limit set":   "describes how deletions are limited",
		"events":      "prints deletions",
		"txnlog dump": "prints deletions",
	}
)

var mentionsDeletion = regexp.MustCompile(`(?i)\b(delet|remov|purg|overwrit|prun)`)

// eachCommand calls f for every command, with its words after "zebu".
func eachCommand(t *testing.T, cmd *cobra.Command, f func(*testing.T, *cobra.Command, []string)) {
	words := strings.Fields(cmd.CommandPath())[1:]
	t.Run(cmd.CommandPath(), func(t *testing.T) { f(t, cmd, words) })
	for _, sub := range cmd.Commands() {
		eachCommand(t, sub, f)
	}
}

// TestCommandsKeepTheRules has the rules of docs/reference/cli.md for all commands, also for later
// ones.
func TestCommandsKeepTheRules(t *testing.T) {
	eachCommand(t, newRootCommand(), func(t *testing.T, cmd *cobra.Command, words []string) {
		name := strings.Join(words, " ")
		if len(words) == 1 && cmd.GroupID == "" {
			t.Error("it is in no group of 'zebu --help'")
		}
		switch {
		case cmd.HasSubCommands():
			expectUsageError(t, "unknown command", append(words, "nonsense")...)
			expectUsageError(t, "unknown command", append(words, "nonsense", "--flag", "file")...)
			expectUsageError(t, "unknown command", slices.Concat([]string{"help"}, words, []string{"nonsense"})...)
			return
		case ownFlags[name] != "":
			return
		}
		checkArguments(t, cmd)
		expectUsageError(t, "unknown flag", append(words, "--nonsense")...)
		if words[0] == "completion" {
			return
		}
		if reportsNothing[name] == "" {
			checkOutput(t, cmd)
		}
		help := cmd.Short + cmd.Long + cmd.LocalFlags().FlagUsages()
		if mentionsDeletion.MatchString(help) && deletesNothing[name] == "" && cmd.Flag("dry-run") == nil {
			t.Error("it seems to delete something, but has no --dry-run")
		}
		if ownServerFlags[name] == "" {
			checkServerFlags(t, cmd)
		}
	})
}

func expectUsageError(t *testing.T, want string, args ...string) {
	t.Helper()
	if out, code := run(t, args...); code != exit.Invalid || !strings.Contains(out, want) {
		t.Errorf("%q: exit code %d, want 2 and %q:\n%s", args, code, want, out)
	}
}

// checkArguments checks that a command refuses more arguments than its usage line has.
func checkArguments(t *testing.T, cmd *cobra.Command) {
	require.NotNil(t, cmd.Args, "it has no Args, so it accepts any argument")
	if strings.Contains(cmd.Use, "...") {
		return
	}
	args := slices.Repeat([]string{"stray"}, max(len(strings.Fields(cmd.Use)), 5))
	if !strings.Contains(cmd.Use, " ") {
		args = args[:1]
	}
	err := cmd.ValidateArgs(args)
	assert.Error(t, err, "with the arguments %q", args)
	assert.Equal(t, exit.Invalid, exit.Code(err), "with the arguments %q", args)
}

func checkOutput(t *testing.T, cmd *cobra.Command) {
	flag := cmd.Flags().ShorthandLookup("o")
	require.NotNil(t, flag, "it has no -o, so it has no JSON")
	require.Equal(t, "output", flag.Name, "it has no -o, so it has no JSON")
	assert.Nil(t, cmd.PersistentPreRunE, "it hides the root's check of -o")
	assert.Nil(t, cmd.PersistentPreRun, "it hides the root's check of -o")
	for word, valid := range map[string]bool{"text": true, "table": true, "json": true, "xml": false} {
		require.NoError(t, flag.Value.Set(word))
		err := cmd.Root().PersistentPreRunE(cmd, nil)
		assert.Equal(t, valid, err == nil, "-o %s: %v", word, err)
	}
}

// checkServerFlags checks that a command with one of the flags for servers has all of them.
func checkServerFlags(t *testing.T, cmd *cobra.Command) {
	names := []string{"server", "only", "auth", "etcd-user", "cacert", "cert", "key"}
	has := func(name string) bool { return cmd.Flag(name) != nil }
	own, connection, _ := strings.Cut(cmd.UsageString(), "\nConnection Flags:\n")
	for _, name := range names {
		if line := "      --" + name + " "; has(name) {
			assert.Contains(t, connection, line)
			assert.NotContains(t, own, line)
		}
		if slices.ContainsFunc(names, has) && !has(name) {
			t.Errorf("it lacks --%s: use serverFlags", name)
		}
	}
}

func TestHelpHasGroups(t *testing.T) {
	out, code := run(t, "--help")
	_, list, _ := strings.Cut(out, "\nAvailable Commands:\n\nRun a server:\n")
	names := regexp.MustCompile(`(?m)^  ([a-z-]+) `).FindAllStringSubmatch(strings.Split(list, "Flags:")[0], -1)
	assert.Zero(t, code, out)
	require.NotEmpty(t, names)
	assert.Equal(t, "server", names[0][1])
	assert.Equal(t, "sim", names[len(names)-1][1])
	expectUsageError(t, "'zebu backup DIR'", "snapshot", "save", "backup.db")
	expectUsageError(t, "Did you mean status?", "staus")
	expectUsageError(t, "--noise needs --seed", "sim", "--seeds", "1..2", "--noise", "1")
}

func TestReportsAsJSON(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("ZOOCFGDIR", dir)
	writeAt(t, filepath.Join(dir, "zoo.cfg"), "dataDir="+dir+"\nclientPort=2181\n")
	for line, want := range map[string]string{
		"version":               `"zookeeper":"3.`,
		"config default":        `"clientPort":"2181"`,
		"config get clientPort": `{"clientPort":"2181"}`,
		"lab list":              `"name":"leader-crash"`,
	} {
		out, code := run(t, append(strings.Fields(line), "-o", "json")...)
		if code != 0 || !json.Valid([]byte(out)) || !strings.Contains(out, want) {
			t.Errorf("zebu %s: exit code %d, want %s in:\n%s", line, code, want, out)
		}
	}
}

func TestConfigCheckReadsTheMachinesFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("ZOOCFGDIR", dir)
	text := "dataDir=" + dir + "\nclientPort=2181\ntickTime=soon\n"
	zoocfg.Write(t, dir, text)
	expectUsageError(t, "tickTime", "config", "check", "--other-machine")
}

func TestPathsRefuseAChroot(t *testing.T) {
	t.Setenv("ZEBU_SERVER", "127.0.0.1:1/app")
	expectUsageError(t, "chroot /app", "copy", "/app/a", "/b", "--delete")
	expectUsageError(t, "chroot /app", "restore", t.TempDir(), "--path", "/app/a", "--delete")
}

func TestMistakesDoNotSelectTheDefaultServer(t *testing.T) {
	t.Setenv("ZEBU_SERVER", "127.0.0.1:1")
	t.Chdir(t.TempDir())
	expectUsageError(t, "--to: expected SERVERS", "restore", ".", "--path", "/a", "--to", "")
	expectUsageError(t, "looks like a server", "backup", "127.0.0.1")
	expectUsageError(t, "looks like a server", "backup", "zk1,zk2,zk3")
}

func TestMoveLeaderRefusesAnIDAsServer(t *testing.T) {
	expectUsageError(t, "--to 2", "move-leader", "--server", "127.0.0.1:1", "2")
}

// zkCleanup.sh adds --config to its arguments.
func TestPurgePrefersDirectoriesToConfig(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "version-2"), 0o700))
	out, code := run(t, "datadir", "purge", "--config", "zoo.cfg", dir)
	assert.Zero(t, code, out)
}

func TestVariablesThatNameNoFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("ZOOCFGDIR", dir)
	missing := filepath.Join(dir, "zoo.cfg") + " does not exist"
	for _, line := range []string{
		"backup " + dir, "move-leader", "copy /a /b", "restore " + dir + " --path /a --to /",
	} {
		expectUsageError(t, missing, strings.Fields(line)...)
	}
	// These commands go on. A mistake in the flags stops some before they use the default server.
	for line, warns := range map[string]bool{
		"config get clientPort":                 true,
		"config check --other-machine":          true,
		"top --limit 0":                         true,
		"history /a":                            true,
		"top --limit 0 --server 127.0.0.1:1":    false,
		"config get clientPort -c " + dir + "/": false,
	} {
		out, _ := run(t, strings.Fields(line)...)
		if strings.Contains(out, "warning: "+missing) != warns {
			t.Errorf("zebu %s: want a warning: %v\n%s", line, warns, out)
		}
	}
	for server, warns := range map[string]bool{"": true, "127.0.0.1:1": false} {
		var out strings.Builder
		shell := &shell.Options{Server: server, Err: &out}
		err := nameShellServer(t.Context(), shell, connect.Options{})
		if err != nil || strings.Contains(out.String(), missing) != warns {
			t.Errorf("the shell for %q: %v, %q; want the warning: %t", server, err, &out, warns)
		}
	}
}
