package replica

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func withKeeper(o *Options) { o.Znode.Keeper, o.Znode.MaxBuffer = true, 4096 }

// dialectFixture returns a connection that speaks Keeper's dialect, and a small tree.
func dialectFixture(t *testing.T) (*fixture, *Conn) {
	t.Helper()
	f := standaloneFixture(t, withKeeper)
	c := f.connect("k")
	f.createAll(c, create("/n", 0), create("/n/e", proto.Ephemeral),
		create("/s", 0), secretNode("/s/s"),
		create("/d", 0), create("/d/a", 0), create("/d/a/b", 0))
	f.read(c, proto.OpGetData, readOf(proto.KeeperFlagsPath))
	return f, c
}

// The kinds of children that a filtered list contains.
const (
	allChildren = iota
	persistentChildren
	ephemeralChildren
)

// listing returns the body of a filteredList, or with two more bytes that of a listWithData.
func listing(path string, options ...byte) encoded {
	return joined(readOf(path), encoded(options))
}

func TestKeeperFlagsDependOnTheServer(t *testing.T) {
	const all = proto.AllKeeperFlags
	extended := func(o *Options) { o.Znode.Keeper, o.Znode.ExtendedTypes = true, true }
	agreed, taken := leaderFixture(t, extended), newFixture(t)
	agreed.r.reader.KeeperWrites = true
	taken.createAll(taken.connect("a"), create(proto.KeeperPath, 0))
	assert.False(taken.t, taken.r.KeeperPathTaken(), "taken without the dialect")
	taken.r.reader.Options.Keeper = true
	for _, tt := range []struct {
		f    *fixture
		want proto.KeeperFlags
	}{
		{newFixture(t), 0},
		{taken, 0},
		{standaloneFixture(t, extended), all},
		{agreed, all},
		{standaloneFixture(t, withKeeper), all &^ proto.FlagCreateTTL},
		{leaderFixture(t, extended), all &^ proto.KeeperWriteFlags},
	} {
		f := tt.f
		c := f.connect("k")
		f.checkReads(c, []readCase{
			{proto.OpExists, readOf(proto.KeeperFlagsPath), proto.ErrNoNode, nil},
			{proto.OpGetData, readOf("/keeper/api_version"), proto.ErrNoNode, nil},
		})
		for range 2 { // the flags of a connection never change
			body, _ := f.read(c, proto.OpGetData, readOf(proto.KeeperFlagsPath))
			d := proto.NewDecoder(body)
			assert.Equal(f.t, tt.want, proto.DecodeKeeperFlags([]byte(d.Str())), "flags")
			f.r.reader.KeeperWrites = !f.r.reader.KeeperWrites
		}
		assert.Equal(f.t, f == taken, f.r.KeeperPathTaken(), "taken")
	}
}

func TestUnsupportedKeeperHandshakesAreRefused(t *testing.T) {
	for version, refuses := range map[int32]bool{9: false, 10: true, 12: true, 13: false} {
		for _, keeper := range []bool{false, true} {
			f := standaloneFixture(t, func(o *Options) { o.Znode.Keeper = keeper })
			f.handshake("a", proto.ConnectRequest{ProtocolVersion: version, Timeout: 4000})
			want := []string{"a" + accepted}
			if refuses && keeper {
				want = []string{"a" + refused, "a: close"}
			}
			f.want(append(f.sent(), f.commit()...), want...)
		}
	}
}

