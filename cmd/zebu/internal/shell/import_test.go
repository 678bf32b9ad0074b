package shell

import (
	"context"
	"encoding/binary"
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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage/treecopy"
	"zebu/test/harness/must"
	"zebu/test/harness/tcpproxy"
)

// startProxy forwards connections to a server. It calls pass for every request. If pass returns an
// error, the proxy closes the connection. If the error is errReplyLost, it first lets the server
// execute the request.
func startProxy(t *testing.T, server string, pass func(op proto.OpCode, size int) error) string {
	t.Helper()
	serve := func(_ context.Context, client net.Conn) { proxyConn(t, client, server, pass) }
	return tcpproxy.Start(t, serve).Addr()
}

var errReplyLost = fmt.Errorf("the answer is lost")

func proxyConn(t *testing.T, client net.Conn, server string, pass func(op proto.OpCode, size int) error) {
	defer client.Close()
	back, err := net.Dial("tcp", server)
	if err != nil {
		t.Error(err)
		return
	}
	defer back.Close()
	answers := make(chan struct{})
	go func() {
		defer close(answers)
		io.Copy(client, back)
		client.Close()
	}()
	defer func() { <-answers }()
	defer back.Close()
	for first := true; ; first = false {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(client, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
		if _, err := io.ReadFull(client, frame[4:]); err != nil {
			return
		}
		if !first {
			op := proto.OpCode(int32(binary.BigEndian.Uint32(frame[8:])))
			switch err := pass(op, len(frame)); err {
			case nil:
			case errReplyLost:
				client.(*net.TCPConn).CloseWrite() // the client gets no response
				back.Write(frame)
				waitForIdle(t, server)
				return
			default:
				return
			}
		}
		if _, err := back.Write(frame); err != nil {
			return
		}
	}
}

// waitForIdle waits until the server has executed all earlier requests.
func waitForIdle(t *testing.T, server string) {
	got := run(t, Options{Server: server}, "", "sync", "/")
	assert.Zero(t, got.code, got.err)
}

// exportOf returns an export of n nodes with size bytes of data each.
func exportOf(n, size int) string {
	doc := exportFile{Root: "/in"}
	data := strings.Repeat("x", size)
	for i := range n {
		doc.Nodes = append(doc.Nodes, fileNode{Path: fmt.Sprintf("/n%04d", i), Data: &data})
	}
	doc.Nodes = append(doc.Nodes, fileNode{Path: "/"})
	text, _ := json.Marshal(doc)
	return string(text)
}

func children(t *testing.T, o Options, path string) []string {
	t.Helper()
	got := run(t, o, "", "ls", path)
	require.Zero(t, got.code, got.err)
	list := strings.Trim(strings.TrimSpace(got.out), "[]")
	if list == "" {
		return nil
	}
	return strings.Split(list, ", ")
}

// TestImportStops checks the output of an import that fails: exactly the changes that were made,
// and how many are missing.
func TestImportStops(t *testing.T) {
	o := startWithTree(t)
	text := strings.Replace(exportOf(1200, 5), `{"path":"/n0700"`, `{"path":"/n0700","acl":[{"scheme":"none","id":"x","perms":"r"}]`, 1)
	got := run(t, o, text, "import", "-")
	assert.Equal(t, ExitPermission, got.code, got.err)
	assert.Contains(t, got.err, "Acl is not valid : /in/n0700")
	assert.Contains(t, got.err, "The import stopped after 701 of 1201 changes. Run it again")
	var printed []string
	for line := range strings.Lines(got.out) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "+ /in/"); ok {
			printed = append(printed, name)
		}
	}
	there := children(t, o, "/in")
	assert.Equal(t, there, printed)
	assert.Len(t, there, 700)
}

