package server

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/proto"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// auditLines returns the lines of the audit log. It replaces the session ids, which are different
// in each run.
func auditLines(logs *observer.ObservedLogs, session proto.SessionID) []string {
	var lines []string
	for _, e := range logs.All() {
		if e.LoggerName == "audit" {
			lines = append(lines, strings.ReplaceAll(e.Message, "session="+session.String(), "session=S"))
		}
	}
	return lines
}

func TestAuditLog(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Audit = true
	core, logs := observer.New(zap.InfoLevel)
	s, stop := startWith(t, Options{Config: cfg, Log: zap.New(core)})
	r := zktest.Dial(t, s)
	id := r.Connect(10_000).SessionID
	r.Auth("digest", "u:p")
	r.Must(1, proto.OpCreate, zktest.Create("/a", 0))
	r.Call(2, proto.OpCreate, zktest.Create("/a", 0))
	r.Must(3, proto.OpCreate2, zktest.Create("/a/s-", proto.EphemeralSequential))
	r.Must(4, proto.OpSetData, zktest.Set("/a", nil))
	r.Must(5, proto.OpSetACL, &proto.SetACLRequest{
		Path:    "/a",
		Version: -1,
		ACL: append([]proto.ACL{{
			Perms: proto.PermRead | proto.PermWrite,
			ID:    proto.ID{Scheme: "digest", ID: "u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ="},
		}}, zktest.OpenACL...),
	})
	r.Must(6, proto.OpCreateTTL, &proto.CreateTTLRequest{Path: "/ttl", ACL: zktest.OpenACL, Flags: 5, TTL: 100_000})
	r.Must(7, proto.OpCreateContainer, zktest.Create("/box", 4))
	r.Call(8, proto.OpDelete, &proto.PathVersion{Path: "/nope", Version: -1})
	r.Must(9, proto.OpDelete, &proto.PathVersion{Path: "/box", Version: -1})
	multi := func(last string) []byte {
		b := (&proto.RequestHeader{Xid: 10, Op: proto.OpMulti}).Append(nil)
		b = zktest.Create("/m-", proto.PersistentSequential).Append((&proto.MultiHeader{Op: proto.OpCreate, Err: -1}).Append(b))
		b = zktest.Set("/a", nil).Append((&proto.MultiHeader{Op: proto.OpSetData, Err: -1}).Append(b))
		b = (&proto.PathVersion{Path: "/a", Version: -1}).Append((&proto.MultiHeader{Op: proto.OpCheck, Err: -1}).Append(b))
		b = (&proto.PathVersion{Path: last, Version: -1}).Append((&proto.MultiHeader{Op: proto.OpDelete, Err: -1}).Append(b))
		return (&proto.MultiHeader{Op: -1, Done: true, Err: -1}).Append(b)
	}
	r.Send(multi("/ttl"))
	r.Reply()
	r.Send(multi("/nope"))
	r.Reply()
	r.Must(11, proto.OpCloseSession, nil)
	r.Closed()
	require.NoError(t, stop())

	const head = "session=S\tuser=127.0.0.1,u\tip=127.0.0.1\toperation="
	me := "unknown"
	if u, err := user.Current(); err == nil {
		me = u.Username
	}
	want := []string{
		"user=" + me + "\toperation=serverStart\tresult=success",
		head + "create\tznode=/a\tznode_type=persistent\tresult=success",
		head + "create\tznode=/a\tznode_type=persistent\tresult=failure",
		head + "create\tznode=/a/s-0000000000\tznode_type=ephemeral_sequential\tresult=success",
		head + "setData\tznode=/a\tresult=success",
		head + "setAcl\tznode=/a\tacl=digest:u:x:rwworld:anyone:cdrwa\tresult=success",
		head + "create\tznode=/ttl\tznode_type=persistent_with_ttl\tresult=success",
		head + "create\tznode=/box\tznode_type=container\tresult=success",
		head + "delete\tznode=/nope\tresult=failure",
		head + "delete\tznode=/box\tresult=success",
		head + "create\tznode=/m-0000000003\tznode_type=persistent_sequential\tresult=success",
		head + "setData\tznode=/a\tresult=success",
		head + "delete\tznode=/ttl\tresult=success",
		head + "multiOperation\tresult=failure",
		"session=S\tuser=" + me + "\toperation=ephemeralZNodeDeletionOnSessionCloseOrExpire\tznode=/a/s-0000000000\tresult=success",
		"user=" + me + "\toperation=serverStop\tresult=invoked",
	}
	got := auditLines(logs, id)
	for i := range max(len(got), len(want)) {
		var g, w string
		if i < len(got) {
			g = got[i]
		}
		if i < len(want) {
			w = want[i]
		}
		if g != w {
			t.Errorf("line %d\ngot  %q\nwant %q", i, g, w)
		}
	}
}

