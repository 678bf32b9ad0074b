package server

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/internal/monitor/journal"
	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
	"zebu/znode"
)

func startLimited(t *testing.T, limits conf.ClientLimits) *Server {
	cfg := keeperConfig(t)
	cfg.ClientLimits = limits
	s, _ := startServer(t, cfg)
	return s
}

// requireCodes sends all requests at once, and checks the order and the codes of the replies.
func requireCodes(t *testing.T, c *zktest.Client, requests [][]byte, want ...proto.ErrCode) {
	t.Helper()
	c.Send(requests...)
	for i, request := range requests {
		d := proto.NewDecoder(request)
		hdr, _ := c.Reply()
		if xid := d.Int32(); hdr.Xid != xid || hdr.Err != want[i] {
			t.Fatalf("reply %d: xid %d with %v, expected %d with %v", i, hdr.Xid, hdr.Err, xid, want[i])
		}
	}
}

func requireLimitEvent(t *testing.T, s *Server, want string) {
	t.Helper()
	wait.Until(t, "an event with "+want, func() bool {
		all := s.Journal().Latest(journal.Query{Kinds: []journal.Kind{journal.Limit}})
		return slices.ContainsFunc(all, func(in journal.Event) bool {
			return strings.Contains(in.Text, want) && strings.Contains(in.Text, "127.0.0.1")
		})
	})
}

func existsWatch(xid int32, path string) []byte {
	return zktest.Request(xid, proto.OpExists, zktest.Read(path, true))
}

func createEphemeral(xid int32, path string) []byte {
	return zktest.Request(xid, proto.OpCreate, zktest.Create(path, proto.Ephemeral))
}

func TestRateDelaysAPipeline(t *testing.T) {
	s := startLimited(t, conf.ClientLimits{AddressRequests: conf.Limit{Max: 500}})
	c := newClient(t, s)
	var requests [][]byte
	for i := range int32(300) {
		requests = append(requests, zktest.Request(2*i+1, proto.OpSetData, zktest.Set("/", nil)),
			zktest.Request(2*i+2, proto.OpGetData, zktest.Read("/", false)))
	}
	begin := time.Now()
	requireCodes(t, c, requests, make([]proto.ErrCode, len(requests))...)
	if took := time.Since(begin); took < 190*time.Millisecond {
		t.Errorf("100 requests beyond the burst took %v", took)
	}
}

func TestRateRefusesInOrder(t *testing.T) {
	s := startLimited(t, conf.ClientLimits{IdentityRequests: conf.Limit{Max: 1}})
	a, b, other := newClient(t, s), newClient(t, s), newClient(t, s)
	a.Auth("digest", "alice:secret")
	b.Auth("digest", "alice:secret")
	var sets []any
	for range 1000 {
		sets = append(sets, sub(int(proto.OpSetData), zktest.Set("/", nil)))
	}
	requireCodes(t, a, [][]byte{
		zktest.Request(1, proto.OpMulti, multiOf(sets...)),
		createEphemeral(2, "/refused"),
		existsWatch(3, "/"),
		zktest.Request(4, proto.OpSync, &proto.PathRequest{Path: "/"}),
		zktest.Request(proto.XidPing, proto.OpPing, nil),
	}, proto.OK, proto.ErrAPIError, proto.ErrAPIError, proto.ErrAPIError, proto.OK)
	// The C client needs a result for each operation.
	want := multiOf(subError(proto.ErrAPIError), subError(proto.ErrRuntimeInconsistency)).Append(nil)
	if got := a.Must(5, proto.OpMulti, multiOf(sets[:2]...)); !bytes.Equal(got, want) {
		t.Errorf("refused multi: % x, want % x", got, want)
	}
	requireCodes(t, b, [][]byte{existsWatch(1, "/"), zktest.Request(2, proto.OpCloseSession, nil)},
		proto.ErrAPIError, proto.OK)
	requireCodes(t, other, [][]byte{existsWatch(1, "/refused")}, proto.ErrNoNode)
	requireLimitEvent(t, s, "exceeds "+conf.IdentityRequestsKey+"=1: a request was refused")
}

func TestOrderedLimitDelaysItsRefusals(t *testing.T) {
	s := startLimited(t, conf.ClientLimits{})
	c := newClient(t, s)
	_, err := s.AdminAction(t.Context(), adminaction.Request{
		Action: adminaction.SetLimit,
		Client: adminaction.Client{Address: "127.0.0.1"},
		Rates:  adminaction.Rates{Bytes: 1},
		For:    3_600_000,
	}, audit.Caller{})
	require.NoError(t, err)
	wait.Until(t, "the limit applies", s.env.Limits.HasRates)
	c.Must(1, proto.OpSetData, zktest.Set("/", make([]byte, 10_000)))
	begin := time.Now()
	requireCodes(t, c, [][]byte{existsWatch(2, "/")}, clientlimit.ErrRate)
	require.GreaterOrEqual(t, time.Since(begin), clientlimit.MaxDelay, "the time until the refusal")
}

func TestLastRateLimitCanBeLifted(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startLimited(t, conf.ClientLimits{})
		awaitServing(t, s)
		client := adminaction.Client{Address: "127.0.0.1"}
		for _, r := range []adminaction.Request{
			{
				Action: adminaction.SetLimit,
				Client: client,
				Rates:  adminaction.Rates{Bytes: 1},
				For:    3_600_000,
			},
			{Action: adminaction.LiftLimit, Client: client},
		} {
			_, err := s.AdminAction(t.Context(), r, audit.Caller{})
			require.NoError(t, err)
			memnet.Sleep(time.Second)
			assert.Equal(t, r.Action == adminaction.SetLimit, s.env.Limits.HasRates(), r.Action)
		}
	})
}