// TestImportAfterConnectionLoss checks that an import continues if the server accepts only
// small requests, and if the connection is lost before or after a transaction is executed.
func TestImportAfterConnectionLoss(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(size int) error{
		"small jute.maxbuffer": func(size int) error {
			if size > 9000 {
				return io.ErrShortBuffer
			}
			return nil
		},
		"answers lost": func(size int) error {
			if size > 9000 {
				return errReplyLost
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := startWithTree(t)
			through := o
			through.Server = startProxy(t, o.Server, func(op proto.OpCode, size int) error {
				if op != proto.OpMulti {
					return nil
				}
				return fault(size)
			})
			got := run(t, through, exportOf(60, 1000), "import", "-")
			assert.Zero(t, got.code, got.err)
			assert.Contains(t, got.err, "61 created, 0 changed")
			assert.Equal(t, 61, strings.Count(got.out, "\n"))
			assert.Len(t, children(t, o, "/in"), 60, "nodes")
		})
	}
}

// TestImportWithoutServer checks the message if the server does not come back: how many changes
// were made, and how many may have been made.
func TestImportWithoutServer(t *testing.T) {
	t.Parallel()
	o := startWithTree(t)
	var mu sync.Mutex
	down := false
	through := o
	multis := 0
	through.Server = startProxy(t, o.Server, func(op proto.OpCode, _ int) error {
		mu.Lock()
		defer mu.Unlock()
		if op == proto.OpMulti {
			multis++
			down = down || multis == 2
		}
		if down {
			return io.ErrClosedPipe
		}
		return nil
	})
	got := run(t, through, exportOf(1200, 5), "import", "-")
	assert.Equal(t, ExitConnection, got.code, got.err)
	assert.Contains(t, got.err,
		"The import stopped after 500 of 1201 changes. 500 more changes may have been made")
}

// TestHiddenHashes checks the messages about password hashes that a server hides from users without
// the right to change the ACL. After an import, no user could log in with them.
func TestHiddenHashes(t *testing.T) {
	o := startWithTree(t)
	got := run(t, o, "create /app/joe x digest:joe:smGaoVKd/cQkjm7b88GyorAUz20=:cdrwa,world:anyone:r\n")
	require.Zero(t, got.code, got.err)
	got = run(t, o, "", "export", "-a", "/app")
	assert.Zero(t, got.code)
	assert.Contains(t, got.err, "1 ACL has a password hash that the server does not show")
	got = run(t, o, got.out, "import", "-", "/again")
	assert.Equal(t, ExitPermission, got.code)
	assert.Contains(t, got.err, "an x instead of a password hash")
	assert.Equal(t, ExitNoNode, run(t, o, "", "stat", "/again").code, "nothing was changed")
	for _, flags := range [][]string{{"export", "/app"}, {"export", "-a", "/app"}} {
		text := strings.Replace(run(t, o, "", flags...).out, `"one"`, `"edited"`, 1)
		assert.Equal(t, "~ /app/a\n", run(t, o, text, "import", "-").out, "%q", flags)
		run(t, o, "set /app/a one\n")
	}
}

func TestImportKeepsExistingACLsAndOmittedParents(t *testing.T) {
	o := startWithTree(t)
	const text = `{root: /app, nodes: [{path: /a/x, data: new, defaultAcl: [{scheme: world, id: anyone, perms: r}]}]}`
	got := run(t, o, text, "import", "-d", "-")
	assert.Equal(t, "~ /app/a/x\n- /app/with space\n- /app/b\n", got.out, got.err)
	assert.Contains(t, got.err, "1 existing node keeps another ACL")
	assert.Equal(t, "one\n", run(t, o, "", "get", "/app/a").out)
	assert.Zero(t, run(t, o, text, "diff", "/app", "-f", "-").code)
	assert.Equal(t, "~ /a/x\n", run(t, o, text, "diff", "-a", "/app", "-f", "-").out)
}

