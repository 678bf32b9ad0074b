package clickhouse

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
)

func TestMain(m *testing.M) {
	level.PackageNeedsAll()
	os.Exit(peertest.RunTests(m))
}

const (
	key       = "zebu.keeper=true"
	readFlags = proto.AllKeeperFlags &^ proto.KeeperWriteFlags
)

// newEnsemble returns an ensemble whose zebu servers have the dialect.
func newEnsemble(t *testing.T, kinds ...string) *peertest.Ensemble {
	e := peertest.NewEnsemble(t, kinds...)
	e.Properties = append(e.Properties, key)
	t.Cleanup(e.Digests.Poll) // a test can end before the first periodic poll
	return e
}

// connect opens a session, and checks the flags that it gets.
func connect(t *testing.T, m *peertest.Member, want proto.KeeperFlags) *peertest.RawClient {
	t.Helper()
	c, err := peertest.ConnectRaw(m.Addr(), time.Minute)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	reply, err := c.Call(proto.OpGetData, &proto.PathWatchRequest{Path: proto.KeeperFlagsPath})
	d := proto.NewDecoder(reply.Body)
	if got := proto.DecodeKeeperFlags(d.Buf()); err != nil || got != want {
		t.Fatalf("server %v has the flags %x (%v), want %x", m, got, err, want)
	}
	return c
}

// exchange is a request, with the code and the body of its reply.
type exchange struct {
	op    proto.OpCode
	body  peertest.Record
	code  proto.ErrCode
	reply []byte
}

func node(path string) *proto.CreateRequest {
	return &proto.CreateRequest{Path: path, ACL: peertest.OpenACL}
}

// writes returns writes of all kinds below a new node. If one is lost or applied twice, a reply
// differs.
func writes(top string) []exchange {
	op := peertest.EncodeMultiOp
	result := func(op proto.OpCode, code proto.ErrCode, body []byte) []byte {
		return append((&proto.MultiHeader{Op: op, Err: code}).Append(nil), body...)
	}
	failure := func(code proto.ErrCode) []byte { return result(-1, code, proto.AppendInt32(nil, int32(code))) }
	path := func(name string) []byte { return proto.AppendStr(nil, top+name) }
	with := func(name string, n int32) peertest.Record { return &proto.PathVersion{Path: top + name, Version: n} }
	return []exchange{
		{502, node(top), proto.OK, path("")},
		{502, node(top), proto.OK, path("")},
		{
			proto.OpMulti,
			peertest.EncodeMulti(op(501, with("/a", -1)), op(502, node(top+"/a")), op(1, node(top+"/a/b")),
				op(502, node(top+"/c")), op(502, node(top+"/d"))),
			proto.OK,
			peertest.EncodeMulti(result(501, 0, nil), result(502, 0, path("/a")), result(1, 0, path("/a/b")),
				result(502, 0, path("/c")), result(502, 0, path("/d"))),
		},
		{
			proto.OpMulti, peertest.EncodeMulti(op(503, with("/a", 2)), op(501, with("/c", -1))),
			proto.OK, peertest.EncodeMulti(failure(proto.OK), failure(proto.ErrNodeExists)),
		},
		{503, with("/a", 1), proto.ErrNotEmpty, nil},
		{503, with("/a", 2), proto.OK, nil},
		{505, with("/a", -1), proto.OK, nil},
		{505, with("/c", -1), proto.OK, nil},
		{507, with("", 9), proto.OK, append(proto.AppendInt32(nil, 1), path("/d")...)},
	}
}

func send(t *testing.T, c *peertest.RawClient, all []exchange) {
	t.Helper()
	for _, x := range all {
		_, err := c.Send(x.op, x.body)
		require.NoError(t, err)
	}
}

func receive(t *testing.T, c *peertest.RawClient, all []exchange) {
	t.Helper()
	for i, x := range all {
		if got, err := c.ReadReply(); err != nil || got.Err != x.code || !bytes.Equal(got.Body, x.reply) {
			t.Fatalf("request %d (%v): %v %q (%v), want %v %q", i, x.op, got.Err, got.Body, err, x.code, x.reply)
		}
	}
}

func write(t *testing.T, c *peertest.RawClient, top string) {
	t.Helper()
	send(t, c, writes(top))
	receive(t, c, writes(top))
}

func requireClosed(t *testing.T, c *peertest.RawClient) {
	t.Helper()
	reply, err := c.ReadReply()
	require.Error(t, err, "the connection is still open: %+v", reply)
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded, "the connection is still open: %+v", reply)
}

