package clients

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	ours "zebu/internal/client"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// copyRun is a running `zebu copy`.
type copyRun struct {
	cmd       *exec.Cmd
	out, errs bytes.Buffer
	done      chan struct{}
}

func startCopy(t *testing.T, args ...string) *copyRun {
	t.Helper()
	r := &copyRun{cmd: exec.Command(peertest.Zebu(t).Binary, append([]string{"copy", "-o", "json"}, args...)...), done: make(chan struct{})}
	r.cmd.Stdout, r.cmd.Stderr = &r.out, &r.errs
	require.NoError(t, r.cmd.Start())
	go func() {
		defer close(r.done)
		_ = r.cmd.Wait() // the exit code is checked later
	}()
	t.Cleanup(func() {
		_ = r.cmd.Process.Kill()
		<-r.done
	})
	return r
}

// copySummary is the last line that a copy prints.
type copySummary struct {
	Result                                                                          string
	Visited, Created, Updated, Deleted, Failed, Differences, Changes, Pending, Kept int
	Passes                                                                          int
	ACLs                                                                            int `json:"acls_changed"`
	Ephemerals                                                                      int `json:"ephemerals_skipped"`
}

// wait waits for the end of the copy. It returns the exit code, the lines before the summary, and
// the summary.
func (r *copyRun) wait(t *testing.T) (int, []string, copySummary) {
	t.Helper()
	select {
	case <-r.done:
	case <-time.After(2 * time.Minute):
		t.Fatalf("the copy does not end:\n%s", &r.errs)
	}
	lines := strings.Split(strings.TrimSpace(r.out.String()), "\n")
	var s copySummary
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &s); err != nil {
		t.Fatalf("the last line is not a summary in JSON: %v: %s\n%s", err, &r.out, &r.errs)
	}
	return r.cmd.ProcessState.ExitCode(), lines[:len(lines)-1], s
}

// mustCopy runs a copy that must end with the given exit code. It returns the lines and the
// summary.
func mustCopy(t *testing.T, code int, args ...string) ([]string, copySummary) {
	t.Helper()
	r := startCopy(t, args...)
	got, lines, s := r.wait(t)
	if got != code {
		t.Fatalf("zebu copy %v: exit code %d, want %d\n%s\n%s", args, got, code, &r.out, &r.errs)
	}
	return lines, s
}

func session(t *testing.T, addr string) *ours.Client {
	t.Helper()
	c, err := ours.New(ours.Options{Servers: addr, ReconnectTimeout: time.Minute})
	require.NoError(t, err)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		_ = c.Close(ctx)
	})
	go func() {
		for range c.Events() {
		}
	}()
	return c
}

// ipACL is the second ACL of the tree. It has no digest id, because servers would mask it.
var ipACL = append(ours.OpenACL(), proto.ACL{Perms: proto.PermRead, ID: proto.ID{Scheme: "ip", ID: "10.1.2.0/24"}})

// createTree creates a tree of n nodes below root. It has flat and deep parts, null, empty and
// large data, and two ACLs.
func createTree(t *testing.T, c *ours.Client, root string, n int) {
	t.Helper()
	random := rand.New(rand.NewPCG(1, 2))
	dirs := []string{root}
	var ops []ours.Op
	flush := func() {
		require.NoError(t, c.Multi(t.Context(), ops))
		ops = ops[:0]
	}
	for i := range n {
		o := ours.Op{Op: proto.OpCreate, Path: root, ACL: ours.OpenACL()}
		if i > 0 {
			o.Path = ours.Join(dirs[random.IntN(len(dirs))], fmt.Sprintf("n %d ü", i))
		}
		switch i % 5 {
		case 0: // null data
		case 1:
			o.Data = []byte{}
		default:
			o.Data = bytes.Repeat([]byte{byte(i)}, random.IntN(200))
		}
		if i%7 == 0 {
			o.ACL = ipACL
		}
		if i == n/2 {
			o.Data = bytes.Repeat([]byte("large"), 180_000)
			flush()
		}
		ops = append(ops, o)
		if len(ops) == 500 || i == n/2 {
			flush()
		}
		if i%50 == 1 && i != n/2 {
			dirs = append(dirs, o.Path)
		}
	}
	flush()
}

