package datadir

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// roundTrip starts different servers on the same data directory. After each start it checks that
// the data has not changed.
type roundTrip struct {
	t      *testing.T
	config peers.Config
	server *peers.Server
	// Session of the super user; like the others, it is resumed on each server.
	admin *peertest.RawClient
	live  map[string]*peertest.RawClient // sessions with ephemeral nodes, by name
	want  map[string]string
	round int
}

// TestDataDirectory uses the same data directory with Apache ZooKeeper, then zebu, then Apache
// ZooKeeper again. Each server makes changes. The tree with all stats and ACLs, the sessions and
// their ephemeral nodes must remain, however the previous server was stopped.
func TestDataDirectory(t *testing.T) {
	t.Parallel()
	factories := peertest.BothFactories(t)
	trips := []struct {
		compression, end string
		old              bool
	}{
		{"", "torn", false},
		{"gz", "killed", false},
		{"", "stopped", false},
		{"snappy", "torn-zeros", false},
		{"", "killed", true},
	}
	for _, c := range level.Cases(trips, 1) {
		from := peers.Factory(factories[0])
		if c.old {
			from = peertest.Apache38(t)
		}
		t.Run(fmt.Sprintf("%s-%s-%s", from.Name(), c.compression, c.end), func(t *testing.T) {
			t.Parallel()
			x := &roundTrip{
				t:    t,
				live: map[string]*peertest.RawClient{},
				config: peers.Config{
					Dir:   t.TempDir(),
					Extra: []string{"maxSessionTimeout=120000", "snapCount=30", "preAllocSize=64", keepsSessions},
					Properties: []string{peertest.SuperDigest, "zookeeper.extendedTypesEnabled=true", "zookeeper.snapCount=30", "zookeeper.preAllocSize=64",
						"zookeeper.snapshot.compression.method=" + c.compression},
				},
			}
			x.start(from)
			x.populate()
			for _, m := range []peers.Factory{factories[1], from, factories[1], factories[1], from} {
				x.end(c.end)
				x.start(m)
				x.check()
				x.write()
			}
			if c.compression != "" && len(x.files("snapshot.*."+c.compression)) == 0 {
				t.Errorf("no snapshot compressed with %s: %v", c.compression, x.files("*"))
			}
		})
	}
}

func (rt *roundTrip) files(pattern string) []string {
	names, err := filepath.Glob(filepath.Join(rt.config.Dir, "data", "version-2", pattern))
	require.NoError(rt.t, err)
	return names
}

func (rt *roundTrip) start(m peers.Factory) {
	rt.t.Helper()
	rt.round++
	rt.server = peertest.StartServer(rt.t, m, rt.config)
}

func (rt *roundTrip) ok(err error) {
	rt.t.Helper()
	if err != nil {
		rt.t.Fatalf("round %d, %s: %v", rt.round, rt.server.Factory.Name(), err)
	}
}

// session opens a session that the following servers resume.
func (rt *roundTrip) session(name string) *peertest.RawClient {
	rt.t.Helper()
	w, err := peertest.ConnectRaw(rt.server.Addr, 100*time.Second)
	rt.ok(err)
	rt.live[name] = w
	rt.t.Cleanup(func() { w.Close() })
	return w
}

func (rt *roundTrip) create(w *peertest.RawClient, path, data string, mode proto.CreateMode, acl []proto.ACL) {
	rt.t.Helper()
	_, err := w.Create(path, data, mode, acl)
	rt.ok(err)
}

func (rt *roundTrip) do(w *peertest.RawClient, op proto.OpCode, body peertest.Record) {
	rt.t.Helper()
	_, err := w.MustCall(op, body)
	rt.ok(err)
}

// populate creates nodes of every kind and makes more changes with write.
func (rt *roundTrip) populate() {
	rt.t.Helper()
	rt.fill()
	rt.write()
}