func TestAnswersToKeeperReads(t *testing.T) {
	f, c := dialectFixture(t)
	text := func(s string) encodable { return &proto.PathRequest{Path: s} }
	below := func(path string, limit int32) encodable { return joined(text(path), number(limit)) }
	none, only := joined(stringList(), f.stat("/n")), joined(stringList("e"), f.stat("/n"))
	const filtered, withData = proto.OpFilteredList, proto.OpListWithData
	f.checkReads(c, []readCase{
		{proto.OpExists, readOf("/keeper/api_version"), proto.OK, &proto.Stat{DataLength: 1}},
		{
			proto.OpGetData, readOf("/keeper/max_request_size"), proto.OK,
			joined(text("4096"), &proto.Stat{DataLength: 4}),
		},
		{proto.OpGetChildren, readOf("/keeper/api_version"), proto.ErrNoNode, nil},
		{proto.OpGetData, readOf("/keeper/other"), proto.ErrNoNode, nil},
		{proto.OpCheck, below("/n", 5), proto.ErrBadVersion, nil},
		{filtered, listing("/n", allChildren), proto.OK, only},
		{filtered, listing("/n", ephemeralChildren), proto.OK, only},
		{filtered, listing("/n", persistentChildren), proto.OK, none},
		{filtered, listing("/n", 3), proto.ErrBadArguments, nil},
		{filtered, listing("/n"), proto.ErrMarshalling, nil},
		{filtered, listing("/none", allChildren), proto.ErrNoNode, nil},
		{filtered, listing("/s/s", allChildren), proto.ErrNoAuth, nil},
		{filtered, listing("/s", persistentChildren), proto.ErrNoAuth, nil},
		{filtered, listing("/s", allChildren), proto.OK, joined(stringList("s"), f.stat("/s"))},
		{
			withData, listing("/n", allChildren, 1, 0), proto.OK,
			joined(only, number(1), f.stat("/n/e"), number(0)),
		},
		{
			withData, listing("/n", allChildren, 0, 1), proto.OK,
			joined(only, number(0), stringList("x")),
		},
		{proto.OpListRecursive, below("/d", -1), proto.OK, stringList("/d/a", "/d/a/b")},
		{proto.OpListRecursive, below("/d", 1), proto.OK, stringList("/d/a")},
		{proto.OpListRecursive, below("/s", -1), proto.OK, stringList()},
		{proto.OpListRecursive, below("/none", -1), proto.ErrNoNode, nil},
		{proto.OpMultiRead, encoded{0}, proto.ErrMarshalling, nil},
		{
			proto.OpMultiRead,
			multiOf(opHeader(proto.OpExists), watchOf("/n"), opHeader(proto.OpSetData)),
			proto.ErrMarshalling, nil,
		},
	})
	assert.Equal(f.t, 0, f.r.Watches().Count(c.ID), "watches")
	_, effect := f.read(c, 999, encoded{})
	assert.Equal(f.t, Effect{Err: proto.ErrUnimplemented, Close: true}, effect, "unknown operation")
}

func TestKeeperMultiReadSetsWatches(t *testing.T) {
	f, c := dialectFixture(t)
	f.checkReads(c, []readCase{{
		proto.OpMultiRead,
		multiOf(opHeader(proto.OpFilteredList), watchOf("/n"), encoded{allChildren},
			opHeader(proto.OpExists), watchOf("/n/new"), opHeader(proto.OpExists), readOf("/n")),
		proto.OK,
		multiOf(opHeader(proto.OpGetChildren2), stringList("e"), f.stat("/n"),
			&proto.MultiHeader{Op: proto.OpExists, Err: proto.ErrNoNode},
			opHeader(proto.OpExists), f.stat("/n")),
	}})
	assert.Equal(f.t, 2, f.r.Watches().Count(c.ID), "watches")
	f.submit(c, 1, proto.OpCreate, create("/n/new", 0))
	f.want(f.commit(), "k: event 1 /n/new", "k: event 4 /n", "k: reply 1 OK 0x9")
}

func TestKeeperWritesNeedTheDialect(t *testing.T) {
	f, k := dialectFixture(t)
	path := &proto.PathRequest{Path: "/new"}
	f.submit(k, 1, proto.OpCreateIfNotExists, create("/new", 0))
	f.want(f.commit(), "k: reply 1 OK 0x9")
	assert.Equal(f.t, joined(path), f.lastBody(), "reply")
	gone := &proto.PathVersion{Path: "/gone", Version: -1}
	f.submit(k, 2, proto.OpMulti,
		multiOf(opHeader(proto.OpTryRemove), gone, opHeader(proto.OpCreate), create("/b", 0)))
	f.commit()
	assert.Equal(f.t, multiOf(opHeader(proto.OpTryRemove),
		opHeader(proto.OpCreate), &proto.PathRequest{Path: "/b"}), f.lastBody(), "reply to a multi")
	for _, refusal := range []proto.ErrCode{proto.OK, proto.ErrNoAuth} {
		req := Request{Xid: 3, Op: proto.OpTryRemove, Body: joined(gone), Refuse: refusal}
		f.r.Submit(f.connect("a"), &req)
		f.want(f.commit(), "a: reply 3 UNIMPLEMENTED "+proto.Zxid(-1).String(), "a: close")
	}
}

func TestMultiHasNoKeeperWritesUnlessTheyAreAnnounced(t *testing.T) {
	f := leaderFixture(t, withKeeper)
	c := f.connect("k")
	f.read(c, proto.OpGetData, readOf(proto.KeeperFlagsPath))
	f.submit(c, 1, proto.OpMulti, multiOf(opHeader(proto.OpCreateIfNotExists), create("/n", 0)))
	f.want(f.commit(), "k: reply 1 "+proto.ErrMarshalling.String()+" 0x2")
}
