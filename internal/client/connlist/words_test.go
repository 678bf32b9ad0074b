package connlist

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

func TestParseWords(t *testing.T) {
	const cons = " /[::1]:7[1](queued=2,recved=9,sid=0xff00000000000001,lop=PING,est=5,to=6,maxlat=3)\n" +
		" host/127.0.0.1:8[0](queued=0,recved=1,sent=0)\n\n"
	assert.Equal(t, []Conn{
		{Session: -1<<56 + 1, Client: "[::1]:7", Timeout: 6, Established: 5, Requests: 9, Queued: 2, LastOp: "PING", MaxLatency: 3},
		{Client: "127.0.0.1:8", Requests: 1},
	}, ParseCons(cons).All())

	const dump = "Sessions with Ephemerals (1):\n0x1:\n\t/a\n\t/b\nConnections dump:\n\t/other\n"
	assert.Equal(t, map[proto.SessionID][]string{1: {"/a", "/b"}}, ParseDump(dump).Paths)

	want := map[string][]proto.SessionID{"/a": {1}, "/b": {1, 2}}
	assert.Equal(t, want, ParseWatches("/a\n\t0x1\n/b\n\t0x1\n\t0x2\n\n").Sessions, "wchp")
	assert.Equal(t, want, ParseWatches("0x1\n\t/a\n\t/b\n0x2\n\t/b\n\n").Sessions, "wchc")
}
