package server

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/proto"
	"zebu/test/harness/zktest"
)

// fields is a record that is written field by field. The tests spell out Keeper's records and
// codes, so that they do not depend on the server's idea of them.
type fields []any

func (f fields) Append(b []byte) []byte {
	for _, field := range f {
		switch v := field.(type) {
		case string:
			b = proto.AppendStr(b, v)
		case int:
			b = proto.AppendInt32(b, int32(v))
		case proto.ErrCode:
			b = proto.AppendInt32(b, int32(v))
		case bool:
			b = proto.AppendBool(b, v)
		case byte:
			b = append(b, v)
		default:
			b = v.(zktest.Body).Append(b)
		}
	}
	return b
}

// sub is an operation of a multi, and subResult a result.
func sub(op int, body ...any) fields { return fields{op, false, -1, fields(body)} }

func subResult(op int, code proto.ErrCode, body ...any) fields {
	return fields{op, false, code, fields(body)}
}

func subError(code proto.ErrCode) fields { return subResult(-1, code, code) }

func multiOf(parts ...any) fields { return append(parts, -1, true, -1) }

type keeperClient struct{ *zktest.Client }

func keeperConfig(t *testing.T) *conf.Config {
	cfg := zktest.Config(t)
	cfg.Tree.Keeper = true
	return cfg
}

func plainClient(t *testing.T, s *Server) keeperClient { return keeperClient{newClient(t, s)} }

func dialectClient(t *testing.T, s *Server) keeperClient {
	c := plainClient(t, s)
	c.Must(1, proto.OpGetData, zktest.Read("/keeper/feature_flags", false))
	return c
}

// startKeeper returns a server that has the given nodes, and a client in Keeper's dialect.
func startKeeper(t *testing.T, paths ...string) (*Server, keeperClient) {
	s, _ := startServer(t, keeperConfig(t))
	c := dialectClient(t, s)
	c.create(paths...)
	return s, c
}

func (c keeperClient) create(paths ...string) {
	c.T.Helper()
	for _, path := range paths {
		c.Must(1, proto.OpCreate, zktest.Create(path, 0))
	}
}

// restrict leaves only some permissions on a node.
func (c keeperClient) restrict(path string, perms int32) {
	c.T.Helper()
	acl := []proto.ACL{{Perms: perms | proto.PermAdmin, ID: zktest.OpenACL[0].ID}}
	c.Must(1, proto.OpSetACL, &proto.SetACLRequest{Path: path, ACL: acl, Version: -1})
}

// expect sends a request and compares the code and all bytes of the reply.
func (c keeperClient) expect(op int, body zktest.Body, code proto.ErrCode, reply ...any) {
	c.T.Helper()
	gotCode, got := c.Call(1, proto.OpCode(op), body)
	if want := fields(reply).Append(nil); gotCode != code || !bytes.Equal(got, want) {
		c.T.Errorf("%d %.200v: %v %.300q, want %v %.300q", op, body, gotCode, got, code, want)
	}
}

func (c keeperClient) stat(path string) *proto.Stat {
	c.T.Helper()
	var st proto.Stat
	d := proto.NewDecoder(c.Must(1, proto.OpExists, zktest.Read(path, false)))
	st.Decode(&d)
	return &st
}

func (c keeperClient) descendants(path string, limit int) []string {
	c.T.Helper()
	var r proto.StringsResponse
	d := proto.NewDecoder(c.Must(1, 507, fields{path, limit}))
	r.Decode(&d)
	if d.Err() != nil || d.Remaining() > 0 {
		c.T.Fatalf("507 %s: %v, %d more bytes; want none", path, d.Err(), d.Remaining())
	}
	return r.Strings
}

func (c keeperClient) expectTree(path string, want ...string) {
	c.T.Helper()
	if got := slices.Sorted(slices.Values(c.descendants(path, -1))); !slices.Equal(got, want) {
		c.T.Errorf("below %s: %v, want %v", path, got, want)
	}
}

