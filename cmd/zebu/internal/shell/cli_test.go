package shell

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/server/servertest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/tcpproxy"
)

// outcome is the result of running the shell.
type outcome struct {
	out, err string
	code     int
}

// run runs the shell with one command, or with the lines of input.
func run(t *testing.T, o Options, input string, command ...string) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var out, errs bytes.Buffer
	o.In, o.Out, o.Err, o.Command, o.Version = strings.NewReader(input), &out, &errs, command, "test"
	code := Run(ctx, o)
	return outcome{out.String(), errs.String(), code}
}

// startWithTree starts a server with a small tree.
func startWithTree(t *testing.T) Options {
	t.Helper()
	o := Options{Server: servertest.Start(t)}
	got := run(t, o, `create /app root
create /app/a one
create /app/a/x
create /app/b "two words"
create "/app/with space" 'it is'
`)
	require.Zero(t, got.code, got.err)
	return o
}

// TestCommands checks the output and the exit codes of commands.
func TestCommands(t *testing.T) {
	for _, c := range []struct {
		name, input string
		out         string // a regular expression for the whole standard output
		err         string // part of standard error
		code        int
	}{
		{"ls", "ls /app", `\[a, b, with space\]`, "", 0},
		{"ls root", "ls /", `\[app, zookeeper\]`, "", 0},
		{"ls -s", "ls -s /app/a", `\[x\]\ncZxid = 0x\w+\nctime = \w+ \w+ \d+ [\d:]+ \w+ \d+\nmZxid = 0x\w+\nmtime = .*\npZxid = .*\ncversion = 1\n` +
			`dataVersion = 0\naclVersion = 0\nephemeralOwner = 0x0\ndataLength = 3\nnumChildren = 1`, "", 0},
		{"ls -R", "ls -R /app", "/app\n/app/a\n/app/b\n/app/with space\n/app/a/x", "", 0},
		{"ls of nothing", "ls /none", "", "Node does not exist: /none\n  Use ls / to see", ExitNoNode},
		{"get", `get "/app/with space"`, "it is", "", 0},
		{"get null", "get /app/a/x", "null", "", 0},
		{"get -b", "get -b /app/b", "dHdvIHdvcmRz", "", 0},
		{"get -sw", "get -sw /app/b", "two words\ncZxid(.|\n)*", "", 0},
		{"old form", "get /app/b true", "two words", "'get path [watch]' has been deprecated", 0},
		{"get -x", "get -x /app/b", `         \+-{49}\+\n         \|  0  1.* f \|\n\+-{8}\+-{49}\+-{16}\+\n` +
			`\|00000000\| 74 77 6f 20 77 6f 72 64 73                      \|two words       \|\n\+-{8}\+-{49}\+-{16}\+`, "", 0},
		{"set", "set -v 0 /app/b new\nget /app/b", "new", "", 0},
		{"set -s", "set /app/b -s new", "cZxid(.|\n)*dataVersion = 1\n(.|\n)*", "", 0},
		{"set -b", "set -b /app/b aGk=\nget /app/b", "hi", "", 0},
		{"set: bad base64", "set -b /app/b ???", "", "not base64", ExitUsage},
		{"set: version", "set -v 7 /app/b new", "", "version No is not valid : /app/b\n  It has been changed", ExitConflict},
		{"set: no number", "set -v x /app/b new", "", "expected a whole number", ExitUsage},
		{"set: two versions", "set -v 7 -v 0 /app/b new\nget /app/b", "new", "", 0},
		{"set: no data", "set /app/b", "", "Usage: set", ExitUsage},
		{"dash data", "set /app/b -5", "", "put -- before it", ExitUsage},
		{"dash data after --", "set -- /app/b -5\nget /app/b", "-5", "", 0},
		{"create -s", "create -s /app/s- x\nls /app", `\[a, b, s-0000000003, with space\]`, "Created /app/s-0000000003", 0},
		{"create -e", "create -e /app/e x\ngetEphemerals\ncreate /app/e/x", `\[/app/e\]`, "Ephemerals cannot have children: /app/e/x", ExitConflict},
		{"create -c -t", "create -c -t 5 /app/c", "", "TTLs cannot be used with Container", ExitUsage},
		{"create -c -s", "create -c -s /app/c", "", "cannot be combined", ExitUsage},
		{"create -t", "create -t 1000 /app/t\ncreate -s -t 1000 /app/t\nls /app", `\[a, b, t, t0000000004, with space\]`, "Created /app/t0000000004", 0},
		{"create -t 0", "create -t 0 /app/t", "", "ttl must be positive", ExitUsage},
		{"create with ACL", "create /app/r x world:anyone:r,ip:10.0.0.0/8:cdrwa\ngetAcl /app/r", "'world,'anyone\n: r\n'ip,'10.0.0.0/8\n: cdrwa", "", 0},
		{"create: bad ACL", "create /app/r x world:anyone", "", "scheme:id:perm", ExitUsage},
		{"create: bad letter", "create /app/r x world:anyone:rx", "", "Unknown perm type: x", ExitUsage},
		{"create: bad id", "create /app/r x world:nobody:r", "", "Acl is not valid : /app/r", ExitPermission},
		{"create twice", "create /app", "", "Node already exists: /app", ExitConflict},
		{"create an orphan", "create /no/x", "", "Create its parent /no first.", ExitNoNode},
		{"delete", "delete /app/b\nls /app", `\[a, with space\]`, "", 0},
		{"delete: children", "delete /app", "", "Node not empty: /app\n  Use deleteall /app", ExitConflict},
		{"delete: version", "delete -v 3 /app/b", "", "version No is not valid", ExitConflict},
		{"delete: old form", "delete /app/b 0", "", "deprecated", 0},
		{"deleteall", "deleteall /app\nls /", `\[zookeeper\]`, "", 0},
		{"deleteall in batches", "deleteall /app -b 2\nls /", `\[zookeeper\]`, "", 0},
		{"deleteall one by one", "deleteall -b 0 /app\nls /", `\[zookeeper\]`, "", 0},
		{"stat", "stat /app", "cZxid(.|\n)*numChildren = 3", "", 0},
		{"sync", "sync /", "Sync is OK", "", 0},
		{"count", "getAllChildrenNumber /app", "4", "", 0},
		{"getAcl -s", "getAcl -s /app", "'world,'anyone\n: cdrwa\ncZxid(.|\n)*", "", 0},
		{"getAcl -s in JSON", "getAcl -s /app -o json", `.*"stat":.*`, "", 0},
		{"getAcl of nothing", "getAcl /none", "", "Node does not exist: /none", ExitNoNode},
		{"setAcl: quotes", `setAcl /app -v 0 --add '"ip:::1:r"' -o json`, `{"changed":1,"nodes":1,"path":"/app"}`, "", 0},
		{"setAcl: failure in JSON", "setAcl /app world:anyone:r\nsetAcl /app --add ip:::1:r -o json", "", "Insufficient permission", ExitPermission},
		{"setAcl", "setAcl /app/a world:anyone:r\nset /app/a x", "", "Insufficient permission : /app/a\n  Use getAcl /app/a to see", 0 + ExitPermission},
		{"setAcl -R", "setAcl -R /app world:anyone:ra\ngetAcl /app/a/x", "'world,'anyone\n: ra", "", 0},
		{"addauth", "addauth digest joe:pw\ncreate /app/j x auth::r\ngetAcl /app/j\nwhoami", "'digest,'joe:x\n: r\nAuth scheme: User\n(ip: 127.0.0.1\ndigest: joe|digest: joe\nip: 127.0.0.1)", "", 0},
		{"addauth: unknown", "addauth nope x", "", "AuthFailed", ExitPermission},
		{"quota", "setquota -n 9 -B 99 /app\nlistquota /app\ndelquota -n /app\nlistquota /app\ndelquota /app\nls /zookeeper/quota",
			"Output quota for /app count=9,bytes=-1=;byteHardLimit=99;countHardLimit=-1\nOutput stat for /app count=5,bytes=21\n" +
				"Output quota for /app count=-1,bytes=-1=;byteHardLimit=99;countHardLimit=-1\nOutput stat for /app count=5,bytes=21\n\\[\\]", "absolute path is /zookeeper/quota/app/zookeeper_limits", 0},
		{"quota too small", "setquota -b 3 /app", `\[Warning\]: the bytes quota you create is less than the existing bytes:21`, "", 0},
		{"quota below another", "setquota -n 5 /app\nsetquota -n 5 /app/a", "(?s).*", "/app/a has a parent /app which has a quota", ExitUsage},
		{"quota above another", "setquota -n 5 /app/a\nsetquota -n 50 /app", "", "/app has a child /app/a which has a quota", ExitUsage},
		{"quota of nothing", "setquota -n 5 /none", "", "/none does not exist.", ExitNoNode},
		{"quota of the quotas", "setquota -n 5 /zookeeper/quota", "", "cannot set a quota under", ExitUsage},
		{"quota denied", "setAcl /zookeeper/quota world:anyone:ra\nsetquota -n 5 /app", "", "Insufficient permission", ExitPermission},
		{"quota 0", "setquota -n 0 /app", "", "must be greater than zero", ExitUsage},
		{"no quota", "listquota /app", "", "quota for /app does not exist.", ExitNoNode},
		{"delete no quota", "delquota /app", "", "Quota does not exist for /app", ExitNoNode},
		{"config", "config", "", "", 0},
		{"reconfig", "reconfig -add 3=h:1:2;3", "", "KeeperErrorCode = ", ExitFailed},
		{"reconfig: mixed", "reconfig -add 3=h:1:2;3 -members x", "", "cannot be used together", ExitUsage},
		{"watch event", "get -w /app\nset /app x\nremovewatches /app", "root\n\nWATCHER::\n\nWatchedEvent state:SyncConnected type:NodeDataChanged path:/app zxid: 10", "No such watcher for /app", ExitFailed},
		{"addWatch", "addWatch /app\nset /app/a x\nremovewatches /app -r", "\nWATCHER::\n\nWatchedEvent state:SyncConnected type:NodeDataChanged path:/app/a zxid: 10\n" +
			"\nWATCHER::\n\nWatchedEvent state:SyncConnected type:PersistentWatchRemoved path:/app zxid: -1", "", 0},
		{"addWatch -m", "addWatch -m persistent /app\nset /app/a x\ncreate /app/n", "\nWATCHER::\n\nWatchedEvent state:SyncConnected type:NodeChildrenChanged path:/app zxid: 11", "", 0},
		{"addWatch: mode", "addWatch -m nope /app", "", "Usage: addWatch", ExitUsage},
		{"printwatches", "printwatches\nprintwatches off\nget -w /app\nset /app x\nprintwatches", "printwatches is on\nroot\nprintwatches is off", "", 0},
		{"history", "ls /\nhistory\nredo 0\nredo 9", `\[app, zookeeper\]\n0 - ls /\n1 - history\n\[app, zookeeper\]`, "Command index out of range", ExitUsage},
		{"redo: no number", "redo x", "", "x is not a number", ExitUsage},
		{"redo of redo", "version\nredo 0\nredo 1\nhistory", "ZooKeeper CLI version: test\nZooKeeper CLI version: test\nZooKeeper CLI version: test\n0 - version\n1 - version\n2 - version\n3 - history", "", 0},
		{"close", "close\nls /", "", "Not connected\n  Use connect to open", ExitConnection},
		{"close and connect", "close\nconnect\nls /", `\[app, zookeeper\]`, "", 0},
		{"connect: bad", "connect h:x", "", "not a port", ExitUsage},
		{"quit", "quit\nls /", "", "", 0},
		{"quit after a failure", "delete /none\nquit", "", "Node does not exist", ExitNoNode},
		{"ls2", "ls2 /app/a", `\[x\]\ncZxid(.|\n)*`, "Please use 'ls [-s] path'", 0},
		{"rmr", "rmr /app\nls /", `\[zookeeper\]`, "Please use 'deleteall'", 0},
		{"help for rmr", "help rmr", `deleteall (.|\n)*`, "", 0},
		{"delete: old version", "delete /app/b 3", "", "version No is not valid", ExitConflict},
		{"set: old version", "set /app/b new 0\nset /app/b newer 0", "", "version No is not valid", ExitConflict},
		{"set: no quotes", "set /app/b two words", "", "Put quotes around data", ExitUsage},
		{"unknown", "lss /", "", "Command not found: lss\n  Did you mean ls?", ExitUnknown},
		{"exit", "exit", "", "Did you mean quit?", ExitUnknown},
		{"unknown far", "frobnicate", "", "Use help to list the commands.", ExitUnknown},
		{"unknown flag", "ls -q /", "", "Unrecognized option: -q\nls [-s] [-w] [-R] path", ExitUsage},
		{"flag without value", "set /app x -v", "", "Missing argument for option: v", ExitUsage},
		{"too few", "ls", "", "Usage: ls", ExitUsage},
		{"bad path", "ls app", "", `path "app" must start with /`, ExitUsage},
		{"blank lines", "\n  \nversion\r\n\n", "ZooKeeper CLI version: test", "", 0},
		{"help", "help ls", "ls \\[-s\\] \\[-w\\] \\[-R\\] path\n(.|\n)*-o json\\|text .*", "", 0},
		{"help of nothing", "help nope", "", "Command not found: nope", ExitUnknown},
		{"tree", "tree /app", "/app\n├── a\n│   └── x\n├── b\n└── with space", "", 0},
		{"tree -d -s", "tree -d 1 -s /app", `/app \[4\]\n├── a \[3\]\n├── b \[9\]\n└── with space \[5\]`, "", 0},
		{"tree -d 0", "tree -d 0 /app", "", "expected at least 1", ExitUsage},
		{"find", "find /app -name [ab]", "/app/a\n/app/b", "", 0},
		{"find -min", "find /app -min 5", "/app/b\n/app/with space", "", 0},
		{"find -empty", "find -empty /app", "/app/a/x", "", 0},
		{"find -type", "create -e /app/e\nfind -type e", "/app/e", "", 0},
		{"find nothing", "find /app -name z*", "", "", ExitNo},
		{"find: bad pattern", "find /app -name [", "", "not a pattern", ExitUsage},
		{"grep", "grep w.r /app", "/app/b:1:two words", "", 0},
		{"grep -l -i", "grep -l -i IT /app", "/app/with space", "", 0},
		{"grep: anchors", "set -b /app/b YQpiCmM=\ngrep ^b$ /app", "/app/b:2:b", "", 0},
		{"grep -F", "grep -F w.r /app", "", "", ExitNo},
		{"grep: bad pattern", "grep ( /app", "", "missing closing )", ExitUsage},
		{"du", "du /app", " +BYTES +NODES +PATH\n +21 +5 +/app\n +3 +2 +/app/a\n +9 +1 +/app/b\n +5 +1 +/app/with space", "", 0},
		{"du -d 0", "du -d 0 /app", " +BYTES +NODES +PATH\n +21 +5 +/app", "", 0},
		{"diff", "create /two root\ncreate /two/a other\ncreate /two/n\ndiff /app /two", "~ /a\n- /a/x\n- /b\n\\+ /n\n- /with space", "", ExitNo},
		{"diff of the same", "diff /app /app", "", "", 0},
		{"diff with nothing", "diff /app", "", "expected a second path", ExitUsage},
		{"diff of nothing", "diff /none /app", "", "Node does not exist: /none", ExitNoNode},
		{"diff of a protected node", "create /two\ncreate /two/a\nsetAcl /app/a world:anyone:a\ndiff /app /two", "", "Insufficient permission : /app/a", ExitPermission},
		{"export of nothing", "export /none", "", "Node does not exist: /none", ExitNoNode},
		{"import: negative steps", "import -counter-steps -1 file", "", "must not be negative", ExitUsage},
		{"-o json", "ls /app -o json", `{"path":"/app","children":\["a","b","with space"\]}`, "", 0},
		{"-o nonsense", "ls /app -o xml", "", "expected json or text", ExitUsage},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			got := run(t, startWithTree(t), c.input)
			assert.Regexp(t, "^(?:"+c.out+")$", strings.TrimSuffix(got.out, "\n"),
				"printed, c.out: %s", c.out)
			if !strings.Contains(got.err, c.err) || (c.code == 0 && strings.Contains(got.err, "KeeperError")) {
				t.Errorf("said\n%s\nwant\n%s", got.err, c.err)
			}
			if got.code != c.code {
				t.Errorf("exit code %d, want %d\n%s", got.code, c.code, got.err)
			}
		})
	}
}

