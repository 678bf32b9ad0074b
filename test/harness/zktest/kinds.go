package zktest

import "zebu/proto"

// Class says how a server treats a kind of request.
type Class uint8

// The classes.
const (
	Reads    Class = iota + 1 // needs no leader; this includes what a client must not send
	Restores                  // sets the watches of a client that has reconnected
	Pings
	Syncs
	Writes
	EndsSession
	LogsIn // is answered by the connection itself
)

// Kind is a kind of request, for tests that try all of them.
type Kind struct {
	Op     proto.OpCode
	Class  Class
	Body   []byte
	Code   proto.ErrCode // of the reply, if nothing holds the request back
	Closes bool          // the connection ends after that reply
	Watch  bool          // the request sets a watch
	Keeper bool          // the client must have read Keeper's feature flags
}

// Xid returns the xid of the request and of its reply.
func (k *Kind) Xid() int32 {
	if k.Class == Pings {
		return proto.XidPing
	}
	return 7
}

// Frame returns the request.
func (k *Kind) Frame() []byte { return append(Request(k.Xid(), k.Op, nil), k.Body...) }

// Kinds returns every kind of request. Each expects the nodes dir and dir+"/old", and no other
// request of the list before it.
func Kinds(dir string) []Kind {
	all := append(readKinds(dir), writeKinds(dir)...)
	all = append(all, keeperKinds(dir)...)
	login := &proto.AuthPacket{Scheme: "digest", Auth: []byte("user:secret")}
	all = append(all,
		Kind{Op: proto.OpPing, Class: Pings},
		Kind{Op: proto.OpSync, Class: Syncs, Body: proto.AppendStr(nil, dir)},
		Kind{Op: proto.OpCloseSession, Class: EndsSession, Closes: true},
		Kind{Op: proto.OpAuth, Class: LogsIn, Body: login.Append(nil)},
		Kind{Op: proto.OpSASL, Class: LogsIn, Body: proto.AppendBuf(nil, nil)})
	for _, op := range []proto.OpCode{
		proto.OpNotification, proto.OpCheck, proto.OpDeleteContainer, proto.OpCreateSession,
		proto.OpError, proto.OpEtcd,
	} {
		k := Kind{Op: op, Class: Reads, Code: proto.ErrUnimplemented, Closes: true}
		k.Body = anyVersion(dir + "/old")
		all = append(all, k)
	}
	return all
}

func anyVersion(path string) []byte { return proto.AppendInt32(proto.AppendStr(nil, path), -1) }

// multiOf returns the body of a multi with one operation.
func multiOf(op proto.OpCode, body []byte) []byte {
	b := append((&proto.MultiHeader{Op: op}).Append(nil), body...)
	return (&proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}).Append(b)
}

func readKinds(dir string) (all []Kind) {
	path, plain := proto.AppendStr(nil, dir), Read(dir, false).Append(nil)
	for _, op := range []proto.OpCode{
		proto.OpExists, proto.OpGetData, proto.OpGetChildren, proto.OpGetChildren2,
	} {
		all = append(all, Kind{Op: op, Class: Reads, Body: plain},
			Kind{Op: op, Class: Reads, Body: Read(dir, true).Append(nil), Watch: true})
	}
	add := (&proto.AddWatchRequest{Path: dir, Mode: proto.AddWatchPersistent}).Append(nil)
	anyWatch := proto.AppendInt32(proto.AppendStr(nil, dir), 3)
	lists := &proto.SetWatches{ExistWatches: []string{dir + "/none"}}
	moreLists := append(lists.Append(nil), make([]byte, 8)...)
	return append(all,
		Kind{Op: proto.OpGetACL, Class: Reads, Body: path},
		Kind{Op: proto.OpGetEphemerals, Class: Reads, Body: path},
		Kind{Op: proto.OpGetAllChildrenNumber, Class: Reads, Body: path},
		Kind{Op: proto.OpWhoAmI, Class: Reads},
		Kind{Op: proto.OpMultiRead, Class: Reads, Body: multiOf(proto.OpGetData, plain)},
		Kind{Op: proto.OpAddWatch, Class: Reads, Body: add, Watch: true},
		Kind{Op: proto.OpCheckWatches, Class: Reads, Body: anyWatch, Code: proto.ErrNoWatcher},
		Kind{Op: proto.OpRemoveWatches, Class: Reads, Body: anyWatch, Code: proto.ErrNoWatcher},
		Kind{Op: proto.OpSetWatches, Class: Restores, Body: lists.Append(nil), Watch: true},
		Kind{Op: proto.OpSetWatches2, Class: Restores, Body: moreLists, Watch: true})
}

func writeKinds(dir string) []Kind {
	create := func(mode proto.CreateMode) []byte { return Create(dir+"/new", mode).Append(nil) }
	withTTL := proto.AppendInt64(create(proto.PersistentTTL), 3_600_000)
	set := Set(dir, nil).Append(nil)
	setACL := (&proto.SetACLRequest{Path: dir, ACL: OpenACL, Version: -1}).Append(nil)
	reconfig := (&proto.ReconfigRequest{LeavingServers: []byte("9"), CurConfigID: -1}).Append(nil)
	return []Kind{
		{Op: proto.OpCreate, Class: Writes, Body: create(proto.Persistent)},
		{Op: proto.OpCreate2, Class: Writes, Body: create(proto.Ephemeral)},
		{Op: proto.OpCreateContainer, Class: Writes, Body: create(proto.Container)},
		{Op: proto.OpCreateTTL, Class: Writes, Body: withTTL},
		{Op: proto.OpDelete, Class: Writes, Body: anyVersion(dir + "/old")},
		{Op: proto.OpSetData, Class: Writes, Body: set},
		{Op: proto.OpSetACL, Class: Writes, Body: setACL},
		{Op: proto.OpMulti, Class: Writes, Body: multiOf(proto.OpSetData, set)},
		{Op: proto.OpReconfig, Class: Writes, Body: reconfig, Code: proto.ErrReconfigDisabled},
	}
}

func keeperKinds(dir string) []Kind {
	old, watching := dir+"/old", func() []byte { return Read(dir, true).Append(nil) }
	limited := func(path string) []byte { return proto.AppendInt32(proto.AppendStr(nil, path), 9) }
	otherStat := (&proto.Stat{Version: 9}).Append(anyVersion(dir))
	create := Create(dir+"/new", proto.Persistent).Append(nil)
	multi := multiOf(proto.OpExists, watching())
	all := []Kind{
		{Op: proto.OpFilteredList, Class: Reads, Body: append(watching(), 0), Watch: true},
		{Op: proto.OpListWithData, Class: Reads, Body: append(watching(), 0, 1, 1), Watch: true},
		{Op: proto.OpListRecursive, Class: Reads, Body: limited(dir)},
		{Op: proto.OpMultiRead, Class: Reads, Body: multi, Watch: true},
		{Op: proto.OpCheck, Class: Reads, Body: anyVersion(dir)},
		{Op: proto.OpCheckNotExists, Class: Reads, Body: anyVersion(dir + "/none")},
		{Op: proto.OpCheckStat, Class: Reads, Body: otherStat, Code: proto.ErrBadVersion},
		{Op: proto.OpCreateIfNotExists, Class: Writes, Body: create},
		{Op: proto.OpRemoveRecursive, Class: Writes, Body: limited(old)},
		{Op: proto.OpTryRemove, Class: Writes, Body: anyVersion(old)},
	}
	for i := range all {
		all[i].Keeper = true
	}
	return all
}
