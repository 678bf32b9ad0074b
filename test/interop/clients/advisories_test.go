package clients

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/kdctest"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// The tests in this file check that zebu does not have flaws that were found in Apache ZooKeeper.

func startZebu(t *testing.T, lines ...string) *peers.Server {
	t.Helper()
	config := peers.Config{Dir: t.TempDir(), Extra: append(lines, "maxSessionTimeout=60000")}
	return peertest.StartServer(t, peertest.Zebu(t), config)
}

func rawSession(t *testing.T, s *peers.Server) *peertest.RawClient {
	t.Helper()
	c, err := peertest.ConnectRaw(s.Addr, time.Minute)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// exchange is a request with the code that its reply must have.
type exchange struct {
	op   proto.OpCode
	body peertest.Record
	want proto.ErrCode
}

func creation(path, data string, want proto.ErrCode) exchange {
	body := &proto.CreateRequest{Path: path, Data: []byte(data), ACL: peertest.OpenACL}
	return exchange{proto.OpCreate, body, want}
}

func update(path, data string, want proto.ErrCode) exchange {
	body := &proto.SetDataRequest{Path: path, Data: []byte(data), Version: -1}
	return exchange{proto.OpSetData, body, want}
}

func deletion(path string, want proto.ErrCode) exchange {
	return exchange{proto.OpDelete, &proto.PathVersion{Path: path, Version: -1}, want}
}

// sendBatch sends requests with one write and checks the replies. It returns the body of the
// last.
func sendBatch(t *testing.T, c *peertest.RawClient, all ...exchange) (body []byte) {
	t.Helper()
	var frames []byte
	for _, x := range all {
		c.Xid++
		frames = proto.AppendBuf(frames, peertest.EncodeRequest(c.Xid, x.op, x.body))
	}
	require.NoError(t, c.SendBytes(frames))
	for i, x := range all {
		reply, err := c.ReadReply()
		if err != nil || reply.Err != x.want {
			t.Fatalf("request %d, %v: %v %v, want %v", i, x.op, reply.Err, err, x.want)
		}
		body = reply.Body
	}
	return body
}

func dataOf(t *testing.T, c *peertest.RawClient, path string) string {
	t.Helper()
	read := exchange{proto.OpGetData, &proto.PathWatchRequest{Path: path}, proto.OK}
	d := proto.NewDecoder(sendBatch(t, c, read))
	return d.Str()
}

// TestWritesAfterSetACL sends writes directly after a setACL, so that the server plans them before
// it has applied the new ACL. That ACL must decide about them (CVE-2026-100235).
func TestWritesAfterSetACL(t *testing.T) {
	t.Parallel()
	c := rawSession(t, startZebu(t))
	sendBatch(t, c, creation("/a", "", proto.OK), creation("/a/old", "", proto.OK))
	readOnly := []proto.ACL{{Perms: proto.PermRead, ID: peertest.OpenACL[0].ID}}
	setACL := func(acl []proto.ACL, want proto.ErrCode) exchange {
		return exchange{proto.OpSetACL, &proto.SetACLRequest{Path: "/a", ACL: acl, Version: -1}, want}
	}
	late := update("/a", "after", proto.ErrNoAuth)
	multi := peertest.EncodeMulti(peertest.EncodeMultiOp(late.op, late.body))
	sendBatch(t, c,
		update("/a", "before", proto.OK),
		setACL(readOnly, proto.OK),
		late,
		creation("/a/new", "", proto.ErrNoAuth),
		deletion("/a/old", proto.ErrNoAuth),
		setACL(peertest.OpenACL, proto.ErrNoAuth),
		exchange{proto.OpMulti, multi, proto.OK}, // its error is in the body
	)
	got := dataOf(t, c, "/a")
	assert.Equal(t, "before", got)
}

// TestMalformedQuotas writes to nodes whose quotas cannot be parsed. The server must continue to
// serve, and must start again with its log (CVE-2026-100300).
func TestMalformedQuotas(t *testing.T) {
	t.Parallel()
	var manyPairs strings.Builder
	for i := range 120_000 {
		fmt.Fprintf(&manyPairs, "%x=1;", i)
	}
	texts := []string{
		"", "count", "count=x,bytes=", "=,;==", "\xff\x00", "count=99999999999999999999",
		"count=9223372036854775807,bytes=-9223372036854775808", manyPairs.String(),
	}
	s := startZebu(t, "enforceQuota=true")
	c := rawSession(t, s)
	setQuota := func(path, text string) {
		dir := "/zookeeper/quota" + path
		sendBatch(t, c, creation(dir+"/zookeeper_limits", text, proto.OK),
			creation(dir+"/zookeeper_stats", text, proto.OK), update(dir+"/zookeeper_stats", text, proto.OK))
	}
	for i, text := range texts {
		path := fmt.Sprint("/q", i)
		sendBatch(t, c, creation("/zookeeper/quota"+path, "", proto.OK))
		setQuota(path, text)
		sendBatch(t, c, creation(path, "", proto.OK), creation(path+"/a", "", proto.OK),
			deletion(path+"/a", proto.OK), update(path, "kept", proto.OK))
	}
	// Quotas for the root and for the quotas themselves.
	setQuota("", "count=x")
	sendBatch(t, c, creation("/zookeeper/quota/zookeeper", "", proto.OK))
	setQuota("/zookeeper", "count=x")

	s.Kill()
	s = peertest.StartServer(t, s.Factory, s.Config)
	c = rawSession(t, s)
	for i := range texts {
		assert.Equal(t, "kept", dataOf(t, c, fmt.Sprint("/q", i)), "/q%d after a restart", i)
	}
	text, err := peers.FourLetterWord(s.Addr, "mntr")
	assert.Contains(t, text, "q0_quota_count", "mntr has no quotas: %v", err)
}

// TestDeepTree writes a snapshot of a very deep tree, and starts a server with only that snapshot
// (CVE-2026-115448).
func TestDeepTree(t *testing.T) {
	t.Parallel()
	depth := 1000
	if level.Long() {
		depth = 6000
	}
	admin := nextPort(t)
	s := startZebu(t, "admin.enableServer=true", "admin.serverAddress=127.0.0.1",
		fmt.Sprint("admin.serverPort=", admin), "admin.snapshot.enabled=true",
		strings.TrimPrefix(peertest.SuperDigest, "zookeeper."))
	c := rawSession(t, s)
	deepest := strings.Repeat("/a", depth)
	var creations []exchange
	for level := 1; level <= depth; level++ {
		creations = append(creations, creation(deepest[:2*level], fmt.Sprint(level), proto.OK))
	}
	for part := range slices.Chunk(creations, 10) {
		sendBatch(t, c, part...)
	}
	takeSnapshot(t, admin)
	s.Kill()
	logs, err := filepath.Glob(filepath.Join(s.Config.Dir, "data", "version-2", "log.*"))
	require.NotEmpty(t, logs, "no logs: %v", err)
	for _, log := range logs {
		require.NoError(t, os.Remove(log))
	}
	c = rawSession(t, peertest.StartServer(t, s.Factory, s.Config))
	if got := dataOf(t, c, deepest); got != fmt.Sprint(depth) {
		t.Errorf("the deepest node has %q", got)
	}
	count := exchange{proto.OpGetAllChildrenNumber, &proto.PathRequest{Path: "/a"}, proto.OK}
	d := proto.NewDecoder(sendBatch(t, c, count))
	if n := int(d.Int32()); n != depth-1 {
		t.Errorf("%d nodes below /a, want %d", n, depth-1)
	}
}

// takeSnapshot makes the server with this AdminServer port write a snapshot.
func takeSnapshot(t *testing.T, port int) {
	t.Helper()
	url := fmt.Sprintf("http://127.0.0.1:%d/commands/snapshot?streaming=false", port)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	request.Header.Set("Authorization", "digest super:test")
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, http.StatusOK, response.StatusCode)
}