// TestAuditLogOfLostConnections checks that writes are logged even if the client closes the
// connection before they are done.
func TestAuditLogOfLostConnections(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Audit = true
	core, logs := observer.New(zap.InfoLevel)
	s, stop := startWith(t, Options{Config: cfg, Log: zap.New(core)})
	r := zktest.Dial(t, s)
	id := r.Connect(10_000).SessionID
	block, blocked := make(chan struct{}), make(chan struct{})
	go s.loop.doOrStop(func(loopState) error { close(blocked); <-block; return nil })
	<-blocked
	r.Send(zktest.Request(1, proto.OpCreate, zktest.Create("/s-", proto.PersistentSequential)), zktest.Request(2, proto.OpGetData, zktest.Read("/", false)),
		zktest.Request(3, proto.OpDelete, &proto.PathVersion{Path: "/nope", Version: -1}), zktest.Request(4, proto.OpSetData, zktest.Set("/", nil)))
	wait.Until(t, "the requests are in the inbox", func() bool { return s.inFlight() == 4 })
	r.Conn.Close()
	wait.Until(t, "the connection is gone", func() bool { return s.Server().Connections == 0 })
	close(block)
	wait.Until(t, "the writes are done", func() bool { return s.Server().Zxid == 5 })
	require.NoError(t, stop())
	if n := s.env.Metrics.StaleReplies.Count(); n != 3 {
		t.Errorf("%d stale replies, want those of the 3 writes", n)
	}
	const head = "session=S\tuser=127.0.0.1\tip=127.0.0.1\toperation="
	want := []string{
		head + "create\tznode=/s-0000000000\tznode_type=persistent_sequential\tresult=success",
		head + "delete\tznode=/nope\tresult=failure",
		head + "setData\tznode=/\tresult=success",
	}
	if got := auditLines(logs, id); len(got) != 5 || !slices.Equal(got[1:4], want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// TestAuditLogUnderLoad checks that no line is missing and that the lines of a connection are in
// the order of its requests, with many requests in flight.
func TestAuditLogUnderLoad(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Audit = true
	cfg.Log.ForceSync = false
	core, logs := observer.New(zap.InfoLevel)
	s, stop := startWith(t, Options{Config: cfg, Log: zap.New(core)})
	r := zktest.Dial(t, s)
	id := r.Connect(10_000).SessionID
	zktest.Flood(t, r, "n", 1000)
	require.NoError(t, stop())
	lines := slices.DeleteFunc(auditLines(logs, id), func(l string) bool { return !strings.HasPrefix(l, "session") })
	for i, l := range lines {
		require.Contains(t, l, fmt.Sprintf("znode=/n%d\t", i), "line %d", i)
	}
	assert.Len(t, lines, 1000, "lines")
}

func TestAuditFile(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Audit, cfg.AuditFile.Path = true, filepath.Join(t.TempDir(), "audit.log")
	s, stop := startWith(t, Options{Config: cfg, Log: zap.NewNop()})
	r := zktest.Dial(t, s)
	r.Connect(10_000)
	r.Must(1, proto.OpCreate, zktest.Create("/a", 0))
	stop()
	text, err := os.ReadFile(cfg.AuditFile.Path)
	for _, want := range []string{"serverStart", "create\tznode=/a", "serverStop"} {
		if !strings.Contains(string(text), "operation="+want) {
			t.Errorf("no %q in %q (%v)", want, text, err)
		}
	}
}

func TestAuditLogHidesPasswords(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Audit = true
	core, logs := observer.New(zap.InfoLevel)
	s, stop := startWith(t, Options{Config: cfg, Log: zap.New(core)})
	r := zktest.Dial(t, s)
	session := r.Connect(10_000).SessionID
	r.Auth("digest", "secret")
	r.Auth("digest", "joe:secret")
	r.Must(1, proto.OpCreate, zktest.Create("/a", 0))
	acls := map[proto.ID]string{
		{Scheme: "digest", ID: "secret"}:                              "digest:<unnamed>:x",
		{Scheme: "digest", ID: "secret:5en6G6MezRroT3XKqkdPOmY/BfQ="}: "digest:<unnamed>:x",
		{Scheme: "digest", ID: "joe:secret"}:                          "digest:joe:x",
		{Scheme: "auth", ID: "joe:secret"}:                            "auth:joe:x",
		{Scheme: "auth", ID: "joe"}:                                   "auth:joe",
		{Scheme: "auth"}:                                              "auth:",
	}
	for id := range acls {
		acl := []proto.ACL{{Perms: proto.PermAdmin, ID: id}}
		r.Call(2, proto.OpSetACL, &proto.SetACLRequest{Path: "/a", Version: -1, ACL: acl})
	}
	require.NoError(t, stop())
	text := strings.Join(auditLines(logs, session), "\n")
	assert.NotContains(t, text, "secret", "wrong users or a password in")
	assert.Contains(t, text, "user=127.0.0.1,<unnamed>,joe", "wrong users or a password in")
	for id, want := range acls {
		assert.Contains(t, text, "\tacl="+want+":a\t", "%v is not logged as %s", id, want)
	}
}