// TestJSON checks that every command prints its result as JSON lines, and some of these results.
func TestJSON(t *testing.T) {
	o := startWithTree(t)
	o.JSON = true
	lines := run(t, o, `ls -s /app
get -s /app/b
get /app/a/x
set /app/b new
create -s /app/s- x
stat /app
sync /
getEphemerals
getAllChildrenNumber /app
getAcl -s /app
setAcl /app world:anyone:cdrwa
addauth digest u:p
whoami
setquota -n 90 /app
listquota /app
delquota /app
config
version
history
printwatches
addWatch /r
removewatches /r
tree /app
find /app
grep new /app
du /app
help
delete /app/b
deleteall /app
`)
	assert.Zero(t, lines.code)
	assert.Empty(t, lines.err)
	n := 0
	for line := range strings.Lines(lines.out) {
		if strings.HasPrefix(line, "\n") || strings.HasPrefix(line, "WATCHER") || strings.HasPrefix(line, "WatchedEvent") {
			continue
		}
		n++
		assert.True(t, json.Valid([]byte(line)), "not JSON: %s", line)
	}
	assert.GreaterOrEqual(t, n, 29, "lines")
	var v struct {
		Path, Data string
		Stat       struct{ DataLength int }
	}
	err := json.Unmarshal([]byte(run(t, o, "", "get", "-s", "/zookeeper").out), &v)
	require.NoError(t, err)
	assert.Equal(t, "/zookeeper", v.Path)
	assert.Zero(t, v.Stat.DataLength)
	got := run(t, o, "", "get", "/none")
	want := `{"error":{"code":"NONODE","path":"/none","message":"Node does not exist: /none","hint":"Use ls / to see the existing nodes."}}` + "\n"
	assert.Equal(t, want, got.err)
	assert.Equal(t, ExitNoNode, got.code)
	assert.Empty(t, got.out)
}

