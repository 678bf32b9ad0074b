package replica

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func stringList(s ...string) encodable {
	return &proto.StringsResponse{Strings: append([]string{}, s...)}
}

func number(n int32) encodable { return &proto.IntResponse{Value: n} }

// readCase is a read with its expected answer.
type readCase struct {
	op   proto.OpCode
	body encodable
	err  proto.ErrCode
	want encodable // the body of the reply; nil if it is empty
}

func (f *fixture) checkReads(c *Conn, cases []readCase) {
	f.t.Helper()
	for i, tt := range cases {
		want := encoded{}
		if tt.want != nil {
			want = joined(tt.want)
		}
		got, effect := f.read(c, tt.op, tt.body)
		if effect.Err != tt.err || effect.Close || !slices.Equal(got, want) {
			f.t.Errorf("%d, %v: got %+v % x, want %v % x", i, tt.op, effect, got, tt.err, want)
		}
	}
}

func TestAnswersToReads(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	shared, admin := secretNode("/shared"), create("/admin", 0)
	shared.ACL = append(shared.ACL, proto.ACL{Perms: proto.PermRead, ID: openACL[0].ID})
	admin.ACL = []proto.ACL{secretNode("").ACL[0], {Perms: proto.PermAdmin, ID: openACL[0].ID}}
	f.createAll(c, create("/n", 0), create("/n/e", proto.Ephemeral), secretNode("/s"))
	f.createAll(c, shared, admin)
	masked := slices.Clone(shared.ACL)
	masked[0].ID.ID = "u:x"
	st, data := f.stat("/n"), &proto.TokenRecord{Token: []byte("x")}
	aclOf := func(path string, acl []proto.ACL) encodable {
		return &proto.GetACLResponse{ACL: acl, Stat: *f.stat(path)}
	}
	c.IDs = []proto.ID{{Scheme: "ip", ID: "::1"}, {Scheme: "digest", ID: "v:secret"}}
	f.checkReads(c, []readCase{
		{proto.OpExists, readOf("/n"), proto.OK, st},
		{proto.OpExists, watchOf("/n\x00"), proto.ErrBadArguments, nil},
		{proto.OpGetData, readOf("/n"), proto.OK, joined(data, st)},
		{proto.OpGetData, watchOf("/none"), proto.ErrNoNode, nil},
		{proto.OpGetData, watchOf("/s"), proto.ErrNoAuth, nil},
		{proto.OpGetChildren, readOf("/n"), proto.OK, stringList("e")},
		{proto.OpGetChildren2, readOf("/n"), proto.OK, joined(stringList("e"), st)},
		{proto.OpGetACL, readOf("/none"), proto.ErrNoNode, nil},
		{proto.OpGetACL, readOf("/s"), proto.ErrNoAuth, nil},
		{proto.OpGetACL, readOf("/shared"), proto.OK, aclOf("/shared", masked)},
		{proto.OpGetACL, readOf("/admin"), proto.OK, aclOf("/admin", admin.ACL)},
		{proto.OpGetAllChildrenNumber, readOf("/n"), proto.OK, number(1)},
		{proto.OpGetAllChildrenNumber, readOf("/none"), proto.ErrNoNode, nil},
		{proto.OpGetAllChildrenNumber, readOf("/s"), proto.ErrNoAuth, nil},
		{proto.OpGetEphemerals, readOf(""), proto.OK, stringList("/n/e")},
		{proto.OpGetEphemerals, readOf("/n"), proto.OK, stringList("/n/e")},
		{proto.OpGetEphemerals, readOf("/s"), proto.OK, stringList()},
		{proto.OpWhoAmI, encoded{}, proto.OK, &proto.WhoAmIResponse{ClientInfo: []proto.ClientInfo{
			{AuthScheme: "ip", User: "::1"}, {AuthScheme: "digest", User: "v"},
		}}},
		{
			proto.OpMultiRead,
			multiOf(opHeader(proto.OpGetData), readOf("/s"),
				opHeader(proto.OpGetChildren), watchOf("/n")),
			proto.OK,
			multiOf(failedOp(proto.ErrNoAuth), opHeader(proto.OpGetChildren), stringList("e")),
		},
	})
	assert.Equal(f.t, 0, f.r.Watches().Count(c.ID), "watches")
}

func TestSkipExistsACLOpensOnlyExists(t *testing.T) {
	f := standaloneFixture(t, func(o *Options) { o.Znode.SkipExistsACL = true })
	c := f.connect("a")
	f.createAll(c, secretNode("/s"))
	f.checkReads(c, []readCase{
		{proto.OpExists, readOf("/s"), proto.OK, f.stat("/s")},
		{proto.OpGetData, readOf("/s"), proto.ErrNoAuth, nil},
		{proto.OpGetChildren2, readOf("/s"), proto.ErrNoAuth, nil},
	})
}