// expectEvents compares the events since the last call, each as its type and path.
func (c keeperClient) expectEvents(want ...string) {
	c.T.Helper()
	c.Must(proto.XidPing, proto.OpPing, nil)
	var got []string
	for _, e := range c.Events {
		got = append(got, fmt.Sprint(e.Type, " ", e.Path))
	}
	c.Events = nil
	if !slices.Equal(got, want) {
		c.T.Errorf("events %v, want %v", got, want)
	}
}

func TestKeeperNodes(t *testing.T) {
	s, c := startKeeper(t)
	c.expect(4, fields{"/keeper/feature_flags", false}, proto.OK, "\xff\xfe", &proto.Stat{DataLength: 2})
	c.expect(4, fields{"/keeper/max_request_size", false}, proto.OK, "1048575", &proto.Stat{DataLength: 7})
	c.expect(3, fields{"/keeper/api_version", false}, proto.OK, &proto.Stat{DataLength: 1})
	c.expect(4, fields{"/keeper/availability_zone", false}, proto.ErrNoNode)
	for _, c := range []keeperClient{c, plainClient(t, s)} {
		for _, path := range []string{"/keeper", "/keeper/feature_flags"} {
			c.expect(1, zktest.Create(path, 0), proto.ErrBadArguments)
			c.expect(2, fields{path, -1}, proto.ErrBadArguments)
			c.expect(5, zktest.Set(path, nil), proto.ErrBadArguments)
			c.expect(14, multiOf(sub(13, path, -1)), proto.OK, multiOf(subError(proto.ErrBadArguments)))
		}
	}
	for _, op := range []int{13, 501, 503, 505} {
		c.expect(op, fields{"/keeper/x", -1}, proto.ErrBadArguments)
	}
	c.create("/keepers")

	cfg := keeperConfig(t)
	cfg.Tree.ExtendedTypes = false
	s, _ = startServer(t, cfg)
	plainClient(t, s).expect(4, fields{"/keeper/feature_flags", false}, proto.OK, "\xff\xf6", &proto.Stat{DataLength: 2})
}

// TestKeeperIsHidden checks that a client sees ZooKeeper if the key is off, or if it has not read
// the flags.
func TestKeeperIsHidden(t *testing.T) {
	for _, on := range []bool{false, true} {
		cfg := zktest.Config(t)
		cfg.Tree.Keeper = on
		s, _ := startServer(t, cfg)
		c := plainClient(t, s)
		if on {
			dialectClient(t, s)
		} else {
			c.expect(4, fields{"/keeper/feature_flags", false}, proto.ErrNoNode)
		}
		c.expect(3, fields{"/keeper/feature_flags", false}, proto.ErrNoNode)
		c.expect(4, fields{"/keeper/api_version", false}, proto.ErrNoNode)
		c.expect(8, fields{"/", false}, proto.OK, 1, "zookeeper")
		c.expect(22, multiOf(sub(4, "/none", false)), proto.OK, multiOf(subError(proto.ErrNoNode)))
		c.expect(22, multiOf(sub(3, "/", false)), proto.ErrMarshalling)
		c.expect(14, multiOf(sub(505, "/none", -1)), proto.ErrMarshalling)
		for _, op := range []proto.OpCode{13, 500, 501, 502, 503, 504, 505, 506, 507} {
			c := plainClient(t, s)
			c.Send(zktest.Request(1, op, zktest.Create("/a", 0)))
			hdr, _ := c.Reply()
			assert.Equal(t, proto.ErrUnimplemented, hdr.Err, "%v", op)
			assert.EqualValues(t, -1, hdr.Zxid, "%v", op)
			c.Closed()
		}
	}
}

