package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/dev/peertest"
)

// TestConsoleShowsElection watches an ensemble of three in the console while its leader stops.
func TestConsoleShowsElection(t *testing.T) {
	base := peertest.FreePorts(t, 12)
	var stops []func()
	for i := range 3 {
		stops = append(stops, startWithConsole(t, base, i))
	}
	await := func(server int, want ...string) (roles []string) {
		var seen string
		peertest.Poll(t, 2*time.Minute, fmt.Sprint(want), func() bool {
			roles = consoleRoles(base + server)
			seen = fmt.Sprint(roles)
			return slices.Equal(slices.Sorted(slices.Values(roles)), want)
		}, &seen)
		return roles
	}
	leader := slices.Index(await(0, "follower 0", "follower 0", "leader 0"), "leader 0")
	stops[leader]()
	other := (leader + 1) % 3
	await(other, "follower 0", "leader 0", "unreachable -")

	resp, err := http.Get(fmt.Sprint("http://127.0.0.1:", base+other))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK || resp.Request.URL.Path != "/console/" {
		t.Errorf("/ leads to %v with status %d", resp.Request.URL, resp.StatusCode)
	}
}

// startWithConsole starts member i of three, with its AdminServer on port base+i.
func startWithConsole(t *testing.T, base, i int) (stop func()) {
	dir := t.TempDir()
	text := fmt.Sprintf("dataDir=%s\ninitLimit=10\nsyncLimit=5\npreAllocSize=1024\n"+
		"4lw.commands.whitelist=*\nadmin.serverAddress=127.0.0.1\nadmin.serverPort=%d\n", dir, base+i)
	for n := range 3 {
		text += fmt.Sprintf("server.%d=127.0.0.1:%d:%d;127.0.0.1:%d\n", n+1, base+3+n, base+6+n, base+9+n)
	}
	for name, content := range map[string]string{"zoo.cfg": text, "myid": fmt.Sprint(i + 1)} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := conf.Load(conf.Options{File: filepath.Join(dir, "zoo.cfg")})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		l := launch{cfg: cfg, log: zap.NewNop(), level: zap.NewAtomicLevel(), out: io.Discard}
		if err := l.run(ctx); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(running.Wait)
	return cancel
}

// consoleRoles returns the role and the lag of each member.
func consoleRoles(port int) (roles []string) {
	url := fmt.Sprintf("http://127.0.0.1:%d/console/api/overview", port)
	resp, err := http.Post(url, "application/json", strings.NewReader("{}"))
	if err != nil {
		return nil
	}
	defer resp.Body.Close()
	var overview struct {
		Members []struct {
			Role string
			Lag  *int64
		}
	}
	json.NewDecoder(resp.Body).Decode(&overview)
	for _, m := range overview.Members {
		roles = append(roles, m.Role+" "+formatOptional(m.Lag))
	}
	return roles
}
