package clients

import (
	"fmt"
	"maps"
	"slices"

	"zebu/proto"
	"zebu/test/harness/peertest"
)

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// pipeline sends all requests with one write, then records the replies.
func (run *rawRun) pipeline(w *peertest.RawClient, requests []rawRequest) {
	var batch []byte
	for i, r := range requests {
		batch = append(batch, frameOf(peertest.EncodeRequest(w.Xid+int32(i)+1, r.op, r.body))...)
	}
	if err := w.SendBytes(batch); err != nil {
		run.fail(err)
		return
	}
	for _, r := range requests {
		w.Xid++
		run.collect(w, r.op.String(), r.op)
	}
}

type rawRequest struct {
	op   proto.OpCode
	body peertest.Record
}

// rawPipeline sends reads and writes without waiting for replies. Each read must see the writes
// before it, and events must arrive in the right order.
func rawPipeline(x *rawRun) {
	w := x.session()
	create := func(p string) rawRequest {
		return rawRequest{proto.OpCreate, &proto.CreateRequest{Path: p, Data: []byte("0"), ACL: peertest.OpenACL}}
	}
	get := func(p string, watch bool) rawRequest {
		return rawRequest{proto.OpGetData, &proto.PathWatchRequest{Path: p, Watch: watch}}
	}
	set := func(p, d string, v int32) rawRequest {
		return rawRequest{proto.OpSetData, &proto.SetDataRequest{Path: p, Data: []byte(d), Version: v}}
	}
	exists := func(p string) rawRequest {
		return rawRequest{proto.OpExists, &proto.PathWatchRequest{Path: p, Watch: true}}
	}
	del := func(p string) rawRequest {
		return rawRequest{proto.OpDelete, &proto.PathVersion{Path: p, Version: -1}}
	}
	x.pipeline(w, []rawRequest{
		exists("/pipe"), create("/pipe"), get("/pipe", true), set("/pipe", "1", 0), get("/pipe", true), set("/pipe", "2", 0),
		set("/pipe", "2", 1), get("/pipe", false), create("/pipe/a"), create("/pipe/a"), del("/pipe"), exists("/pipe/a"),
		del("/pipe/a"), get("/pipe/a", true), {proto.OpSync, &proto.PathRequest{Path: "/pipe"}}, exists("/pipe/a"),
		{proto.OpGetChildren2, &proto.PathWatchRequest{Path: "/pipe", Watch: true}}, create("/pipe/b"), del("/pipe/b"), del("/pipe"),
		get("/pipe", false), {proto.OpPing, nil}, create("/pipe"), exists("/pipe"),
	})
	// Another session watches the nodes that a pipeline changes.
	other := x.session()
	for _, p := range []string{"/pipe", "/pipe/x", "/pipe/y"} {
		x.exchange(other, "watch "+p, proto.OpExists, &proto.PathWatchRequest{Path: p, Watch: true})
	}
	x.exchange(other, "watch children", proto.OpGetChildren, &proto.PathWatchRequest{Path: "/pipe", Watch: true})
	x.pipeline(w, []rawRequest{create("/pipe/x"), create("/pipe/y"), set("/pipe/x", "1", -1), set("/pipe", "1", -1), del("/pipe/x"), del("/pipe/y"), del("/pipe")})
	x.exchange(other, "the watcher", proto.OpSync, &proto.PathRequest{Path: "/"})
	// A long pipeline must get sequence numbers and versions without gaps.
	var many []rawRequest
	many = append(many, create("/many"))
	for i := range 200 {
		many = append(many, rawRequest{proto.OpCreate, &proto.CreateRequest{Path: "/many/s-", ACL: peertest.OpenACL, Flags: proto.CreateMode(2 + i%2)}}, set("/many", fmt.Sprint(i), int32(i)))
	}
	x.pipeline(w, append(many, get("/many", false)))
}