func TestKeeperRefusesTakenPath(t *testing.T) {
	cfg := zktest.Config(t)
	s, stop := startServer(t, cfg)
	plainClient(t, s).create("/keeper")
	require.NoError(t, stop())
	cfg.Tree.Keeper = true
	_, err := New(Options{Config: cfg})
	require.ErrorIs(t, err, errKeeperPath, "start with the key")
	cfg.Tree.Keeper = false
	startServer(t, cfg)
}

func TestKeeperRefusesOtherHandshakes(t *testing.T) {
	s, _ := startKeeper(t)
	rest := (&proto.ConnectRequest{Timeout: 30_000, Passwd: make([]byte, 16), HasReadOnly: true}).Append(nil)[4:]
	for _, start := range []fields{{45, 10}, {45, 11, true}, {45, 12, true, true}} {
		c := zktest.Dial(t, s)
		_, err := c.Conn.Write(append(start.Append(nil), rest...))
		require.NoError(t, err)
		var r proto.ConnectResponse
		d := proto.NewDecoder(c.Recv())
		r.Decode(&d)
		require.NoError(t, d.Err(), "%v", start)
		assert.Zero(t, r.ProtocolVersion, "%v", start)
		assert.Zero(t, r.SessionID, "%v", start)
		c.Closed()
	}
}

func TestKeeperLists(t *testing.T) {
	_, c := startKeeper(t, "/d", "/d/p")
	c.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/d/e", Data: []byte("E"), ACL: zktest.OpenACL, Flags: 1})
	dir, p, e := c.stat("/d"), c.stat("/d/p"), c.stat("/d/e")
	c.expect(500, fields{"/d", false, byte(0)}, proto.OK, 2, "p", "e", dir)
	c.expect(500, fields{"/d", false, byte(1)}, proto.OK, 1, "p", dir)
	c.expect(500, fields{"/d", false, byte(2)}, proto.OK, 1, "e", dir)
	c.expect(500, fields{"/d", false, byte(3)}, proto.ErrBadArguments)
	c.expect(500, fields{"/d", false}, proto.ErrMarshalling)
	c.expect(500, fields{"/none", true, byte(0)}, proto.ErrNoNode)
	c.expect(506, fields{"/d", false, byte(0), true, true}, proto.OK, 2, "p", "e", dir, 2, p, e, 2, "data", "E")
	c.expect(506, fields{"/d", false, byte(1), true, false}, proto.OK, 1, "p", dir, 1, p, 0)
	c.expect(506, fields{"/d", false, byte(2), false, true}, proto.OK, 1, "e", dir, 0, 1, "E")
	c.expect(506, fields{"/none", false, byte(0), true, true}, proto.ErrNoNode)

	c.restrict("/d/p", 0)
	c.expect(500, fields{"/d", false, byte(0)}, proto.OK, 2, "p", "e", dir)
	c.expect(506, fields{"/d", false, byte(0), false, false}, proto.OK, 2, "p", "e", dir, 0, 0)
	c.expect(500, fields{"/d", true, byte(2)}, proto.ErrNoAuth)
	c.expect(506, fields{"/d", true, byte(0), false, true}, proto.ErrNoAuth)
	c.expect(500, fields{"/d/p", false, byte(0)}, proto.ErrNoAuth)
	c.create("/none", "/none/a", "/d/a")
	c.expectEvents()

	c.Must(1, 500, fields{"/d", true, byte(0)})
	c.Must(1, 506, fields{"/none", true, byte(2), true, true})
	c.create("/d/b", "/none/b")
	c.expectEvents("4 /d", "4 /none")
}