func TestImportRefusesMoreOpenNode(t *testing.T) {
	o := startWithTree(t)
	const (
		ann    = "{scheme: digest, id: 'ann:smGaoVKd/cQkjm7b88GyorAUz20=', perms: cdrwa}"
		hidden = "{scheme: digest, id: 'ann:x', perms: cdrwa}"
		local  = "{scheme: ip, id: 127.0.0.1, perms: cdrwa}"
	)
	const setup = "{root: /app, nodes: [{path: /own, acl: [" + local + "]}, " +
		"{path: /both, acl: [" + local + ", " + ann + "]}, " +
		"{path: /net, acl: [{scheme: ip, id: 127.0.0.0/8, perms: cdrwa}]}, " +
		"{path: /all, acl: [{scheme: ip, id: 0.0.0.0/0, perms: cdrwa}]}]}"
	require.Zero(t, run(t, o, setup, "import", "-").code)
	for nodes, isRefused := range map[string]bool{
		"{path: /a, data: secret, defaultAcl: [" + ann + "]}":                    true,
		"{path: /a, data: one, defaultAcl: [" + ann + "]}, {path: /a/secret}":    true,
		"{path: /both, data: secret, defaultAcl: [" + hidden + "]}":              true,
		"{path: /a, data: one, defaultAcl: [" + ann + "]}, {path: /a/x}":         false,
		"{path: /net, data: secret, defaultAcl: [" + local + "]}":                true,
		"{path: /all, data: secret, defaultAcl: [" + ann + "]}":                  true,
		"{path: /net, data: staging, defaultAcl: [" + ann + "]}":                 false,
		"{path: /b, defaultAcl: [" + ann + "]}":                                  false,
		"{path: /own, data: staging, defaultAcl: [" + ann + "]}":                 false,
		"{path: /both, data: edit, defaultAcl: [" + local + ", " + hidden + "]}": false,
	} {
		text := "{root: /app, nodes: [{path: /0, data: first}, " + nodes + "]}"
		assert.Equal(t, 1, run(t, o, text, "diff", "/app", "-f", "-").code, nodes)
		got := run(t, o, text, "import", "-")
		if isRefused {
			assert.Equal(t, ExitFailed, got.code, nodes)
			assert.Contains(t, got.err, "add them to each defaultAcl", nodes)
			assert.Equal(t, ExitNoNode, run(t, o, "", "stat", "/app/0").code, nodes)
		} else {
			assert.Zero(t, got.code, "%s: %s", nodes, got.err)
			run(t, o, "delete /app/0\n")
		}
	}
}

func TestImportFollowsPrefixThatEndsInADigit(t *testing.T) {
	o := startWithTree(t)
	const text = `{root: /j, nodes: [{path: /q/host70000100004},
		{path: /phones/host15551234567}, {path: /ids/790000200000}, {path: /ids/795000000000},
		{path: /times/1800050000000}, {path: /offsets/00000000000052000000}]}`
	got := run(t, o, text, "import", "-counter-steps", "150000", "-")
	assert.Zero(t, got.code, got.err)
	assert.Contains(t, run(t, o, "", "create", "-s", "/j/q/n").err, "/n0000100005")
	assert.Contains(t, run(t, o, "", "create", "-s", "/j/ids/n").err, "/n0000000002")
}

func TestImportBelowReadOnlyParent(t *testing.T) {
	const text = `{root: /r, nodes: [{path: /, defaultAcl: [{scheme: world, id: anyone, perms: r}]}, {path: /a}]}`
	got := run(t, startWithTree(t), text, "import", "-")
	assert.Equal(t, ExitPermission, got.code)
	assert.Contains(t, got.err, "stopped after 1 of 2 changes. Run it again as a user whom the ACLs")
}

func TestImportWithoutCounterFollowsNames(t *testing.T) {
	o := startWithTree(t)
	const text = `{root: /q, nodes: [{path: /n0000000300}, {path: /at1791000000}]}`
	assert.Equal(t, ExitFailed, run(t, o, text, "import", "-counter-steps", "9", "-").code)
	assert.Zero(t, run(t, o, text, "import", "-").code)
	assert.Contains(t, run(t, o, "", "create", "-s", "/q/n").err, "/q/n0000000301")
	got := run(t, o, `{root: /r, nodes: [{path: /n0020000000}]}`, "import", "-")
	assert.Contains(t, got.err, "needs 20000000 steps")
}

