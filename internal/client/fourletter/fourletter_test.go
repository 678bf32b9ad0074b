package fourletter

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/test/harness/freeport"
)

// startServer runs a server that answers four-letter words. It never answers the word "hang".
func startServer(t *testing.T, answer func(word string) string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	done := make(chan struct{})
	t.Cleanup(func() {
		l.Close()
		<-done
	})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			word := make([]byte, 4)
			_, err = io.ReadFull(c, word)
			if err == nil && string(word) == "hang" {
				_, err = io.ReadFull(c, word) // returns when the client closes the connection
			}
			if err == nil {
				_, _ = io.WriteString(c, answer(string(word)))
			}
			c.Close()
		}
	}()
	return l.Addr().String()
}

func TestAsk(t *testing.T) {
	addr := startServer(t, func(word string) string {
		switch word {
		case "ruok":
			return "imok"
		case "srvr":
			return "This ZooKeeper instance is not currently serving requests\n"
		case "none":
			return ""
		case "long":
			return strings.Repeat("x", maxAnswer+1)
		case "full":
			return strings.Repeat("x", maxAnswer)
		}
		return word + " is not executed because it is not in the whitelist.\n"
	})
	text, err := Ask(t.Context(), new(net.Dialer).DialContext, addr, "ruok")
	assert.Equal(t, "imok", text, "ruok")
	assert.NoError(t, err, "ruok")
	if text, err := Ask(t.Context(), new(net.Dialer).DialContext, addr, "full"); len(text) != maxAnswer || err != nil {
		t.Errorf("full: %d bytes, %v; want %d", len(text), err, maxAnswer)
	}
	for word, want := range map[string]error{"srvr": ErrNotServing, "mntr": ErrNotAllowed, "none": ErrNoAnswer} {
		text, err := Ask(t.Context(), new(net.Dialer).DialContext, addr, word)
		assert.ErrorIs(t, err, want, "%s: %q", word, text)
	}
	text, err = Ask(t.Context(), new(net.Dialer).DialContext, addr, "long")
	assert.Error(t, err)
	assert.Empty(t, text)
}

func TestAskTimeout(t *testing.T) {
	addr := startServer(t, func(string) string { return "" })
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	_, err := Ask(ctx, new(net.Dialer).DialContext, addr, "hang")
	assert.ErrorIs(t, err, context.DeadlineExceeded, "no answer")
	port, err := freeport.Next()
	require.NoError(t, err)
	_, err = Ask(t.Context(), new(net.Dialer).DialContext, fmt.Sprint("127.0.0.1:", port), "srvr")
	assert.ErrorIs(t, err, syscall.ECONNREFUSED, "nobody there")
}

// leaderSrvr is from Apache ZooKeeper 3.9.5, like the texts below.
const leaderSrvr = `Zookeeper version: 3.9.5-293c895a8d966a3ecb92872be4a1daf87d725da2, built on 2026-02-11 20:18 UTC
Latency min/avg/max: 1/5.1667/16
Received: 12
Sent: 13
Connections: 2
Outstanding: 3
Zxid: 0x100000006
Mode: leader
Node count: 10
Proposal sizes last/min/max: 88/48/88
`