func rawMulti(x *rawRun) {
	w := x.session()
	create := func(p string, mode proto.CreateMode) []byte {
		return peertest.EncodeMultiOp(proto.OpCreate, &proto.CreateRequest{Path: p, Data: []byte("x"), ACL: peertest.OpenACL, Flags: mode})
	}
	set := func(p string, v int32) []byte {
		return peertest.EncodeMultiOp(proto.OpSetData, &proto.SetDataRequest{Path: p, Data: []byte("s"), Version: v})
	}
	cases := map[string]peertest.EncodedRecord{
		"00 empty":                 peertest.EncodeMulti(),
		"01 create all ways":       peertest.EncodeMulti(create("/multi", 0), peertest.EncodeMultiOp(proto.OpCreate2, &proto.CreateRequest{Path: "/multi/2", ACL: peertest.OpenACL}), peertest.EncodeMultiOp(proto.OpCreateContainer, &proto.CreateRequest{Path: "/multi/c", ACL: peertest.OpenACL, Flags: 4}), peertest.EncodeMultiOp(proto.OpCreateTTL, &proto.CreateTTLRequest{Path: "/multi/t", ACL: peertest.OpenACL, Flags: 5, TTL: 1000000}), peertest.EncodeMultiOp(proto.OpCreate2, &proto.CreateRequest{Path: "/multi/s", ACL: peertest.OpenACL, Flags: 3})),
		"02 set and check":         peertest.EncodeMulti(set("/multi", 0), peertest.EncodeMultiOp(proto.OpCheck, &proto.PathVersion{Path: "/multi", Version: 1}), peertest.EncodeMultiOp(proto.OpDelete, &proto.PathVersion{Path: "/multi/2", Version: 0})),
		"03 fails first":           peertest.EncodeMulti(set("/multi", 9), set("/multi", -1)),
		"04 fails last":            peertest.EncodeMulti(set("/multi", 1), set("/multi", 1)),
		"05 fails in the middle":   peertest.EncodeMulti(create("/multi/m", 0), create("/multi/m", 0), create("/multi/n", 0)),
		"06 read op inside":        peertest.EncodeMulti(set("/multi", 1), peertest.EncodeMultiOp(proto.OpGetData, &proto.PathWatchRequest{Path: "/multi"})),
		"07 only read ops":         peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpGetData, &proto.PathWatchRequest{Path: "/multi"})),
		"08 unknown op":            peertest.EncodeMulti(set("/multi", 1), peertest.EncodeMultiOp(77, stringRecord("/multi"))),
		"09 setACL":                peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpSetACL, &proto.SetACLRequest{Path: "/multi", ACL: peertest.OpenACL, Version: -1})),
		"10 multi inside":          peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpMulti, peertest.EncodeMulti())),
		"11 no end":                peertest.JoinBytes(set("/multi", 1)),
		"12 nothing":               nil,
		"13 end with err 0":        peertest.JoinBytes(set("/multi", 1), multiHeader(-1, true, 0)),
		"14 header err 0":          peertest.JoinBytes(multiHeader(proto.OpCheck, false, 0), (&proto.PathVersion{Path: "/multi", Version: -1}).Append(nil), multiHeader(-1, true, -1)),
		"15 more behind the end":   append(peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpCheck, &proto.PathVersion{Path: "/multi", Version: -1})), 1, 2, 3),
		"16 bad path":              peertest.EncodeMulti(set("/multi", -1), create("nopath", 0)),
		"17 bad mode":              peertest.EncodeMulti(create("/multi/q", 9)),
		"18 container by create":   peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpCreateTTL, &proto.CreateTTLRequest{Path: "/multi/tt", ACL: peertest.OpenACL, Flags: 5, TTL: -1})),
		"19 bad acl":               peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpCreate, &proto.CreateRequest{Path: "/multi/z", ACL: []proto.ACL{}})),
		"20 error op":              peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpError, peertest.EncodedRecord(i32(-5)))),
		"21 delete root":           peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpDelete, &proto.PathVersion{Path: "/", Version: -1})),
		"22 cut within an op":      peertest.JoinBytes(set("/multi", 1))[:20],
		"23 ephemeral and child":   peertest.EncodeMulti(create("/multi/e", 1), create("/multi/e/c", 0)),
		"24 same sequence":         peertest.EncodeMulti(create("/multi/w", 2), create("/multi/w", 2)),
		"25 delete parent and kid": peertest.EncodeMulti(create("/multi/p", 0), create("/multi/p/k", 0), peertest.EncodeMultiOp(proto.OpDelete, &proto.PathVersion{Path: "/multi/p", Version: -1})),
	}
	for _, name := range sortedKeys(cases) {
		x.exchange(w, name, proto.OpMulti, cases[name])
		if n := len(x.lines); n > 0 && x.lines[n-1] == name+" => closed" {
			w = x.session()
		}
	}
	x.exchange(w, "afterwards", proto.OpGetChildren2, &proto.PathWatchRequest{Path: "/multi"})
	x.recordZxids(x.session())
}