// TestKeeperLongList covers the list that is encoded without the state lock.
func TestKeeperLongList(t *testing.T) {
	_, c := startKeeper(t, "/d")
	var creates []any
	for i := range 10_000 {
		creates = append(creates, sub(1, zktest.Create(fmt.Sprint("/d/", i), 0)))
	}
	c.Must(1, proto.OpMulti, multiOf(creates...))
	want := c.Must(1, proto.OpGetChildren2, fields{"/d", false})
	if got := c.Must(1, 500, fields{"/d", true, byte(0)}); !bytes.Equal(got, want) {
		t.Errorf("the list has %d bytes, and differs from that of getChildren2", len(got))
	}
	c.expect(500, fields{"/d", false, byte(2)}, proto.OK, 0, c.stat("/d"))
	// The replies are short, but too many children must be visited for them.
	c.expect(22, multiOf(slices.Repeat([]any{sub(500, "/d", false, byte(2))}, 500)...), proto.ErrMarshalling)
	c.create("/d/x")
	c.expectEvents("4 /d")
}

func TestKeeperListRecursive(t *testing.T) {
	_, c := startKeeper(t, "/d", "/d/a", "/d/a/x", "/d/a/x/y", "/d/b", "/d/b/z")
	all := []string{"/d/a", "/d/b", "/d/a/x", "/d/b/z", "/d/a/x/y"}
	for limit := range 7 {
		got := c.descendants("/d", limit)
		assert.Equal(t, all[:min(limit, 5)], got, "limit %d", limit)
	}
	c.expect(507, fields{"/", 2}, proto.OK, 2, "/zookeeper", "/d")
	c.restrict("/d/a", 0)
	c.expectTree("/d", "/d/b", "/d/b/z")
	c.expect(507, fields{"/d/a", 9}, proto.ErrNoAuth)
	c.expect(507, fields{"/none", 9}, proto.ErrNoNode)
	c.expect(507, fields{"/d"}, proto.ErrMarshalling)
}

func TestKeeperMultiRead(t *testing.T) {
	_, c := startKeeper(t, "/d", "/d/a", "/secret")
	c.restrict("/secret", 0)
	dir, a := c.stat("/d"), c.stat("/d/a")
	c.expect(22, multiOf(
		sub(4, "/d/a", true), sub(4, "/missing", true), sub(3, "/new", true), sub(3, "/d", false),
		sub(8, "/d", false), sub(12, "/secret", true), sub(500, "/d", true, byte(1)),
		sub(500, "/missing", true, byte(0)), sub(506, "/d", false, byte(0), true, true), sub(507, "/d", 5),
	), proto.OK, multiOf(
		subResult(4, 0, "data", a), subResult(4, proto.ErrNoNode), subResult(3, proto.ErrNoNode), subResult(3, 0, dir),
		subResult(8, 0, 1, "a"), subResult(12, proto.ErrNoAuth), subResult(12, 0, 1, "a", dir),
		subResult(12, proto.ErrNoNode), subResult(506, 0, 1, "a", dir, 1, a, 1, "data"), subResult(507, 0, 1, "/d/a"),
	))
	c.expect(22, multiOf(sub(3, "/unwatched", true), sub(2, "/d/a", -1)), proto.ErrMarshalling)
	c.create("/missing", "/unwatched", "/new", "/d/b")
	c.Must(1, proto.OpSetData, zktest.Set("/d/a", nil))
	c.expectEvents("1 /new", "4 /d", "3 /d/a")

	// A multiRead that waits for a write sets its watches too.
	c.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/w", 0)),
		zktest.Request(2, 22, multiOf(sub(4, "/w", true), sub(3, "/v", true))))
	c.Reply()
	c.Reply()
	c.Must(1, proto.OpMulti, multiOf(sub(2, "/w", -1), sub(1, zktest.Create("/v", 0))))
	c.expectEvents("2 /w", "1 /v")
}

func TestKeeperReplyLimit(t *testing.T) {
	_, c := startKeeper(t, "/d")
	c.Must(1, proto.OpCreate, &proto.CreateRequest{Path: "/d/a", Data: make([]byte, 1_000_000), ACL: zktest.OpenACL})
	list := sub(506, "/d", false, byte(0), false, true)
	c.expect(22, multiOf(slices.Repeat([]any{list}, 70)...), proto.ErrMarshalling)
}

