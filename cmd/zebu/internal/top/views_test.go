package top_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/top"
	"zebu/internal/client"
	"zebu/internal/monitor/traffic"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tooltest"
	"zebu/zebutest"
)

func TestMain(m *testing.M) { os.Exit(peertest.RunTests(m)) }

// recordedScreen writes the text of each frame to a transcript.
type recordedScreen struct {
	tcell.SimulationScreen
	*tooltest.Transcript
}

func (s recordedScreen) Show() {
	s.SimulationScreen.Show()
	cells, width, _ := s.GetContents()
	var text []byte
	for i, c := range cells {
		text = append(text, c.Bytes...)
		if (i+1)%width == 0 {
			text = append(text, '\n')
		}
	}
	s.Write(text)
}

// sendKeys sends keys, and waits for a frame that matches pattern.
func (s recordedScreen) sendKeys(t *testing.T, keys, pattern string) {
	t.Helper()
	for _, r := range keys {
		e := tcell.NewEventKey(tcell.KeyRune, r, 0)
		if key, ok := map[rune]tcell.Key{'\n': tcell.KeyEnter, '\x1b': tcell.KeyEscape}[r]; ok {
			e = tcell.NewEventKey(key, 0, 0)
		}
		s.InjectKey(e.Key(), e.Rune(), 0)
	}
	s.Await(t, pattern)
}

func startTop(t *testing.T, addrs ...string) recordedScreen {
	return startTopWith(t, nil, addrs...)
}

func startTopWith(t *testing.T, etcd *top.Etcd, addrs ...string) recordedScreen {
	s := recordedScreen{tcell.NewSimulationScreen(""), tooltest.NewTranscript()}
	require.NoError(t, s.Init())
	target, err := (&connect.Options{
		Servers: addrs,
		Only:    true,
		Timeout: 20 * time.Second,
		Auth:    []string{"digest:user:password"},
	}).Target()
	require.NoError(t, err)
	o := top.NewOptions(t.Context(), target, 200*time.Millisecond, etcd)
	var running sync.WaitGroup
	running.Go(func() { top.Run(t.Context(), s, o) })
	t.Cleanup(running.Wait)
	return s
}

func TestTopWithDefaultWhitelist(t *testing.T) {
	s := startTop(t, tooltest.FakeServer(t, tooltest.Limited(tooltest.Srvr(tooltest.ApacheVersion, "follower", "0x100000002"))),
		tooltest.FakeServer(t, tooltest.Full(tooltest.Srvr(tooltest.ZebuVersion, "leader", "0x100000009"))), tooltest.FakeServer(t, tooltest.NotServing))
	s.Await(t, `(?s)follower +0x100000002 +7 .*leader .*is looking.*add mntr`)
	s.sendKeys(t, "2", `(?s)cannot list the sessions.*ZooKeeper.*--auth`)
	s.sendKeys(t, "5", "Press r")
	s.sendKeys(t, "r", `(?s)cannot list the watches.*--auth`)
	s.sendKeys(t, "6", "--etcd-endpoint")
	s.sendKeys(t, "7", "AdminServer|Apache ZooKeeper")
}

func TestTopSaysThatOtherMembersAreUnknown(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/version":
			fmt.Fprint(w, `{"etcdserver":"3.6.0"}`)
		case traffic.Path:
			fmt.Fprint(w, `{}`)
		case "/zebu/addresses", "/v3/cluster/member/list":
			w.WriteHeader(http.StatusForbidden)
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	const want = "the other members are unknown"
	target, err := (&connect.Options{Servers: []string{server.URL}, Timeout: time.Minute}).Target()
	require.NoError(t, err)
	q := top.TrafficQuery{Order: traffic.ByLoad}
	result, err := top.QueryTraffic(t.Context(), target, target.Find(t.Context()), q)
	require.NoError(t, err)
	if text := result.Text(q); strings.Count(text, want) != 1 {
		t.Fatalf("want %q in:\n%s", want, text)
	}
	s := startTop(t, server.URL)
	s.Await(t, `No server has a ZooKeeper client port.*\n`+want)
	s.sendKeys(t, "7", `By load:.*\n`+want)
}

func TestTopWatchesWithOnlyWchc(t *testing.T) {
	w := tooltest.Limited(tooltest.Srvr(tooltest.ApacheVersion, "leader", "0x1"))
	w["wchc"] = "0x1\n\t/a\n\t/b\n0x2\n\t/b\n\n"
	s := startTop(t, tooltest.FakeServer(t, w))
	s.Await(t, "leader")
	s.sendKeys(t, "5r", `> 2 +/b\s+1 +/a\s+SESSIONS: 2\s+0x1\s+0x2`)
	s.sendKeys(t, "g/0x2\n", `> 1 +0x2\s+PATHS: 1\s+/b`)
}

func TestTopWithZebu(t *testing.T) {
	var settings []string
	if runtime.GOOS == "linux" { // the local socket replaces cons, dump and wchp
		settings = []string{"4lw.commands.whitelist=mntr,conf"}
	}
	useTop(t, zebutest.StartEnsemble(t, 3, settings...).Leader().ConnectString())
}

func TestTopWithApache(t *testing.T) {
	level.NeedAll(t)
	useTop(t, peertest.StartServer(t, peertest.Apache39(t), peers.Config{Dir: t.TempDir()}).Addr)
}

// useTop visits all views.
func useTop(t *testing.T, addr string) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	c, err := client.New(client.Options{Servers: addr})
	require.NoError(t, err)
	defer c.Close(ctx)
	require.NoError(t,
		errors.Join(c.Connected(ctx), c.AddAuth(ctx, "digest", []byte("user:password"))))
	create := func(path, data string) {
		own := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}}
		node := client.Create{Path: path, Data: []byte(data), ACL: own, Mode: proto.Ephemeral}
		_, _, err := c.Create(ctx, node)
		require.NoError(t, err)
	}
	s := startTop(t, addr)
	s.Await(t, `requests +\d`)
	create("/a", "")
	create("/queue", "\x1b[2J")
	s.Await(t, `write latency +\d`)
	s.sendKeys(t, "2", `(?s)> `+c.SessionID().String()+` +127.0.0.1:.*znodes: 2.*/queue`)
	s.sendKeys(t, "3", "CHILDREN: 3")
	secret := client.Create{Path: "/secret", Data: []byte("[2J"), ACL: client.OpenACL()}
	secret.ACL[0].Perms = proto.PermWrite
	_, _, err = c.Create(ctx, secret)
	require.NoError(t, err)
	s.sendKeys(t, "s[2J\n", `1 found, \d+ examined, 1 not readable: complete\s+PATH\s+> /queue`)
	s.sendKeys(t, "squot\n", `complete\s+PATH\s+> /zookeeper/quota`)
	s.sendKeys(t, "\n", "CHILDREN: 0")
	s.sendKeys(t, "\x1b", "> /zookeeper/quota")
	s.sendKeys(t, "s/\n", `complete\s+PATH\s+> / `)
	s.sendKeys(t, "\n", "CHILDREN: 4")
	s.sendKeys(t, "/q\n\n", `(?s)owned by session.*digest:user:.*\\u001b\[2J`)
	s.sendKeys(t, "x", "1b 5b 32 4a")
	s.sendKeys(t, "5", "Data watches on .*: 0")
	_, _, err = c.Get(ctx, "/a", true)
	require.NoError(t, err)
	s.sendKeys(t, "r", `> 1 +/a\s+SESSIONS: 1\s+`+c.SessionID().String())
	s.sendKeys(t, "4", "Watching")
	create("/new", "")
	s.Await(t, "created +/new")
}
