package clients

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// cliCase is a session with an interactive client, which reads commands from its standard input.
type cliCase struct {
	name    string
	command func(t *testing.T, addr string) []string
	input   string
	// readyLine, if set, matches the line that the client prints when it is ready for the next
	// command. It is for a client that prints results asynchronously. The test then waits for this
	// line before it sends the next command, and ignores the order of the lines.
	readyLine *regexp.Regexp
}

var cliCases = []cliCase{
	{
		name: "zkCli",
		command: func(t *testing.T, addr string) []string {
			return []string{"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-Dzebu.peers.level=ERROR", "-cp", peertest.Apache39(t).ClassPath(),
				"org.apache.zookeeper.ZooKeeperMain", "-server", addr}
		},
		input: `create /cli data
create -s /cli/s- one
create -e /cli/e two
create -c /cli/c
create -t 100000 /cli/t ttl
create /cli again
ls -s /cli
ls -R /
get -s /cli
set -s /cli changed
set -v 0 /cli stale
stat /cli
stat /none
getAcl -s /cli
whoami
addauth digest joe:secret
create /cli/mine x auth::cdrwa
getAcl /cli/mine
setAcl /cli/mine world:anyone:r
set /cli/mine y
getEphemerals
getAllChildrenNumber /cli
setquota -n 10 -b 1000 /cli
listquota /cli
delquota /cli
sync /
delete /cli
delete /cli/t
deleteall /cli
ls /
addWatch -m PERSISTENT /w
config
version
quit
`,
	},
	{
		name: "cli_mt",
		command: func(t *testing.T, addr string) []string {
			cli := "/usr/lib/zookeeper/bin/cli_mt"
			if found, err := exec.LookPath("cli_mt"); err == nil {
				cli = found
			}
			if _, err := os.Stat(cli); err != nil {
				peertest.RequirePeer(t, &peers.Missing{What: "the C client's shell", Why: "no " + cli + " (Debian package zookeeper-bin)"})
			}
			return []string{cli, addr}
		},
		input: `create +e /ce
create /cp
create +s /cs-
create2 /c2
set /cp value
get /cp
ls /
ls2 /
get /none
delete /none
sync /
delete /cp
delete /ce
quit
`,
		readyLine: regexp.MustCompile(`rc = -?\d+|Error -?\d+|new session id`),
	},
}

// cliReplacements has the parts of the output that differ in each run: times, session ids, ports,
// and the client's version.
var cliReplacements = []struct{ pattern, with string }{
	{`127\.0\.0\.1:\d+`, "ADDR"},
	{`0x[0-9a-f]{12,}`, "SESSION"},
	{`\w{3} \w{3} +\d+ \d\d:\d\d:\d\d \w+ \d{4}`, "TIME"},
	{`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d[,.]\d+:[^@]*@`, "LOG@"},
	{`(ctime|mtime)=\d+\D[^ ]*`, "$1=TIME"},
	{`(?i)(time out|timeout)[^\n]*`, "TIMEOUT"},
	{`elapsed \d+`, "elapsed N"},
	{`time = -?\d+ msec`, "time = N msec"},
	{`\w{3} \w{3} +\d+ \d\d:\d\d:\d\d \d{4}`, "TIME"},
	{`[^\n]*(Xid|xid)=[^\n]*\n`, ""},
}

// lastEvent matches the event for the end of the client's own session. The client does not always
// print it.
var lastEvent = regexp.MustCompile(`WATCHER::\s*(WatchedEvent state:Closed.*)?\s*$`)

// TestCommandLineClients sends the same commands to zkCli and to cli_mt on both servers, and
// compares the output.
func TestCommandLineClients(t *testing.T) {
	t.Parallel()
	factories := peertest.BothFactories(t)
	for _, c := range cliCases {
		t.Run(c.name, func(t *testing.T) {
			var got [2]string
			for i, m := range factories {
				config := scenarioConfig(fmt.Sprintf("%s/%d", t.TempDir(), i))
				// The shells print zxids, and a session key would take one.
				config.Extra = append(config.Extra, "zebu.session.derivedPasswords=true")
				s := peertest.StartServer(t, m, config)
				got[i] = runCLI(t, c, s.Addr)
				endServer(t, s)
			}
			if os.Getenv("INTEROP_SHOW") != "" {
				t.Log(got[0])
			}
			a, b := strings.Split(got[0], "\n"), strings.Split(got[1], "\n")
			if len(a) < strings.Count(c.input, "\n") {
				t.Fatalf("only %d lines:\n%s", len(a), got[0])
			}
			for i := range max(len(a), len(b)) {
				if i >= len(a) || i >= len(b) || a[i] != b[i] {
					t.Fatalf("the shells differ from line %d on:\n%s:\n%s\n%s:\n%s", i+1,
						factories[0].Name(), strings.Join(a[min(i, len(a)):], "\n"),
						factories[1].Name(), strings.Join(b[min(i, len(b)):], "\n"))
				}
			}
		})
	}
}

func runCLI(t *testing.T, c cliCase, addr string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	args := c.command(t, addr)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var text string
	if c.readyLine == nil {
		cmd.Stdin = strings.NewReader(c.input)
		out, err := cmd.CombinedOutput()
		text = string(out)
		require.NoError(t, ctx.Err(), "%s did not end: %v\n%s", c.name, err, out)
	} else {
		text = runInteractive(t, ctx, cmd, c)
	}
	text = strings.TrimSpace(lastEvent.ReplaceAllString(text, ""))
	for _, n := range cliReplacements {
		text = regexp.MustCompile(n.pattern).ReplaceAllString(text, n.with)
	}
	lines := strings.Split(text, "\n")
	if c.readyLine != nil {
		slices.Sort(lines)
	} else {
		// The client prints events from another thread, before or after the result of the first
		// command.
		event := func(line string) int {
			if line == "" || line == "WATCHER::" || strings.HasPrefix(line, "WatchedEvent ") {
				return 1
			}
			return 0
		}
		slices.SortStableFunc(lines, func(a, b string) int { return event(a) - event(b) })
	}
	return strings.Join(lines, "\n")
}

// runInteractive sends a command whenever the client is ready.
func runInteractive(t *testing.T, ctx context.Context, cmd *exec.Cmd, c cliCase) string {
	t.Helper()
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = cmd.Stdout
	require.NoError(t, cmd.Start())
	var text strings.Builder
	commands := strings.SplitAfter(c.input, "\n")
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Fprintln(&text, lines.Text())
		if c.readyLine.MatchString(lines.Text()) && len(commands) > 0 {
			if _, err := io.WriteString(in, commands[0]); err != nil {
				t.Fatalf("%s does not take its input: %v\n%s", c.name, err, &text)
			}
			commands = commands[1:]
		}
	}
	_ = cmd.Wait() // only the output matters
	if ctx.Err() != nil {
		t.Fatalf("%s did not end:\n%s", c.name, &text)
	}
	return text.String()
}