func stringRecord(s string) peertest.EncodedRecord { return peertest.EncodedRecord(str(s)) }

func multiHeader(op proto.OpCode, done bool, err proto.ErrCode) []byte {
	h := proto.MultiHeader{Op: op, Done: done, Err: err}
	return h.Append(nil)
}

func rawMultiRead(x *rawRun) {
	w := x.session()
	x.exchange(w, "create", proto.OpCreate, &proto.CreateRequest{Path: "/mr", Data: []byte("x"), ACL: peertest.OpenACL})
	get := func(p string, watch bool) []byte {
		return peertest.EncodeMultiOp(proto.OpGetData, &proto.PathWatchRequest{Path: p, Watch: watch})
	}
	children := func(p string) []byte {
		return peertest.EncodeMultiOp(proto.OpGetChildren, &proto.PathWatchRequest{Path: p, Watch: true})
	}
	cases := map[string]peertest.EncodedRecord{
		"0 empty":       peertest.EncodeMulti(),
		"1 both":        peertest.EncodeMulti(get("/mr", false), children("/mr"), get("/none", false), children("/none"), get("/mr", true)),
		"2 exists":      peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpExists, &proto.PathWatchRequest{Path: "/mr"})),
		"3 children2":   peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpGetChildren2, &proto.PathWatchRequest{Path: "/mr"})),
		"5 mixed":       peertest.EncodeMulti(get("/mr", false), peertest.EncodeMultiOp(proto.OpSetData, &proto.SetDataRequest{Path: "/mr", Version: -1})),
		"6 no end":      peertest.JoinBytes(get("/mr", false)),
		"7 empty path":  peertest.EncodeMulti(get("", false)),
		"8 check first": peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpCheck, &proto.PathVersion{Path: "/mr", Version: -1}), get("/mr", false)),
	}
	for _, name := range sortedKeys(cases) {
		x.exchange(w, name, proto.OpMultiRead, cases[name])
		if n := len(x.lines); x.lines[n-1] == name+" => closed" {
			w = x.session()
		}
	}
	x.exchange(w, "no watch was set", proto.OpSetData, &proto.SetDataRequest{Path: "/mr", Version: -1})
	x.recordZxids(x.session())
}