func TestKeeperChecks(t *testing.T) {
	_, c := startKeeper(t, "/a", "/a/b", "/secret")
	c.restrict("/secret", 0)
	c.Must(1, proto.OpSetData, zktest.Set("/a", []byte("x")))
	var anyStat proto.Stat
	d := proto.NewDecoder(bytes.Repeat([]byte{0xff}, 68))
	anyStat.Decode(&d)
	check := func(op int, code proto.ErrCode, body ...any) {
		t.Helper()
		c.expect(op, fields(body), code)
		result := subResult(op, 0)
		if code != proto.OK {
			result = subError(code)
		}
		c.expect(14, multiOf(sub(op, body...)), proto.OK, multiOf(result))
	}
	check(13, proto.OK, "/a", 1)
	check(13, proto.ErrBadVersion, "/a", 0)
	check(501, proto.OK, "/none/at/all", -1)
	check(501, proto.OK, "/a", 0)
	check(501, proto.ErrNodeExists, "/a", 1)
	check(501, proto.ErrNodeExists, "/a", -1)
	check(501, proto.ErrNoAuth, "/secret", 5)
	check(501, proto.ErrBadArguments, "a", -1)
	check(504, proto.OK, "/a", -1, &anyStat)
	check(504, proto.OK, "/a", 1, c.stat("/a"))
	check(504, proto.ErrBadVersion, "/a", 0, &anyStat)
	check(504, proto.ErrNoNode, "/none", -1, &anyStat)
	check(504, proto.ErrNoAuth, "/secret", -1, &anyStat)
	for i := range reflect.TypeFor[proto.Stat]().NumField() {
		st := anyStat
		reflect.ValueOf(&st).Elem().Field(i).SetInt(12345)
		check(504, proto.ErrBadVersion, "/a", -1, &st)
	}
	c.expect(504, fields{"/a", -1}, proto.ErrMarshalling)

	// A check sees the operations before it.
	st := anyStat
	st.NumChildren, st.Cversion, st.DataLength = 0, 2, 3
	c.Must(1, 14, multiOf(sub(2, "/a/b", -1), sub(5, zktest.Set("/a", []byte("xyz"))),
		sub(504, "/a", 2, &st), sub(501, "/a/b", -1)))
	c.expectTree("/a")
}

func TestKeeperCreateIfNotExists(t *testing.T) {
	_, c := startKeeper(t, "/locked", "/locked/a")
	c.restrict("/locked", proto.PermRead)
	c.Call(1, proto.OpExists, zktest.Read("/a", true))
	c.expect(502, zktest.Create("/a", proto.Ephemeral), proto.OK, "/a")
	c.expectEvents("1 /a")
	before := c.stat("/a")
	c.Must(1, proto.OpExists, zktest.Read("/a", true))
	c.expect(502, &proto.CreateRequest{Path: "/a", ACL: zktest.OpenACL}, proto.OK, "/a")
	c.expectEvents()
	assert.Equal(t, *before, *c.stat("/a"))
	assert.NotZero(t, before.EphemeralOwner)
	c.expect(502, zktest.Create("/none/a", 0), proto.ErrNoNode)
	c.expect(502, zktest.Create("/locked/a", 0), proto.ErrNoAuth)
	c.expect(502, zktest.Create("/a/b", 0), proto.ErrNoChildrenForEphemerals)
	c.expect(502, zktest.Create("/locked-", proto.PersistentSequential), proto.ErrBadArguments)
	c.expect(502, fields{"/b"}, proto.ErrMarshalling)
	c.expectTree("/", "/a", "/locked", "/locked/a", "/zookeeper", "/zookeeper/config", "/zookeeper/quota")
}