// treeAt returns the data and ACL of all persistent nodes below root, by path.
func treeAt(t *testing.T, c *ours.Client, root string) map[string]string {
	t.Helper()
	found := map[string]string{}
	var mu sync.Mutex
	level := []string{root}
	for len(level) > 0 {
		var next []string
		var group errgroup.Group
		group.SetLimit(100)
		for _, p := range level {
			group.Go(func() error {
				data, st, err := c.Get(t.Context(), p, false)
				var acl []proto.ACL
				var children []string
				if err == nil {
					acl, _, err = c.ACL(t.Context(), p)
				}
				if err == nil {
					children, _, err = c.Children(t.Context(), p, false)
				}
				if errors.Is(err, proto.ErrNoNode) || st.EphemeralOwner != 0 {
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				found[strings.TrimPrefix(p, root)] = fmt.Sprintf("%v %x %v", data == nil, data, acl)
				for _, name := range children {
					next = append(next, ours.Join(p, name))
				}
				return err
			})
		}
		require.NoError(t, group.Wait())
		level = next
	}
	return found
}

// diffPaths returns up to ten paths at which two trees differ.
func diffPaths(a, b map[string]string) (paths []string) {
	for p := range a {
		if a[p] != b[p] {
			paths = append(paths, p)
		}
	}
	for p := range b {
		if _, ok := a[p]; !ok {
			paths = append(paths, p)
		}
	}
	slices.Sort(paths)
	return paths[:min(len(paths), 10)]
}

const copyNodes = 20_000

// TestCopyRoundTrip copies a tree from Apache ZooKeeper to zebu and back to another path. One copy
// is interrupted, and one loses its connection. Then the test changes the copy and repairs it.
func TestCopyRoundTrip(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	factories := peertest.BothFactories(t)
	var servers [2]*peers.Server
	var sessions [2]*ours.Client
	for i, m := range factories {
		servers[i] = peertest.StartServer(t, m, scenarioConfig(t.TempDir()))
		sessions[i] = session(t, servers[i].Addr)
	}
	src := "zk://" + servers[0].Addr + "/tree"
	createTree(t, sessions[0], "/tree", copyNodes)
	for _, mode := range []proto.CreateMode{proto.Ephemeral, proto.Container} {
		_, _, err := sessions[0].Create(t.Context(), ours.Create{Path: fmt.Sprintf("/tree/mode%d", mode), ACL: ours.OpenACL(), Mode: mode})
		require.NoError(t, err)
	}
	want := treeAt(t, sessions[0], "/tree")
	require.Len(t, want, copyNodes+1, "nodes were created")
	p := peertest.NewProxy(t, servers[1].Addr)
	reached := func(root string, n int) func() bool {
		return func() bool {
			got, err := sessions[1].Descendants(t.Context(), root)
			return err == nil && got >= n
		}
	}

	lines, s := mustCopy(t, 0, src, servers[1].Addr+"/far/away/copy", "--dry-run")
	assert.Equal(t, copyNodes+1, s.Created)
	assert.Len(t, lines, s.Created)
	require.False(t, reached("/far", 0)(), "a dry run has created something")

	r := startCopy(t, src, p.Addr()+"/far/away/copy")
	wait.Until(t, "copied nodes", reached("/far/away/copy", 2000))
	p.HoldResponses()
	require.NoError(t, r.cmd.Process.Signal(syscall.SIGINT))
	code, _, s := r.wait(t)
	require.Equal(t, 130, code, "%s", &r.errs)
	require.Equal(t, "interrupted", s.Result)
	p.Set(servers[1].Addr, true)
	had := len(treeAt(t, sessions[1], "/far/away/copy"))
	require.Less(t, had, len(want), "nodes were copied before the interruption")
	p.Set(servers[1].Addr, false)

	r = startCopy(t, src, p.Addr()+"/far/away/copy")
	wait.Until(t, "nodes of the second run", reached("/far/away/copy", (had+copyNodes)/2))
	p.Set(servers[1].Addr, true)
	p.Set(servers[1].Addr, false)
	code, _, s = r.wait(t)
	if code != 0 || s.Created < len(want)-had-2*500 || s.Created > len(want)-had || s.Failed != 0 || s.Ephemerals != 1 {
		t.Errorf("resumed with %d of %d nodes there: code %d, %+v; "+
			"want code 0, about the rest created, no failure and 1 ephemeral\n%s",
			had, len(want), code, s, &r.errs)
	}
	require.Empty(t, diffPaths(want, treeAt(t, sessions[1], "/far/away/copy")),
		"these paths differ after the copy")

	_, s = mustCopy(t, 0, servers[1].Addr+"/far/away/copy", servers[0].Addr+"/back")
	assert.Equal(t, len(want), s.Created, "back")
	require.Empty(t, diffPaths(want, treeAt(t, sessions[0], "/back")),
		"these paths differ after the copy back")
	_, s = mustCopy(t, 0, src, servers[0].Addr+"/back")
	assert.Zero(t, s.Created+s.Updated+s.ACLs+s.Deleted, "a second copy writes")
	mustCopy(t, 0, "--verify", src, servers[0].Addr+"/back")
	createDifferences(t, sessions[0], src, servers[0].Addr+"/back", want)
}

// createDifferences changes the copy at /back. It checks that --verify finds the changes and that a
// new copy repairs them.
func createDifferences(t *testing.T, c *ours.Client, src, dst string, want map[string]string) {
	t.Helper()
	var leaves []string
	for p := range want {
		if strings.Count(p, "/") == 1 && p != "/mode4" {
			if names, _, err := c.Children(t.Context(), "/back"+p, false); err == nil && len(names) == 0 {
				leaves = append(leaves, p)
			}
		}
	}
	slices.Sort(leaves)
	_, setErr := c.Set(t.Context(), "/back"+leaves[0], []byte("changed"), -1)
	_, aclErr := c.SetACL(t.Context(), "/back"+leaves[1], []proto.ACL{{Perms: proto.PermRead | proto.PermAdmin, ID: proto.ID{Scheme: "world", ID: "anyone"}}}, -1)
	delErr := c.Delete(t.Context(), "/back"+leaves[2], -1)
	_, _, mkErr := c.Create(t.Context(), ours.Create{Path: "/back/extra", ACL: ours.OpenACL()})
	_, _, mkErr2 := c.Create(t.Context(), ours.Create{Path: "/back/extra/below", ACL: ours.OpenACL()})
	require.NoError(t, errors.Join(setErr, aclErr, delErr, mkErr, mkErr2))
	lines, s := mustCopy(t, 1, "--verify", src, dst)
	slices.Sort(lines)
	expected := []string{
		fmt.Sprintf(`{"what":"acl","path":%q}`, leaves[1]), fmt.Sprintf(`{"what":"data","path":%q}`, leaves[0]),
		`{"what":"extra","path":"/extra"}`, `{"what":"extra","path":"/extra/below"}`, fmt.Sprintf(`{"what":"missing","path":%q}`, leaves[2]),
	}
	if !slices.Equal(lines, expected) || s.Result != "different" || s.Differences != 5 {
		t.Errorf("verify found\n%s\nwant\n%s", strings.Join(lines, "\n"), strings.Join(expected, "\n"))
	}
	_, s = mustCopy(t, 0, src, dst)
	assert.Equal(t, 1, s.Created)
	assert.Equal(t, 1, s.Updated)
	assert.Equal(t, 1, s.ACLs)
	assert.Zero(t, s.Deleted)
	_, s = mustCopy(t, 0, src, dst, "--delete")
	assert.Zero(t, s.Created+s.Updated+s.ACLs, "repair with --delete")
	assert.Equal(t, 2, s.Deleted, "repair with --delete")
	mustCopy(t, 0, "--verify", src, dst)
}

// TestCopyACLs copies a node with a digest in its ACL. Servers mask the digest for clients without
// the ADMIN permission.
func TestCopyACLs(t *testing.T) {
	t.Parallel()
	factories := peertest.BothFactories(t)
	for i := range factories {
		t.Run("from "+factories[i].Name(), func(t *testing.T) {
			src, dst := peertest.StartServer(t, factories[i], scenarioConfig(t.TempDir())), peertest.StartServer(t, factories[1-i], scenarioConfig(t.TempDir()))
			a, b := session(t, src.Addr), session(t, dst.Addr)
			require.NoError(t, a.AddAuth(t.Context(), "digest", []byte("joe:secret")))
			mine := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}, {Perms: proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
			for _, n := range []ours.Create{{Path: "/tree", ACL: ours.OpenACL()}, {Path: "/tree/mine", Data: []byte("mine"), ACL: mine}} {
				_, _, err := a.Create(t.Context(), n)
				require.NoError(t, err)
			}
			_, s := mustCopy(t, 1, src.Addr+"/tree", dst.Addr+"/tree")
			assert.Equal(t, 1, s.Created, "with a masked ACL")
			assert.Equal(t, 1, s.Failed, "with a masked ACL")
			mustCopy(t, 0, src.Addr+"/tree", dst.Addr+"/tree", "--src-auth", "digest:joe:secret")
			require.NoError(t, b.AddAuth(t.Context(), "digest", []byte("joe:secret")))
			assert.Empty(t, diffPaths(treeAt(t, a, "/tree"), treeAt(t, b, "/tree")),
				"these paths differ after the copy")
			mustCopy(t, 0, src.Addr+"/tree", dst.Addr+"/open", "--acl=open")
			acl, _, err := b.ACL(t.Context(), "/open/mine")
			assert.NoError(t, err)
			assert.Equal(t, ours.OpenACL(), acl)
		})
	}
}

// TestCopySmallBuffer copies to a server with a small jute.maxbuffer, which closes the connection
// if a request is too large. The copy must use smaller transactions. Only the node that is too
// large itself must fail.
func TestCopySmallBuffer(t *testing.T) {
	t.Parallel()
	for _, m := range peertest.BothFactories(t) {
		t.Run(m.Name(), func(t *testing.T) {
			t.Parallel()
			config := scenarioConfig(t.TempDir())
			src := peertest.StartServer(t, peertest.Zebu(t), scenarioConfig(t.TempDir()))
			config.Properties = append(config.Properties, "jute.maxbuffer=100000")
			dst := peertest.StartServer(t, m, config)
			a, b := session(t, src.Addr), session(t, dst.Addr)
			for i := range 101 {
				n := ours.Create{Path: "/tree", Data: bytes.Repeat([]byte("x"), 10_000), ACL: ours.OpenACL()}
				if i > 0 {
					n.Path = fmt.Sprintf("/tree/n%d", i)
				}
				if i == 50 {
					n.Data = bytes.Repeat([]byte("x"), 200_000)
				}
				_, _, err := a.Create(t.Context(), n)
				require.NoError(t, err)
			}
			_, s := mustCopy(t, 1, src.Addr+"/tree", dst.Addr+"/tree")
			assert.Equal(t, 100, s.Created)
			assert.Equal(t, 1, s.Failed)
			bad := diffPaths(treeAt(t, a, "/tree"), treeAt(t, b, "/tree"))
			assert.Equal(t, []string{"/n50"}, bad, "not copied")
		})
	}
}

// TestCopyFollow changes a tree while it is followed. It interrupts the connections to both ends,
// and the one to the source until the session has expired.
func TestCopyFollow(t *testing.T) {
	t.Parallel()
	factories := peertest.BothFactories(t)
	for _, i := range level.Cases([]int{0, 1}, 1) {
		t.Run("from "+factories[i].Name(), func(t *testing.T) {
			t.Parallel()
			config := func() peers.Config {
				c := scenarioConfig(t.TempDir())
				// This also limits the sessions of the test, which must survive a pause of the JVM.
				c.Extra = append(c.Extra, "maxSessionTimeout=9000", "tickTime=500")
				return c
			}
			src, dst := peertest.StartServer(t, factories[i], config()), peertest.StartServer(t, factories[1-i], config())
			follow(t, src, dst)
		})
	}
}

func follow(t *testing.T, src, dst *peers.Server) {
	a, b := session(t, src.Addr), session(t, dst.Addr)
	createTree(t, a, "/tree", 500)
	toSrc, toDst := peertest.NewProxy(t, src.Addr), peertest.NewProxy(t, dst.Addr)
	_, _, err := b.Create(t.Context(), ours.Create{Path: "/copy", ACL: ours.OpenACL()})
	require.NoError(t, err)
	_, _, err = b.Create(t.Context(), ours.Create{Path: "/copy/own", ACL: ours.OpenACL()})
	require.NoError(t, err)
	r := startCopy(t, toSrc.Addr()+"/tree", toDst.Addr()+"/copy", "--follow")
	equal := func() error {
		got := treeAt(t, b, "/copy")
		delete(got, "/own")
		if bad := diffPaths(treeAt(t, a, "/tree"), got); len(bad) > 0 {
			return fmt.Errorf("these differ: %q", bad)
		}
		return nil
	}
	wait.NoError(t, "first pass", equal)

	random := rand.New(rand.NewPCG(3, 4))
	write(t, a, random, 300)
	wait.NoError(t, "copied changes", equal)
	for _, p := range []*peertest.Proxy{toSrc, toDst} {
		target := map[*peertest.Proxy]string{toSrc: src.Addr, toDst: dst.Addr}[p]
		p.Set(target, true)
		write(t, a, random, 300)
		p.Set(target, false)
		write(t, a, random, 100)
		wait.NoError(t, "catch-up after a lost connection", equal)
	}
	ids := regexp.MustCompile(`0x[0-9a-f]{12,}`)
	for p, server := range map[*peertest.Proxy]*peers.Server{toSrc: src, toDst: dst} {
		p.Set(server.Addr, true)
		write(t, a, random, 300)
		wait.Until(t, "expiry", func() bool {
			text, err := peers.FourLetterWord(server.Addr, "dump")
			sessions := map[string]bool{}
			for _, id := range ids.FindAllString(text, -1) {
				sessions[id] = true
			}
			return err == nil && len(sessions) == 1 // only our own session is left
		})
		p.Set(server.Addr, false)
		write(t, a, random, 100)
		wait.NoError(t, "catch-up after a lost session", equal)
		write(t, a, random, 100)
		wait.NoError(t, "changes after a lost session", equal)
	}

	select {
	case <-r.done:
		t.Fatalf("it has ended: %s", &r.errs)
	default:
	}
	require.NoError(t, r.cmd.Process.Signal(syscall.SIGINT))
	code, _, s := r.wait(t)
	assert.Zero(t, code, "%s", &r.errs)
	assert.Equal(t, "done", s.Result)
	assert.GreaterOrEqual(t, s.Changes, 100)
	assert.NotZero(t, s.Deleted)
	assert.Zero(t, s.Failed)
	assert.GreaterOrEqual(t, s.Passes, 3)
	_, err = b.Exists(t.Context(), "/copy/own", false)
	assert.NoError(t, err, "what only the destination had")
}

// write makes n random changes to the tree: it creates, changes and deletes nodes, and creates
// deleted nodes again.
func write(t *testing.T, c *ours.Client, random *rand.Rand, n int) {
	t.Helper()
	for range n {
		dir := "/tree"
		if random.IntN(3) == 0 {
			dir = fmt.Sprintf("/tree/w%d", random.IntN(40))
		}
		path := fmt.Sprintf("%s/w%d", dir, random.IntN(40))
		var err error
		switch random.IntN(4) {
		case 0, 1:
			_, _, err = c.Create(t.Context(), ours.Create{Path: path, Data: fmt.Append(nil, random.Int()), ACL: ours.OpenACL()})
		case 2:
			_, err = c.Set(t.Context(), path, fmt.Append(nil, random.Int()), -1)
		case 3:
			err = c.Delete(t.Context(), path, -1)
		}
		var code proto.ErrCode
		if err != nil && !errors.As(err, &code) {
			t.Fatalf("got %v, want nil or an exit code", err)
		}
	}
}