func TestExportTellsIDsFromSequenceNumbers(t *testing.T) {
	o := startWithTree(t)
	text := run(t, o, "create /u\ncreate /u/0900000000\nexport /u\n").out
	got := run(t, o, text, "import", "-", "/again")
	assert.Zero(t, got.code, got.err)
}

func TestImportLeavesLaterChange(t *testing.T) {
	o := startWithTree(t)
	through := o
	through.Server = startProxy(t, o.Server, func(op proto.OpCode, _ int) error {
		if op == proto.OpMulti {
			run(t, o, "set /app/a theirs\n")
		}
		return nil
	})
	got := run(t, through, `{root: /app, nodes: [{path: /a, data: mine}]}`, "import", "-")
	assert.Equal(t, ExitConflict, got.code, got.err)
	assert.Equal(t, "theirs\n", run(t, o, "", "get", "/app/a").out)
}

// TestRequestThatIsTooLarge checks that the shell names the limit, and does not only advise to
// repeat the command.
func TestRequestThatIsTooLarge(t *testing.T) {
	t.Parallel()
	o := startWithTree(t)
	for _, nodes := range []int{1, 2} {
		got := run(t, o, exportOf(nodes, 1_100_000), "import", "-")
		if got.code != ExitConnection || !strings.Contains(got.err, "jute.maxbuffer") ||
			strings.Contains(got.err, "Run it again") {
			t.Errorf("import: got exit code %d and %q, want the limit's name", got.code, got.err)
		}
	}
	for _, command := range []string{"create", "set"} {
		got := run(t, o, strings.Repeat("x", 1_100_000), command, "-f", "-", "/app")
		if !strings.Contains(got.err, "jute.maxbuffer") {
			t.Errorf("%s: got %q, want the limit's name", command, got.err)
		}
	}
}

func TestImportRepeatsLargeStep(t *testing.T) {
	o := startWithTree(t)
	var creates atomic.Int32
	o.Server = startProxy(t, o.Server, func(op proto.OpCode, size int) error {
		if size > 600_000 && creates.Add(1) == 1 {
			return errReplyLost
		}
		return nil
	})
	if got := run(t, o, exportOf(1, 600_000), "import", "-"); got.code != 0 {
		t.Errorf("got exit code %d and %q, want success", got.code, got.err)
	}
}

func TestImportDoesNotTakeLongNumbersForSequences(t *testing.T) {
	o := startWithTree(t)
	const text = `{root: /j, nodes: [{path: /20270108104116}, {path: /host70000000004}]}`
	for _, root := range []string{"/j", "/j-20270108104116", "/j-0108104116"} {
		got := run(t, o, text, "import", "-counter-steps", "9", "-", root)
		assert.Zero(t, got.code, got.err)
		assert.Contains(t, run(t, o, "", "create", "-s", root+"/n").err, "/n0000000005")
	}
}

func TestDiffWithEphemeralRoot(t *testing.T) {
	o := startWithTree(t)
	for paths, want := range map[string]string{"/p /e": "- /\n", "/e /p": "+ /\n", "/e /e": ""} {
		got := run(t, o, "create /p\ncreate -e /e\ndiff "+paths+"\n")
		assert.Equal(t, want, got.out, paths)
	}
}