func TestKeeperQuota(t *testing.T) {
	cfg := keeperConfig(t)
	cfg.Tree.EnforceQuota = true
	s, _ := startServer(t, cfg)
	c := dialectClient(t, s)
	c.create("/q", "/q/a", "/q/a/b", "/zookeeper/quota/q")
	limits := zktest.Create("/zookeeper/quota/q/zookeeper_limits", 0)
	limits.Data = []byte("count=-1,bytes=-1=;countHardLimit=3")
	c.Must(1, proto.OpCreate, limits)
	c.create("/zookeeper/quota/q/zookeeper_stats")
	c.expect(502, zktest.Create("/q/a", 0), proto.OK, "/q/a")
	c.expect(502, zktest.Create("/q/c", 0), proto.ErrQuotaExceeded)
	c.expect(503, fields{"/q/a", 2}, proto.OK)
	c.expect(502, zktest.Create("/q/c", 0), proto.OK, "/q/c")
}

func TestKeeperTryRemove(t *testing.T) {
	_, c := startKeeper(t, "/d", "/d/a", "/d/a/b")
	c.Must(1, proto.OpExists, zktest.Read("/d/a/b", true))
	for _, body := range []fields{{"/none/a", -1}, {"/d/none", -1}, {"/d/a", -1}, {"/d/a/b", 3}} {
		c.expect(505, body, proto.OK)
	}
	c.expectEvents()
	c.expect(505, fields{"/d/a/b", 0}, proto.OK)
	c.expectEvents("2 /d/a/b")
	c.restrict("/d", proto.PermRead)
	c.expect(505, fields{"/d/a", -1}, proto.ErrNoAuth)
	c.expect(505, fields{"/zookeeper", -1}, proto.ErrBadArguments)
	c.expectTree("/d", "/d/a")
}