func TestMalformedReadsAreRefused(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	var cases []readCase
	add := func(op proto.OpCode, body encodable) {
		cases = append(cases, readCase{op, body, proto.ErrMarshalling, nil})
	}
	for op, body := range map[proto.OpCode]encodable{
		proto.OpGetData:              watchOf("/"),
		proto.OpGetACL:               &proto.PathRequest{Path: "/"},
		proto.OpGetAllChildrenNumber: &proto.PathRequest{Path: "/"},
		proto.OpGetEphemerals:        &proto.PathRequest{Path: "/"},
		proto.OpMultiRead:            multiOf(opHeader(proto.OpGetData), readOf("/")),
		proto.OpAddWatch:             &proto.AddWatchRequest{Path: "/"},
		proto.OpCheckWatches:         &proto.PathWatcherType{Path: "/", Type: proto.WatcherAny},
		proto.OpSetWatches:           &proto.SetWatches{DataWatches: []string{"/"}},
		proto.OpSetWatches2:          &proto.SetWatches2{DataWatches: []string{"/"}},
	} {
		whole := joined(body)
		for n := range whole {
			add(op, whole[:n])
		}
	}
	add(proto.OpMultiRead, multiOf(opHeader(proto.OpExists), readOf("/")))
	add(proto.OpAddWatch, &proto.AddWatchRequest{Path: "/", Mode: 2})
	add(proto.OpCheckWatches, &proto.PathWatcherType{Path: "/", Type: 0})
	add(proto.OpRemoveWatches, &proto.PathWatcherType{Path: "/", Type: 6})
	f.checkReads(c, cases)
	assert.Equal(f.t, 0, f.r.Watches().Count(c.ID), "watches")
}

func TestWatchesAreCheckedAndRemovedByType(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	persistent := &proto.AddWatchRequest{Path: "/", Mode: proto.AddWatchPersistent}
	recursive := &proto.AddWatchRequest{Path: "/", Mode: proto.AddWatchRecursive}
	for _, tt := range []struct {
		op   proto.OpCode
		body encodable
		kind proto.WatcherType
	}{
		{proto.OpGetChildren, watchOf("/"), proto.WatcherChildren},
		{proto.OpGetChildren2, watchOf("/"), proto.WatcherChildren},
		{proto.OpExists, watchOf("/"), proto.WatcherData},
		{proto.OpAddWatch, persistent, proto.WatcherPersistent},
		{proto.OpAddWatch, recursive, proto.WatcherPersistentRecursive},
		{
			proto.OpSetWatches2, &proto.SetWatches2{ChildWatches: []string{"/"}},
			proto.WatcherChildren,
		},
		{
			proto.OpSetWatches2, &proto.SetWatches2{PersistentWatches: []string{"/"}},
			proto.WatcherPersistent,
		},
		{
			proto.OpSetWatches2, &proto.SetWatches2{PersistentRecursiveWatches: []string{"/"}},
			proto.WatcherPersistentRecursive,
		},
	} {
		f.read(c, tt.op, tt.body)
		which := &proto.PathWatcherType{Path: "/", Type: tt.kind}
		f.checkReads(c, []readCase{
			{proto.OpCheckWatches, which, proto.OK, nil},
			{proto.OpRemoveWatches, which, proto.OK, nil},
			{proto.OpCheckWatches, which, proto.ErrNoWatcher, nil},
			{proto.OpRemoveWatches, which, proto.ErrNoWatcher, nil},
		})
	}
}

func TestChildWatchOfDeletedNodeFiresAtReconnect(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	f.submit(c, 1, proto.OpSetWatches, &proto.SetWatches{ChildWatches: []string{"/gone"}})
	f.want(f.commit(), "a: event 2 /gone", "a: reply 1 OK 0x1")
}

func TestAnswerSizeIsEstimated(t *testing.T) {
	f := newFixture(t)
	f.createAll(f.connect("a"), create("/n", 0), create("/n/a", 0), create("/n/b", 0))
	for _, tt := range []struct {
		op   proto.OpCode
		path string
		want int
	}{
		{proto.OpGetData, "/n", 1},
		{proto.OpGetData, "/none", 0},
		{proto.OpGetChildren, "/n", 80},
		{proto.OpMultiRead, "/n", 64 << 20},
		{proto.OpExists, "/n", 7},
	} {
		got := f.r.AnswerSize(&Request{Op: tt.op, Body: joined(readOf(tt.path))})
		assert.Equal(f.t, tt.want, got, tt.op.String()+" "+tt.path)
	}
}

