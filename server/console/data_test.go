package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

func TestLongLists(t *testing.T) {
	f := start(t)
	f.create("/list", "")
	const n = 2*pageSize + 51
	var want []string
	for i := range n {
		name := fmt.Sprint("/list/", i*7%n)
		f.create(name, "")
		f.put(name, "")
		want = append(want, fmt.Sprint("/list/", i))
	}
	f.put("other", "")
	for _, name := range []string{"znode/list", "znode/search"} {
		var got []string
		for in, more := (object{"path": "/list", "text": "list/"}), true; more; {
			p := get[page[znodeEntry]](f, asGuest, name, in)
			for _, e := range p.Items {
				got, in["after"] = append(got, e.Path), e.Path
			}
			assert.LessOrEqual(t, len(p.Items), pageSize, name)
			more = p.More && len(p.Items) == pageSize
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s returns %v, want %v", name, got, want)
		}
	}
	slices.Sort(want)
	for _, in := range []object{{"prefix": []byte("/list")}, {"text": []byte("st/")}} {
		var got []string
		for more := true; more; {
			p := get[keyList](f, asGuest, "etcd/list", in)
			for _, key := range p.Items {
				got = append(got, string(key))
			}
			more, in["after"] = p.More && len(p.Items) == pageSize, p.Last
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s returns %v, want %v", in, got, want)
		}
	}
}

func TestShortList(t *testing.T) {
	f := start(t)
	for _, path := range strings.Fields("/l /l/2 /l/10 /l/1") {
		f.create(path, "")
	}
	for after, want := range map[string][]znodeEntry{
		"":     {{Path: "/l/1"}, {Path: "/l/2"}, {Path: "/l/10"}},
		"/l/2": {{Path: "/l/10"}},
	} {
		in := object{"path": "/l", "after": after}
		assert.Equal(t, want, get[page[znodeEntry]](f, asGuest, "znode/list", in).Items)
	}
	f.want(asGuest, "znode/list", object{"path": "/missing"}, 404)
}

func TestEditZnodes(t *testing.T) {
	f := start(t, func(o *Options) { o.Config.Limits.MaxBuffer = 1000 })
	in := object{"path": "/a", "data": []byte("mine")}
	f.want(asGuest, "znode/create", in, 200)
	f.want(asGuest, "znode/create", in, 409, "exists")
	in["mzxid"] = get[znodeDetails](f, asGuest, "znode/get", in).Mzxid
	require.NoError(t, f.zk.Delete(t.Context(), "/a", 0))
	f.create("/a", "same version")
	f.want(asGuest, "znode/set", in, 409, "Another client")
	f.want(asGuest, "znode/delete", in, 409, "Another client")
	f.wantData("/a", "same version")
	in["mzxid"] = get[znodeDetails](f, asGuest, "znode/get", in).Mzxid
	f.want(asGuest, "znode/set", in, 200)
	f.wantData("/a", "mine")

	f.want(asGuest, "znode/create", object{"path": "/b", "data": make([]byte, 1000)},
		413, "jute.maxbuffer")
	f.want(asGuest, "znode/create", object{"path": "/no/parent"}, 404)
	f.want(asGuest, "znode/create", object{"path": "/a/"}, 400, "path")
	f.want(asGuest, "znode/get", object{"path": 1}, 400)
	f.want(nil, "sessions", object{"text": strings.Repeat("x", maxBody)}, 400, "too large")
}

func TestEditKeys(t *testing.T) {
	f := start(t)
	key := []byte("\xff\x00")
	must.Get(pb.NewLeaseClient(f.Etcd).LeaseGrant(t.Context(),
		&pb.LeaseGrantRequest{ID: 0xab, TTL: 3600}))(t)
	must.Get(pb.NewKVClient(f.Etcd).Put(t.Context(), &pb.PutRequest{Key: key, Lease: 0xab}))(t)
	in := object{"key": key, "data": []byte("new")}
	f.want(asGuest, "etcd/put", in, 409, "exists")
	in["revision"] = "2"
	f.want(asGuest, "etcd/put", in, 200)
	f.want(asGuest, "etcd/delete", in, 409, "Another client")
	f.want(asGuest, "etcd/get", in, 200, `"data":"bmV3"`, `"lease":"ab"`, `"revision":"3"`)
	in["revision"] = "3"
	f.want(asGuest, "etcd/delete", in, 200)
	f.want(asGuest, "etcd/get", in, 404)
}