func TestRepliesCountAsBytes(t *testing.T) {
	s := startLimited(t, conf.ClientLimits{IdentityBytes: conf.Limit{Max: 1000}})
	c := newClient(t, s)
	c.Must(1, proto.OpSetData, zktest.Set("/", make([]byte, 500_000)))
	c.Auth("digest", "alice:secret")
	get := func(xid int32) []byte { return zktest.Request(xid, proto.OpGetData, zktest.Read("/", false)) }
	requireCodes(t, c, [][]byte{get(2), get(3)}, proto.OK, proto.ErrAPIError)
}

func TestWatchLimit(t *testing.T) {
	const missing, refused = proto.ErrNoNode, proto.ErrBadArguments
	s := startLimited(t, conf.ClientLimits{Watches: conf.Limit{Max: 2}})
	c := newClient(t, s)
	requireCodes(t, c, [][]byte{
		zktest.Request(1, proto.OpSetData, zktest.Set("/", nil)), // the reads wait for it
		existsWatch(2, "/a"), existsWatch(3, "/b"), existsWatch(4, "/c"), existsWatch(5, "/a"),
		zktest.Request(6, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/c"}),
		zktest.Request(7, proto.OpExists, zktest.Read("/c", false)),
	}, proto.OK, missing, missing, refused, missing, refused, missing)
	requireLimitEvent(t, s, conf.WatchesKey+"=2: a request was refused")

	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", proto.Persistent))
	c.Recv() // the event, which makes room
	requireCodes(t, c, [][]byte{existsWatch(8, "/c"), existsWatch(9, "/d")}, missing, refused)

	exists := func(path string) any { return sub(int(proto.OpExists), path, true) }
	multi := zktest.Request(100, proto.OpMultiRead, multiOf(exists("/x"), exists("/y"), exists("/z")))
	requireCodes(t, dialectClient(t, s).Client, [][]byte{multi}, refused)

	again := newClient(t, s)
	again.Must(proto.XidSetWatches, proto.OpSetWatches, &proto.SetWatches{ExistWatches: []string{"/x", "/y"}})
	again.Send(zktest.Request(proto.XidSetWatches, proto.OpSetWatches, &proto.SetWatches{ExistWatches: []string{"/z"}}))
	again.Closed()
	requireLimitEvent(t, s, "the connection was closed")
}

func TestLimitsThatOnlyWarn(t *testing.T) {
	one := conf.Limit{Max: 1, Warn: true}
	for key, limits := range map[string]conf.ClientLimits{
		conf.WatchesKey:      {Watches: one},
		conf.EphemeralsKey:   {Ephemerals: one},
		conf.AddressBytesKey: {AddressBytes: one},
	} {
		s := startLimited(t, limits)
		c := newClient(t, s)
		for i := range int32(3) {
			c.Must(2*i+1, proto.OpCreate, zktest.Create(fmt.Sprint("/", i), proto.Ephemeral))
			c.Must(2*i+2, proto.OpExists, zktest.Read(fmt.Sprint("/", i), true))
		}
		requireLimitEvent(t, s, key+"=1: the limit only warns")
	}
}

func TestEphemeralLimitThroughAFollower(t *testing.T) {
	leader, follower, other := startHangingEnsemble(t, conf.EphemeralsKey+"=2")
	c := newClient(t, follower.Server)
	requireCodes(t, c, [][]byte{
		createEphemeral(1, "/a"), createEphemeral(2, "/b"), createEphemeral(3, "/c"),
		zktest.Request(4, proto.OpDelete, &proto.PathVersion{Path: "/a", Version: -1}),
		createEphemeral(5, "/d"),
	}, proto.OK, proto.OK, proto.ErrBadArguments, proto.OK, proto.OK)
	requireCodes(t, newClient(t, other.Server), [][]byte{
		createEphemeral(1, "/e"), existsWatch(2, "/c"), existsWatch(3, "/d"),
	}, proto.OK, proto.ErrNoNode, proto.OK)
	requireLimitEvent(t, leader.Server, conf.EphemeralsKey+"=2: a request was refused")
}

func TestUsedUpSequenceIsRefusedAndRecorded(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Tree.Digest = false // the test changes the tree behind the planner
	s, _ := startServer(t, cfg)
	c := newClient(t, s)
	c.Must(1, proto.OpCreate, zktest.Create("/locks", 0))
	s.loop.doOrStop(func(l loopState) error {
		s.state.Lock()
		defer s.state.Unlock()
		hdr := proto.TxnHeader{Type: proto.OpCreate, Zxid: l.replica.Applied()}
		txn := proto.CreateTxn{
			Path:           "/locks/old",
			ACL:            zktest.OnlyFor(proto.PermAll),
			ParentCVersion: math.MaxInt32,
		}
		return l.replica.Tree().Apply(&hdr, txn.Append(nil), new(znode.Result))
	})
	code, _ := c.Call(2, proto.OpCreate, zktest.Create("/locks/a-", proto.EphemeralSequential))
	require.Equal(t, proto.ErrBadArguments, code)
	var events []journal.Event
	wait.Until(t, "an event", func() bool {
		events = s.Journal().Latest(journal.Query{Kinds: []journal.Kind{journal.Limit}})
		return len(events) > 0
	})
	require.Equal(t, []string{"/locks"}, events[0].Paths)
	require.Contains(t, events[0].Text, "has used up its sequence numbers")
	require.Contains(t, events[0].Text, "recreate it")
}