func TestWatchesAreCountedForTheLimit(t *testing.T) {
	f, k := dialectFixture(t)
	c := f.connect("a")
	f.read(c, proto.OpExists, watchOf("/has"))
	many := multiOf(opHeader(proto.OpListRecursive), &proto.PathVersion{Path: "/"},
		opHeader(proto.OpFilteredList), watchOf("/a"), encoded{0},
		opHeader(proto.OpListWithData), watchOf("/a"), encoded{0, 0, 0},
		opHeader(proto.OpGetData), watchOf("/a"))
	endAsRead := &proto.MultiHeader{Op: proto.OpGetData, Done: true}
	one := []string{"/has"}
	all := &proto.SetWatches2{DataWatches: one, ExistWatches: []string{"/b"}, ChildWatches: one}
	all.PersistentWatches, all.PersistentRecursiveWatches = []string{"/c"}, []string{"/d"}
	for i, tt := range []struct {
		c      *Conn
		op     proto.OpCode
		body   encodable
		demand Demand
		adds   int
	}{
		{c, proto.OpGetData, readOf("/a"), demand(1, 0), 0},
		{c, proto.OpGetData, watchOf("/has"), demand(1, 1), 0},
		{c, proto.OpExists, watchOf("/has"), demand(1, 1), 0},
		{c, proto.OpGetChildren, watchOf("/has"), demand(1, 1), 1},
		{c, proto.OpSetData, watchOf("/a"), demand(1, 0), 0},
		{c, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/has"}, demand(1, 2), 1},
		{c, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/has", Mode: 1}, demand(1, 1), 0},
		{c, proto.OpSetWatches2, all, demand(1, 6), 5},
		{c, proto.OpSetWatches, joined(&proto.Stat{Mzxid: 5<<32 | 999})[:16], demand(1, 0), 0},
		{c, proto.OpMulti, multiOf(), demand(1, 0), 0},
		{c, proto.OpMultiRead, multiOf(), demand(1, 0), 0},
		{c, proto.OpMultiRead, joined(endAsRead, watchOf("/a")), demand(1, 0), 0},
		{c, proto.OpMultiRead, many, demand(4, 3), 0},
		{k, proto.OpMultiRead, many, demand(4, 3), 2},
	} {
		req := &Request{Op: tt.op, Body: joined(tt.body)}
		_, adds := f.r.CountWatches(tt.c, req)
		if got := DemandOf(req); got != tt.demand || adds != tt.adds {
			t.Errorf("%d: got %+v and %d new, want %+v and %d", i, got, adds, tt.demand, tt.adds)
		}
	}
	req := &Request{Op: proto.OpGetData, Body: joined(watchOf("/a"))}
	has, _ := f.r.CountWatches(c, req)
	assert.Equal(f.t, 1, has, "watches")
	assert.Len(f.t, f.r.SessionWatches(c.Session, 5), 1, "listed watches")
	f.r.Disconnect(c)
	assert.Empty(f.t, f.r.SessionWatches(c.Session, 5), "listed without a connection")
	has, adds := f.r.CountWatches(c, req)
	assert.Equal(f.t, 0, has+adds, "watches of a closed connection")
}

func TestThrottledMultiHasResults(t *testing.T) {
	f := newFixture(t)
	c := f.connect("a")
	two := multiOf(opHeader(proto.OpSetData), setDataOf("/"),
		opHeader(proto.OpSetData), setDataOf("/"))
	const throttled = proto.ErrAPIError
	for _, tt := range []struct {
		req  Request
		err  proto.ErrCode
		want encoded
	}{
		{
			Request{Op: proto.OpMulti, Body: two, Refuse: throttled}, proto.OK,
			multiOf(failedOp(throttled), failedOp(proto.ErrRuntimeInconsistency)),
		},
		{Request{Op: proto.OpMulti, Body: multiOf(), Refuse: throttled}, proto.OK, multiOf()},
		{Request{Op: proto.OpMulti, Body: two[:12], Refuse: throttled}, throttled, nil},
		{Request{Op: proto.OpMultiRead, Body: two, Refuse: throttled}, throttled, nil},
		{Request{Op: proto.OpMulti, Body: two, Refuse: proto.ErrNoAuth}, proto.ErrNoAuth, nil},
	} {
		got, effect := f.r.Read(c, &tt.req, nil)
		assert.Equal(f.t, Effect{Err: tt.req.Refuse}, effect, "effect")
		header := &proto.ReplyHeader{Zxid: 1, Err: tt.err}
		assert.Equal(f.t, joined(header, tt.want), encoded(got[4:]), "reply")
	}
}

func TestReadsThatChangeWatchesNeedExclusiveAccess(t *testing.T) {
	for op, want := range map[proto.OpCode]bool{
		proto.OpSetWatches:    true,
		proto.OpSetWatches2:   true,
		proto.OpAddWatch:      true,
		proto.OpRemoveWatches: true,
		proto.OpGetData:       false,
	} {
		assert.Equal(t, want, NeedsExclusiveAccess(op), "%v", op)
	}
}

func demand(operations, watches int) Demand {
	return Demand{Operations: operations, Watches: watches}
}