func TestSessions(t *testing.T) {
	f := start(t)
	ctx, id := t.Context(), f.zk.SessionID().String()
	f.create("/private", "", creatorACL...)
	lock := client.Create{Path: "/lock", ACL: client.OpenACL(), Mode: proto.Ephemeral}
	_, _, err := f.zk.Create(ctx, lock)
	require.NoError(t, err)
	_, _, err = f.zk.Get(ctx, "/lock", true)
	require.NoError(t, err)
	for _, path := range []string{"/lock", "/private"} {
		_, _, err = f.zk.Children(ctx, path, true)
		require.NoError(t, err)
	}
	f.want(nil, "sessions", object{"text": "127.0.0.1"}, 200, id, `"ephemerals":1`)
	f.want(nil, "sessions", object{"text": "other"}, 200, "!"+id)
	f.want(nil, "sessions", object{"text": id}, 200, id)
	address := get[page[sessionEntry]](f, nil, "sessions", object{"text": id}).Items[0].Client
	f.want(nil, "sessions", object{"text": address}, 200, id)
	f.want(nil, "sessions", object{"text": address[1:]}, 200, "!"+id)
	f.want(nil, "session", object{"id": id}, 200, `["/lock"]`, `"data"`, "!children", `"open":true`)
	f.want(nil, "session", object{"id": "0x1"}, 200, `"open":false`)
	f.want(asGuest, "session", object{"id": id}, 200, "children", "!/private")
	f.want(asOwner, "session", object{"id": id}, 200, "/private")
	f.want(nil, "session", object{"id": "x"}, 400)
	f.want(asGuest, "znode/get", object{"path": "/lock"}, 200,
		`"owner":"`+id, id+`","kind":"data"`, id+`","kind":"children"`)
}

func TestDisconnectedSessionIsOpenUntilItExpires(t *testing.T) {
	f := start(t)
	conn := must.Get(net.Dial("tcp", f.Server.Addr().String()))(t)
	defer conn.Close()
	zk := must.Get(client.New(client.Options{
		Servers: unusedAddr,
		Dial:    func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}))(t)
	defer zk.Close(t.Context())
	require.NoError(t, zk.Connected(t.Context()))
	id := zk.SessionID().String()
	require.NoError(t, conn.Close())
	wait.Until(t, "the disconnection", func() bool { return len(f.Server.Conns()) == 1 })
	f.want(nil, "session", object{"id": id}, 200, `"open":true`)
}

func (f *fixture) wantChanges(stream *json.Decoder, want ...string) {
	f.t.Helper()
	var got []string
	for len(got) < len(want) {
		var b struct{ Changes []change }
		require.NoError(f.t, stream.Decode(&b))
		for _, c := range b.Changes {
			got = append(got, c.Kind+" "+string(c.Name))
		}
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("changes %q, want %q", got, want)
	}
}

func TestChangesOmitNamesBelowProtectedZnodes(t *testing.T) {
	f := start(t)
	f.create("/old", "", creatorACL...)
	f.create("/old/a", "")
	f.create("/open", "")
	body := f.post(asGuest, "znode/changes", nil).Body
	defer body.Close()
	stream := json.NewDecoder(body)
	f.wantChanges(stream, "created /open")
	allButRead := proto.ACL{Perms: proto.PermAll &^ proto.PermRead, ID: anyone}
	f.create("/new", "", append(slices.Clone(creatorACL), allButRead)...)
	f.create("/new/a", "")
	f.create("/new/a/b", "")
	f.create("/open/a", "")
	f.wantChanges(stream, "created /open/a")
	ops := []client.Op{
		{Op: proto.OpCreate, Path: "/brief", ACL: creatorACL},
		{Op: proto.OpCreate, Path: "/brief/a", ACL: client.OpenACL()},
	}
	for _, path := range strings.Fields("/brief/a /brief /old/a /old /new/a/b /new/a /new /open/a /open") {
		ops = append(ops, client.Op{Op: proto.OpDelete, Path: path, Version: -1})
	}
	require.NoError(t, f.zk.Multi(t.Context(), ops))
	f.wantChanges(stream, "deleted /open/a", "deleted /open")
}