// TestBinary writes data that is not text from standard input, and reads it as JSON and as it is.
func TestBinary(t *testing.T) {
	o := startWithTree(t)
	got := run(t, o, "\x00\x01\xff", "set", "-f", "-", "/app")
	assert.Zero(t, got.code, got.err)
	o.JSON = true
	got = run(t, o, "", "get", "/app")
	assert.Equal(t, `{"path":"/app","base64":"AAH/"}`+"\n", got.out)
}

// TestNoServer checks the messages and the exit codes if no server can be reached.
func TestNoServer(t *testing.T) {
	port, err := freeport.Next()
	require.NoError(t, err)
	addr := fmt.Sprint("127.0.0.1:", port)
	got := run(t, Options{Server: addr}, "", "ls", "/")
	assert.Equal(t, ExitConnection, got.code)
	assert.Contains(t, got.err, "connection refused")
	assert.Contains(t, got.err, "-server HOST:PORT")
	got = run(t, Options{Server: addr, Wait: true, Timeout: 50 * time.Millisecond}, "", "ls", "/")
	assert.Equal(t, ExitConnection, got.code)
	got = run(t, Options{Server: "h:x"}, "", "ls", "/")
	assert.Equal(t, ExitUsage, got.code)
}

// TestCompat checks what is different in Compat mode: banners, exit codes and missing hints.
func TestCompat(t *testing.T) {
	o := startWithTree(t)
	o.Compat = true
	got := run(t, o, "get /none\nclose\nls /\n")
	state := "\nWATCHER::\n\nWatchedEvent state:%s type:None path:null zxid: -1\n"
	want := "Connecting to " + o.Server + "\nWelcome to ZooKeeper!\nJLine support is disabled\n" + fmt.Sprintf(state, "SyncConnected") +
		fmt.Sprintf(state, "Closed") + "Not connected\n"
	if got.out != want || got.err != "Node does not exist: /none\n" || got.code != 0 {
		t.Errorf("%d %s\n%s\nwant\n%s", got.code, got.err, got.out, want)
	}
	for command, code := range map[string]int{"get /none": 1, "ls": 1, "ls /": 0, "foo": 127, "ls -q /": 1, "create /app": 1, "listquota /app": 0} {
		if got := run(t, o, "", strings.Fields(command)...); got.code != code {
			t.Errorf("%s: exit code %d, want %d\n%s", command, got.code, code, got.err)
		}
	}
}