// fill creates nodes of every kind.
func (rt *roundTrip) fill() {
	rt.t.Helper()
	rt.admin = rt.session("admin")
	rt.ok(rt.admin.Auth("digest", "super:test"))
	a, b := rt.session("a"), rt.session("b")
	rt.ok(a.Auth("digest", "joe:secret"))
	mine := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
	mixed := []proto.ACL{{Perms: 1, ID: peertest.OpenACL[0].ID}, {Perms: 3, ID: proto.ID{Scheme: "ip", ID: "10.1.0.0/16"}},
		{Perms: 31, ID: proto.ID{Scheme: "digest", ID: "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ="}}}
	rt.create(a, "/plain", "data", 0, peertest.OpenACL)
	rt.create(a, "/empty", "", 0, peertest.OpenACL)
	rt.do(a, proto.OpCreate, &proto.CreateRequest{Path: "/null", ACL: peertest.OpenACL})
	rt.create(a, "/mine", "joe's", 0, mine)
	rt.create(a, "/mixed", "m", 0, mixed)
	rt.create(a, "/big", strings.Repeat("0123456789", 20000), 0, peertest.OpenACL)
	rt.create(a, "/ünïcode", "ü", 0, peertest.OpenACL)
	rt.create(a, "/seq", "", 0, peertest.OpenACL)
	for i := range 15 {
		rt.create(a, "/seq/n-", fmt.Sprint(i), proto.PersistentSequential, peertest.OpenACL)
	}
	rt.do(a, proto.OpDelete, &proto.PathVersion{Path: "/seq/n-0000000003", Version: -1})
	rt.create(a, "/con", "c", proto.Container, peertest.OpenACL)
	rt.create(a, "/con/keep", "k", 0, peertest.OpenACL)
	rt.do(a, proto.OpCreateTTL, &proto.CreateTTLRequest{Path: "/ttl", Data: []byte("t"), ACL: peertest.OpenACL, Flags: proto.PersistentTTL, TTL: 100000000})
	rt.create(a, "/ea", "e", proto.Ephemeral, mine)
	rt.create(a, "/seq/e-", "e", proto.EphemeralSequential, peertest.OpenACL)
	rt.create(b, "/eb", "e", proto.Ephemeral, peertest.OpenACL)
	for i := range 5 {
		rt.do(a, proto.OpSetData, &proto.SetDataRequest{Path: "/plain", Data: fmt.Append(nil, "v", i), Version: int32(i)})
	}
	rt.do(a, proto.OpSetACL, &proto.SetACLRequest{Path: "/empty", ACL: mixed, Version: 0})
	rt.create(a, "/zookeeper/quota/con", "", 0, peertest.OpenACL)
	rt.create(a, "/zookeeper/quota/con/zookeeper_limits", "count=100,bytes=10000", 0, peertest.OpenACL)
	rt.create(a, "/zookeeper/quota/con/zookeeper_stats", "count=0,bytes=0", 0, peertest.OpenACL)
	gone, err := peertest.ConnectRaw(rt.server.Addr, 100*time.Second)
	rt.ok(err)
	rt.create(gone, "/gone", "g", proto.Ephemeral, peertest.OpenACL)
	rt.do(gone, proto.OpCloseSession, nil)
	rt.want, err = peertest.DumpTree(rt.admin)
	rt.ok(err)
}

// write makes changes of every kind, including failing ones. They are enough for a snapshot and a
// new log.
func (rt *roundTrip) write() {
	rt.t.Helper()
	a, dir := rt.live["a"], fmt.Sprintf("/round%d", rt.round)
	rt.create(a, dir, "r", 0, peertest.OpenACL)
	before := a.LastZxid
	for i := range 40 {
		rt.create(a, dir+"/s-", fmt.Sprint(i), proto.PersistentSequential, peertest.OpenACL)
		if i%5 == 0 {
			f, err := a.Call(proto.OpDelete, &proto.PathVersion{Path: "/", Version: -1})
			rt.ok(err)
			require.Equal(rt.t, proto.ErrBadArguments, f.Err, "delete of the root")
		}
	}
	rt.do(a, proto.OpMulti, peertest.EncodeMulti(
		peertest.EncodeMultiOp(proto.OpCreate, &proto.CreateRequest{Path: dir + "/m", Data: []byte("m"), ACL: peertest.OpenACL}),
		peertest.EncodeMultiOp(proto.OpSetData, &proto.SetDataRequest{Path: "/plain", Data: []byte(dir), Version: -1}),
		peertest.EncodeMultiOp(proto.OpCheck, &proto.PathVersion{Path: "/plain", Version: -1}),
		peertest.EncodeMultiOp(proto.OpDelete, &proto.PathVersion{Path: dir + "/s-0000000001", Version: -1})))
	rt.do(a, proto.OpMulti, peertest.EncodeMulti( // all operations fail, because one does
		peertest.EncodeMultiOp(proto.OpCreate, &proto.CreateRequest{Path: dir + "/never", ACL: peertest.OpenACL}),
		peertest.EncodeMultiOp(proto.OpCheck, &proto.PathVersion{Path: "/none", Version: -1})))
	rt.do(a, proto.OpSetACL, &proto.SetACLRequest{Path: dir + "/m", ACL: []proto.ACL{{Perms: 31, ID: proto.ID{Scheme: "ip", ID: "127.0.0.1"}}}, Version: -1})
	rt.create(a, dir+"/e-", "e", proto.EphemeralSequential, peertest.OpenACL)
	rt.create(rt.live["b"], dir+"/e-", "e", proto.EphemeralSequential, peertest.OpenACL)
	rt.create(a, "/con/"+dir[1:], "quota", 0, peertest.OpenACL)
	old, err := peertest.ConnectRaw(rt.server.Addr, 100*time.Second)
	rt.ok(err)
	rt.create(old, "/gone", "g", proto.Ephemeral, peertest.OpenACL)
	rt.do(old, proto.OpCloseSession, nil)
	rt.want, err = peertest.DumpTree(rt.admin)
	rt.ok(err)
	wait.Until(rt.t, "snapshot of "+dir, func() bool {
		return slices.ContainsFunc(rt.files("snapshot.*"), func(name string) bool { return logZxid(name) > int64(before) })
	})
}