func TestParseSummary(t *testing.T) {
	want := Summary{
		Version:     "3.9.5-293c895a8d966a3ecb92872be4a1daf87d725da2, built on 2026-02-11 20:18 UTC",
		Mode:        status.Leader,
		Zxid:        proto.MakeZxid(1, 6),
		LatencyMin:  1,
		LatencyAvg:  5.1667,
		LatencyMax:  16,
		Received:    12,
		Sent:        13,
		Connections: 2,
		Outstanding: 3,
		Nodes:       10,
	}
	stat := strings.Replace(leaderSrvr, "Latency", "Clients:\n /127.0.0.1:46310[1](queued=0,recved=6,sent=6)\n\nLatency", 1)
	for name, text := range map[string]string{"srvr": leaderSrvr, "stat": stat} {
		got, err := ParseSummary(text)
		assert.Equal(t, want, got, name)
		assert.NoError(t, err, name)
	}
	readOnly := strings.NewReplacer("Latency", "READ-ONLY mode; serving only read-only clients\nLatency",
		"leader", "read-only", "0x100000006", "0xffffffff00000001").Replace(leaderSrvr)
	got, err := ParseSummary(readOnly)
	assert.Equal(t, status.ReadOnly, got.Mode)
	assert.EqualValues(t, 1, got.Zxid.Counter())
	assert.NoError(t, err)
	for name, text := range map[string]string{
		"HTTP":        "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\n\r\n",
		"no mode":     strings.Replace(leaderSrvr, "Mode: leader\n", "", 1),
		"no zxid":     strings.Replace(leaderSrvr, "Zxid: ", "Zxid=", 1),
		"zxid":        strings.Replace(leaderSrvr, "0x100000006", "six", 1),
		"latency":     strings.Replace(leaderSrvr, "1/5.1667/16", "1/5.1667", 1),
		"average":     strings.Replace(leaderSrvr, "5.1667", "many", 1),
		"connections": strings.Replace(leaderSrvr, "Connections: 2", "Connections: 2147483648000000000000", 1),
	} {
		s, err := ParseSummary(text)
		assert.Error(t, err, "%s: accepted: %+v", name, s)
	}
}

func TestValues(t *testing.T) {
	v := ParseMonitor("zk_version\t3.9.5-293c895, built on 2026-02-11 20:18 UTC\nzk_peer_state\tfollowing - broadcast\n" +
		"zk_global_sessions\t7\nzk_local_sessions\t2.0\nzk_avg_latency\t0.5\nno value\n")
	for key, want := range map[string]int64{"global_sessions": 7, "local_sessions": 2} {
		n, ok := v.Int(key)
		assert.Equal(t, want, n, key)
		assert.True(t, ok, key)
	}
	for _, key := range []string{"version", "avg_latency", "missing", "no value"} {
		n, ok := v.Int(key)
		assert.False(t, ok, "%s: %d", key, n)
	}
	assert.Equal(t, "following - broadcast", v["peer_state"])
	v = ParseConfig("clientPort=44939\nserverId=1\nmembership: \nserver.1=127.0.0.1:44695:52503:participant\nversion=0")
	id, ok := v.Int("serverId")
	assert.EqualValues(t, 1, id)
	require.True(t, ok)
	assert.Equal(t, "127.0.0.1:44695:52503:participant", v["server.1"])
}

// TestParseReport parses the answers of zebu.
func TestParseReport(t *testing.T) {
	var b bytes.Buffer
	r := status.NewReport(fake{}, status.Options{Version: status.Version{ZooKeeper: "3.9.5", Zebu: "0.1.0"}})
	require.NoError(t, r.Run(&b, "srvr"))
	s, err := ParseSummary(b.String())
	require.NoError(t, err)
	assert.Equal(t, status.Follower, s.Mode)
	assert.Equal(t, proto.MakeZxid(3, 4), s.Zxid)
	assert.Equal(t, 0.25, s.LatencyAvg)
	assert.EqualValues(t, 5, s.Nodes)
}

// fake is a source for srvr, which needs only the values of the server.
type fake struct{ status.Source }

func (fake) Server() status.Server {
	return status.Server{Serving: true, Mode: status.Follower, Zxid: proto.MakeZxid(3, 4), LatencyAvg: 0.25, NodeCount: 5}
}

func (fake) Ensemble() *status.Ensemble { return nil }

func (fake) Etcd() *status.Etcd { return nil }

func FuzzParse(f *testing.F) {
	f.Add(leaderSrvr)
	f.Add("Mode: \nZxid: 0x\nLatency min/avg/max: //")
	f.Fuzz(func(_ *testing.T, text string) {
		_, _ = ParseSummary(text)
		v := ParseMonitor(text)
		for key := range v {
			v.Int(key)
		}
	})
}