func rawWatchTypes(x *rawRun) {
	w := x.session()
	x.exchange(w, "create", proto.OpCreate, &proto.CreateRequest{Path: "/wt", ACL: peertest.OpenACL})
	for _, mode := range []int32{-1, 2, 3, 100, -2147483648} {
		x.exchange(w, fmt.Sprintf("addWatch mode %d", mode), proto.OpAddWatch, &proto.AddWatchRequest{Path: "/wt", Mode: mode})
	}
	register := map[string]rawRequest{
		"a nothing":    {proto.OpPing, nil},
		"b data":       {proto.OpGetData, &proto.PathWatchRequest{Path: "/wt", Watch: true}},
		"c exists":     {proto.OpExists, &proto.PathWatchRequest{Path: "/wt", Watch: true}},
		"d children":   {proto.OpGetChildren, &proto.PathWatchRequest{Path: "/wt", Watch: true}},
		"e persistent": {proto.OpAddWatch, &proto.AddWatchRequest{Path: "/wt"}},
		"f recursive":  {proto.OpAddWatch, &proto.AddWatchRequest{Path: "/wt", Mode: 1}},
	}
	// Set one kind of watch. Then check and remove each type, and record which events still arrive.
	for _, name := range sortedKeys(register) {
		for kind := proto.WatcherType(-1); kind <= 7; kind++ {
			w := x.session()
			r := register[name]
			x.exchange(w, fmt.Sprintf("%s: register", name), r.op, r.body)
			x.exchange(w, fmt.Sprintf("check type %d", kind), proto.OpCheckWatches, &proto.PathWatcherType{Path: "/wt", Type: kind})
			x.exchange(w, fmt.Sprintf("check type %d elsewhere", kind), proto.OpCheckWatches, &proto.PathWatcherType{Path: "/wt/x", Type: kind})
			x.exchange(w, fmt.Sprintf("remove type %d", kind), proto.OpRemoveWatches, &proto.PathWatcherType{Path: "/wt", Type: kind})
			x.exchange(w, fmt.Sprintf("check type %d again", kind), proto.OpCheckWatches, &proto.PathWatcherType{Path: "/wt", Type: kind})
			x.exchange(w, "what fires on a change", proto.OpSetData, &proto.SetDataRequest{Path: "/wt", Version: -1})
			x.exchange(w, "what fires on a child", proto.OpCreate, &proto.CreateRequest{Path: "/wt/k", ACL: peertest.OpenACL, Flags: 2})
			x.exchange(w, "close", proto.OpCloseSession, nil)
		}
	}
	// Set all kinds of watches and remove one type.
	for kind := proto.WatcherType(1); kind <= 5; kind++ {
		w := x.session()
		for _, name := range sortedKeys(register) {
			x.exchange(w, name, register[name].op, register[name].body)
		}
		x.exchange(w, fmt.Sprintf("remove type %d", kind), proto.OpRemoveWatches, &proto.PathWatcherType{Path: "/wt", Type: kind})
		x.exchange(w, "what fires on a change", proto.OpSetData, &proto.SetDataRequest{Path: "/wt", Version: -1})
		x.exchange(w, "what fires on a child", proto.OpCreate, &proto.CreateRequest{Path: "/wt/k", ACL: peertest.OpenACL, Flags: 2})
		x.exchange(w, "what fires again", proto.OpMulti, peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpSetData, &proto.SetDataRequest{Path: "/wt", Version: -1}),
			peertest.EncodeMultiOp(proto.OpCreate, &proto.CreateRequest{Path: "/wt/k", ACL: peertest.OpenACL, Flags: 2})))
		x.exchange(w, "close", proto.OpCloseSession, nil)
	}
}

func rawSetWatches(x *rawRun) {
	w := x.session()
	for _, p := range []string{"/sw", "/sw/old", "/sw/changed", "/sw/deleted"} {
		x.exchange(w, "create "+p, proto.OpCreate, &proto.CreateRequest{Path: p, ACL: peertest.OpenACL})
	}
	f, err := w.Call(proto.OpSync, &proto.PathRequest{Path: "/"})
	if err != nil {
		x.fail(err)
		return
	}
	rel := f.Zxid
	x.exchange(w, "change", proto.OpSetData, &proto.SetDataRequest{Path: "/sw/changed", Version: -1})
	x.exchange(w, "child", proto.OpCreate, &proto.CreateRequest{Path: "/sw/changed/k", ACL: peertest.OpenACL})
	x.exchange(w, "delete", proto.OpDelete, &proto.PathVersion{Path: "/sw/deleted", Version: -1})
	x.exchange(w, "recreate", proto.OpDelete, &proto.PathVersion{Path: "/sw/old", Version: -1})
	x.exchange(w, "recreate", proto.OpCreate, &proto.CreateRequest{Path: "/sw/old", ACL: peertest.OpenACL})
	x.exchange(w, "quiet", proto.OpCreate, &proto.CreateRequest{Path: "/sw/quiet", ACL: peertest.OpenACL})
	all := []string{"/sw/quiet", "/sw/old", "/sw/changed", "/sw/deleted", "/sw/never", "/sw", "", "bad"}
	for i, z := range []proto.Zxid{rel, 0, -1, 1 << 40} {
		w := x.session()
		x.setWatches(w, fmt.Sprintf("setWatches %d", i), proto.OpSetWatches, &proto.SetWatches{RelativeZxid: z, DataWatches: all, ExistWatches: all, ChildWatches: all})
		w2 := x.session()
		x.setWatches(w2, fmt.Sprintf("setWatches2 %d", i), proto.OpSetWatches2, &proto.SetWatches2{
			RelativeZxid:               z,
			DataWatches:                all[:3],
			ExistWatches:               all[3:],
			ChildWatches:               all,
			PersistentWatches:          all,
			PersistentRecursiveWatches: []string{"/sw"},
		})
		// Trigger the watches to find out which ones are set.
		driver := x.session()
		x.exchange(driver, "fire data", proto.OpSetData, &proto.SetDataRequest{Path: "/sw/quiet", Version: -1})
		x.exchange(driver, "fire create", proto.OpCreate, &proto.CreateRequest{Path: "/sw/never", ACL: peertest.OpenACL})
		x.exchange(driver, "fire delete", proto.OpDelete, &proto.PathVersion{Path: "/sw/never", Version: -1})
		x.exchange(driver, "fire child", proto.OpCreate, &proto.CreateRequest{Path: "/sw/changed/s", ACL: peertest.OpenACL, Flags: 3})
		x.exchange(w, "first", proto.OpSync, &proto.PathRequest{Path: "/"})
		x.exchange(w2, "second", proto.OpSync, &proto.PathRequest{Path: "/"})
	}
	// Record the reply to setWatches with an ordinary xid.
	w = x.session()
	x.exchange(w, "with an ordinary xid", proto.OpSetWatches, &proto.SetWatches{RelativeZxid: rel, DataWatches: []string{"/sw"}, ExistWatches: []string{}, ChildWatches: []string{}})
}