// TestChroot runs commands with a chroot. It includes quotas, which are stored outside the chroot.
func TestChroot(t *testing.T) {
	o := startWithTree(t)
	below := o
	below.Server += "/app"
	got := run(t, below, "ls /\nget /b\ncreate -s /s- x\nsetquota -n 20 /a\nlistquota /a\nget -w /a\nset /a y\n")
	for _, part := range []string{"[a, b, with space]", "two words", "Output stat for /a count=2", "path:/a zxid"} {
		assert.Contains(t, got.out, part)
	}
	assert.Contains(t, got.err, "Created /s-0000000003")
	assert.Zero(t, got.code)
	got = run(t, o, "", "listquota", "/app/a")
	assert.Zero(t, got.code, got.err)
}

// TestExpiredSession expires the session between two commands. The next command must report that
// and use a new session.
func TestExpiredSession(t *testing.T) {
	o := startWithTree(t)
	var connections atomic.Int32
	proxy := tcpproxy.Start(t, func(ctx context.Context, c net.Conn) {
		if connections.Add(1) == 2 { // report that the session has expired
			c.Read(make([]byte, 100))
			c.Write([]byte{3: 37, 40: 0})
			return
		}
		if err := tcpproxy.Forward(ctx, c, o.Server); err != nil && ctx.Err() == nil {
			t.Errorf("forwarding ended before the test: %v", err)
		}
	})
	in, say := io.Pipe()
	out := &lockedBuffer{more: make(chan struct{}, 1)}
	code := make(chan int, 1)
	go func() {
		through := Options{Server: proxy.Addr(), In: in, Out: out, Err: out, Compat: true}
		code <- Run(t.Context(), through)
	}()
	fmt.Fprintln(say, "get /app")
	out.await(t, "root")
	proxy.Disconnect()
	out.await(t, "state:Expired")
	fmt.Fprintln(say, "get /app/b")
	out.await(t, "This is a new session.")
	out.await(t, "two words")
	say.Close()
	got := <-code
	assert.Zero(t, got)
}