func TestKeeperRemoveRecursive(t *testing.T) {
	s, c := startKeeper(t, "/d", "/d/t", "/d/t/a", "/d/t/a/x", "/d/leaf")
	other := plainClient(t, s)
	other.Must(1, proto.OpCreate, zktest.Create("/d/t/e", proto.Ephemeral))
	other.Must(1, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/d", Mode: proto.AddWatchRecursive})
	c.expect(503, fields{"/none/a", 9}, proto.OK)
	c.expect(503, fields{"/d/none", 9}, proto.OK)
	for _, path := range []string{"/", "/zookeeper", "/zookeeper/quota", "/d/", ""} {
		c.expect(503, fields{path, 99}, proto.ErrBadArguments)
	}
	c.expect(503, fields{"/d/t", 3}, proto.ErrNotEmpty)
	for _, path := range []string{"/d", "/d/t", "/d/t/a/x"} {
		c.restrict(path, proto.PermAll&^proto.PermDelete)
		c.expect(503, fields{"/d/t", 4}, proto.ErrNoAuth)
		c.restrict(path, proto.PermAll)
	}
	other.expectEvents()
	cversion := c.stat("/d").Cversion
	c.expect(503, fields{"/d/t", 4}, proto.OK)
	other.expectEvents("2 /d/t/a/x", "2 /d/t/a", "2 /d/t/e", "2 /d/t")
	got := c.stat("/d").Cversion
	assert.Equal(t, cversion+1, got)
	c.expect(503, fields{"/d/leaf", 0}, proto.OK)
	c.expectTree("/d")
	other.Must(1, proto.OpCloseSession, nil)
}

// TestKeeperTransactionLimit checks that no transaction is too large for Apache ZooKeeper.
func TestKeeperTransactionLimit(t *testing.T) {
	cfg := keeperConfig(t)
	cfg.Limits.MaxBuffer = 2000
	s, _ := startServer(t, cfg)
	c := dialectClient(t, s)
	long := strings.Repeat("n", 900)
	c.create("/d", "/d/a"+long, "/d/b"+long, "/d/c"+long)
	c.expect(503, fields{"/d", -1}, proto.ErrNotEmpty)
	c.expect(505, fields{"/d/a" + long, -1}, proto.OK)
	c.expect(503, fields{"/d", -1}, proto.OK)
	reply := c.Must(1, 14, multiOf(slices.Repeat([]any{sub(505, "/x", -1)}, 100)...))
	if !bytes.Contains(reply, subError(proto.ErrBadArguments).Append(nil)) {
		t.Errorf("a multi with 100 markers: %q, want ErrBadArguments in it", reply)
	}
}

func TestKeeperMulti(t *testing.T) {
	_, c := startKeeper(t, "/d", "/d/t", "/d/t/a", "/d/x", "/d/y")
	ops := []any{
		sub(502, zktest.Create("/d", 0)), sub(502, zktest.Create("/d/n", 0)), sub(1, zktest.Create("/d/t/b", 0)),
		sub(2, "/d/x", -1), sub(503, "/d/t", 3), sub(2, "/d/y", -1), sub(505, "/d/y", -1), sub(503, "/d/t", 1),
		sub(13, "/d/n", 0), sub(501, "/d/t", -1),
	}
	failure := slices.Repeat([]any{subError(proto.OK)}, len(ops))
	failure = append(failure, subError(proto.ErrNodeExists), subError(proto.ErrRuntimeInconsistency))
	c.expect(14, multiOf(append(slices.Clone(ops), sub(501, "/d", -1), sub(505, "/d/n", -1))...), proto.OK, multiOf(failure...))
	c.expectTree("/d", "/d/t", "/d/t/a", "/d/x", "/d/y")
	c.expect(14, multiOf(ops...), proto.OK, multiOf(
		subResult(502, 0, "/d"), subResult(502, 0, "/d/n"), subResult(1, 0, "/d/t/b"),
		subResult(2, 0), subResult(503, 0), subResult(2, 0), subResult(505, 0), subResult(503, 0),
		subResult(13, 0), subResult(501, 0),
	))
	c.expectTree("/d", "/d/n")
	c.expect(14, multiOf(sub(505, "/d/n", -1), sub(507, "/d", 1)), proto.ErrMarshalling)
}

func TestKeeperAuditAndMetrics(t *testing.T) {
	cfg := keeperConfig(t)
	cfg.Audit = true
	core, logs := observer.New(zap.InfoLevel)
	s, stop := startWith(t, Options{Config: cfg, Log: zap.New(core)})
	c := dialectClient(t, s)
	c.Must(1, 502, zktest.Create("/a", 0))
	c.Must(1, 14, multiOf(sub(504, "/a", -1, c.stat("/a")), sub(502, zktest.Create("/a/b", 0)),
		sub(505, "/a/c", -1), sub(501, "/x", -1), sub(1, zktest.Create("/a/d", 0))))
	c.Must(1, 500, fields{"/a", false, byte(0)})
	c.Must(1, 507, fields{"/a", 1})
	c.Must(1, 501, fields{"/x", -1})
	c.Call(1, 503, fields{"/a", 1})
	c.Must(1, 503, fields{"/a", 3})
	metrics := word(t, s, "mntr")
	for _, want := range []string{
		"op_count_create\t1", "op_count_delete\t1", "op_count_check\t1", "op_count_get_children\t2",
		"op_count_create_session\t1", "op_count_close_session\t0", "cnt_a_read_per_namespace\t3",
	} {
		assert.Contains(t, metrics, "zk_"+want+"\n", "mntr has no %q", want)
	}
	require.NoError(t, stop())
	var got []string
	for _, line := range auditLines(logs, 0) {
		if _, rest, ok := strings.Cut(line, "\toperation="); ok && strings.Contains(rest, "znode=") {
			got = append(got, strings.Join(strings.Fields(rest), " "))
		}
	}
	want := []string{
		"create znode=/a znode_type=persistent result=success",
		"create znode=/a/b znode_type=persistent result=success",
		"delete znode=/a/c result=success",
		"create znode=/a/d znode_type=persistent result=success",
		"delete znode=/a result=failure",
		"delete znode=/a result=success",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the audit log has\n%s", strings.Join(got, "\n"))
	}
}