// TestFlagsFollowTheVoters checks that Keeper's writes are offered exactly while all voters have
// the key.
func TestFlagsFollowTheVoters(t *testing.T) {
	e := newEnsemble(t, "zebu", "zebu", "zebu", "zebu+o")
	e.Start(1, 2) // the leader is 2
	early := connect(t, e.Member(1), readFlags)
	e.Start(3, 4)
	var clients []*peertest.RawClient
	for _, m := range e.Members {
		clients = append(clients, connect(t, m, proto.AllKeeperFlags))
		write(t, clients[m.ID-1], "/"+m.Addr())
	}

	// The leader must not plan Keeper's operations for a client that was not offered them.
	multi := peertest.EncodeMulti(peertest.EncodeMultiOp(502, node("/a")))
	reply, err := early.Call(proto.OpMulti, multi)
	require.NoError(t, err, "multi without the flag")
	assert.Equal(t, proto.ErrMarshalling, reply.Err, "multi without the flag")

	e.Kill(3)
	write(t, connect(t, e.Member(1), proto.AllKeeperFlags), "/down")
	e.Properties = peertest.Properties
	e.Start(3)
	for _, id := range []int{1, 2, 4} {
		requireClosed(t, clients[id-1])
		connect(t, e.Member(id), readFlags)
	}
	connect(t, e.Member(3), 0)
	_, err = early.MustCall(proto.OpSync, &proto.PathRequest{Path: "/"})
	assert.NoError(t, err)
}

// TestWritesSurviveAnElection kills the leader while a follower's client has writes in flight.
func TestWritesSurviveAnElection(t *testing.T) {
	e := newEnsemble(t, "zebu", "zebu", "zebu")
	e.StartWithLeader(3)
	e.Digests.Poll() // each member must have reported once, and the leader does not live long
	var all []exchange
	for i := range 50 {
		all = append(all, writes(fmt.Sprint("/", i))...)
	}
	// One of these is at the next leader.
	clients := []*peertest.RawClient{
		connect(t, e.Member(1), proto.AllKeeperFlags), connect(t, e.Member(2), proto.AllKeeperFlags),
	}
	send(t, clients[0], all)
	send(t, clients[1], writes("/other"))
	receive(t, clients[0], all[:1])
	e.Kill(3)
	receive(t, clients[0], all[1:])
	receive(t, clients[1], writes("/other"))
	write(t, clients[1], "/after")
	connect(t, e.Member(1), proto.AllKeeperFlags)
	connect(t, e.Member(2), proto.AllKeeperFlags)
}

// TestPathTakenUnderAnotherLeader checks a member that receives /keeper from a leader without the
// key.
func TestPathTakenUnderAnotherLeader(t *testing.T) {
	e := newEnsemble(t, "zebu", "zebu")
	e.Properties = peertest.Properties
	e.Member(1).Lines = []string{key}
	e.StartWithLeader(2)
	c := connect(t, e.Member(1), readFlags)
	_, err := c.MustCall(proto.OpCreate, node("/keeper"))
	require.NoError(t, err)
	connect(t, e.Member(1), 0)
	peertest.AwaitRecovery(t, "the error in the log", func() bool {
		return strings.Contains(e.Member(1).LogSinceStart(), "zebu.keeper has no effect")
	})
	_, err = c.MustCall(proto.OpDelete, &proto.PathVersion{Path: "/keeper"})
	require.NoError(t, err)
	connect(t, e.Member(1), readFlags)
}

// TestApacheAppliesTheWrites lets Apache ZooKeeper get the transactions as an observer, and read
// them from zebu's log as a follower and as the leader.
func TestApacheAppliesTheWrites(t *testing.T) {
	level.NeedLong(t)
	e := newEnsemble(t, "zebu", "zebu", "zebu", "3.9+o")
	e.Start(1, 2)
	e.Start(3, 4)
	c := connect(t, e.Member(1), proto.AllKeeperFlags)
	write(t, c, "/a")
	e.RequireSameData()

	e.Stop(3)
	write(t, c, "/b")
	e.Member(3).Factory = peertest.Apache39(t)
	e.Start(3)
	requireClosed(t, c)
	e.RequireSameData()

	e.Stop(2)
	e.AwaitMode(3, "leader")
	e.AwaitServing(1, 4)
	connect(t, e.Member(1), readFlags)
	e.RequireSameData()
}