func TestImportLeavesRecreatedNode(t *testing.T) {
	for name, last := range map[string]string{"set": `,{"path":"/z","data":"mine"}`, "delete": ""} {
		o := startWithTree(t)
		run(t, o, "create /in\ncreate /in/z old\n")
		through := o
		var once sync.Once
		through.Server = startProxy(t, o.Server, func(op proto.OpCode, _ int) error {
			if op == proto.OpMulti {
				once.Do(func() { run(t, o, "delete /in/z\ncreate /in/z theirs\n") })
			}
			return nil
		})
		text := strings.TrimSuffix(exportOf(500, 1), "]}") + last + "]}"
		got := run(t, through, text, "import", "-d", "-")
		assert.Equal(t, ExitConflict, got.code, "%s: %s", name, got.err)
		assert.Equal(t, "theirs\n", run(t, o, "", "get", "/in/z").out, name)
	}
}

func TestImportProtectsNodeBeforeItWritesSecret(t *testing.T) {
	o := startWithTree(t)
	through := o
	through.Server = startProxy(t, o.Server, func(proto.OpCode, int) error {
		assert.NotContains(t, run(t, o, "", "get", "/app/a").out, "secret")
		return nil
	})
	file := filepath.Join(t.TempDir(), "app.yaml")
	require.NoError(t, os.WriteFile(file, []byte(`{root: /app, nodes: [{path: /a, data: secret,
		acl: [{scheme: ip, id: 192.0.2.1, perms: r}]}]}`), 0o600))
	got := run(t, through, "", "import", file)
	assert.Equal(t, ExitPermission, got.code)
	assert.Contains(t, got.err, "addauth")
	got = run(t, through, "addauth digest joe:pw\nimport '"+file+"'\n")
	assert.Zero(t, got.code, got.err)
	assert.Equal(t, "~ /app/a\n", got.out)
}

func TestImportKeepsDigestThatIsNoHash(t *testing.T) {
	const text = `{root: /p, nodes: [{path: /, acl: [{scheme: digest, id: "joe:plain", perms: r},
		{scheme: world, id: anyone, perms: ra}]}]}`
	o := startWithTree(t)
	got := run(t, o, text, "import", "-")
	assert.Zero(t, got.code, got.err)
	assert.Contains(t, run(t, o, "", "export", "/p").out, "joe:plain")
}

func TestStoppedImportProtectsNoLaterNode(t *testing.T) {
	o := startWithTree(t)
	require.Zero(t, run(t, o, "create /s\ncreate /s/a old world:anyone:r\ncreate /s/b old\n").code)
	file := filepath.Join(t.TempDir(), "s.yaml")
	const node = "data: secret, acl: [{scheme: ip, id: 192.0.2.1, perms: r}]"
	text := "{root: /s, nodes: [{path: /a, " + node + "}, {path: /b, " + node + "}]}"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	assert.Equal(t, ExitPermission, run(t, o, "addauth digest joe:pw\nimport '"+file+"'\n").code)
	assert.Equal(t, "old\n", run(t, o, "", "get", "/s/b").out)
}

// Without -a, the ACLs of an export protect new nodes, and leave existing ones alone.
func TestExportKeepsACLsAndEphemeralMarks(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	const open, private = "world:anyone:cdrwa", oldID + ":cdrwa"
	for _, format := range []string{"json", "yaml"} {
		for flag, want := range map[string]treecopy.Tree{
			"":   {"/": {}, "/x": {DefaultACL: true, ACL: must.Get(parseACL(private))(t)}},
			"-a": {"/": {ACL: must.Get(parseACL(open))(t)}, "/x": {ACL: must.Get(parseACL(private))(t)}},
		} {
			got := run(t, o, "setAcl /app/a/x "+private+"\ncreate -e /app/a/e\n"+
				"export -e /app/a -format "+format+" "+flag)
			assert.Contains(t, got.err, "1 ACL has a password hash. Keep the export secret.")
			_, nodes, err := decode([]byte(got.out))
			require.NoError(t, err, got.err)
			assert.True(t, nodes["/e"].Ephemeral, got.out)
			for path, n := range want {
				assert.Equal(t, n.ACL, nodes[path].ACL, "%s in %s", path, got.out)
				assert.Equal(t, n.DefaultACL, nodes[path].DefaultACL, "%s in %s", path, got.out)
			}
		}
	}
}