// end stops the server: with SIGTERM, with SIGKILL, or with SIGKILL in the middle of a write.
func (rt *roundTrip) end(how string) {
	rt.t.Helper()
	if how == "stopped" {
		peertest.StopServer(rt.t, rt.server)
		return
	}
	rt.server.Kill()
	if strings.HasPrefix(how, "torn") {
		rt.ok(appendTornRecord(rt.files("log.*"), how == "torn-zeros"))
	}
}

// appendTornRecord adds half of a record to the newest log, like an interrupted write. The file
// ends there, or zeros follow. To tear a record of the server would be another fault: snapshots and
// etcd keys may already include it.
func appendTornRecord(logs []string, zeros bool) error {
	slices.SortFunc(logs, func(a, b string) int { return int(logZxid(a) - logZxid(b)) })
	name := logs[len(logs)-1]
	b, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	last, end := 0, 16
	for end+12 <= len(b) {
		n := int(int32(binary.BigEndian.Uint32(b[end+8:])))
		if n <= 0 || end+12+n+1 > len(b) {
			break
		}
		last, end = end, end+12+n+1
	}
	if last == 0 {
		return fmt.Errorf("no record in %s", name)
	}
	torn := slices.Concat(b[:end], b[last:(last+end)/2])
	if zeros {
		torn = append(torn, make([]byte, len(b))...)
	}
	return os.WriteFile(name, torn, 0o644)
}

func logZxid(name string) int64 {
	_, suffix, _ := strings.Cut(filepath.Base(name), ".")
	suffix, _, _ = strings.Cut(suffix, ".")  // .gz
	z, _ := strconv.ParseInt(suffix, 16, 64) // names without a zxid become 0 and sort first
	return z
}

// check resumes all sessions on the new server and compares the tree.
func (rt *roundTrip) check() {
	rt.t.Helper()
	for name, old := range rt.live {
		old.Close()
		w, err := peertest.ResumeRaw(rt.server.Addr, old)
		if err != nil {
			rt.t.Fatalf("round %d: session %s on %s: %v", rt.round, name, rt.server.Factory.Name(), err)
		}
		rt.t.Cleanup(func() { w.Close() })
		rt.live[name] = w
	}
	rt.admin = rt.live["admin"]
	rt.ok(rt.admin.Auth("digest", "super:test"))
	rt.ok(rt.live["a"].Auth("digest", "joe:secret"))
	got, err := peertest.DumpTree(rt.admin)
	rt.ok(err)
	peertest.RequireSameTree(rt.t, fmt.Sprintf("round %d on %s", rt.round, rt.server.Factory.Name()), rt.want, got)
	for _, name := range []string{"a", "b"} {
		b, err := rt.live[name].MustCall(proto.OpGetEphemerals, &proto.PathRequest{Path: "/"})
		rt.ok(err)
		var r proto.StringsResponse
		d := proto.NewDecoder(b)
		r.Decode(&d)
		if len(r.Strings) == 0 {
			rt.t.Errorf("round %d: session %s has lost its ephemerals", rt.round, name)
		}
	}
	if text := rt.server.Log(); strings.Contains(text, "Digests are not matching") || strings.Contains(text, "digest mismatch") {
		rt.t.Errorf("round %d: digest mismatch:\n%s", rt.round, rt.server.LogTail(40))
	}
	if text, err := peers.FourLetterWord(rt.server.Addr, "mntr"); err != nil || !strings.Contains(text, "zk_digest_mismatches_count\t0\n") {
		rt.t.Errorf("round %d: %s reports digest mismatches, or none at all: %v", rt.round, rt.server.Factory.Name(), err)
	}
}

// keepsSessions is the setting with which ZooKeeper can take over the sessions of zebu.
const keepsSessions = "zebu.session.derivedPasswords=true"