// Each multi has removed its znodes before the console sees its first event.
func TestChangesRememberWhichParentsWereReadable(t *testing.T) {
	level.NeedAll(t) // it waits for five batches of changes
	f := start(t)
	paths := strings.Fields("/p /p/a /q /q/a /closed /reused")
	var past []string
	for _, path := range paths {
		f.create(path, "")
		past = append(past, "created "+path)
	}
	body := f.post(asGuest, "znode/changes", nil).Body
	defer body.Close()
	stream := json.NewDecoder(body)
	f.wantChanges(stream, past...)
	create := func(path string, acl []proto.ACL) client.Op {
		return client.Op{Op: proto.OpCreate, Path: path, ACL: acl}
	}
	multi := func(deleted string, ops ...client.Op) {
		for path := range strings.FieldsSeq(deleted) {
			ops = append(ops, client.Op{Op: proto.OpDelete, Path: path, Version: -1})
		}
		require.NoError(t, f.zk.Multi(t.Context(), ops))
	}
	open := client.OpenACL()
	multi("/p/a /p /q/a /q /new/a /new", create("/new", open), create("/new/a", open))
	f.wantChanges(stream, "created /new", "created /new/a",
		"deleted /p/a", "deleted /p", "deleted /q/a", "deleted /q", "deleted /new/a", "deleted /new")

	f.create("/closed/a", "")
	f.create("/reused/a", "")
	f.wantChanges(stream, "created /closed/a", "created /reused/a")
	multi("/reused/a /reused")
	f.wantChanges(stream, "deleted /reused/a", "deleted /reused")
	must.Get(f.zk.SetACL(t.Context(), "/closed", creatorACL, -1))(t)
	f.create("/closed/secret", "")
	multi("/reused/secret /reused", create("/reused", creatorACL), create("/reused/secret", open))
	f.create("/end", "")
	f.wantChanges(stream, "created /end")
}

func TestChanges(t *testing.T) {
	f := start(t)
	f.create("/a", "")
	f.create("/a/private", "", creatorACL...)
	f.create("/a/b", "")
	f.create("/other", "")
	f.put("/a/key", "")
	var open []io.Closer
	follow := func(source string) *json.Decoder {
		body := f.post(asGuest, source+"/changes", object{"prefix": []byte("/a")}).Body
		open = append(open, body)
		return json.NewDecoder(body)
	}
	znodes, keys := follow("znode"), follow("etcd")
	f.wantChanges(znodes, "created /a", "created /a/b")
	f.wantChanges(keys, "created /a/key")
	require.NoError(t, errors.Join(f.zk.Delete(t.Context(), "/a/private", -1), f.zk.Delete(t.Context(), "/a/b", -1)))
	must.Get(f.zk.Set(t.Context(), "/a", nil, -1))(t)
	f.put("/other", "")
	f.put("/a/key", "")
	f.wantChanges(znodes, "deleted /a/b", "changed /a")
	f.wantChanges(keys, "changed /a/key")

	for len(open) < maxStreams {
		follow("znode")
	}
	f.want(asGuest, "znode/changes", nil, 429)
	for _, body := range open {
		body.Close()
	}
	wait.Until(t, "the console's sessions and watches end", func() bool {
		s := f.Server.Server()
		return s.GlobalSessions == 1 && s.WatchCount == 0 && f.Server.Etcd().Watches == 0
	})
}

func TestClientAddress(t *testing.T) {
	var config quorum.Config
	tests := []struct {
		host   string
		client proto.HostPort
		want   string
	}{
		{"a", proto.HostPort{}, "a:2181"},
		{"b", proto.HostPort{}, ""},
		{"b", proto.HostPort{Host: "0.0.0.0", Port: 1}, "b:1"},
		{"c", proto.HostPort{Host: "d", Port: 1}, "d:1"},
		{"e", proto.HostPort{Host: "127.0.0.1", Port: 1}, ""},
	}
	for i, tt := range tests {
		config.Members = append(config.Members,
			quorum.Member{ID: proto.ServerID(i), Addrs: []quorum.PeerAddr{{Host: tt.host}}, Client: tt.client})
	}
	for i, tt := range tests {
		assert.Equal(t, tt.want, clientAddress(&config, &config.Members[i], 2181), "%v", tt)
	}
}