// lockedBuffer is a buffer that can be read while a shell writes to it.
type lockedBuffer struct {
	mu   sync.Mutex
	b    bytes.Buffer
	more chan struct{}
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func() {
		select {
		case l.more <- struct{}{}:
		default:
		}
	}()
	return l.b.Write(p)
}

func (l *lockedBuffer) await(t *testing.T, part string) {
	t.Helper()
	limit := time.After(20 * time.Second)
	for {
		l.mu.Lock()
		text := l.b.String()
		l.mu.Unlock()
		if strings.Contains(text, part) {
			return
		}
		select {
		case <-l.more:
		case <-limit:
			t.Fatalf("no %q in\n%s", part, text)
		}
	}
}

// TestWatch watches a subtree while another shell changes it.
func TestWatch(t *testing.T) {
	o := startWithTree(t)
	out := &lockedBuffer{more: make(chan struct{}, 1)}
	w := o
	w.In, w.Out, w.Err, w.Command = strings.NewReader(""), out, out, []string{"watch", "-n", "4", "-d", "/app"}
	code := make(chan int, 1)
	go func() { code <- Run(t.Context(), w) }()
	out.await(t, "Watching /app")
	got := run(t, o, "set /app/a changed\n")
	require.Zero(t, got.code, got.err)
	out.await(t, "changed  /app/a  version 1, 7 bytes: changed")
	run(t, o, "create /app/n\ncreate /elsewhere x\ndelete /app/n\nset /app x\n")
	out.await(t, "created  /app/n")
	out.await(t, "deleted  /app/n")
	out.await(t, "changed  /app  version 1, 1 bytes: x")
	if got := <-code; got != 0 {
		t.Errorf("exit code %d, want 0", got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	out = &lockedBuffer{more: make(chan struct{}, 1)}
	w.Out, w.Err, w.Command, w.JSON = out, out, []string{"watch", "/app"}, true
	go func() { code <- Run(ctx, w) }()
	for seen := false; !seen; { // in JSON mode, no output shows when the watch is set
		run(t, o, "set /app again\n")
		select {
		case <-out.more:
			seen = true
		default:
		}
	}
	out.await(t, `"event":"changed","path":"/app"`)
	cancel()
	if got := <-code; got != 0 {
		t.Errorf("interrupted: exit code %d, want 0", got)
	}
}

// onWrite is a writer that only calls a function.
type onWrite func()

func (f onWrite) Write(p []byte) (int, error) {
	f()
	return len(p), nil
}

// The command reads the node of each event, and Ctrl-C can interrupt that too.
func TestWatchEndsNormallyWhileEventsWait(t *testing.T) {
	o := startWithTree(t)
	for range 10 { // it is chance whether the command sees Ctrl-C or the next event first
		ctx, cancel := context.WithCancel(t.Context())
		info := &lockedBuffer{more: make(chan struct{}, 1)}
		changed := make(chan struct{})
		w := o
		w.In, w.Err, w.Command = strings.NewReader(""), info, []string{"watch", "/app"}
		w.Out = onWrite(func() { <-changed; cancel() })
		code := make(chan int, 1)
		go func() { code <- Run(ctx, w) }()
		info.await(t, "Watching /app")
		run(t, o, "set /app/a 1\nset /app/a 2\nset /app/a 3\n")
		close(changed)
		require.Zero(t, <-code, "the exit code")
	}
}

// TestTransfer exports a tree in both formats, imports it into another server, compares the trees,
// and transfers a change.
func TestTransfer(t *testing.T) {
	o := startWithTree(t)
	run(t, o, "\x00\xff", "create", "-f", "-", "/app/bin")
	run(t, o, "setAcl /app/b world:anyone:ra\n")
	other := Options{Server: servertest.Start(t)}
	for _, format := range []string{"json", "yaml"} {
		file := filepath.Join(t.TempDir(), "export."+format)
		got := run(t, o, "", "export", "-a", "/app", file)
		require.Zero(t, got.code)
		require.Contains(t, got.err, "Wrote 6 nodes")
		text, err := os.ReadFile(file)
		require.NoError(t, err, "text: %s", text)
		assert.Equal(t, format == "json", strings.HasPrefix(string(text), "{"), "text: %s", text)
		dir := "/copy/of/" + format
		got = run(t, other, "", "import", "-n", file, dir)
		assert.Zero(t, got.code)
		assert.Contains(t, got.err, "6 to create")
		got = run(t, other, "", "import", file, dir)
		assert.Zero(t, got.code)
		assert.Contains(t, got.err, "6 created, 0 changed")
		for _, args := range [][]string{{"diff", "-a", "/app", dir, "-server", other.Server}, {"diff", "/app", "-f", file}} {
			got := run(t, o, "", args...)
			assert.Zero(t, got.code, "%v", args)
			assert.Empty(t, got.out, "%v", args)
		}
		run(t, other, "set "+dir+"/a mine\ncreate "+dir+"/new\ncreate "+dir+"/new/er\nsetAcl "+dir+"/b world:anyone:cdrwa\n")
		got = run(t, other, "", "diff", dir, "-f", file)
		want := "~ /a\n~ /b\n- /new\n- /new/er\n"
		assert.Equal(t, ExitNo, got.code)
		assert.Equal(t, want, got.out)
		got = run(t, other, "", "import", file, dir)
		assert.Contains(t, got.err, "0 created, 2 changed, 0 deleted, 4 unchanged")
		got = run(t, other, "", "import", "-d", file, dir)
		assert.Contains(t, got.err, "2 deleted")
		got = run(t, other, "", "diff", dir, "-f", file)
		assert.Zero(t, got.code)
	}
	for text, part := range map[string]string{
		"root: /a\nnodes:\n- {path: x}":                                                "must start with /",
		"root: /a\nnodes:\n- {path: /x}\n- {path: /x}":                                 "twice",
		"root: /a\nnodes:\n- {path: /x, data: a, base64: aaaa}":                        "cannot be used together",
		"root: /a\nnodes:\n- {path: /x, base64: '?'}":                                  "illegal base64",
		"root: /a\nnodes:\n- {path: /x, acl: [{scheme: world, id: anyone, perms: q}]}": "Unknown perm",
		"root: a":      "root:",
		"nodes: 5":     "not an export",
		"other: thing": "not an export",
		"{\"root\": ":  "not an export",
	} {
		got := run(t, o, text, "import", "-")
		assert.Equal(t, ExitUsage, got.code, text)
		assert.Contains(t, got.err, part, text)
	}
}

// TestSystemNodes checks that an export of the root leaves out ZooKeeper's own nodes.
func TestSystemNodes(t *testing.T) {
	o := startWithTree(t)
	run(t, o, "create -e /app/eph\n") // the node is deleted when this shell ends
	got := run(t, o, "", "export", "/")
	assert.NotContains(t, got.out, "zookeeper")
	assert.Contains(t, got.out, `"/app/b"`)
}

// TestConfigTexts checks how config -c and reconfig -file convert configurations.
func TestConfigTexts(t *testing.T) {
	text := "server.1=h:1:2:participant;k:3\nserver.2=h:4:5:observer;6\nserver.3=h:7:8\ngroup.1=1:2\nversion=10000000a\n"
	assert.Equal(t, "10000000a k:3,0.0.0.0:6,", clientConfig(text))
	assert.Equal(t, " ", clientConfig(""))
	assert.Equal(t,
		"server.1=h:1:2:participant;k:3,server.2=h:4:5:observer;6,server.3=h:7:8,group.1=1:2",
		parseMembers(text+" tickTime=5\n"))
	assert.Empty(t, parseMembers("group.1=1\n"))
}

// FuzzLine parses arbitrary text as command lines, ACLs and quotas. It does not run commands.
func FuzzLine(f *testing.F) {
	for _, line := range []string{`set -v2 /a "b c"`, `ls -=x -- -s`, `reconfig -members=a -file`, `'`, `-`, "find -min=-1 -d"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		words, _ := split(line)
		if len(words) == 0 {
			return
		}
		for _, c := range commands {
			if _, args, err := parseFlags(c, words); err == nil && len(args) > len(words) {
				t.Errorf("%d arguments of %d words", len(args), len(words))
			}
		}
		suggestCommand(words[0])
		_, _ = parseACL(line)
		_ = parseQuota(line).String()
	})
}

// FuzzDecodeExport decodes arbitrary files.
func FuzzDecodeExport(f *testing.F) {
	f.Add([]byte("root: /a\nnodes:\n- {path: /x, data: y, acl: [{scheme: world, id: anyone, perms: r}]}"))
	f.Add([]byte(`{"root":"/","nodes":[{"path":"/","base64":"AA=="}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, nodes, err := decode(text)
		if err == nil {
			for p := range nodes {
				assert.NoError(t, client.CheckPath(p), "path %q", p)
			}
		}
	})
}

// fullWriter fails, as a full disk does.
type fullWriter struct{}

func (fullWriter) Write([]byte) (int, error) { return 0, io.ErrShortWrite }

func TestLostOutputIsAFailure(t *testing.T) {
	o := startWithTree(t)
	for _, command := range []string{"ls -R /app/b", "import -"} {
		o.In, o.Out, o.Err = strings.NewReader(exportOf(1, 1)), fullWriter{}, io.Discard
		o.Command = strings.Fields(command)
		assert.Equal(t, ExitFailed, Run(t.Context(), o), command)
	}
}

func TestDiffWithMissingRemoteTree(t *testing.T) {
	o := startWithTree(t)
	got := run(t, o, "", "diff", "/app", "/none", "-server", o.Server)
	assert.Equal(t, ExitNoNode, got.code, got.err)
	assert.Empty(t, got.out)
}
