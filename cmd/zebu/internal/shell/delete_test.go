package shell

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/tcpproxy"
)

// intercepted returns options for a proxy that calls pass before it forwards a request. If that
// returns false, the proxy closes the connection.
func intercepted(t *testing.T, o Options, pass func(op proto.OpCode, size int) bool) Options {
	address := o.Server
	o.Server = tcpproxy.Start(t, func(_ context.Context, c net.Conn) {
		server, err := net.Dial("tcp", address)
		if !assert.NoError(t, err) {
			return
		}
		defer server.Close()
		go io.Copy(c, server)
		for isHandshake := true; ; isHandshake = false {
			var size uint32
			if binary.Read(c, binary.BigEndian, &size) != nil {
				return
			}
			frame := make([]byte, size)
			if _, err := io.ReadFull(c, frame); err != nil {
				return
			}
			if !isHandshake && !pass(proto.OpCode(binary.BigEndian.Uint32(frame[4:])), len(frame)) {
				return
			}
			server.Write(append(binary.BigEndian.AppendUint32(nil, size), frame...))
		}
	}).Addr()
	return o
}

// beforeFirstWrite returns options with which another shell runs a script before the first write.
func beforeFirstWrite(t *testing.T, o Options, script string) Options {
	var once sync.Once
	return intercepted(t, o, func(op proto.OpCode, _ int) bool {
		if op == proto.OpMulti || op == proto.OpDelete || op == proto.OpSetACL {
			once.Do(func() { assert.Zero(t, run(t, o, script).code) })
		}
		return true
	})
}

func TestDeleteAllWithLongNames(t *testing.T) {
	for limit, refusals := range map[int]int32{1 << 20: 0, 150_000: 1} {
		o := startWithTree(t)
		var script strings.Builder
		for i := range 12 {
			fmt.Fprintf(&script, "create /app/a/%d%s\n", i, strings.Repeat("n", 100_000))
		}
		require.Zero(t, run(t, o, script.String()).code)
		var refused atomic.Int32
		limited := intercepted(t, o, func(_ proto.OpCode, size int) bool {
			if size > limit {
				refused.Add(1)
			}
			return size <= limit
		})
		got := run(t, limited, "deleteall /app\nls /")
		assert.Equal(t, outcome{out: "[zookeeper]\n"}, got)
		assert.Equal(t, refusals, refused.Load(), "requests above %d bytes", limit)
	}
}

func TestDeleteAllBesideOtherClients(t *testing.T) {
	for _, command := range []string{"deleteall", "deleteall -b 0", "deleteall -b 2"} {
		for other, want := range map[string]outcome{
			"delete /app/a/x":   {out: "[zookeeper]\n"},
			"deleteall /app":    {out: "[zookeeper]\n"},
			"create /app/a/new": {out: "[app, zookeeper]\n", code: ExitConflict},
		} {
			o := startWithTree(t)
			got := run(t, beforeFirstWrite(t, o, other), command+" /app")
			assert.Equal(t, want.code, got.code, "%s beside %s: %s", command, other, got.err)
			assert.Equal(t, want.out, run(t, o, "ls /").out, "%s beside %s", command, other)
		}
	}
}

func TestDeleteAllFailsIfTheTreeRemains(t *testing.T) {
	o := startWithTree(t)
	require.Zero(t, run(t, o, "setquota -n 9 /app\nsetAcl /app/a world:anyone:r").code)
	before := run(t, o, "ls -R /").out
	assert.Equal(t, ExitPermission, run(t, o, "deleteall /app").code)
	assert.Equal(t, ExitUsage, run(t, o, "deleteall -b 0 /").code)
	assert.Equal(t, ExitUsage, run(t, o, "deleteall -b 0 /zookeeper").code)
	assert.Equal(t, before, run(t, o, "ls -R /").out)
	o.Compat = true
	assert.Equal(t, 1, run(t, o, "rmr /app").code)
}

func TestDeleteAllDeletesAChroot(t *testing.T) {
	o := startWithTree(t)
	assert.Zero(t, run(t, Options{Server: o.Server + "/app"}, "deleteall /").code)
	assert.Equal(t, "[zookeeper]\n", run(t, o, "ls /").out)
}

func TestDeleteAllSyncsBeforeItCallsATreeMissing(t *testing.T) {
	o := startWithTree(t)
	lagging := intercepted(t, o, func(op proto.OpCode, _ int) bool {
		if op == proto.OpSync {
			assert.Zero(t, run(t, o, "create /new").code)
		}
		return true
	})
	assert.Zero(t, run(t, lagging, "deleteall /new").code)
	unsynced := intercepted(t, o, func(op proto.OpCode, _ int) bool { return op != proto.OpSync })
	assert.Equal(t, ExitConnection, run(t, unsynced, "deleteall /new").code)
}

func TestDeleteAllNamesTheNodeWhoseACLBlocksIt(t *testing.T) {
	for _, command := range []string{"deleteall", "deleteall -b 0", "deleteall -b 2", "rm -r"} {
		for _, perms := range []string{"ra", "a"} {
			o := startWithTree(t)
			require.Zero(t, run(t, o, "setAcl /app/a world:anyone:"+perms).code)
			got := run(t, o, command+" /app")
			assert.Equal(t, ExitPermission, got.code, command)
			assert.Contains(t, got.err, "Insufficient permission : /app/a\n  Use getAcl /app/a to",
				"%s with %s", command, perms)
		}
	}
}