// setWatches sends a request with the xid that clients use for setWatches.
func (run *rawRun) setWatches(w *peertest.RawClient, what string, op proto.OpCode, body peertest.Record) {
	if slices.Contains(run.skipped, op) {
		return
	}
	if err := w.SendFrame(peertest.EncodeRequest(proto.XidSetWatches, op, body)); err != nil {
		run.fail(err)
		return
	}
	run.collect(w, what, op)
}

// rawWatchOrder records the order of events for a connection that has every kind of watch.
func rawWatchOrder(x *rawRun) {
	w := x.session()
	x.exchange(w, "create", proto.OpCreate, &proto.CreateRequest{Path: "/wo", ACL: peertest.OpenACL})
	x.exchange(w, "create", proto.OpCreate, &proto.CreateRequest{Path: "/wo/a", ACL: peertest.OpenACL})
	arm := func() {
		for _, p := range []string{"/wo", "/wo/a"} {
			x.exchange(w, "data "+p, proto.OpGetData, &proto.PathWatchRequest{Path: p, Watch: true})
			x.exchange(w, "children "+p, proto.OpGetChildren, &proto.PathWatchRequest{Path: p, Watch: true})
		}
		x.exchange(w, "exists", proto.OpExists, &proto.PathWatchRequest{Path: "/wo/b", Watch: true})
	}
	changes := []rawRequest{
		{proto.OpSetData, &proto.SetDataRequest{Path: "/wo/a", Version: -1}},
		{proto.OpCreate, &proto.CreateRequest{Path: "/wo/b", ACL: peertest.OpenACL}},
		{proto.OpDelete, &proto.PathVersion{Path: "/wo/b", Version: -1}},
		{proto.OpMulti, peertest.EncodeMulti(peertest.EncodeMultiOp(proto.OpCreate, &proto.CreateRequest{Path: "/wo/b", ACL: peertest.OpenACL}), peertest.EncodeMultiOp(proto.OpSetData, &proto.SetDataRequest{Path: "/wo/b", Version: -1}),
			peertest.EncodeMultiOp(proto.OpDelete, &proto.PathVersion{Path: "/wo/b", Version: -1}), peertest.EncodeMultiOp(proto.OpDelete, &proto.PathVersion{Path: "/wo/a", Version: -1}))},
		{proto.OpCreate, &proto.CreateRequest{Path: "/wo/a", ACL: peertest.OpenACL}},
	}
	for _, add := range []int32{-1, 0, 1} {
		if add >= 0 {
			x.exchange(w, "addWatch", proto.OpAddWatch, &proto.AddWatchRequest{Path: "/wo", Mode: add})
			x.exchange(w, "addWatch", proto.OpAddWatch, &proto.AddWatchRequest{Path: "/wo/a", Mode: add})
		}
		for _, c := range changes {
			arm()
			x.exchange(w, c.op.String(), c.op, c.body)
		}
	}
}