// TestLargeMultiRead asks for an answer of 500 MB with one request. The server must refuse it and
// keep the session (CVE-2026-100302).
func TestLargeMultiRead(t *testing.T) {
	t.Parallel()
	c := rawSession(t, startZebu(t))
	sendBatch(t, c, creation("/a", strings.Repeat("x", 1_000_000), proto.OK))
	read := peertest.EncodeMultiOp(proto.OpGetData, &proto.PathWatchRequest{Path: "/a"})
	reads := peertest.EncodeMulti(slices.Repeat(read, 500))
	large := exchange{proto.OpMultiRead, reads, proto.ErrMarshalling}
	sendBatch(t, c, large)
	// A read after a write waits for it, and is answered by another part of the server.
	sendBatch(t, c, creation("/b", "", proto.OK), large, deletion("/b", proto.OK))
}

// TestUnmappedKerberosClient uses a principal that no rule of auth_to_local matches. It must keep
// its whole name, and must be refused if it asks for another one (CVE-2026-100252).
func TestUnmappedKerberosClient(t *testing.T) {
	t.Parallel()
	r := startRealm(t)
	s := r.startServer(t, peertest.Zebu(t), "security.auth_to_local=RULE:[1:$1](admin)",
		"kerberos.removeHostFromPrincipal=true", "kerberos.removeRealmFromPrincipal=true")
	d := r.startKazoo(t)
	d.connect("A", byName(s))
	d.expect("create A /own 01 31:auth: 0", "path=")
	d.expect("getacl A /own", "acl=31:sasl:"+clientPrincipal+"@"+kdctest.Realm+" ")
	d.expect("create A /admin 01 31:sasl:admin 0", "path=")

	d.expect("kerberos zookeeper admin", "ok")
	_, err := d.Do("connect B " + byName(s) + " 30000") // kazoo may report a session before SASL
	require.NoError(t, err)
	d.expect("waitstate B expired", "state=expired")
	d.expect("get B /admin 0", "err=")
	assert.Contains(t, s.Log(), "SASL authentication failed", "the log does not report the refusal")
}
